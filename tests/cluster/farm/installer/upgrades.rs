//! `cluster upgrade` where no release is installed: its rules, its refusals, and the end of a journal.

use super::*;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A release whose plan needs consent.
const RELEASE: &str = r#"#!/bin/sh
case "$*" in
--version) echo 'bko-install 99.0.0' ;;
'cluster plan --json '*) echo '{"needsConsent": ["PersistentVolumeClaim a/b contains data"]}'; exit 3 ;;
esac
"#;

/// Runs the release's script, and returns what it prints.
async fn script(name: &str, args: &[&Path], key: &Path) -> anyhow::Result<String> {
    let mut command = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("tools").join(name));
    command.args(args).env("BKO_RELEASE_KEY", key).env("BKO_RELEASE_VERSION", "99.0.0");
    command.env("BKO_RELEASE_UPGRADES_FROM", VERSION).env("BKO_RELEASE_NOTES", "Faster.");
    Ok(Run::of(command.stdin(Stdio::null()).output()).await?.expect(0).out.trim().to_owned())
}

pub(crate) async fn unattended_upgrades_obey_the_owner_and_end_an_interrupted_one(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let (farm, folder) = (Farm::new(cluster, "upgrades"), tempfile::tempdir()?);
    let [key, stranger, releases] = ["key.pem", "stranger.pem", "releases"].map(|name| folder.path().join(name));
    // An upgrade writes beside its executable.
    let installed = executable::another(&folder.path().join("bko-install"))?;
    let upgrade = async |flags: &str, code: i32| -> anyhow::Result<Value> {
        let mut command = Command::new(&installed);
        command.args(["cluster", "upgrade", "--json", "--namespace", &farm.names.operator, "--kubeconfig"]);
        command.arg(farm.cluster.kubeconfig()).args(flags.split(' '));
        let run = Run::of(command.stdin(Stdio::null()).output()).await?.expect(code);
        Ok(serde_json::from_str(&run.out)?)
    };
    let maps = Api::<ConfigMap>::namespaced(farm.client(), &farm.names.operator);
    let state = async || -> anyhow::Result<Value> {
        Ok(serde_json::from_str(&maps.get("bko-upgrade").await?.data.unwrap_or_default()["state.json"])?)
    };

    let public = script("release-list.sh", &[Path::new("new-key"), &key], &key).await?;
    script("release-list.sh", &[Path::new("new-key"), &stranger], &key).await?;
    let program = folder.path().join("release");
    std::fs::write(&program, RELEASE)?;
    script("release-folder.sh", &[program.as_path(), &releases], &stranger).await?;
    let source = [format!("--set=upgrades.releases={}", releases.display()), format!("--set=upgrades.keys=[{public}]")];
    farm.init(&source.each_ref().map(String::as_str)).await?.expect(0);
    assert_eq!(upgrade("--unattended", 0).await?["result"], "off");
    let refusal = upgrade("--yes", 5).await?;
    assert!(refusal["hint"].as_str().is_some_and(|hint| hint.contains("--push-image")), "{refusal}");
    assert!(maps.get_opt("bko-upgrade").await?.is_none());

    farm.init(&["--set=upgrades.automatic=all", "--set=upgrades.window=00:00-24:00"]).await?.expect(0);
    for _ in 0..2 {
        assert_eq!(upgrade("--unattended", 1).await?["result"], "untrusted");
    }
    script("release-list.sh", &[Path::new("sign"), &releases], &key).await?;
    for _ in 0..2 {
        // The release is younger than upgrades.minAge.
        assert_eq!(upgrade("--unattended", 0).await?["result"], "waiting");
    }

    // A local archive needs no age, and its own plan is asked for consent.
    let archive = releases.join(format!("bko-install-99.0.0-{}-linux.tar.gz", std::env::consts::ARCH));
    let from = format!("--check --from {} -- --image {IMAGE}", archive.display());
    let stopped = upgrade(&from, 5).await?;
    assert!(stopped["result"] == "needsConsent" && stopped.to_string().contains("a/b contains data"), "{stopped}");
    let found = upgrade(&format!("{from} --confirm-prune"), 3).await?;
    assert_eq!(json!([found["result"], found["version"]]), json!(["available", "99.0.0"]));

    // A run was killed after the second revision, and its files are lost.
    let mut interrupted = state().await?;
    interrupted["running"] = json!({
        "from": VERSION, "to": "99.0.0", "sha256": "", "revision": 2, "started": Timestamp::now(), "step": "rollback",
    });
    let mut map = maps.get("bko-upgrade").await?;
    map.data = Some([("state.json".to_owned(), interrupted.to_string())].into());
    maps.replace("bko-upgrade", &PostParams::default(), &map).await?;
    let killed = farm.init(&["--set=maxBuildSeconds=77", "--stop-after=intent", SHORT_LOCK]).await?;
    assert!(killed.code != Some(0) && farm.record().await?.context("no record")?["state"] == "applying");
    assert!(farm.found("status", &[]).await?.out.contains("to 99.0.0 has not finished"));
    assert_eq!(upgrade("--unattended", 1).await?["result"], "interrupted");

    let (record, state) = (farm.record().await?.context("no record")?, state().await?);
    assert!(record["state"] == "installed" && record["overrides"]["maxBuildSeconds"].is_null(), "{record}");
    let kinds = Vec::from_iter(state["events"].as_array().into_iter().flatten().map(|event| &event["kind"]));
    assert_eq!(json!(kinds), json!(["untrusted", "available", "interrupted"]));
    assert!(state["running"].is_null() && state["failed"] == json!([]), "{state}");
    assert!(!folder.path().join(".bko-install-upgrade").exists());
    assert!(farm.found("status", &[]).await?.expect(0).out.contains(&format!("was rolled back to {VERSION}")));
    Ok(())
}
