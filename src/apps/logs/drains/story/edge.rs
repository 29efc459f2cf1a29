//! Reads the access log of the edge's pods once, and queues its failed and slow requests for each app.
//!
//! A new forwarder reads each pod's log from its start, and each project skips what it has sent before. A project that
//! takes no lines holds up no other, because its queue drops the oldest. IO: the API server.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::edge;
use bko_apps_core::log_lines::router::Request;
use bko_runtime::backoff::Backoff;
use bko_runtime::watches::{Cache, Source};
use bko_runtime::{lock, pod_log};
use futures::StreamExt as _;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::LogParams;
use kube::{Api, Client, ResourceExt as _};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::cursor;

/// The most lines that wait for one app.
const QUEUE_LINES: usize = 1000;
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// A stream that is silent for so long is opened again, in case it has stalled.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(120);
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));

/// A line for an app's log.
pub(super) struct Line {
    /// The UID of the edge's pod.
    pub(super) pod: Arc<str>,
    pub(super) time: Timestamp,
    pub(super) text: String,
}

/// The lines that wait for one app.
#[derive(Default)]
pub(super) struct Waiting {
    pub(super) lines: VecDeque<Line>,
    /// The time of the last line that was dropped, by the UID of the edge's pod.
    pub(super) dropped: BTreeMap<Arc<str>, Timestamp>,
}

#[derive(Default)]
pub(super) struct Queue {
    waiting: Mutex<Waiting>,
    filled: Notify,
}

impl Queue {
    pub(super) fn push(&self, line: Line) {
        let mut waiting = lock(&self.waiting);
        waiting.lines.push_back(line);
        if waiting.lines.len() > QUEUE_LINES
            && let Some(oldest) = waiting.lines.pop_front()
        {
            waiting.dropped.insert(oldest.pod, oldest.time);
        }
        self.filled.notify_one();
    }

    /// Waits for lines, and takes all of them.
    pub(super) async fn take(&self) -> Waiting {
        while lock(&self.waiting).lines.is_empty() {
            self.filled.notified().await;
        }
        std::mem::take(&mut *lock(&self.waiting))
    }
}

/// The queues of all apps, by [`edge::site_service_prefix`], so that `web` and the sites of an app share one.
#[derive(Default)]
struct Queues(Mutex<BTreeMap<String, Arc<Queue>>>);

impl Queues {
    fn of(&self, service: &str) -> Arc<Queue> {
        lock(&self.0).entry(edge::site_service_prefix(service)).or_default().clone()
    }

    /// Queues one line of a pod's log, unless it is no later than `latest`.
    fn take_line(&self, pod: &Arc<str>, line: &[u8], latest: &mut Option<Timestamp>) {
        let Some((time, start)) = cursor::stamp(line).filter(|(time, _)| Some(*time) > *latest) else { return };
        // A piece of an overlong line may begin with a time that a visitor wrote, but it is never a request.
        let Some(request) = Request::parse(&line[start..]) else { return };
        *latest = Some(time);
        if let Some(text) = request.line()
            && let Some(service) = request.service().filter(|service| service.ends_with("@kubernetes"))
        {
            self.of(&service).push(Line { pod: pod.clone(), time, text });
        }
    }
}

/// The access log of all pods of the edge.
pub(super) struct EdgeLog {
    pods: Cache<Pod>,
    queues: Arc<Queues>,
}

impl EdgeLog {
    pub(super) fn new() -> Self {
        let labels = Some(format!("app.kubernetes.io/name={}", edge::NAME));
        Self { pods: Cache::new(Source { labels, ..Source::of::<Pod>() }), queues: Arc::default() }
    }

    pub(super) fn queue(&self, project: &str) -> Arc<Queue> {
        // Projects come and go, so the empty queues that nobody reads are removed here.
        let is_used = |queue: &Arc<Queue>| Arc::strong_count(queue) > 1 || !lock(&queue.waiting).lines.is_empty();
        lock(&self.queues.0).retain(|_, queue| is_used(queue));
        self.queues.of(&edge::service_name(project))
    }

    pub(super) fn has_pod(&self, uid: &str) -> bool {
        self.pods.all().iter().any(|pod| pod.metadata.uid.as_deref() == Some(uid))
    }

