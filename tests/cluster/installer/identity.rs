//! Client certificates beside the shared one, under the server's own account.

use bko_core::certificate::LiveCertificate;
use bko_testkit::server::Server;
use k8s_openapi::api::rbac::v1::RoleBinding;

use super::*;

const PAUSE: Duration = Duration::from_millis(200);

pub(crate) async fn further_namespaces_get_certificates_that_the_server_renews(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let others = cluster.namespaces("a-client");
    others.create(&cluster.client()).await?;
    let (lost, kept) = (&others.builds, &others.system);
    let farm = Farm::new(cluster, "further");
    let (builds, operator) = (&farm.names.builds, &farm.names.operator);
    let set = |list: String| format!("--set=certs.extraClientNamespaces={list}");
    farm.init(&[&set(builds.clone())]).await?.expect(2).says("is the Secret of certs/client.yaml already");
    farm.init(&[&set(format!("{lost},{kept}"))]).await?.expect(0);
    let data = async |namespace: &str| anyhow::Ok(farm.certificate(namespace, "buildkit-client-certs").await?.0);
    let (own, shared) = (data(kept).await?, data(builds).await?);
    let leaf = LiveCertificate::read_leaf(&own)?;
    assert_eq!(leaf.subject, format!("CN=client.{kept}"));
    assert!(leaf.is_signed_by(&LiveCertificate::read_leaf(&shared)?.trusted[0]));
    assert!(own.get("key.pem") != shared.get("key.pem"));

    // The server loses one namespace, and all client certificates are due.
    let bindings = Api::<RoleBinding>::namespaced(farm.client(), lost);
    bindings.delete("buildkit-operator-client-renewal", &Default::default()).await?;
    let mut declared: Value = serde_json::from_str(&farm.declared().await?)?;
    for certificate in declared["certificates"].as_array_mut().into_iter().flatten() {
        if certificate["secret"] == "buildkit-client-certs" {
            certificate["renewBefore"] = certificate["lifetime"].clone();
        }
    }
    let scratch = tempfile::tempdir()?;
    let file = scratch.path().join("secrets.json").display().to_string();
    std::fs::write(&file, declared.to_string())?;
    let kubeconfig = farm.as_account("buildkit-operator-buildd", scratch.path()).await?;
    let flags = ["--namespace", builds, "--pod-namespace", operator, "--renew-certificates", &file];
    let _server = Server::through(&kubeconfig, &flags, &[]).await?;
    while data(kept).await? == own || data(builds).await? == shared {
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}
