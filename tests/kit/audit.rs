//! What the API server was asked, and by whom: to count our own writes.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context;
use http::Request;
use jiff::Timestamp;
use kube::Client;
use serde::Deserialize;

use crate::in_time;

/// Where the API server writes its audit log.
pub const LOG: &str = "/run/bko/logs/audit.json";

/// Events are written in the order in which their requests end, give or take less than this.
const DISORDER: Duration = Duration::from_secs(10);

/// The audit log of the cluster.
#[derive(Clone)]
pub struct Audit {
    client: Client,
}

/// A write request that the API server answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Write {
    /// `create`, `update`, `patch`, `delete` or `deletecollection`.
    pub verb: String,
    /// Plural name, with `/` and the subresource when there is one.
    pub resource: String,
    /// Of the object; empty when it has none.
    pub namespace: String,
    /// Of the object; empty for a collection.
    pub name: String,
    /// HTTP status of the answer.
    pub status: u16,
    /// Who wrote, in its own words.
    pub user_agent: String,
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { verb, resource, namespace, name, status, user_agent } = self;
        write!(f, "{verb} {resource} {namespace}/{name} → {status} ({user_agent})")
    }
}

/// A kind of request, and who sends it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Asked {
    /// The ServiceAccount, as `NAMESPACE:NAME`.
    pub account: String,
    /// The first word of it.
    pub user_agent: String,
    /// As RBAC names it.
    pub verb: String,
    /// Plural name, with `/` and the subresource when there is one. A path that names no resource stands for itself.
    pub resource: String,
}

/// One line of the log, as far as it matters here.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Event {
    verb: String,
    #[serde(rename = "requestURI")]
    uri: String,
    #[serde(default)]
    user_agent: String,
    #[serde(default)]
    user: User,
    #[serde(default)]
    object_ref: Reference,
    #[serde(default)]
    response_status: Status,
    request_received_timestamp: Timestamp,
    stage_timestamp: Timestamp,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Reference {
    resource: String,
    subresource: String,
    namespace: String,
    name: String,
    api_group: String,
}