    /// Keeps a reader for each pod of the edge that runs.
    pub(super) async fn run(&self, client: &Client) {
        let (api, changed) = (Api::<Pod>::namespaced(client.clone(), edge::NAMESPACE), Arc::new(Notify::new()));
        self.pods.subscribe(&changed, |changed, _, _| changed.notify_one());
        let supervise = async {
            let mut readers = BTreeMap::<Arc<str>, AbortOnDropHandle<()>>::new();
            loop {
                changed.notified().await;
                let mut earlier = std::mem::take(&mut readers);
                for pod in self.pods.all().iter().filter(|pod| is_running(pod)) {
                    let uid = Arc::<str>::from(pod.uid().unwrap_or_default());
                    let reader = earlier.remove(&uid).unwrap_or_else(|| {
                        let read = read(api.clone(), pod.name_any(), uid.clone(), self.queues.clone());
                        AbortOnDropHandle::new(tokio::spawn(read))
                    });
                    readers.insert(uid, reader);
                }
            }
        };
        tokio::join!(self.pods.watch(client, Some(edge::NAMESPACE)).count(), supervise);
    }
}

fn is_running(pod: &Pod) -> bool {
    pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"))
}

/// Follows the log of one pod until the task is aborted.
async fn read(api: Api<Pod>, name: String, uid: Arc<str>, queues: Arc<Queues>) {
    let (mut latest, mut failures) = (None::<Timestamp>, 0_u32);
    loop {
        let since_time = latest.and_then(|time| Timestamp::from_second(time.as_second()).ok());
        let params = LogParams { follow: true, timestamps: true, since_time, ..LogParams::default() };
        failures = failures.saturating_add(1);
        match timeout(OPEN_TIMEOUT, api.log_stream(&name, &params)).await {
            Ok(Ok(log)) => {
                let (mut lines, before) = (pin!(pod_log::lines(log)), latest);
                let is_silent = loop {
                    match timeout(SILENCE_TIMEOUT, lines.next()).await {
                        Ok(Some(Ok(line))) => queues.take_line(&uid, line.as_bytes(), &mut latest),
                        Ok(_) => break false,
                        Err(_) => break true,
                    }
                };
                if is_silent || latest != before {
                    failures = 0;
                }
            }
            Ok(Err(error)) => tracing::warn!(object.name = name, %error, "cannot read the edge's log, trying again"),
            Err(_) => tracing::warn!(object.name = name, "the request for the edge's log timed out, trying again"),
        }
        sleep(BACKOFF.pause(failures)).await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use serde_json::json;

    use super::*;

    fn failure(second: u32, app: &str) -> String {
        let request = json!({
            "DownstreamStatus": 500, "Duration": 1, "RequestMethod": "GET", "RequestPath": format!("/{second}"),
            "RequestHost": "shop.example.org", "KubernetesIngressName": edge::route_name(app),
        });
        format!("2026-01-01T00:00:{second:02}Z {request}")
    }

    #[test]
    fn a_request_is_queued_once_and_only_for_the_app_of_its_route() {
        let (log, pod, mut latest) = (EdgeLog::new(), Arc::<str>::from("edge"), None);
        let forged_time = "2099-01-01T00:00:00Z the rest of a long header".to_owned();
        for line in [failure(1, "shop"), failure(1, "shop"), forged_time, failure(2, "blog"), failure(3, "shop")] {
            log.queues.take_line(&pod, line.as_bytes(), &mut latest);
        }
        let seconds = |app: &str| {
            let waiting = log.queue(app).take().now_or_never().unwrap_or_default();
            Vec::from_iter(waiting.lines.iter().map(|line| line.time.as_second() % 60))
        };
        assert_eq!(["shop", "blog", "shop-a"].map(seconds), [vec![1, 3], vec![2], vec![]]);
    }

    #[test]
    fn a_request_to_a_site_is_queued_for_its_app() {
        let log = EdgeLog::new();
        let service = edge::site_service_prefix(&edge::service_name("shop")) + "admin-0123456789-80@kubernetes";
        let request = json!({
            "DownstreamStatus": 500, "Duration": 1, "RequestMethod": "GET", "RequestPath": "/",
            "RequestHost": "admin--shop.example.org", "ServiceName": service,
        });
        log.queues.take_line(&Arc::from("edge"), format!("2026-01-01T00:00:01Z {request}").as_bytes(), &mut None);
        let count = |app: &str| log.queue(app).take().now_or_never().unwrap_or_default().lines.len();
        assert_eq!(["blog", "shop"].map(count), [0, 1]);
    }

    #[test]
    fn a_full_queue_drops_its_oldest_lines_and_remembers_the_last_of_them() {
        let queue = Queue::default();
        for second in 0..1002 {
            queue.push(Line { pod: "edge".into(), time: Timestamp::from_second(second).unwrap(), text: String::new() });
        }
        let waiting = queue.take().now_or_never().unwrap();
        assert_eq!((waiting.lines.len(), waiting.dropped["edge"].as_second()), (QUEUE_LINES, 1));
    }
}
