//! `cluster backup`, `backups` and `restore` with the farm and delivery, a real S3 server, and Debian's age and tar.

mod moving;
mod own_components;
mod own_key;
mod ownership;

use std::sync::Mutex;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_testkit::process;
use bko_testkit::s3::{BUCKET, CREDENTIALS, Mode, S3};

pub(crate) use self::moving::backups_move_only_to_a_location_that_passes_its_test;
pub(crate) use self::own_components::an_own_component_is_restored_without_its_folder;
pub(crate) use self::own_key::the_recovery_file_alone_restores_an_installation_with_its_own_key;
pub(crate) use self::ownership::two_installations_never_write_to_one_backup;
use super::*;

const PROJECT: &str = "buildproject/p41bd34a2227aca39";
const LEASE: &str = "lease/bko-delivery-packages";
/// The class that the second cluster has instead of `standard`.
const OTHER: &str = "restored";

/// An installation with a place for backups, and with objects that have owners, a status and a storage class.
struct Site {
    farm: Farm,
    s3: S3,
    /// Holds the private key, and the empty folder for temporary files.
    home: tempfile::TempDir,
    /// A namespace that is not the installation's.
    guest: String,
    /// All that the verbs have printed.
    printed: Mutex<String>,
}

impl Site {
    async fn new(cluster: Arc<Cluster>, prefix: &str) -> anyhow::Result<Self> {
        let s3 = S3::start(cluster.tools(), "127.0.0.1").await?;
        let (farm, home) = (Farm::alone(cluster, prefix).await?, tempfile::tempdir()?);
        let guest = format!("{}-guest", farm.names.operator);
        let site = Self { farm, s3, home, guest, printed: Mutex::default() };
        let recipient = site.sh("mkdir tmp && age-keygen -o key.txt 2>/dev/null && age-keygen -y key.txt").await?;
        let [(_, id), (_, key)] = CREDENTIALS;
        site.sh(&format!(
            "kubectl create namespace bko-backup && kubectl -n bko-backup create secret generic s3 \
             --from-literal=AWS_ACCESS_KEY_ID={id} --from-literal=AWS_SECRET_ACCESS_KEY={key}"
        ))
        .await?;
        let values = json!({
            "cache": {"storageClass": "standard"},
            "delivery": {"enabled": true, "namespace": site.farm.names.operator},
            "backup": {
                "url": format!("s3://{BUCKET}/site"), "endpoint": format!("http://{}", site.s3.address),
                "secret": "s3", "recipients": [recipient], "keep": 1,
            },
        });
        let file = site.home.path().join("values.yaml");
        std::fs::write(&file, values.to_string())?;
        site.farm.init(&["--values", &file.display().to_string()]).await?.expect(0);
        site.sh(OBJECTS).await?;
        Ok(site)
    }

    /// Runs a script in the home folder, with the namespaces as variables.
    async fn sh(&self, script: &str) -> anyhow::Result<String> {
        let (cluster, mut command) = (&self.farm.cluster, std::process::Command::new("bash"));
        let kubectl = cluster.tools().command("kubectl");
        command.args(["-euo", "pipefail", "-c", &format!("kubectl() {{ command \"$KUBECTL\" \"$@\"; }}\n{script}")]);
        command.env("KUBECTL", kubectl.get_program()).env("KUBECONFIG", cluster.kubeconfig());
        command.envs([("OPERATOR", &self.farm.names.operator), ("BUILDS", &self.farm.names.builds)]);
        command.env("GUEST", &self.guest).current_dir(self.home.path());
        Ok(process::output(command).await?.trim().to_owned())
    }

    /// An object, or null.
    async fn get(&self, namespace: &str, object: &str) -> anyhow::Result<Value> {
        let text = self.sh(&format!("kubectl -n {namespace} get {object} --ignore-not-found -o json")).await?;
        Ok(if text.is_empty() { Value::Null } else { serde_json::from_str(&text)? })
    }

    /// A verb of `cluster`. `--from` and `--to` lead to the test's own server.
    async fn bko(&self, line: &str) -> anyhow::Result<Run> {
        let mut command = bko_install();
        command.arg("cluster").args(line.split_whitespace()).args(["--namespace", &self.farm.names.operator]);
        command.envs(CREDENTIALS).env("AWS_ENDPOINT_URL", format!("http://{}", self.s3.address));
        command.env("KUBECONFIG", self.farm.cluster.kubeconfig()).env("TMPDIR", self.home.path().join("tmp"));
        let run =
            Run::of(command.current_dir(self.home.path()).stdin(Stdio::null()).kill_on_drop(true).output()).await?;
        self.printed.lock().unwrap().extend([run.out.as_str(), &run.err]);
        Ok(run)
    }

