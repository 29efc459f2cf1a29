//! Client certificates beside the shared one, under the server's own account.

use bko_core::certificate::LiveCertificate;
use bko_farm_core::build::trust;
use bko_testkit::server::{KEY, REPO, Server};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::{Patch, PatchParams};

use super::*;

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
    let server = Server::through(&kubeconfig, &flags, &[]).await?;
    let days_left = async |of| {
        let series = format!("buildkit_operator_cert_expiry_seconds{{certificate=\"{of}\"}}");
        anyhow::Ok(server.metric(&series).await? / 86_400.0)
    };
    until_true("the certificates are renewed", async || {
        Ok(data(kept).await? != own && data(builds).await? != shared && days_left("ca").await? != 0.0)
    })
    .await?;
    let (daemon, ca) = (days_left("daemon").await?, days_left("ca").await?);
    assert!((364.0..366.0).contains(&daemon) && ca > daemon, "{daemon} and {ca} days");
    Ok(())
}

impl Farm {
    async fn serve(&self, more: &[&str]) -> anyhow::Result<Server> {
        let scratch = tempfile::tempdir()?;
        let kubeconfig = self.as_account("buildkit-operator-buildd", scratch.path()).await?;
        let Namespaces { builds, operator, .. } = &self.names;
        let flags = ["--namespace", builds, "--pod-namespace", operator, "--companion=false", "--leader-elect=false"];
        Server::through(&kubeconfig, &[&flags[..], more].concat(), &[("BUILDKIT_OPERATOR_AUTH_TOKEN", "t")]).await
    }

    async fn pod_of(&self, key: &str) -> anyhow::Result<Option<Pod>> {
        Ok(Api::<Pod>::namespaced(self.client(), &self.names.builds).get_opt(&format!("buildkitd-{key}-0")).await?)
    }

    /// Waits until the daemon runs with so many seeds.
    async fn until_seeds(&self, count: usize) -> anyhow::Result<()> {
        let seeds = |pod: Pod| trust::trusted(&pod.metadata).map_or(0, |ids| ids.split('.').count());
        let what = format!("the daemon's pod has {count} seeds");
        until_true(&what, async || Ok(self.pod_of(KEY).await?.map(seeds) == Some(count))).await
    }

    /// The certificate that a daemon mounts.
    async fn own_certificate(&self, key: &str) -> anyhow::Result<LiveCertificate> {
        let pod = json!(self.pod_of(key).await?);
        let mut volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
        let name = volumes.find_map(|volume| volume["secret"]["secretName"].as_str()).context("no Secret")?;
        Ok(LiveCertificate::read_leaf(&self.certificate(&self.names.builds, name).await?.0)?)
    }

    /// Which of a daemon's authorities has signed the pair of a route.
    async fn signer(&self, key: &str, route: &Value) -> anyhow::Result<Option<usize>> {
        let pod = self.pod_of(key).await?.context("no pod")?;
        let data = [
            ("ca.pem", pod.annotations().get(trust::CLIENT_CA).context("no authority")?.as_str()),
            ("cert.pem", route["clientCert"].as_str().context("no certificate")?),
            ("key.pem", route["clientKey"].as_str().context("no key")?),
        ];
        let leaf = LiveCertificate::read_leaf(&data.into_iter().collect())?;
        Ok(leaf.trusted.iter().position(|authority| leaf.is_signed_by(authority)))
    }
}

