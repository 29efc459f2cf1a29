//! An export says in the cluster what it was made from.

use anyhow::{Result, ensure};

use super::*;

impl Farm {
    /// A command that is told nothing but where the installation is.
    async fn bare(&self, verb: &str, args: &[&str]) -> Result<Run> {
        let mut command = bko_install();
        command.args(["cluster", verb, "--image", IMAGE, "--kubeconfig"]).arg(self.cluster.kubeconfig());
        command.arg(format!("--set=namespaces.operator={}", self.names.operator)).args(args).kill_on_drop(true);
        Run::of(command.output()).await
    }
}

pub(crate) async fn status_knows_an_export_and_init_keeps_its_values_or_refuses(cluster: Arc<Cluster>) -> Result<()> {
    let (farm, scratch) = (Farm::new(cluster, "recipe"), tempfile::tempdir()?);
    let operator = farm.names.operator.as_str();
    farm.export(scratch.path(), &["--format=kustomize", "--set=server.replicas=3"]).await?;
    let root = scratch.path().display().to_string();
    // Other tests have applied the definition, too.
    farm.apply(&["--force-conflicts", "-k", &root]).await?;
    farm.bootstrap().await?.expect(0);
    let secrets: Api<Secret> = Api::namespaced(farm.client(), operator);
    let is_marked = async || {
        let all = secrets.list(&ListParams::default()).await?.items;
        let options = |secret: &Secret| secret.annotations().get("argocd.argoproj.io/sync-options").cloned();
        anyhow::Ok(all.len() == 4 && all.iter().all(|s| options(s).as_deref() == Some("Prune=false,Delete=false")))
    };
    ensure!(is_marked().await?);
    farm.rolled_out("buildkit-operator-buildd").await?;
    farm.rolled_out("buildkit-operator-gateway").await?;

    let status: Value = serde_json::from_str(&farm.found("status", &["--output=json"]).await?.expect(0).out)?;
    let told = ["installed", "exported", "profile", "image", "missing", "drift"].map(|name| status[name].clone());
    assert_eq!(json!(told), json!([true, true, "dev", IMAGE, [], []]));
    let set = ["-n", operator, "set", "image", "deployment/buildkit-operator-gateway", "*=registry.example/other:1"];
    farm.kubectl(&set).await?.expect(0);
    let status = farm.found("status", &[]).await?.out;
    ensure!(status.contains("installed from an export") && status.contains("drift: 1 object"), "{status}");
    farm.found("history", &[]).await?.expect(7).says("an export is installed");
    farm.found("upgrade", &["--yes"]).await?.expect(5).says("run `bko-install export` with the new executable");

    // As an export of the release 6ca6f3f is.
    farm.kubectl(&["-n", operator, "delete", "configmap", "bko-install-export"]).await?.expect(0);
    farm.found("status", &[]).await?.expect(4).says("an export is installed that does not record");
    let before = farm.writes().await?.len();
    farm.bare("init", &[])
        .await?
        .expect(5)
        .says("pass the --profile, --values and --set that the export was created with");
    assert_eq!(texts(&farm.writes().await?[before..]), [""; 0]);

    farm.apply(&["--force-conflicts", "-k", &root]).await?;
    let mut imageless = bko_install();
    imageless.args(["cluster", "init", "--kubeconfig"]).arg(farm.cluster.kubeconfig()).args(farm.sets());
    Run::of(imageless.output()).await?.expect(1).says(&format!("image \"{IMAGE}\" is remembered from an export"));
    farm.run("plan", &[]).await?.expect(3).says("its profile and values apply");
    farm.bare("init", &[]).await?.expect(0);
    let record = farm.record().await?.context("no record")?;
    assert_eq!((&record["profile"], &record["overrides"]["server.replicas"]), (&json!("dev"), &json!(3)));
    let server = Api::<Deployment>::namespaced(farm.client(), operator).get("buildkit-operator-buildd").await?;
    assert_eq!(server.spec.and_then(|spec| spec.replicas), Some(3));
    ensure!(is_marked().await?);
    Ok(())
}

