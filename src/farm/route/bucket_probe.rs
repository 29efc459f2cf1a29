//! Keeps builds away from an S3 server that accepts connections and never answers.
//!
//! BuildKit's S3 cache has no timeout for an answer, and the AWS SDK exempts S3 from its own. Such a server would hang
//! every build that is given the cold cache.
//!
//! In: the bucket's address. Out: whether answers may name the cold cache, and a gauge. IO: unsigned `HEAD` requests,
//! and none before [`BucketProbe::start`].

use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::cold_cache::scope::bucket_url;
use bko_farm_core::config::S3;
use bko_runtime::http_client::{Http, tls};
use http::{HeaderMap, Method, Uri};
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// The pause between probes. A build that is routed in the pause in which the server falls silent still gets the cache.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// This must exceed the ten seconds after which [`Http`] gives up connecting. Otherwise a network policy that drops
/// this process's packets would look like a silent server, and switch off a cache that the daemons can reach.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The last probe was answered, or none is made.
    Answering,
    /// A probe is under way, and it is the first or follows one that was answered.
    Checking,
    /// The last probe failed, which says nothing about the daemons' network. BuildKit survives such failures.
    Unreachable,
    /// The last probe got a connection, but no answer.
    Silent,
}

/// What this process knows about the bucket's server; cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct BucketProbe {
    state: watch::Sender<State>,
    silent: Gauge,
}

impl BucketProbe {
    pub(super) fn new(silent: Gauge) -> Self {
        Self { state: watch::Sender::new(State::Answering), silent }
    }

    /// Whether the last finished probe found the server silent.
    pub(super) fn is_silent(&self) -> bool {
        self.state() == State::Silent
    }

    /// Whether a build may be given the cold cache. This waits for a probe that is under way, which usually takes
    /// milliseconds, so that no build is sent to a server whose silence is about to be found.
    pub(super) async fn is_usable(&self, deadline: Instant) -> bool {
        if self.state() != State::Checking {
            return !self.is_silent();
        }
        let mut changes = self.state.subscribe();
        let settled = timeout_at(deadline, changes.wait_for(|state| *state != State::Checking)).await;
        matches!(settled, Ok(Ok(state)) if *state != State::Silent)
    }

    /// Probes the server until `shutdown`. Amazon's own service, which has no `endpoint`, is not probed.
    pub(super) fn start(&self, s3: &S3, tasks: &TaskTracker, shutdown: &CancellationToken) {
        if s3.endpoint.is_empty() {
            return;
        }
        let Ok(url) = bucket_url(s3).parse::<Uri>() else {
            tracing::warn!("the S3 server is not probed, because its endpoint and bucket do not form a URL");
            return;
        };
        // This is set before the task runs, so that the very first route already waits for the result.
        self.state.send_replace(State::Checking);
        let (probe, shutdown) = (self.clone(), shutdown.clone());
        tasks.spawn(async move {
            shutdown.run_until_cancelled(probe.run(&url)).await;
            if probe.state() == State::Checking {
                probe.state.send_replace(State::Answering);
            }
        });
    }

    fn state(&self) -> State {
        *self.state.borrow()
    }

    async fn run(&self, url: &Uri) {
        // The request has no credentials, and the answer's content is ignored. Only daemons may know the server's CA.
        let http = Http::new(Arc::new(tls::any_certificate()), None);
        loop {
            self.probe(&http, url, ANSWER_TIMEOUT).await;
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Asks the server once, and publishes the result. Any status counts as an answer, also the usual 403.
    async fn probe(&self, http: &Http, url: &Uri, answer_timeout: Duration) {
        let before = self.state();
        if before == State::Answering {
            self.state.send_replace(State::Checking);
        }
        let request = http.send(Method::HEAD, url, HeaderMap::new(), Vec::new());
        let found = match timeout(answer_timeout, request).await {
            Ok(Ok(_)) => State::Answering,
            Ok(Err(error)) => {
                if before != State::Unreachable {
                    tracing::info!(%url, %error, "cannot probe the S3 server, so builds are given the cold cache");
                }
                State::Unreachable
            }
            Err(_) => State::Silent,
        };
        if found == State::Silent && before != State::Silent {
            tracing::warn!(%url, "the S3 server accepts connections but does not answer, so builds get no cold cache");
        } else if found == State::Answering && before == State::Silent {
            tracing::info!(%url, "the S3 server answers again, so builds are given the cold cache");
        }
        self.silent.set(i64::from(found == State::Silent));
        self.state.send_replace(found);
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "a route's deadline is a point in time")]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    async fn server() -> (TcpListener, Http, Uri) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        // A pinned address keeps a proxy of the environment out of the test.
        let pinned = bko_runtime::http_client::Pinned { domain: address.ip().to_string(), address: address.ip() };
        let http = Http::new(Arc::new(tls::any_certificate()), Some(pinned));
        (listener, http, format!("http://{address}/cache").parse().unwrap())
    }

    #[tokio::test]
    async fn a_route_waits_for_the_probe_that_finds_the_silence() {
        let (_listener, http, url) = server().await;
        let probe = BucketProbe::new(Gauge::default());
        let route = async {
            tokio::task::yield_now().await;
            probe.is_usable(Instant::now() + LONG).await
        };
        let ((), is_usable) = tokio::join!(probe.probe(&http, &url, Duration::from_millis(200)), route);
        assert!(!is_usable && probe.is_silent());
        assert_eq!(probe.silent.get(), 1);
    }

    #[tokio::test]
    async fn a_refusal_or_a_lost_connection_switches_the_cache_on() {
        for (reply, want) in [("HTTP/1.1 403 Forbidden\r\n\r\n", State::Answering), ("", State::Unreachable)] {
            let (listener, http, url) = server().await;
            let probe = BucketProbe::new(Gauge::default());
            probe.state.send_replace(State::Silent);
            let serve = async {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap());
                }
                assert!(head.starts_with(b"HEAD /cache "));
                stream.write_all(reply.as_bytes()).await.unwrap();
            };
            tokio::join!(probe.probe(&http, &url, LONG), serve);
            assert_eq!(probe.state(), want);
            assert!(probe.is_usable(Instant::now()).await);
        }
    }

    #[tokio::test]
    async fn a_route_that_has_no_time_to_wait_gets_no_cache() {
        let probe = BucketProbe::new(Gauge::default());
        probe.state.send_replace(State::Checking);
        assert!(!probe.is_usable(Instant::now()).await);
    }
}
