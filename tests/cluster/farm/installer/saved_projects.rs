//! The farm's projects in a backup.

use bko_backup::Identity;
use bko_farm_core::tenancy::REPOSITORY_ID;
use kube::api::{Patch, PatchParams};

use super::*;

pub(crate) async fn projects_come_back_at_rest_with_their_pins(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let (farm, folder, key) = (Farm::new(cluster, "backup"), tempfile::tempdir()?, Identity::derive(&[1; 32]));
    farm.init(&[]).await?.expect(0);
    let projects = Api::<BuildProject>::namespaced(farm.client(), &farm.names.builds);
    let at = "2026-01-02T03:04:05Z";
    for name in ["p1", "forkp1"] {
        let spec = json!({"key": name, "arch": "amd64", "idleTimeoutSec": 77, "restoreFromSnapshot": "snap-p1-1"});
        let project = json!({"metadata": {"name": name, "annotations": {REPOSITORY_ID: "74"}}, "spec": spec});
        projects.create(&PostParams::default(), &serde_json::from_value(project)?).await?;
        let status = json!({"status": {"lastBuildTime": at, "inflight": [{"id": "a".repeat(64), "since": at}]}});
        projects.patch_status(name, &PatchParams::default(), &Patch::Merge(status)).await?;
    }
    let [file, identity] = ["farm.age", "key"].map(|name| folder.path().join(name).display().to_string());
    std::fs::write(&identity, key.expose())?;
    let backup = farm.found("backup", &["--to", &file, "--recipient", &key.recipient().to_string()]).await?.expect(0);
    assert!((backup.out + &backup.err).contains("the build caches"));
    let secrets = farm.secrets().await?;
    projects.delete_collection(&Default::default(), &ListParams::default()).await?;
    let operator = Api::<Secret>::namespaced(farm.client(), &farm.names.operator);
    operator.delete("buildkit-operator-ca", &Default::default()).await?;

    farm.found("restore", &["--file", &file, "--identity", &identity, "--yes"]).await?.expect(0);
    let back = projects.list(&ListParams::default()).await?.items;
    let [project] = back.as_slice() else { anyhow::bail!("{back:?}") };
    assert_eq!((project.spec.key.as_str(), project.spec.idle_timeout_sec), ("p1", 77));
    assert_eq!((project.annotations()[REPOSITORY_ID].as_str(), &project.spec.restore_from_snapshot), ("74", &None));
    let status = project.status_or_default();
    assert!(status.inflight.is_empty() && status.gate.closed && json!(status.last_build_time) == at, "{status:?}");
    assert!(farm.secrets().await? == secrets, "a key or a token has changed");
    Ok(())
}