const RECIPIENTS: &str = "--set=backup.recipients=[age16k4nyayu6mtu5rffjpg52g3ncyx29hxrhg37a2d64u9f4hrmhcsqk9a7gm]";

impl Farm {
    /// A backup to a file, encrypted to the installation's recipients.
    async fn back_up(&self) -> Result<Run> {
        let folder = tempfile::tempdir()?;
        self.found("backup", &["--to", &format!("{}/", folder.path().display())]).await
    }

    /// The value `server.replicas`, as `profile show --installed` has it.
    async fn remembered_replicas(&self) -> Result<Value> {
        let mut command = bko_install();
        command.args(["profile", "show", "--installed", "--output=json", "--image", IMAGE, "--kubeconfig"]);
        command.arg(self.cluster.kubeconfig()).args(self.sets());
        let shown: Value = serde_json::from_str(&Run::of(command.output()).await?.expect(0).out)?;
        let mut values = shown["values"].as_array().into_iter().flatten();
        Ok(values.find(|value| value["name"] == "server.replicas").context("no such value")?["value"].clone())
    }
}

pub(crate) async fn commands_follow_the_later_of_the_record_and_an_export(cluster: Arc<Cluster>) -> Result<()> {
    let (farm, scratch) = (Farm::new(cluster, "moved"), tempfile::tempdir()?);
    farm.init(&[]).await?.expect(0);
    farm.export(scratch.path(), &["--format=kustomize", "--set=server.replicas=3", RECIPIENTS]).await?;
    let root = scratch.path().display().to_string();
    let as_flux = ["--force-conflicts", "--field-manager=kustomize-controller", "-k", &root];
    farm.apply(&as_flux).await?;
    farm.rolled_out("buildkit-operator-buildd").await?;

    farm.back_up().await?.expect(0);
    assert_eq!(farm.remembered_replicas().await?, 3);
    let status: Value = serde_json::from_str(&farm.found("status", &["--output=json"]).await?.out)?;
    assert_eq!((&status["exported"], &status["drift"]), (&json!(true), &json!([])));
    let checked = farm.bare("check", &[]).await?.out;
    ensure!(checked.contains("ready and unchanged since the installation"), "{checked}");
    farm.found("history", &[]).await?.expect(0).says("is not in this history");
    for verb in ["rollback", "uninstall"] {
        farm.found(verb, &["--dry-run"]).await?.expect(5).says("an export was applied after the last run");
    }
    farm.found("upgrade", &["--check"]).await?.expect(5).says("its repository decides which version runs");

    farm.bare("init", &[]).await?.expect(0);
    assert_eq!(farm.record().await?.context("no record")?["overrides"]["server.replicas"], 3);
    farm.bare("init", &["--force-conflicts", "--set=server.replicas=2"]).await?.expect(0);
    assert_eq!(farm.remembered_replicas().await?, 2);
    // The very same files count again.
    farm.apply(&as_flux).await?;
    assert_eq!(farm.remembered_replicas().await?, 3);
    Ok(())
}

pub(crate) async fn a_backup_of_an_export_names_a_missing_key(cluster: Arc<Cluster>) -> Result<()> {
    let (farm, scratch) = (Farm::new(cluster, "lost-key"), tempfile::tempdir()?);
    farm.export(scratch.path(), &["--format=kustomize", "--set=server.replicas=3", RECIPIENTS]).await?;
    farm.apply(&["--force-conflicts", "-k", &scratch.path().display().to_string()]).await?;
    assert_eq!(farm.remembered_replicas().await?, 3);
    for secret in ["buildkit-operator-token", "buildkit-operator-ca"] {
        farm.bootstrap().await?.expect(0);
        farm.back_up().await?.expect(0);
        farm.kubectl(&["-n", &farm.names.operator, "delete", "secret", secret]).await?.expect(0);
        farm.back_up().await?.expect(1).says(&format!("{secret} is missing"));
    }
    Ok(())
}
