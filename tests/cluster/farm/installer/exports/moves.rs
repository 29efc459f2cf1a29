//! `export --from-cluster`: the move from the installer to GitOps, and back.

use super::*;

impl Farm {
    /// An export that is given nothing but where the installation is.
    async fn export_installed(&self, dir: &Path, args: &[&str]) -> anyhow::Result<Run> {
        let mut command = bko_install();
        command.args(["export", "--from-cluster", "--format=kustomize", "--dir"]).arg(dir);
        command.arg("--kubeconfig").arg(self.cluster.kubeconfig());
        command.arg(format!("--set=namespaces.operator={}", self.names.operator)).args(args).kill_on_drop(true);
        Run::of(command.output()).await
    }

    /// All objects of an export, as Kustomize builds them.
    async fn built(&self, dir: &Path) -> anyhow::Result<String> {
        Ok(self.kubectl(&["kustomize", &dir.display().to_string()]).await?.expect(0).out)
    }
}

pub(crate) async fn an_installation_moves_to_an_export_and_back(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let (farm, scratch) = (Farm::new(cluster, "move"), tempfile::tempdir()?);
    let (read, given) = (scratch.path().join("read"), scratch.path().join("given"));
    farm.init(&["--set=server.replicas=3"]).await?.expect(0);
    let (objects, secrets) = (farm.normal().await?, farm.secrets().await?);

    farm.export_installed(&read, &[]).await?.expect(0).says("remembered from the installation");
    farm.export(&given, &["--format=kustomize", "--set=server.replicas=3"]).await?;
    assert_eq!(farm.built(&read).await?, farm.built(&given).await?);
    farm.apply(&["--force-conflicts", "-k", &read.display().to_string()]).await?;
    same(&farm.normal().await?, &objects);

    farm.init(&[]).await?.expect(0).says("an export is installed");
    same(&farm.normal().await?, &objects);
    assert_eq!(farm.secrets().await?, secrets);
    assert_eq!(farm.record().await?.context("no record")?["overrides"]["server.replicas"], 3);
    Ok(())
}

pub(crate) async fn an_applied_export_gives_its_values_and_its_immutable_fields(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let (farm, scratch) = (Farm::new(cluster, "re-export"), tempfile::tempdir()?);
    let (first, second) = (scratch.path().join("first"), scratch.path().join("second"));
    farm.export(&first, &["--format=kustomize", "--set=insight.enabled=true"]).await?;
    farm.apply(&["--force-conflicts", "-k", &first.display().to_string()]).await?;

    // The folder is empty, so only the API server can know.
    let larger = "--set=insight.size=20Gi";
    let run = farm.export_installed(&second, &[larger]).await?.expect(5);
    run.says("the export changes immutable fields");
    run.says(&format!("StatefulSet {}/buildkit-operator-insight", farm.names.operator));
    ensure!(!second.exists());

    // A change that was exported and never applied is undone without consent.
    farm.export_installed(&second, &[larger, "--confirm-recreate"]).await?.expect(0);
    let run = farm.export_installed(&second, &[]).await?.expect(0);
    run.says("these settings of the earlier export are replaced: insight.size");
    run.says("the export has their defaults: cache.keepFreePct");
    assert_eq!(farm.built(&second).await?, farm.built(&first).await?);
    Ok(())
}
