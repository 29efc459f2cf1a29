//! Patches and common labels of a profile on an existing installation.

use super::*;

const SERVER: &str = "buildkit-operator-buildd";
const PLAIN: &str = "extends: dev\ndescription: mine\n";
const PATCHES: &str = "
commonLabels: {team: platform}
patches:
  - target: {kind: Deployment, name: .*-buildd}
    patch: |
      spec:
        template:
          spec:
            containers:
              - name: buildd
                env: [{name: TZ, value: Europe/Paris}]
";

pub(crate) async fn a_patch_is_planned_applied_and_reverted(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Farm::new(cluster, "patches");
    let folder = tempfile::tempdir()?;
    let profile = folder.path().join("mine.yaml");
    let flag = format!("--profile={}", profile.display());
    let flags = [flag.as_str()];
    let deployments = Api::<Deployment>::namespaced(farm.client(), &farm.names.operator);
    std::fs::write(&profile, PLAIN)?;
    farm.run_profile("init", &flags).await?.expect(0);
    let original = deployments.get(SERVER).await?;

    std::fs::write(&profile, format!("{PLAIN}{PATCHES}"))?;
    let plan = farm.run_profile("plan", &[flag.as_str(), "-v"]).await?.expect(3);
    assert!(plan.out.contains("Europe/Paris") && plan.out.contains("platform"), "{}", plan.out);
    farm.run_profile("init", &flags).await?.expect(0);
    let patched = serde_json::to_value(deployments.get(SERVER).await?)?;
    let pod = &patched["spec"]["template"];
    assert_eq!(pod["spec"]["containers"][0]["env"][0], json!({"name": "TZ", "value": "Europe/Paris"}));
    assert_eq!(pod["metadata"]["labels"]["team"], "platform");
    assert_eq!(patched["metadata"]["uid"], json!(original.uid()), "the Deployment was recreated");
    let plan = farm.run_profile("plan", &flags).await?.expect(0);
    assert!(plan.out.starts_with("0 to create, 0 to configure, "), "{}", plan.out);

    // The cluster has a copy of the profile, so the status needs no file.
    std::fs::remove_file(&profile)?;
    let status = farm.found("status", &[]).await?;
    assert!(status.out.starts_with("profile ") && !status.out.contains("drift"), "{}{}", status.out, status.err);

    std::fs::write(&profile, PLAIN)?;
    farm.run_profile("init", &flags).await?.expect(0);
    let reverted = deployments.get(SERVER).await?;
    assert_eq!((reverted.labels(), &reverted.spec), (original.labels(), &original.spec));
    Ok(())
}
