//! Lets every node try a pull from the registry. It makes one pod for each node, and deletes it again.
#![expect(clippy::disallowed_methods, reason = "shell: all nodes share one deadline")]

use std::time::Duration;

use bko_apps_core::config::NAMESPACE;
use bko_base::object::Live;
use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use bko_engine::cluster::{ApiAnswer, Cluster, RequestError};
use bko_workload::fields::MetadataExt as _;
use bko_workload::lists;
use bko_workload::node_fields::is_ready;
use futures::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, DeleteParams, PostParams};
use tokio::time::{Instant, sleep, timeout};

use super::pull::{self, Outcome, PULL};
use super::{SERVICE, address_of, undecodable};

/// How long all nodes have together. A runtime gives up on a silent address after 30 seconds.
const PULL_TIMEOUT: Duration = Duration::from_secs(75);
/// How long one request may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const MAX_CONCURRENT_PULLS: usize = 32;

/// Checks that the first 500 Linux nodes can pull from the bundled registry.
///
/// # Errors
/// When the API server cannot be asked for the Service or the nodes.
pub(super) async fn health(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    if address_of(rendered).is_none() {
        return Ok(Vec::new());
    }
    let service = match cluster.ask(&format!("/api/v1/namespaces/{NAMESPACE}/services/{SERVICE}")).await? {
        ApiAnswer::Yes(service) => service,
        ApiAnswer::No { forbidden: true, .. } => return Ok(vec![PULL.unseen("get the registry's Service")]),
        ApiAnswer::No { .. } => {
            return Ok(vec![PULL.warn("the registry does not exist", "`bko-install cluster init` creates it")]);
        }
    };
    let path = "/api/v1/nodes?limit=500&labelSelector=kubernetes.io%2Fos%3Dlinux";
    let ApiAnswer::Yes(nodes) = cluster.ask(path).await? else { return Ok(vec![PULL.unseen("list nodes")]) };
    let nodes: Vec<Node> = match lists::decode_all(lists::items(&nodes)) {
        Ok(nodes) => nodes,
        Err(error) => return Ok(vec![undecodable(PULL, &error)]),
    };
    let probe = Probe {
        cluster,
        pods: Api::namespaced(cluster.client(), NAMESPACE),
        service_uid: Live(&service).uid().unwrap_or_default(),
        deadline: Instant::now() + PULL_TIMEOUT,
    };
    let tried = nodes.iter().map(|node| async {
        let name = node.metadata.name();
        let outcome = if is_ready(node) { probe.on(name).await } else { Err("the node is not ready".to_owned()) };
        (name.to_owned(), outcome.unwrap_or_else(|why| (Outcome::Unknown, why)))
    });
    Ok(pull::findings(&stream::iter(tried).buffer_unordered(MAX_CONCURRENT_PULLS).collect().await))
}

struct Probe<'a> {
    cluster: &'a Cluster,
    pods: Api<Pod>,
    service_uid: &'a str,
    deadline: Instant,
}

impl Probe<'_> {
    fn is_over(&self) -> bool {
        self.cluster.is_interrupted() || Instant::now() >= self.deadline
    }

    /// The error says why nothing is known.
    async fn on(&self, node: &str) -> Result<(Outcome, String), String> {
        if self.is_over() {
            return Err("the check timed out before it reached this node".into());
        }
        let pod = pull::pod(node, self.service_uid);
        let made = once(self.pods.create(&PostParams::default(), &pod)).await;
        let name = made.map_err(|why| format!("cannot create a pod: {why}"))?.metadata.name.unwrap_or_default();
        let outcome = self.wait(&name).await;
        if let Err(why) = once(self.pods.delete(&name, &DeleteParams::default())).await {
            let message = format!("cannot delete pod {NAMESPACE}/{name}, so delete it yourself: {why}");
            self.cluster.report(bko_engine::cluster::Event::Warning { message });
        }
        outcome
    }

    async fn wait(&self, name: &str) -> Result<(Outcome, String), String> {
        let mut why = "the kubelet reported no pull in time".to_owned();
        while !self.is_over() {
            sleep(POLL_INTERVAL).await;
            match once(self.pods.get(name)).await.map(pull::outcome_of) {
                Ok(Some(outcome)) => return Ok(outcome),
                Ok(None) => {}
                Err(error) => why = format!("cannot read its pod: {error}"),
            }
        }
        Err(why)
    }
}

/// One request, which an interruption does not cut: a pod that was made must be known, and must go.
async fn once<T>(request: impl Future<Output = Result<T, kube::Error>>) -> Result<T, String> {
    match timeout(REQUEST_TIMEOUT, request).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(kube::Error::Api(status))) => Err(status.message.clone()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("no response in time".into()),
    }
}
