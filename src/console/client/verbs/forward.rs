//! A port of this machine that leads to the console through the API server. IO: a listener, and its tunnels.

use bko_base::error::not_ready;
use bko_engine::cli::{Global, report};
use bko_runtime::port_forward::{self, Tunnel};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::ListParams;
use tokio::net::TcpListener;

use super::admin_token::{NAMESPACE, ask};
use crate::Outcome;
use crate::error::failed;

/// The console's. It is also taken here if it is free, so that the address stays the same.
const PORT: u16 = 8082;
const PODS: &str = "app.kubernetes.io/name=bko-console";

/// A port of this machine that leads to a ready pod of the console.
pub struct Forward {
    pods: Api<Pod>,
    listener: TcpListener,
}

impl Forward {
    /// It tries one tunnel, so that a missing pod or right is told before any link is.
    pub async fn open(cluster: kube::Client, port: Option<u16>) -> Outcome<Self> {
        let pods = Api::namespaced(cluster, NAMESPACE);
        tunnel(&pods).await?.close();
        Ok(Self { pods, listener: port_forward::listen(port, PORT).await? })
    }

    /// The origin at which the console answers while the port is served.
    pub fn url(&self) -> Outcome<String> {
        Ok(format!("http://{}", self.listener.local_addr()?))
    }

    /// Serves while some work runs, which tells of its own failures.
    pub async fn during<T>(&self, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
        let open = || async { tunnel(&self.pods).await.ok() };
        tokio::select! {
            ended = work => ended,
            () = port_forward::serve(&self.listener, open) => Err(failed("the port forward was closed")),
        }
    }

    /// Never ends.
    pub(super) async fn serve(&self, global: &Global) {
        let warn = |error| report::message(global, &format!("warning: {error}"));
        let open = || async { tunnel(&self.pods).await.map_err(|failure| failure.error.map(warn)).ok() };
        port_forward::serve(&self.listener, open).await;
    }
}

/// Each looks for a pod, so that the address outlasts an upgrade.
async fn tunnel(pods: &Api<Pod>) -> Outcome<Tunnel> {
    let all = ask("list the console's pods", pods.list(&ListParams::default().labels(PODS))).await?;
    let name = all.items.into_iter().find(is_serving).and_then(|pod| pod.metadata.name);
    let name =
        name.ok_or_else(|| not_ready("no pod of the console is ready").hint("see `bko-install cluster status`"))?;
    ask(&format!("forward a port to pod {NAMESPACE}/{name}"), Tunnel::open(pods, &name, PORT)).await
}

fn is_serving(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    pod.metadata.deletion_timestamp.is_none() && conditions.any(|it| it.type_ == "Ready" && it.status == "True")
}
