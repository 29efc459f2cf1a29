//! Gives up on an API server that has gone silent. IO: timers.
//!
//! The library sets no read timeout, since one value cannot suit both a list and a followed log. Without one, a
//! connection that dies unnoticed blocks its caller for good.

use std::io;
use std::time::Duration;

use futures::stream;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt as _, StreamBody};
use kube::Client;
use kube::client::Body;
use tower::BoxError;

/// The API server itself ends an ordinary request after 60 seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(70);

/// The same client, whose requests fail when their answer does not begin or does not continue.
pub fn with_read_timeout(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request: Request<Body>| {
        let client = client.clone();
        async move {
            let (head_timeout, body_timeout) = timeouts(request.uri());
            let (head, body) = within(head_timeout, client.send(request)).await??.into_parts();
            let frames = stream::unfold(Some(body), move |body| async move {
                let mut body = body?;
                match within(body_timeout, body.frame()).await {
                    Ok(frame) => Some((frame?.map_err(BoxError::from), Some(body))),
                    Err(silence) => Some((Err(BoxError::from(silence)), None)),
                }
            });
            Ok::<_, BoxError>(Response::from_parts(head, StreamBody::new(stream::StreamExt::fuse(frames))))
        }
    });
    Client::new(service, namespace)
}

/// The longest wait for the head of the answer, and for each part of its body.
fn timeouts(uri: &Uri) -> (Option<Duration>, Option<Duration>) {
    let parameter = |name: &str| uri.query()?.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
    let is_set = |name: &str| matches!(parameter(name), Some("true" | "1"));
    let segments = Vec::from_iter(uri.path().split('/'));
    let is_proxied = matches!(segments[..], ["", "api", "v1", "namespaces", _, _, _, "proxy", ..]);
    if is_proxied || is_set("follow") {
        // A pod decides when these answer.
        (None, None)
    } else if is_set("watch") {
        let seconds = parameter("timeoutSeconds").and_then(|text| text.parse().ok()).filter(|seconds| *seconds > 0);
        (Some(READ_TIMEOUT), seconds.map(|seconds| Duration::from_secs(seconds) + READ_TIMEOUT))
    } else {
        (Some(READ_TIMEOUT), Some(READ_TIMEOUT))
    }
}

async fn within<T>(timeout: Option<Duration>, read: impl Future<Output = T>) -> io::Result<T> {
    let Some(timeout) = timeout else { return Ok(read.await) };
    tokio::time::timeout(timeout, read).await.map_err(|_| {
        io::Error::new(io::ErrorKind::TimedOut, format!("the API server sent nothing for {} s", timeout.as_secs()))
    })
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures::StreamExt as _;
    use hyper::body::{Bytes, Frame};
    use k8s_openapi::api::core::v1::Secret;
    use tokio::time::timeout;

    use super::*;
    use crate::watches::{Cache, Signal, Source};

    const DAY: Duration = Duration::from_secs(86_400);

    #[tokio::test(start_paused = true)]
    async fn a_watch_lists_again_when_its_list_gets_no_answer() {
        let mut requests = 0;
        let server = tower::service_fn(move |_: Request<Body>| {
            requests += 1;
            let is_lost = requests == 1;
            async move {
                if is_lost {
                    pending::<()>().await;
                }
                Response::builder().body(r#"{"metadata": {"resourceVersion": "1"}, "items": []}"#.to_owned())
            }
        });
        let client = with_read_timeout(Client::new(server, "n"));
        let mut watch = Cache::<Secret>::new(Source::of::<Secret>()).watch(&client, None);
        assert_eq!(timeout(DAY, watch.next()).await, Ok(Some(Signal::Filled)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_body_fails_unless_it_is_a_stream_without_an_end() {
        let server = tower::service_fn(|_: Request<Body>| async {
            Response::builder().body(StreamBody::new(stream::pending::<io::Result<Frame<Bytes>>>()))
        });
        let client = with_read_timeout(Client::new(server, "n"));
        for (path, seconds) in [
            ("/api/v1/secrets?limit=100", Some(70)),
            ("/apis/rbac.authorization.k8s.io/v1/namespaces/n/roles/proxy?force=true", Some(70)),
            ("/api/v1/secrets?&watch=true&timeoutSeconds=290", Some(360)),
            ("/api/v1/namespaces/n/pods/a/log?tailLines=20", Some(70)),
            ("/api/v1/namespaces/n/pods/a/log?&follow=true", None),
            ("/api/v1/namespaces/n/services/a/proxy/events", None),
        ] {
            let answer = timeout(DAY, client.request_text(Request::get(path).body(Vec::new()).unwrap())).await;
            let reason = answer.ok().map(|answer| crate::reason::of_request(&answer.unwrap_err()));
            assert_eq!(reason, seconds.map(|seconds| format!("the API server sent nothing for {seconds} s")), "{path}");
        }
    }
}
