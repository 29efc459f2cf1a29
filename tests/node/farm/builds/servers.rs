//! Servers and gateways that end under a build.

use anyhow::{Context, ensure};
use bko_testkit::eventually;
use bko_testkit::installation::{Installation, OPERATOR, Route};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt};

use super::{daemon, is_ready, restarts, same_pod};
use crate::farm::gate::nobody_is_refused_during_a_rolling_update;
use crate::farm::installed::until;

pub(crate) async fn servers_and_gateways_that_come_and_go(farm: &Installation<'_>) -> anyhow::Result<()> {
    let ((route, uid), (witness, _)) = tokio::try_join!(daemon(farm, "rolled"), daemon(farm, "witness"))?;
    let build = farm.hold(&route.endpoint, "killed-servers").await?;
    let pods = Api::<Pod>::namespaced(farm.node.client(), OPERATOR);
    for server in own_pods(farm, "buildd").await? {
        let before = restarts(&pods.get(&server).await?, "buildd");
        farm.node.kill(OPERATOR, &server, "buildd").await?;
        let is_back = |pod: Option<&Pod>| is_ready(pod) && pod.is_some_and(|pod| restarts(pod, "buildd") > before);
        until(&pods, &server, "is back", is_back).await?;
    }
    beyond_idle(farm, &witness).await?;
    build.succeeds("kill -9 of every server").await?;
    same_pod(farm, &route, &uid).await?;

    let (build, (witness, _)) = tokio::try_join!(farm.hold(&route.endpoint, "rolled"), daemon(farm, "witness"))?;
    let gateways = own_pods(farm, "gateway").await?;
    let rolling = async {
        tokio::try_join!(restart(farm, "buildkit-operator-buildd"), restart(farm, "buildkit-operator-gateway"))?;
        beyond_idle(farm, &witness).await?;
        for gateway in &gateways {
            stops_accepting(&pods.get(gateway).await?).await?;
        }
        build.succeeds("a rolling restart of server and gateway").await?;
        for gateway in &gateways {
            until(&pods, gateway, "has gone", |pod: Option<&Pod>| pod.is_none()).await?;
        }
        Ok(())
    };
    nobody_is_refused_during_a_rolling_update(farm, Box::pin(rolling)).await?;
    same_pod(farm, &route, &uid).await?;
    // Gateways that were seen to end do not keep the daemon any longer.
    farm.complete(&route).await?;
    farm.goes_idle(&route.key).await
}

/// Releases a daemon that was routed no earlier than the one under test. When it is at zero, a server leads, and
/// the idle time of both is over.
async fn beyond_idle(farm: &Installation<'_>, witness: &Route) -> anyhow::Result<()> {
    // The node follows a moment after a server is ready.
    eventually("a server answers", async || farm.complete(witness).await).await?;
    farm.goes_idle(&witness.key).await
}

async fn stops_accepting(gateway: &Pod) -> anyhow::Result<()> {
    let address = gateway.status.as_ref().and_then(|status| status.pod_ip.as_deref()).context("no address")?;
    eventually("the old gateway closes its listener", async || {
        ensure!(tokio::net::TcpStream::connect((address, 1234)).await.is_err(), "it accepts");
        Ok(())
    })
    .await
}

/// Names of our own pods that are not about to end.
pub(crate) async fn own_pods(farm: &Installation<'_>, component: &str) -> anyhow::Result<Vec<String>> {
    let selector = ListParams::default().labels(&format!("app.kubernetes.io/component={component}"));
    let pods = Api::<Pod>::namespaced(farm.node.client(), OPERATOR).list(&selector).await?;
    Ok(pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()).map(ResourceExt::name_any).collect())
}

async fn restart(farm: &Installation<'_>, name: &str) -> anyhow::Result<()> {
    let api = Api::<Deployment>::namespaced(farm.node.client(), OPERATOR);
    let generation = api.restart(name).await?.metadata.generation;
    let rolled = |deployment: Option<&Deployment>| {
        let status = deployment.and_then(|deployment| deployment.status.as_ref());
        status.is_some_and(|status| {
            status.observed_generation >= generation
                && status.updated_replicas == status.replicas
                && status.available_replicas == status.replicas
        })
    };
    until(&api, name, "is rolled", rolled).await.map(drop)
}
