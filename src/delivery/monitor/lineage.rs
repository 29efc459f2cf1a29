//! Sends the OpenLineage events that the statuses list, beside the passes. IO: HTTP.
//!
//! Only stored events are sent, and a later pass removes them from the status. So each is sent at least once.
#![expect(clippy::disallowed_methods, reason = "shell: an event expires by the wall clock")]

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use anyhow::Context as _;
use bko_delivery_core::api::PackageDeployment;
use bko_delivery_core::lineage::Event;
use bko_delivery_core::lineage::record::{EventId, Record};
use bko_delivery_core::reconcile::observed::uid;
use bko_runtime::backoff::Backoff;
use bko_runtime::http_client::{Http, tls};
use bko_runtime::lock;
use bko_runtime::queue::{Key, Queue};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, Uri};
use jiff::{SignedDuration, Timestamp};
use prometheus_client::registry::Registry;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::metrics::{Counters, count, counters, labels};
use super::outbox::{Due, Outbox, Source};

const TIMEOUT: Duration = Duration::from_secs(10);
const RETRIES: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
/// An older event is given up when an attempt fails, or one that the server can never store would stay for ever.
const MAX_AGE: SignedDuration = SignedDuration::from_hours(24);
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);
const FLUSH_INTERVAL: Duration = Duration::from_millis(50);

/// The sender of events.
pub struct Lineage {
    shared: Arc<Shared>,
    _sender: AbortOnDropHandle<()>,
}

struct Shared {
    outbox: Mutex<Outbox>,
    /// Lives as long as this process leads.
    term: Mutex<Option<Weak<dyn Send + Sync>>>,
    /// The queue of the passes that remove sent events from the statuses.
    passes: Mutex<Option<Queue>>,
    changed: Notify,
    events: Counters,
}

impl Lineage {
    /// Starts the sender, which ends with the value. `authorities` are trusted beside the public ones.
    ///
    /// # Errors
    /// The URL, the key or the authorities are not valid.
    pub fn start(url: &str, api_key: Option<&str>, authorities: &[u8]) -> anyhow::Result<Self> {
        let is_http = url.starts_with("http://") || url.starts_with("https://");
        anyhow::ensure!(is_http && !url.contains(['@', '?']), "expected a URL as http[s]://HOST[:PORT][/PATH]");
        let url = format!("{}/api/v1/lineage", url.trim_end_matches('/')).parse().context("read the URL")?;
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if let Some(key) = api_key {
            headers
                .insert(AUTHORIZATION, format!("Bearer {}", key.trim()).parse().context("read OPENLINEAGE_API_KEY")?);
        }
        let endpoint = Endpoint { http: Http::new(Arc::new(tls::config(authorities)?), None), url, headers };
        let shared = Arc::new(Shared {
            outbox: Mutex::default(),
            term: Mutex::default(),
            passes: Mutex::default(),
            changed: Notify::new(),
            events: counters("result", &["sent", "failed", "dropped"]),
        });
        let sender = tokio::spawn(Arc::clone(&shared).send_all(endpoint));
        Ok(Self { shared, _sender: AbortOnDropHandle::new(sender) })
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register("dk_lineage_events", "OpenLineage events by result", self.shared.events.clone());
    }

    /// Sends stored events for as long as `term` lives. Another leader may have sent those of an earlier term.
    pub(super) fn begin_term(&self, term: Weak<dyn Send + Sync>) {
        *lock(&self.shared.term) = Some(term);
        lock(&self.shared.outbox).forget_stored();
    }

    pub(super) fn acknowledge_through(&self, passes: Queue) {
        *lock(&self.shared.passes) = Some(passes);
    }

    /// Takes over the events in an object's stored status.
    pub(super) fn stored(&self, object: &PackageDeployment) {
        let record = Record::parse(record_text(object)).unwrap_or_default();
        self.put(object, Source::Stored(Key::of(&object.metadata)), record);
    }

    /// Ends the runs of a deleted object. Its workloads go with it, and no status will say so.
    pub(super) fn deleted(&self, object: &PackageDeployment, now: Timestamp) {
        let text = record_text(object);
        let mut record = Record::parse(text).unwrap_or_default();
        record.stop_all(now);
        self.count_dropped(object, record.undescribed(), "the object was deleted before its package was pulled");
        self.put(object, Source::Deleted(text.map_or(0, str::len)), record);
    }

    fn put(&self, object: &PackageDeployment, source: Source, record: Record) {
        let dropped = lock(&self.shared.outbox).put(uid(&object.metadata), source, record);
        self.count_dropped(object, dropped, "too many events of deleted objects are waiting");
        self.shared.changed.notify_one();
    }

    /// The events that can be removed from an object's status.
    pub(super) fn done(&self, object: &PackageDeployment) -> BTreeSet<EventId> {
        lock(&self.shared.outbox).done(uid(&object.metadata))
    }

    pub(super) fn count_dropped(&self, object: &PackageDeployment, events: usize, cause: &str) {
        if events > 0 {
            tracing::warn!(object.name = %Key::of(&object.metadata), events, cause, "lineage events were dropped");
            self.shared.events.get_or_create(&labels(&[("result", "dropped")])).inc_by(events as u64);
        }
    }

    pub(super) async fn flush(&self) {
        let emptied = async {
            while self.shared.has_unsent() {
                sleep(FLUSH_INTERVAL).await;
            }
        };
        if timeout(FLUSH_TIMEOUT, emptied).await.is_err() {
            tracing::warn!("unsent lineage events of deleted PackageDeployments are lost at shutdown");
        }
    }
}