    async fn killed(&self, line: &str, point: usize) -> anyhow::Result<()> {
        let run = self.bko(&format!("{line} --stop-at={point}")).await?;
        assert_eq!(run.signal, Some(9), "{line} at {point}:\n{}\n{}", run.out, run.err);
        Ok(())
    }

    /// The archives that count, newest first.
    async fn good(&self) -> anyhow::Result<Vec<String>> {
        let listed = self.bko(&format!("backups --from s3://{BUCKET}/site --json")).await?.expect(0);
        let listed: Value = serde_json::from_str(&listed.out)?;
        let good = listed["archives"].as_array().into_iter().flatten().filter(|archive| archive["state"] == "good");
        Ok(good.filter_map(|archive| archive["name"].as_str()).map(str::to_owned).collect())
    }

    /// The command line of a restore that has the bucket and the private key alone.
    fn restore() -> String {
        format!(
            "restore --from s3://{BUCKET}/site --identity key.txt --map-storage-class standard={OTHER} --yes {SHORT_LOCK}"
        )
    }

    /// Leaves neither a namespace nor a definition.
    async fn lose(&self) -> anyhow::Result<()> {
        let system = &self.farm.names.system;
        self.sh(&format!("kubectl delete namespace $GUEST bko-backup {system} --ignore-not-found --wait=false"))
            .await?;
        self.farm.found("uninstall", &["--delete-caches", "--cut-packages"]).await?.expect(0);
        self.sh(&format!("kubectl delete namespace $OPERATOR $BUILDS $GUEST bko-backup {system} --ignore-not-found"))
            .await
            .map(drop)
    }

    /// All is as it was, in the other class, and nothing of the restore is left.
    async fn is_restored(&self, keys: &BTreeMap<String, Vec<u8>>) -> anyhow::Result<()> {
        let names = &self.farm.names;
        assert!(self.farm.secrets().await? == *keys, "a key has changed");
        assert_eq!(self.get(&names.builds, PROJECT).await?["spec"]["storageClass"], OTHER);
        let record = self.farm.record().await?.context("no record")?;
        assert_eq!([&record["state"], &record["overrides"]["cache.storageClass"]], ["installed", OTHER]);
        let package = self.get(&self.guest, "packagedeployment/report").await?;
        let (generation, status) = (&package["metadata"]["generation"], &package["status"]);
        assert_eq!([&status["observedGeneration"], &status["resolved"]["generation"]], [generation; 2]);
        assert_eq!(status["phase"], "Completed");
        let store = self.get(&self.guest, "store/warehouse").await?;
        assert_eq!(store["metadata"]["ownerReferences"][0]["uid"], package["metadata"]["uid"]);
        for left in [LEASE, "configmap/bko-backup-restore"] {
            assert_eq!(self.get(&names.operator, left).await?, Value::Null, "{left}");
        }
        assert_eq!(self.sh("ls -A tmp").await?, "");
        self.farm.run("plan", &[]).await?.expect(0);
        Ok(())
    }

    /// Nothing that was printed holds a key, as it is or as a Secret has it.
    async fn kept_silent(&self, keys: &BTreeMap<String, Vec<u8>>) -> anyhow::Result<()> {
        let private = self.sh("grep AGE-SECRET key.txt").await?;
        let printed = self.printed.lock().unwrap();
        for key in keys.values().map(Vec::as_slice).chain([private.as_bytes(), CREDENTIALS[1].1.as_bytes()]) {
            assert!(!printed.contains(&*String::from_utf8_lossy(key)) && !printed.contains(&STANDARD.encode(key)));
        }
        Ok(())
    }
}

