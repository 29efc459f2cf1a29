//! Finds the agent of each node, and asks it for its figures. IO: two watches, and one GET for each node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::disk::measurement::{Measurement, PATH};
use bko_base::{json, printable};
use bko_runtime::http_client::{self, Proxy, read_bounded, tls};
use bko_runtime::watches::{Cache, Metadata, Source, Watch};
use bko_workload::fields::node_name;
use k8s_openapi::api::core::v1::{Node, Pod};

use super::losses::Places;

/// The name and the namespace of the DaemonSet.
const NAME: &str = "bko-apps-nodes";
const PORT: u16 = 8081;
const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_ANSWER: usize = 4 << 20;

/// Each node's figures, or the reason why there are none.
pub(super) type Answers = BTreeMap<String, Result<Measurement, String>>;

pub(super) struct Agents {
    client: reqwest::Client,
    pods: Cache<Pod>,
    nodes: Cache<Metadata>,
}

impl Agents {
    pub(super) fn new() -> Result<Self> {
        Ok(Self {
            client: http_client::builder(tls::config(&[])?, Proxy::Never).timeout(TIMEOUT).build()?,
            pods: Cache::new(Source { labels: Some(format!("app.kubernetes.io/name={NAME}")), ..Source::of::<Pod>() }),
            nodes: Cache::new(Source { metadata_only: true, ..Source::of::<Node>() }),
        })
    }

    pub(super) fn watches(&self, client: &kube::Client) -> [Watch; 2] {
        [self.pods.watch(client, Some(NAME)), self.nodes.watch(client, None)]
    }

    /// Asks every node that has an agent, and every `known` node that still exists.
    pub(super) async fn measure(&self, known: &BTreeSet<String>) -> Answers {
        let mut requests = Vec::new();
        for node in self.node_names(known) {
            requests.push(async move {
                let answer = self.ask(&node).await;
                (node, answer.map_err(|error| printable::line(&error.root_cause().to_string(), 300)))
            });
        }
        futures::future::join_all(requests).await.into_iter().collect()
    }

    /// The marks in these answers, by their node and the path that its agent reads.
    pub(super) fn places<'a>(&self, answers: &'a Answers) -> Places<'a> {
        let pods = self.pods.all();
        let places = pods.iter().filter_map(|pod| {
            let node = node_name(pod)?;
            let storage = pod.spec.as_ref()?.volumes.as_ref()?.iter().find(|volume| volume.name == "storage")?;
            let marks = answers.get(node)?.as_ref().ok()?.marks.as_ref()?;
            Some((format!("{node}:{}", storage.host_path.as_ref()?.path), marks))
        });
        places.collect()
    }

    fn node_names(&self, known: &BTreeSet<String>) -> BTreeSet<String> {
        let mut names = known.clone();
        names.extend(self.pods.all().iter().filter_map(|pod| node_name(pod).map(str::to_owned)));
        names.retain(|name| self.nodes.get("", name).is_some());
        names
    }

    /// The address and the token of a node's running agent.
    fn find(&self, node: &str) -> Option<(SocketAddr, String)> {
        self.pods.all().iter().filter(|pod| node_name(pod) == Some(node)).find_map(|pod| {
            let status = pod.status.as_ref().filter(|status| status.phase.as_deref() == Some("Running"))?;
            Some((SocketAddr::new(status.pod_ip.as_ref()?.parse().ok()?, PORT), pod.metadata.uid.clone()?))
        })
    }

    async fn ask(&self, node: &str) -> Result<Measurement> {
        let (address, token) =
            self.find(node).with_context(|| format!("no pod of the DaemonSet {NAME} is running on the node"))?;
        let mut response = self.client.get(format!("http://{address}{PATH}")).bearer_auth(token).send().await?;
        let body = read_bounded(&mut response, MAX_ANSWER).await?;
        ensure!(body.len() <= MAX_ANSWER, "the response is larger than 4 MiB");
        ensure!(response.status().is_success(), "{}: {}", response.status(), String::from_utf8_lossy(&body));
        Ok(json::from_slice(&body)?)
    }
}
