//! Sends OpenLineage events in order, from a bounded queue. IO: HTTP.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context as _;
use bko_delivery_core::api::{Run, RunStatus};
use bko_delivery_core::lineage::Subject;
use bko_runtime::http_client::{Http, tls};
use bko_runtime::lock;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, Uri};
use jiff::Timestamp;
use prometheus_client::registry::Registry;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{sleep, timeout};

use super::metrics::{Counters, count, counters};

const QUEUE_BYTES: u32 = 8 << 20;
const TIMEOUT: Duration = Duration::from_secs(10);
/// Seconds before each attempt.
const PAUSES: [u64; 5] = [0, 1, 4, 15, 40];
const FLUSH: Duration = Duration::from_secs(3);

/// The queue of events.
pub struct Lineage {
    queue: mpsc::UnboundedSender<(Vec<u8>, OwnedSemaphorePermit)>,
    /// One permit for each byte that the queue may still take.
    room: Arc<Semaphore>,
    events: Counters,
    /// Started runs by UID. A run ends with the data sets that it began with, whatever is deployed by then.
    open: Mutex<BTreeMap<String, Option<Subject>>>,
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
        let (queue, mut queued) = mpsc::unbounded_channel();
        let events = counters("result", &["sent", "failed", "dropped"]);
        let room = Arc::new(Semaphore::new(QUEUE_BYTES as usize));
        let lineage = Self { queue, room, events: events.clone(), open: Mutex::default() };
        tokio::spawn(async move {
            while let Some((event, _room)) = queued.recv().await {
                let sent = endpoint
                    .send(&event)
                    .await
                    .inspect_err(|error| tracing::warn!(%error, "a lineage event was dropped"));
                count(&events, "result", if sent.is_ok() { "sent" } else { "failed" });
            }
        });
        Ok(lineage)
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register("dk_lineage_events", "OpenLineage events by result", self.events.clone());
    }

    /// Queues the event of a run. `current` is `None` while the package is not at hand, and `Some(None)` if the
    /// package wants no lineage.
    pub(super) fn tell(&self, run: &Run, reached: RunStatus, now: Timestamp, current: Option<Option<Subject>>) {
        let mut open = lock(&self.open);
        let Some(subject) = open.remove(&run.uid).or(current) else { return count(&self.events, "result", "dropped") };
        if let Some(Ok(event)) = subject.as_ref().map(|subject| serde_json::to_vec(&subject.event(run, reached, now))) {
            self.push(event);
        }
        if reached == RunStatus::Running {
            open.insert(run.uid.clone(), subject);
        }
    }

    fn push(&self, event: Vec<u8>) {
        let room = u32::try_from(event.len()).ok().and_then(|size| self.room.clone().try_acquire_many_owned(size).ok());
        if room.is_none_or(|room| self.queue.send((event, room)).is_err()) {
            count(&self.events, "result", "dropped");
        }
    }

    /// Another leader may have seen the open runs end.
    pub(super) fn forget_runs(&self) {
        lock(&self.open).clear();
    }

    pub(super) async fn flush(&self) {
        if timeout(FLUSH, self.room.acquire_many(QUEUE_BYTES)).await.is_err() {
            tracing::warn!("queued lineage events were dropped at shutdown");
        }
    }
}

struct Endpoint {
    http: Http,
    url: Uri,
    headers: HeaderMap,
}

impl Endpoint {
    async fn send(&self, event: &[u8]) -> Result<(), String> {
        let mut failure = String::new();
        for pause in PAUSES {
            sleep(Duration::from_secs(pause)).await;
            let request = self.http.send(Method::POST, &self.url, self.headers.clone(), event.to_vec());
            failure = match timeout(TIMEOUT, request).await.map(|sent| sent.map(|answer| answer.status.as_u16())) {
                Ok(Ok(200..300)) => return Ok(()),
                Ok(Ok(code @ (408 | 429 | 500..))) => format!("the server returned {code}"),
                Ok(Ok(code)) => {
                    return Err(format!("the server rejected the event with {code}; check the URL and the API key"));
                }
                Ok(Err(error)) => bko_base::printable::line(&error.to_string(), 300),
                Err(_) => "the server is not responding".to_owned(),
            };
        }
        Err(failure)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

    use super::super::metrics::labels;
    use super::*;

    #[tokio::test]
    async fn events_go_in_order_and_each_loss_is_counted() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let lineage =
            Lineage::start(&format!("http://{}/", listener.local_addr().unwrap()), Some("key\n"), b"").unwrap();
        // The third would fit into an empty queue.
        for event in [b"first!".to_vec(), b"second!".to_vec(), vec![0; QUEUE_BYTES as usize]] {
            lineage.push(event);
        }
        for (event, code) in [("first!", 503), ("first!", 201), ("second!", 422)] {
            let (stream, _) = timeout(Duration::from_secs(120), listener.accept()).await.unwrap().unwrap();
            let (mut stream, mut request) = (BufReader::new(stream), Vec::new());
            stream.read_until(b'!', &mut request).await.unwrap();
            let request = String::from_utf8(request).unwrap();
            assert!(
                ["POST /api/v1/lineage ", "Bearer key\r\n", event].iter().all(|part| request.contains(part)),
                "{request}"
            );
            stream.write_all(format!("HTTP/1.1 {code} X\r\ncontent-length: 0\r\n\r\n").as_bytes()).await.unwrap();
        }
        drop(lineage.room.acquire_many(QUEUE_BYTES).await);
        for result in ["sent", "failed", "dropped"] {
            assert_eq!(lineage.events.get_or_create(&labels(&[("result", result)])).get(), 1, "{result}");
        }
    }
}