/// The Store comes before its owner in the archive, and the package is of its second generation.
const OBJECTS: &str = r#"
kubectl create namespace $GUEST
kubectl create -f - <<END
apiVersion: buildkit-operator.socialgouv.github.io/v1alpha1
kind: BuildProject
metadata: {name: p41bd34a2227aca39, namespace: $BUILDS}
spec: {key: p41bd34a2227aca39, repo: github.com/acme/shop, arch: amd64, storageClass: standard, idleTimeoutSec: 60}
---
apiVersion: datakit.infoblox.dev/v1alpha1
kind: PackageDeployment
metadata: {name: report, namespace: $GUEST}
spec: {package: {name: report, version: 1.0.0, registry: "127.0.0.1:1"}}
END
patch() { kubectl -n $GUEST patch packagedeployment/report --type=merge "$@"; }
uid=$(patch -p '{"spec": {"package": {"version": "1.0.1"}}}' -o 'jsonpath={.metadata.uid}')
patch --subresource=status -p '{"status": {"phase": "Completed", "observedGeneration": 2,
  "resolved": {"generation": 2, "digest": "sha256:0000000000000000000000000000000000000000000000000000000000000000"}}}'
kubectl create -f - <<END
apiVersion: datakit.infoblox.dev/v1alpha1
kind: Store
metadata:
  name: warehouse
  namespace: $GUEST
  ownerReferences: [{apiVersion: datakit.infoblox.dev/v1alpha1, kind: PackageDeployment, name: report, uid: "$uid"}]
spec: {connector: postgres}
END
kubectl apply -f - <<END
{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: restored}, provisioner: kubernetes.io/host-path}
END
"#;

pub(crate) async fn a_lost_cluster_comes_back_from_the_bucket_and_the_key(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let site = Site::new(cluster, "backup").await?;
    let (keys, operator) = (site.farm.secrets().await?, &site.farm.names.operator);

    // The nightly Job's own rights suffice, and its next run completes one that was killed before it was read back.
    let token = site.sh("kubectl -n $OPERATOR create token bko-backup").await?;
    kubeconfig_with_token(&site.farm.cluster, &token, &site.home.path().join("job"))?;
    let nightly = "backup --nightly --kubeconfig job";
    site.killed(nightly, 4).await?;
    assert!(site.good().await?.is_empty());
    let written = site.bko(nightly).await?.expect(0);
    assert!(written.out.contains("the archive does not contain "), "{}", written.out);
    let good = site.good().await?;
    assert_eq!(good.len(), 1);

    failures_delete_nothing(&site, &good).await?;
    stock_tools_open_it(&site).await?;
    conflicts_need_a_choice(&site).await?;
    changes_are_saved(&site).await?;
    assert_eq!(site.good().await?, good);

    site.lose().await?;
    site.bko(&format!("{} --dry-run", Site::restore())).await?.expect(0);
    assert_eq!(site.get(operator, &format!("namespace/{operator}")).await?, Value::Null);
    // The last heartbeat is seconds old. A restore that has taken the location over watches it no more.
    let unwatched = format!("{} --take-over", Site::restore());
    site.killed(&unwatched, 4).await?;
    site.killed(&unwatched, 11).await?;
    assert_eq!(site.get(operator, LEASE).await?["spec"]["holderIdentity"], "bko-install cluster restore");
    assert_eq!(site.get(operator, "deployment/bko-delivery").await?, Value::Null);
    site.bko("backup --to half.tar.zst.age").await?.expect(5).says("a restore has not finished");
    site.bko(&Site::restore()).await?.expect(0);
    site.is_restored(&keys).await?;
    assert_eq!(site.get(&site.farm.names.builds, PROJECT).await?["spec"]["idleTimeoutSec"], 120, "the last change");

    // It keeps one archive, and that of the lost cluster is not its own.
    site.bko("backup").await?.expect(0);
    assert_eq!(site.good().await?[1..], good);
    the_job_gets_a_profile_that_is_a_file(&site).await?;
    site.kept_silent(&keys).await?;
    end(site).await
}

