//! The limits of a request's body, and the end of a stream. IO: those bodies.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _, to_bytes};
use axum::response::Response;
use bko_api::{Content, Endpoint, LONGEST_BODY, Need, Outcome, Problem, Reason};
use bko_runtime::lock;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Of somebody who is not known, and so is not counted.
const LONGEST_ANONYMOUS: usize = 4096;
const ANONYMOUS_TIMEOUT: Duration = Duration::from_secs(10);
/// An upload that sends nothing for so long gives up its place.
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
const LINGER: Duration = Duration::from_secs(2);

fn too_large(most: usize) -> Problem {
    Problem::new(Reason::TooLarge, format!("the request body is larger than {most} bytes"))
}

/// Refuses a body by the length that it announces.
pub(crate) fn check_length(endpoint: &Endpoint, length: u64) -> Outcome<()> {
    let most = match (endpoint.request, endpoint.route.need) {
        (Content::Bytes, _) => return Ok(()),
        (_, Need::Nothing) => LONGEST_ANONYMOUS,
        _ => LONGEST_BODY,
    };
    if length > most as u64 { Err(too_large(most)) } else { Ok(()) }
}

/// The body as the endpoint's handler gets it.
pub(crate) async fn bounded(endpoint: &Endpoint, body: Body) -> Outcome<Body> {
    match (endpoint.request, endpoint.route.need) {
        (Content::Bytes, _) => Ok(without_pauses(body)),
        (Content::Json(_), Need::Nothing) => {
            match timeout(ANONYMOUS_TIMEOUT, to_bytes(body, LONGEST_ANONYMOUS)).await {
                Ok(read) => read.map(Body::from).map_err(|_| too_large(LONGEST_ANONYMOUS)),
                Err(_) => Err(Problem::new(
                    Reason::Timeout,
                    format!("the request body did not arrive within {ANONYMOUS_TIMEOUT:?}"),
                )),
            }
        }
        _ => Ok(body),
    }
}

/// The same body. If it is JSON, what is read of it is also added to `copy`, up to its limit.
pub(crate) fn copied(endpoint: &Endpoint, body: Body, copy: &Arc<Mutex<Vec<u8>>>) -> Body {
    if !matches!(endpoint.request, Content::Json(_)) {
        return body;
    }
    let copy = Arc::clone(copy);
    Body::from_stream(body.into_data_stream().inspect_ok(move |chunk| {
        let mut copy = lock(&copy);
        if copy.len() + chunk.len() <= LONGEST_BODY {
            copy.extend_from_slice(chunk);
        }
    }))
}

/// The rest of an upload, which a handler may refuse unread.
struct Unread(BoxStream<'static, Result<Bytes, axum::Error>>);

impl Drop for Unread {
    fn drop(&mut self) {
        discard(Body::from_stream(std::mem::replace(&mut self.0, stream::empty().boxed())));
    }
}

fn without_pauses(body: Body) -> Body {
    let chunks = stream::unfold(Unread(body.into_data_stream().fuse().boxed()), |mut chunks| async move {
        let paused =
            |_| Some(Err(axum::Error::new(io::Error::other(format!("no data arrived for {LONGEST_PAUSE:?}")))));
        let chunk = timeout(LONGEST_PAUSE, chunks.0.next()).await.unwrap_or_else(paused)?;
        Some((chunk, chunks))
    });
    Body::from_stream(chunks.fuse())
}

/// Reads on for a moment. A connection that is closed on a client who still sends is reset, and the refusal is lost.
pub(crate) fn discard(body: Body) {
    if !body.is_end_stream() {
        tokio::spawn(timeout(LINGER, body.into_data_stream().all(|chunk| future::ready(chunk.is_ok()))));
    }
}

/// Passes a stream on until `cut` ends, and then breaks it off, so that no client takes a part for the whole.
///
/// A task does it: the answer is not polled while its client reads nothing, and `cut` must be.
pub(crate) fn until(response: Response, cut: impl Future<Output: Send> + Send + 'static) -> Response {
    let ((head, body), (sender, mut receiver)) = (response.into_parts(), mpsc::channel(1));
    let is_whole = tokio::spawn(async move {
        let mut chunks = body.into_data_stream();
        let pass = async {
            while let Some(chunk) = chunks.next().await {
                let _ = sender.send(chunk).await;
            }
        };
        tokio::select! {
            biased;
            () = sender.closed() => false,
            _ = cut => false,
            () = pass => true,
        }
    });
    let end = stream::once(is_whole).filter_map(|is_whole| {
        let broken = Err(axum::Error::new(io::Error::other("the stream was interrupted")));
        future::ready((!is_whole.unwrap_or(false)).then_some(broken))
    });
    Response::from_parts(head, Body::from_stream(stream::poll_fn(move |cx| receiver.poll_recv(cx)).chain(end)))
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stream_that_nobody_reads_is_dropped_when_it_is_cut_and_does_not_end_as_a_whole_one() {
        let source = Arc::new(());
        let lines = stream::repeat(Arc::clone(&source)).map(|_| Ok::<_, io::Error>("line\n"));
        let response = until(Response::new(Body::from_stream(lines)), sleep(Duration::from_secs(2)));
        sleep(Duration::from_secs(1)).await;
        assert_eq!(Arc::strong_count(&source), 2);
        sleep(Duration::from_secs(2)).await;
        assert_eq!(Arc::strong_count(&source), 1);
        assert!(to_bytes(response.into_body(), 100).await.is_err());

        let whole = until(Response::new(Body::from("all")), future::pending::<()>());
        assert_eq!(to_bytes(whole.into_body(), 100).await.unwrap(), "all");
    }

    #[tokio::test(start_paused = true)]
    async fn an_upload_that_pauses_fails() {
        let body = without_pauses(Body::from_stream(stream::pending::<io::Result<String>>()));
        assert!(to_bytes(body, 100).await.unwrap_err().to_string().contains("no data arrived for 60s"));
    }

    #[tokio::test(start_paused = true)]
    async fn an_upload_that_is_refused_unread_is_read_on_for_a_moment() {
        let (sender, mut receiver) = mpsc::channel::<io::Result<&'static str>>(1);
        drop(without_pauses(Body::from_stream(stream::poll_fn(move |cx| receiver.poll_recv(cx)))));
        for _ in 0..3 {
            sender.send(Ok("more")).await.unwrap();
        }
        sleep(2 * LINGER).await;
        assert!(sender.is_closed());
    }
}
