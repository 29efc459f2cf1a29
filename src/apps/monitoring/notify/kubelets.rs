//! Measures the disks of all nodes. IO: a token from the API server, and each kubelet's summary.
#![expect(clippy::disallowed_methods, reason = "shell: the cluster's authority is a file of the pod")]

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use bko_apps_core::config::NAMESPACE;
use bko_base::{json, printable};
use bko_runtime::http_client::{self, Proxy, tls};
use bko_runtime::requests::{self, Requests};
use bko_runtime::s3::cause;
use serde_json::{Value, json};

use crate::disks::{self, Node};
use crate::settings::Settings;
use crate::sight::Sights;
use crate::store::NAME;

const AUTHORITY: &str = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";
const TIMEOUT: Duration = Duration::from_secs(20);
const LONGEST_SUMMARY: usize = 8 << 20;
const AT_ONCE: usize = 8;

/// One round over the nodes.
#[derive(Clone, Default)]
pub(crate) struct Measured {
    pub(crate) sights: Sights,
    /// The first reason why a disk may be missing.
    pub(crate) error: Option<String>,
}

pub(crate) async fn measure(requests: &Requests, nodes: &[Arc<Node>], settings: &Settings) -> Measured {
    let told = |error: anyhow::Error| printable::line(&format!("{error:#}"), 300);
    let (client, token) = match access(requests, settings).await {
        Ok(access) => access,
        Err(error) => return Measured { error: Some(told(error)), ..Measured::default() },
    };
    let mut measured = Measured::default();
    for nodes in nodes.chunks(AT_ONCE) {
        let asked = Vec::from_iter(nodes.iter().map(|node| ask(&client, &token, node, settings)));
        for (node, answer) in nodes.iter().zip(futures::future::join_all(asked).await) {
            match answer.with_context(|| format!("the kubelet of {}", node.name())) {
                Ok(sights) => measured.sights.extend(sights),
                Err(error) => measured.error = measured.error.or(Some(told(error))),
            }
        }
    }
    measured
}

/// A node sees the token, so it is that of an account which may read these summaries and nothing else.
async fn access(requests: &Requests, settings: &Settings) -> Result<(reqwest::Client, String)> {
    let tls = if settings.kubelet_insecure_tls {
        tls::any_certificate()
    } else {
        tls::config(&std::fs::read(AUTHORITY).with_context(|| format!("cannot read {AUTHORITY}"))?)?
    };
    let client = http_client::builder(tls, Proxy::Never).timeout(TIMEOUT).build()?;
    let tokens = requests.at(requests::path("v1", NAMESPACE, &format!("serviceaccounts/{NAME}/token")));
    let request = json!({"spec": {"expirationSeconds": 600}});
    let answer: Value = tokens.create(&request).await?.decode()?;
    Ok((client, answer["status"]["token"].as_str().context("the API server returned no token")?.to_owned()))
}

async fn ask(client: &reqwest::Client, token: &str, node: &Node, settings: &Settings) -> Result<Sights> {
    let url = format!("https://{}/stats/summary", node.kubelet().context("the node has no address")?);
    let mut answer = client.get(url).bearer_auth(token).send().await.map_err(|error| anyhow!(cause(error)))?;
    ensure!(answer.status().is_success(), "it responded with {}", answer.status());
    let body = http_client::read_bounded(&mut answer, LONGEST_SUMMARY).await?;
    let summary = json::from_slice(&body).context("its summary is not valid")?;
    let mut sights = disks::judge(node.name(), &summary, settings);
    sights.extend(crate::limits::judge(node.name(), &summary));
    Ok(sights)
}