/// The Job's pod has nothing of the machine that has installed.
async fn the_job_gets_a_profile_that_is_a_file(site: &Site) -> anyhow::Result<()> {
    let (farm, home, text) = (&site.farm, site.home.path(), "description: Ours\nextends: dev");
    std::fs::write(home.join("ours.yaml"), text)?;
    let mut init = bko_install();
    init.args(["cluster", "init", "--image", IMAGE]).args(farm.sets()).arg("--profile").arg(home.join("ours.yaml"));
    Run::of(init.env("KUBECONFIG", farm.cluster.kubeconfig()).kill_on_drop(true).output()).await?.expect(0);
    let mount = "rm ours.yaml; kubectl -n $OPERATOR create token bko-backup";
    kubeconfig_with_token(&farm.cluster, &site.sh(mount).await?, &home.join("job"))?;
    site.bko("backup --nightly --kubeconfig job --to own.tar.zst.age").await?.expect(0);
    let mut plan = bko_install();
    plan.args(["cluster", "plan", "--image", IMAGE]).args(farm.sets());
    let plan = Run::of(plan.env("KUBECONFIG", farm.cluster.kubeconfig()).kill_on_drop(true).output()).await?.expect(0);
    assert!(plan.err.contains("the cluster's copy of the whole profile is used"), "{}", plan.err);
    let held = "age -d -i key.txt own.tar.zst.age | tar --zstd -xOf - profile.yaml | tee ours.yaml";
    assert_eq!(site.sh(held).await?, text);

    // Several profiles travel as one file, which gives the same installation.
    std::fs::write(home.join("more.yaml"), "description: More\nvalues: {projects.idleSeconds: 77}")?;
    let init = |profile: &str| {
        let mut command = bko_install();
        command.args(["cluster", "init", "--image", IMAGE, "--profile", profile]).args(farm.sets()).current_dir(home);
        Run::of(command.env("KUBECONFIG", farm.cluster.kubeconfig()).kill_on_drop(true).output())
    };
    init("dev,ours.yaml,more.yaml").await?.expect(0);
    site.sh(&format!("mv more.yaml away; cp ours.yaml kept; {mount}; mv kept ours.yaml")).await?;
    site.bko("backup --nightly --kubeconfig job --to all.tar.zst.age").await?.expect(0);
    site.sh("age -d -i key.txt all.tar.zst.age | tar --zstd -xOf - profile.yaml >all.yaml; mv away more.yaml").await?;
    init("all.yaml").await?.expect(0);
    let history =
        async || anyhow::Ok(serde_json::from_str::<Vec<Value>>(&site.bko("history --output=json").await?.out)?);
    let last = history().await?.pop().context("no revision")?;
    // The one change is the profile's new name in the cluster's copy.
    assert_eq!((&last["profile"], &last["counts"]["configure"]), (&json!("all.yaml"), &json!(1)), "{last}");
    let copy = site.sh("kubectl -n $OPERATOR get configmap bko-install-profile -o 'jsonpath={.data}'").await?;
    assert!(copy.contains("all.yaml"), "{copy}");
    site.bko("rollback").await?.expect(0);
    assert_eq!(history().await?.pop().context("no revision")?["profile"], "dev,ours.yaml,more.yaml");
    site.bko("status").await?.expect(0);
    init(&home.join("ours.yaml").display().to_string()).await?.expect(0);
    Ok(())
}