impl Reference {
    fn path(&self) -> String {
        let Self { resource, subresource, .. } = self;
        if subresource.is_empty() { resource.clone() } else { format!("{resource}/{subresource}") }
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct User {
    username: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    code: u16,
}

impl Audit {
    /// The audit log of the cluster that `client` talks to.
    pub fn new(client: Client) -> Self {
        Self { client }
    }

    /// The writes since `since` of everyone whose user agent contains
    /// `user_agent`. What only looks like a write is left out: dry runs, and
    /// reviews of access and tokens.
    ///
    /// # Errors
    /// The log cannot be read.
    pub async fn writes_by(&self, user_agent: &str, since: Timestamp) -> anyhow::Result<Vec<Write>> {
        let events = self.events_by(user_agent, since).await?;
        Ok(events.into_iter().filter(Event::is_write).map(Event::into_write).collect())
    }

    /// How many requests of each verb everyone whose user agent contains
    /// `user_agent` has sent since `since`; dry runs count as `dry run`.
    ///
    /// # Errors
    /// The log cannot be read.
    pub async fn requests_by(&self, user_agent: &str, since: Timestamp) -> anyhow::Result<BTreeMap<String, usize>> {
        let mut counts = BTreeMap::new();
        for event in self.events_by(user_agent, since).await? {
            let verb = if event.is_dry_run() { "dry run".to_owned() } else { event.verb };
            *counts.entry(verb).or_default() += 1;
        }
        Ok(counts)
    }

    /// How many requests of ServiceAccounts have ended in this time, apart from Kubernetes' own. So a watch counts
    /// when it is renewed.
    ///
    /// # Errors
    /// The log cannot be read.
    pub async fn requests_of_pods(&self, time: Range<Timestamp>) -> anyhow::Result<BTreeMap<Asked, usize>> {
        let mut counts = BTreeMap::new();
        for line in self.settled(time.start).await?.lines() {
            let event: Event = serde_json::from_str(line).with_context(|| format!("reading audit event {line}"))?;
            let account = event.user.username.strip_prefix("system:serviceaccount:");
            let Some(account) = account.filter(|_| time.contains(&event.stage_timestamp)) else { continue };
            let user_agent = event.user_agent.split(' ').next().unwrap_or_default().to_owned();
            let resource = Some(event.object_ref.path()).filter(|path| !path.is_empty()).unwrap_or(event.uri);
            *counts
                .entry(Asked { account: account.to_owned(), user_agent, verb: event.verb, resource })
                .or_default() += 1;
        }
        Ok(counts)
    }

    async fn events_by(&self, user_agent: &str, since: Timestamp) -> anyhow::Result<Vec<Event>> {
        let log = self.settled(since).await?;
        let mut events = Vec::new();
        for line in log.lines().filter(|line| line.contains(user_agent)) {
            let event: Event = serde_json::from_str(line).with_context(|| format!("reading audit event {line}"))?;
            if event.request_received_timestamp >= since && event.user_agent.contains(user_agent) {
                events.push(event);
            }
        }
        Ok(events)
    }

    /// The log from before `since`, when it holds all that was answered before: an event is written
    /// after its answer, so the log is complete once a later request of ours is in it.
    async fn settled(&self, since: Timestamp) -> anyhow::Result<String> {
        static COUNT: AtomicUsize = AtomicUsize::new(1);
        let marker = format!("/version?settled={}", COUNT.fetch_add(1, Ordering::Relaxed));
        self.client.request_text(Request::get(&marker).body(Vec::new())?).await?;
        let quoted = format!("\"{marker}\"");
        let read = async {
            let mut pause = Duration::ZERO;
            loop {
                let log = tokio::task::spawn_blocking(move || tail(since)).await??;
                if log.lines().rev().any(|line| line.contains(&quoted)) {
                    return Ok(log);
                }
                pause += Duration::from_millis(10);
                tokio::time::sleep(pause).await;
            }
        };
        in_time(&format!("the audit log shows {marker}"), read).await?
    }
}

/// The whole lines at the end of the log, from one that ended well before `since`. The log grows to
/// tens of megabytes, and most tests ask about its last seconds.
fn tail(since: Timestamp) -> anyhow::Result<String> {
    let (mut file, mut length) = (File::open(LOG)?, 1 << 18);
    loop {
        let (start, mut bytes) = (file.metadata()?.len().saturating_sub(length), Vec::new());
        file.seek(SeekFrom::Start(start))?;
        file.read_to_end(&mut bytes)?;
        // The last line may be half written, and the first one half read.
        bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
        if start == 0 {
            return Ok(String::from_utf8(bytes)?);
        }
        let first = bytes.iter().position(|byte| *byte == b'\n').map_or(bytes.len(), |end| end + 1);
        let text = String::from_utf8(bytes.split_off(first))?;
        let oldest = text.lines().next().map(serde_json::from_str::<Event>).transpose()?;
        if oldest.is_some_and(|event| event.stage_timestamp + DISORDER < since.min(Timestamp::now())) {
            return Ok(text);
        }
        length *= 2;
    }
}

impl Event {
    fn is_write(&self) -> bool {
        let writes = matches!(self.verb.as_str(), "create" | "update" | "patch" | "delete" | "deletecollection");
        let Reference { api_group, resource, subresource, .. } = &self.object_ref;
        let review = api_group == "authorization.k8s.io" || api_group == "authentication.k8s.io";
        // Opening a stream to a pod is a `create` too, but changes no object.
        let stream = resource == "pods" && matches!(subresource.as_str(), "exec" | "attach" | "portforward" | "proxy");
        writes && !review && !stream && !self.is_dry_run()
    }

    fn is_dry_run(&self) -> bool {
        self.uri.split_once('?').is_some_and(|(_, query)| query.split('&').any(|p| p == "dryRun=All"))
    }

    fn into_write(self) -> Write {
        let resource = self.object_ref.path();
        let Reference { namespace, name, .. } = self.object_ref;
        let (verb, status) = (self.verb, self.response_status.code);
        Write { verb, resource, namespace, name, status, user_agent: self.user_agent }
    }
}