pub(crate) async fn a_route_fits_its_daemon_at_every_stage_of_a_rotation(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Farm::new(cluster, "seeds");
    farm.init(&["--set=gateway.domains=[]"]).await?.expect(0);
    let _daemons = FakeKubelet::start(farm.client(), &farm.names.builds, Duration::ZERO);
    let server = farm.serve(&["--data-path=project"]).await?;
    let signer = async || {
        let route = server.route(REPO).await?;
        let signer = farm.signer(KEY, &route).await?.context("the daemon would refuse its route's pair")?;
        server.complete(&route).await.map(|()| signer)
    };
    let first = server.route(REPO).await?;
    let own = farm.own_certificate(KEY).await?;
    let covers = |name: &str| own.covers(&format!("{name}.{}.svc", farm.names.builds));
    assert!(covers(&format!("buildkitd-{KEY}")) && !covers("buildkitd-other"), "{:?}", own.dns_names);
    let (status, warm) = server.post("/prewarm", &json!({"repo": REPO, "arch": "amd64"})).await?;
    assert!(status == 202 && warm.get("clientKey").is_none());

    // Stage 1. The busy daemon keeps its one authority, and holds the rotation however young its pod is.
    farm.certs(&["rotate"]).await?.expect(0);
    let as_us = PatchParams { field_manager: Some("bko-install".into()), ..PatchParams::default() };
    let long_ago = Patch::Merge(json!({"stringData": {"rotation-since": "2020-01-01T00:00:00Z"}}));
    Api::<Secret>::namespaced(farm.client(), &farm.names.operator)
        .patch("buildkit-operator-ca", &as_us, &long_ago)
        .await?;
    farm.certs(&["rotate", "--continue"]).await?.expect(5).says(KEY);
    assert_eq!(signer().await?, 0);
    server.complete(&first).await?;
    farm.until_seeds(2).await?;
    let second = server.route(REPO).await?;
    assert_eq!(farm.signer(KEY, &first).await?, Some(0));

    // Stage 2. The same pod accepts the new seed's pairs; its successor refuses the old ones.
    farm.certs(&["rotate", "--continue", "--force"]).await?.expect(0).says("stage 2 of 3");
    until_true("the new seed signs", async || Ok(signer().await? == 1)).await?;
    server.complete(&second).await?;
    farm.until_seeds(1).await?;
    let third = server.route(REPO).await?;
    assert_eq!((farm.signer(KEY, &second).await?, farm.signer(KEY, &third).await?), (None, Some(0)));
    farm.certs(&["rotate", "--continue", "--force"]).await?.expect(0).says("no rotation is in progress");
    assert_eq!(signer().await?, 0);
    until_true("the daemon's own certificate has only the new CA", async || {
        let renewed = farm.own_certificate(KEY).await?;
        Ok(renewed.trusted.len() == 1 && renewed.trusted != own.trusted && renewed.is_signed_by(&renewed.trusted[0]))
    })
    .await
}

pub(crate) async fn a_busy_daemon_stays_reachable_when_the_data_path_changes(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = Farm::new(cluster, "datapath");
    farm.init(&["--set=identity.seedSecret=seed", "--set=gateway.domains=[]"]).await?.expect(0);
    let _daemons = FakeKubelet::start(farm.client(), &farm.names.builds, Duration::ZERO);
    let mut server = farm.serve(&[]).await?;
    for (flag, seeds) in [("--data-path=project", 1), ("--data-path=shared", 0)] {
        let busy = server.route(REPO).await?;
        server.kill().await?;
        server = farm.serve(&[flag, "--seed-secret=seed"]).await?;
        let next = server.route(REPO).await?;
        match seeds {
            1 => assert!(next.get("clientCert").is_none(), "the daemon still trusts the shared authority"),
            _ => assert_eq!(farm.signer(KEY, &next).await?, Some(0)),
        }
        server.complete(&busy).await?;
        server.complete(&next).await?;
        farm.until_seeds(seeds).await?;
    }
    Ok(())
}

pub(crate) async fn a_build_on_a_clone_gets_the_pair_of_that_clone(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Farm::new(cluster, "clonepair");
    farm.init(&["--set=gateway.domains=[]"]).await?.expect(0);
    let _daemons = FakeKubelet::start(farm.client(), &farm.names.builds, Duration::ZERO);
    let server = farm.serve(&["--data-path=project", "--max-inflight=1"]).await?;
    let (own, clone) = (server.route(REPO).await?, format!("c1{KEY}"));
    let projects = Api::<BuildProject>::namespaced(farm.client(), &farm.names.builds);
    projects.patch(KEY, &PatchParams::default(), &Patch::Merge(json!({"spec": {"fanout": 1}}))).await?;
    let path = format!("/projects/{clone}");
    until_true("the clone is ready", async || Ok(server.get(&path).await?.1["ready"] == true)).await?;
    let spilled = server.route(REPO).await?;
    assert_eq!(spilled["key"], clone);
    assert_eq!(farm.signer(&clone, &spilled).await?, Some(0));
    assert_eq!((farm.signer(KEY, &spilled).await?, farm.signer(&clone, &own).await?), (None, None));
    Ok(())
}
