//! The leader ends while it takes a daemon down.

use std::time::Duration;

use anyhow::{Context, ensure};
use bko_testkit::fault_proxy::{At, FaultProxy};
use bko_testkit::installation::{BUILDS, Installation};
use bko_testkit::namespaces::Namespaces;
use bko_testkit::server::Server;
use bko_testkit::{DEADLINE, Late, repetitions};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, ResourceExt};
use serde_json::Value;

const REPO: &str = "github.com/acme/decapitated";
const ROUNDS: usize = 20;

/// A farm of its own beside the installed one, on the same node: its servers
/// are processes, so that a proxy can stand between them and the API server.
struct Beside<'a> {
    farm: &'a Installation<'a>,
    namespaces: Namespaces,
    flags: Vec<String>,
}

impl<'a> Beside<'a> {
    async fn new(farm: &'a Installation<'a>) -> anyhow::Result<Self> {
        let client = farm.node.client();
        let namespaces = farm.node.namespaces("leader");
        namespaces.create(&client).await?;
        let from = Api::<Secret>::namespaced(client.clone(), BUILDS).get("buildkit-daemon-certs").await?;
        let named = |name: &str| ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() };
        let secret = Secret { metadata: named("buildkit-daemon-certs"), data: from.data, ..Secret::default() };
        Api::namespaced(client.clone(), &namespaces.builds).create(&PostParams::default(), &secret).await?;
        let data = [("buildkitd.toml".to_owned(), farm.node.buildkitd_toml())];
        let map = ConfigMap { metadata: named("buildkitd-config"), data: Some(data.into()), ..ConfigMap::default() };
        Api::namespaced(client, &namespaces.builds).create(&PostParams::default(), &map).await?;
        let image = farm.node.own_image().await?;
        let flags = [
            format!("--namespace={}", namespaces.builds),
            format!("--pod-namespace={}", namespaces.operator),
            format!("--companion-image={image}"),
            "--idle-seconds=1".to_owned(),
            "--cache-volume-gi=1".to_owned(),
            "--daemon-cpu-request=50m".to_owned(),
            "--daemon-memory-request=64Mi".to_owned(),
        ];
        Ok(Self { farm, namespaces, flags: flags.into() })
    }

    async fn server(&self, proxy: &FaultProxy) -> anyhow::Result<Server> {
        let flags: Vec<&str> = self.flags.iter().map(String::as_str).collect();
        Server::through(proxy.kubeconfig(), &flags, &[]).await
    }

    async fn pod(&self, route: &Value) -> anyhow::Result<Pod> {
        let name = format!("buildkitd-{}-0", route["key"].as_str().context("no key")?);
        Ok(Api::<Pod>::namespaced(self.farm.node.client(), &self.namespaces.builds).get(&name).await?)
    }

    /// A build on the daemon that a route was answered with.
    async fn builds_on(&self, route: &Value, name: &str) -> anyhow::Result<()> {
        let daemon = format!("buildkitd-{}", route["key"].as_str().context("no key")?);
        let before = self.pod(route).await?;
        let address = self.farm.direct(&self.namespaces.builds, &daemon).await?;
        let build = self.farm.hold_direct(&address, name).await?;
        // Longer than the idle time, and than the quiet that a scale-down waits for.
        tokio::time::sleep(Duration::from_secs(6)).await;
        build.succeeds("the end of the leader").await?;
        let after = self.pod(route).await?;
        ensure!(before.uid() == after.uid(), "it has another pod");
        Ok(())
    }
}

/// In the very moment, a build is routed by the server that is left.
pub(crate) async fn the_leader_killed_in_mid_scale_down(farm: &Installation<'_>) -> anyhow::Result<()> {
    let beside = Beside::new(farm).await?;
    let proxies = [FaultProxy::start(farm.node.client()).await?, FaultProxy::start(farm.node.client()).await?];
    let mut servers = [beside.server(&proxies[0]).await?, beside.server(&proxies[1]).await?];
    let mut hits = [0, 0];
    for round in 0..repetitions(ROUNDS).max(At::ALL.len()) {
        let at = At::ALL[round % At::ALL.len()];
        let route = servers[0].route(REPO).await?;
        for (proxy, server) in proxies.iter().zip(&servers) {
            proxy.arm(|parts, body| scales_to_zero(&parts.method, parts.uri.path(), body), 0, at, server.killer()?);
        }
        servers[0].complete(&route).await?;
        let killed = tokio::select! {
            () = proxies[0].hit(hits[0] + 1) => 0,
            () = proxies[1].hit(hits[1] + 1) => 1,
            () = tokio::time::sleep(DEADLINE) => return Err(Late(format!("the scale-down of round {round}")).into()),
        };
        hits[killed] += 1;
        proxies[1 - killed].disarm();
        let survivor = &servers[1 - killed];
        let route = survivor.route(REPO).await.with_context(|| format!("round {round}, {at:?}"))?;
        let built = beside.builds_on(&route, &format!("round-{round}")).await;
        built.with_context(|| format!("round {round}, {at:?}"))?;
        survivor.complete(&route).await?;
        servers[killed] = beside.server(&proxies[killed]).await?;
    }
    beside.namespaces.delete(&farm.node.client()).await
}

fn scales_to_zero(method: &http::Method, path: &str, body: &[u8]) -> bool {
    let asked = || serde_json::from_slice::<Value>(body).ok().map(|set| set["spec"]["replicas"] == 0);
    method == http::Method::PUT && path.contains("/statefulsets/") && asked() == Some(true)
}