/// One archive is kept, so any of these would take the good one if it counted.
async fn failures_delete_nothing(site: &Site, good: &[String]) -> anyhow::Result<()> {
    let secret = |key: &str| {
        format!(r#"kubectl -n bko-backup patch secret s3 -p '{{"stringData": {{"AWS_SECRET_ACCESS_KEY": "{key}"}}}}'"#)
    };
    site.sh(&secret("wrong")).await?;
    site.bko("backup").await?.expect(1);
    site.sh(&secret(CREDENTIALS[1].1)).await?;
    site.bko("backup --to s3://absent/site --keep 1").await?.expect(1).says("absent");
    site.s3.set(Mode::Truncated);
    site.bko("backup").await?.expect(1).says("truncated");
    site.s3.set(Mode::Plain);
    assert_eq!(site.good().await?, good);
    let checked = site.farm.run("check", &["--output=json"]).await?.expect(1);
    let report: Value = serde_json::from_str(&checked.out)?;
    let finding = report["findings"].as_array().into_iter().flatten().find(|finding| finding["check"] == "backup");
    assert_eq!(finding.context("no finding")?["verdict"], "fail");
    Ok(())
}

/// Each `pass` is one minute of the Deployment, with its own rights. The last archive has failed before this.
async fn changes_are_saved(site: &Site) -> anyhow::Result<()> {
    let pass = async || site.bko("backup --nightly --watch --once --kubeconfig job").await;
    let note = async |key: &str| {
        let map = site.get(&site.farm.names.operator, "configmap/bko-backup-outcome").await?;
        anyhow::Ok(serde_json::from_str::<Value>(map["data"][key].as_str().unwrap_or_default())?)
    };
    let patch = format!("kubectl -n $BUILDS patch {PROJECT} --type=merge");
    site.sh(&format!(r#"{patch} -p '{{"spec": {{"idleTimeoutSec": 120}}}}'"#)).await?;
    site.s3.set(Mode::Forbidden);
    pass().await?.expect(1);
    site.s3.set(Mode::Plain);
    assert!(note("changes.json").await?["error"].is_string());
    pass().await?.expect(0).says("saved the changes");
    assert!(note("changes.json").await?["error"].is_null());
    assert!(note("outcome.json").await?["last"]["error"].is_string(), "a save hides the failed archive");

    let status = json!({"status": {"lastBuildTime": "2026-01-02T03:04:05Z"}});
    site.sh(&format!("{patch} --subresource=status -p '{status}'")).await?;
    pass().await?.expect(0);
    let listed: Value = serde_json::from_str(&site.bko("backups --json").await?.out)?;
    assert_eq!(listed["saves"].as_array().map(Vec::len), Some(1), "{listed}");
    Ok(())
}

async fn stock_tools_open_it(site: &Site) -> anyhow::Result<()> {
    site.bko("backup --to one.tar.zst.age").await?.expect(0);
    let keys = site.sh("age -d -i key.txt one.tar.zst.age | tar --zstd -xOf - keys.json").await?;
    let keys: Vec<Value> = serde_json::from_str(&keys)?;
    let names: Vec<_> = keys.iter().filter_map(|key| key["metadata"]["name"].as_str()).collect();
    for name in ["buildkit-operator-ca", "buildkit-operator-token", "bko-delivery-key", "s3"] {
        assert!(names.contains(&name), "{name} is not in {names:?}");
    }
    site.bko("backups --file one.tar.zst.age --identity key.txt").await?.expect(0);
    site.sh("head -c -20 one.tar.zst.age >cut.tar.zst.age && age-keygen -o other.txt 2>/dev/null").await?;
    site.bko("restore --file cut.tar.zst.age --identity key.txt --yes").await?.expect(1).says("truncated");
    site.bko("backups --identity other.txt").await?.expect(1).says("was not encrypted to");
    Ok(())
}

async fn conflicts_need_a_choice(site: &Site) -> anyhow::Result<()> {
    let patch = r#"{"spec": {"idleTimeoutSec": 90}}"#;
    site.sh(&format!("kubectl -n $BUILDS patch {PROJECT} --type=merge -p '{patch}'")).await?;
    for (flags, code, idle) in
        [("--yes", 5, 90), ("--overwrite", 5, 90), ("--yes --conflict skip", 0, 90), ("--yes --overwrite", 0, 60)]
    {
        site.bko(&format!("restore --identity key.txt {flags}")).await?.expect(code);
        assert_eq!(site.get(&site.farm.names.builds, PROJECT).await?["spec"]["idleTimeoutSec"], idle, "{flags}");
    }
    Ok(())
}

/// Later tests find the cluster as it was.
async fn end(site: Site) -> anyhow::Result<()> {
    site.sh(&format!("kubectl delete namespace $GUEST --wait=false && kubectl delete storageclass {OTHER}")).await?;
    site.farm.found("uninstall", &["--delete-caches", "--cut-packages"]).await?.expect(0);
    site.sh("kubectl delete namespace bko-backup --ignore-not-found").await?;
    bko_testkit::server::define(&site.farm.cluster).await
}

pub(crate) async fn backup_and_restore_are_completed_after_twenty_kills(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let site = Site::new(cluster, "backup-kills").await?;
    let keys = site.farm.secrets().await?;
    site.bko("backup").await?.expect(0);
    for point in 1..=6 {
        site.killed("backup", point).await?;
        site.bko("backups --identity key.txt").await?.expect(0);
        site.bko("backup").await?.expect(0);
        assert_eq!(site.good().await?.len(), 1, "after point {point}");
    }
    for point in [1, 5].into_iter().chain(9..=20) {
        site.lose().await?;
        site.killed(&Site::restore(), point).await?;
        site.bko(&Site::restore()).await?.expect(0);
        site.is_restored(&keys).await.with_context(|| format!("after point {point}"))?;
    }
    site.kept_silent(&keys).await?;
    end(site).await
}