fn record_text(object: &PackageDeployment) -> Option<&str> {
    object.status.as_ref()?.lineage.as_deref()
}

impl Shared {
    async fn send_all(self: Arc<Self>, endpoint: Endpoint) {
        let mut failures = 0_u32;
        loop {
            let Some(due) = self.next_due() else {
                self.changed.notified().await;
                continue;
            };
            let outcome = match &due.event {
                Some((event, time)) => endpoint.send(event).await.map_err(|failure| failure.or_expired(*time)),
                None => Err(Failure::Permanent("the event in status.lineage is damaged".into())),
            };
            match outcome {
                Ok(()) => count(&self.events, "result", "sent"),
                Err(Failure::Permanent(error)) => {
                    tracing::warn!(%error, "a lineage event was dropped");
                    count(&self.events, "result", "failed");
                }
                Err(Failure::Temporary(error)) => {
                    tracing::warn!(%error, "cannot send a lineage event, trying again");
                    sleep(RETRIES.pause(failures)).await;
                    failures = failures.saturating_add(1);
                    continue;
                }
            }
            failures = 0;
            self.finish(due);
        }
    }

    fn forget_ended_term(&self) {
        if lock(&self.term).as_ref().is_some_and(|term| term.strong_count() == 0) {
            lock(&self.outbox).forget_stored();
        }
    }

    fn next_due(&self) -> Option<Due> {
        self.forget_ended_term();
        lock(&self.outbox).next_due()
    }

    fn has_unsent(&self) -> bool {
        self.forget_ended_term();
        lock(&self.outbox).has_unsent()
    }

    fn finish(&self, due: Due) {
        let object = lock(&self.outbox).finish(due);
        let passes = lock(&self.passes).clone();
        if let Some((passes, object)) = passes.zip(object) {
            passes.add(object);
        }
    }
}

/// Why an event has not arrived.
#[derive(Debug)]
enum Failure {
    Temporary(String),
    Permanent(String),
}

impl Failure {
    fn or_expired(self, event_time: Timestamp) -> Self {
        match self {
            Self::Temporary(error) if Timestamp::now().duration_since(event_time) > MAX_AGE => {
                Self::Permanent(format!("{error}, and the event is more than a day old"))
            }
            other => other,
        }
    }
}

struct Endpoint {
    http: Http,
    url: Uri,
    headers: HeaderMap,
}

impl Endpoint {
    async fn send(&self, event: &Event) -> Result<(), Failure> {
        let body = serde_json::to_vec(event).map_err(|error| Failure::Permanent(error.to_string()))?;
        let request = self.http.send(Method::POST, &self.url, self.headers.clone(), body);
        match timeout(TIMEOUT, request).await.map(|sent| sent.map(|answer| answer.status.as_u16())) {
            Ok(Ok(200..300)) => Ok(()),
            // Traefik answers 404 while the server behind it has no ready pod.
            Ok(Ok(404)) => Err(Failure::Temporary("the server returned 404; if it is up, check the URL".to_owned())),
            Ok(Ok(code @ (408 | 429 | 500..))) => Err(Failure::Temporary(format!("the server returned {code}"))),
            Ok(Ok(code)) => Err(Failure::Permanent(format!(
                "the server rejected the event with {code}; check the URL and the API key"
            ))),
            Ok(Err(error)) => Err(Failure::Temporary(bko_base::printable::line(&error.to_string(), 300))),
            Err(_) => Err(Failure::Temporary("the server is not responding".to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

    use super::super::outbox::tests::failed_run;
    use super::*;

    #[tokio::test]
    async fn an_event_of_two_hours_ago_is_retried_in_order_and_each_loss_is_counted() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let lineage =
            Lineage::start(&format!("http://{}/", listener.local_addr().unwrap()), Some("key\n"), b"").unwrap();
        let (object, time) = (PackageDeployment::default(), Timestamp::now() - SignedDuration::from_hours(2));
        lineage.put(&object, Source::Deleted(usize::MAX), failed_run("too-large", time));
        lineage.put(&object, Source::Deleted(1), failed_run("run!", time));
        for (event, code) in [("START", 503), ("START", 404), ("START", 201), ("FAIL", 422)] {
            let (stream, _) = timeout(Duration::from_secs(120), listener.accept()).await.unwrap().unwrap();
            let (mut stream, mut request) = (BufReader::new(stream), Vec::new());
            stream.read_until(b'!', &mut request).await.unwrap();
            stream.read_until(b']', &mut request).await.unwrap();
            let request = String::from_utf8(request).unwrap();
            assert!(
                ["POST /api/v1/lineage ", "Bearer key\r\n", event].iter().all(|part| request.contains(part)),
                "{request}"
            );
            stream.write_all(format!("HTTP/1.1 {code} X\r\ncontent-length: 0\r\n\r\n").as_bytes()).await.unwrap();
        }
        while lineage.shared.has_unsent() {
            sleep(FLUSH_INTERVAL).await;
        }
        for (result, events) in [("sent", 1), ("failed", 1), ("dropped", 2)] {
            assert_eq!(lineage.shared.events.get_or_create(&labels(&[("result", result)])).get(), events, "{result}");
        }
    }

    #[test]
    fn an_event_is_given_up_after_a_day() {
        let after =
            |hours| Failure::Temporary("down".into()).or_expired(Timestamp::now() - SignedDuration::from_hours(hours));
        assert!(matches!([after(23), after(25)], [Failure::Temporary(_), Failure::Permanent(_)]));
    }
}
