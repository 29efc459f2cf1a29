//! The monitors against the Prometheus operator's own definitions.

use super::*;

const KINDS: [&str; 2] = ["podmonitors", "prometheusrules"];

/// Owns the cluster: definitions of the operator are applied.
pub(crate) async fn monitors_come_and_go_where_their_kinds_are_served(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Farm::new(Arc::clone(&cluster), "monitors");
    let set = [
        "--set=monitors.prometheusOperator=true",
        "--set=monitors.grafanaDashboards=true",
        "--set=monitors.labels.release=stack",
    ];
    farm.init(&set).await?.expect(1).says("the API server has no kind");
    for kind in KINDS {
        let file = cluster.tools().file(&format!("crds/monitoring.coreos.com_{kind}.yaml"));
        farm.kubectl(&["apply", "--server-side", "-f", &file.display().to_string()]).await?.expect(0);
        farm.defined(&format!("{kind}.monitoring.coreos.com")).await?;
    }
    // Server-side apply refuses a field that the definition lacks.
    farm.init(&set).await?.expect(0);
    let get = ["get", "podmonitors,prometheusrules,configmaps", "-A", "-l", "release=stack", "-o", "name"];
    let found = farm.kubectl(&get).await?.expect(0).out;
    for name in
        ["/buildkit-operator-buildd\n", "/buildkit-operator-buildkitd\n", "/bko-install\n", "/bko-grafana-farm\n"]
    {
        assert!(found.contains(name), "{found}");
    }
    let again = farm.init(&[]).await?.expect(0);
    assert!(again.out.contains("nothing to write"), "{}", again.out);

    farm.init(&["--set=monitors.enabled=false"]).await?.expect(0);
    assert_eq!(farm.kubectl(&get).await?.expect(0).out, "");
    for kind in KINDS {
        farm.kubectl(&["delete", "crd", &format!("{kind}.monitoring.coreos.com")]).await?.expect(0);
    }
    Ok(())
}
