//! Chooses and reads the logs of the platform's own containers. IO: reads the API server.
//!
//! A log is included only if this executable wrote it, in a built-in component. Proxies log the requests of apps'
//! visitors, databases log statements, and log stores log what they are asked for.

use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use bko_base::quantity;
use bko_core::bundle::Bundle;
use bko_runtime::pod_log;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, LogParams};

use super::collection::{Collection, Step, describe};
use super::secrets::KnownSecrets;
use super::workloads::{Container, Workloads};

const MAX_LINES: i64 = 10_000;
const MAX_LOG_BYTES: usize = 2 * 1024 * 1024;

/// All logs share this equally.
const MAX_TOTAL_BYTES: usize = 32 * 1024 * 1024;

/// One run of a container.
pub(super) struct Log<'a> {
    container: &'a Container,
    is_previous: bool,
}

impl Log<'_> {
    pub(super) fn path(&self) -> String {
        let Container { namespace, pod, name, .. } = self.container;
        format!("logs/{namespace}/{pod}/{name}{}.log", if self.is_previous { ".previous" } else { "" })
    }
}

/// The logs to include. Notes the others in `collection`.
pub(super) fn choose<'a>(
    workloads: &'a Workloads,
    secrets: &KnownSecrets,
    bundle: &Bundle,
    own_image: Option<&str>,
    collection: &mut Collection,
) -> Vec<Log<'a>> {
    let mut logs = Vec::new();
    for container in &workloads.containers {
        let path = Log { container, is_previous: false }.path();
        if !workloads.component(container).is_some_and(|component| bundle.components.contains_key(component)) {
            collection.exclude(path, "the pod is not known to belong to a built-in component");
        } else if !container.runs_platform(own_image) {
            collection.exclude(path, "the container runs another program, whose log may have data of apps");
        } else if !secrets.covers(&container.namespace) {
            collection.gap(path, "the Secrets of its namespace were not all read, so their values cannot be masked");
        } else {
            logs.extend(container.has_current.then_some(Log { container, is_previous: false }));
            logs.extend(container.has_previous.then_some(Log { container, is_previous: true }));
        }
    }
    logs
}

/// Adds the end of each log. Of a log that breaks off, the lines that have arrived are kept.
pub(super) async fn collect(step: &Step, logs: &[Log<'_>], since: Duration, collection: &mut Collection) {
    let max_bytes = MAX_LOG_BYTES.min(MAX_TOTAL_BYTES / logs.len().max(1));
    let reads = stream::iter(logs).map(|log| async move {
        let (cluster, mut tail) = (step.for_request(), Tail::new(max_bytes));
        let result = cluster.within_limits("read the log", read(cluster.client(), log, since, &mut tail)).await;
        (log.path(), tail, result.map_err(describe).and_then(|result| result.map_err(describe)))
    });
    let reads: Vec<_> = reads.buffer_unordered(step.cluster.concurrency()).collect().await;
    for (path, tail, result) in reads {
        match &result {
            Err(cause) => collection.gap(&path, cause),
            Ok(()) if tail.is_shortened() => {
                let size = quantity::size(max_bytes as u64);
                collection.gap(&path, format!("only the last {MAX_LINES} lines or {size} are included"));
            }
            Ok(()) => {}
        }
        if result.is_ok() || !tail.lines.is_empty() {
            collection.add_text(path, tail.lines.into_iter().collect());
        }
    }
}

async fn read(client: kube::Client, log: &Log<'_>, since: Duration, tail: &mut Tail) -> anyhow::Result<()> {
    let params = LogParams {
        container: Some(log.container.name.clone()),
        previous: log.is_previous,
        // The API server refuses 0, and the kubelet's arithmetic overflows with centuries.
        since_seconds: Some(i32::try_from(since.as_secs()).unwrap_or(i32::MAX).max(1).into()),
        tail_lines: Some(MAX_LINES),
        ..LogParams::default()
    };
    let pods: Api<Pod> = Api::namespaced(client, &log.container.namespace);
    let mut lines = pin!(pod_log::lines(pods.log_stream(&log.container.pod, &params).await?));
    while let Some(line) = lines.try_next().await? {
        tail.push(line + "\n");
    }
    Ok(())
}

/// The newest whole lines that fit into a size.
struct Tail {
    lines: VecDeque<String>,
    bytes: usize,
    max_bytes: usize,
    received: usize,
}

impl Tail {
    fn new(max_bytes: usize) -> Self {
        Self { lines: VecDeque::new(), bytes: 0, max_bytes, received: 0 }
    }

    fn push(&mut self, line: String) {
        self.received += 1;
        self.bytes += line.len();
        self.lines.push_back(line);
        while self.bytes > self.max_bytes
            && let Some(oldest) = self.lines.pop_front()
        {
            self.bytes -= oldest.len();
        }
    }

    fn is_shortened(&self) -> bool {
        self.received > self.lines.len() || self.received >= MAX_LINES as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_log_keeps_its_newest_whole_lines() {
        let mut tail = Tail::new(10);
        ["one\n", "two\n"].into_iter().for_each(|line| tail.push(line.into()));
        assert!(!tail.is_shortened());
        tail.push("three\n".into());
        assert!(tail.is_shortened());
        assert_eq!(String::from_iter(tail.lines), "two\nthree\n");
    }
}
