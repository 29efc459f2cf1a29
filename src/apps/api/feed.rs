//! What an operation reports → an answer of NDJSON. It runs only a few lines ahead of its reader, and ends with it.

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use bko_api::Call;
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use k8s_openapi::jiff::Timestamp;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::console::{open, signed_in};
use crate::api::stream::Item;
use crate::ops::{Context, Outcome, failed};

/// Lines of logs that wait for the reader.
const AHEAD: usize = 8;
/// The longest silence. Proxies cut an answer after a minute of it.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(15);

#[derive(Clone)]
pub(crate) struct Feed {
    items: watch::Sender<VecDeque<Item>>,
    /// Whether the reader wants the lines about the stream itself.
    has_events: bool,
    /// Whether the reader is in this process. It then gets a problem itself, with the exit code that JSON leaves out.
    is_in_process: bool,
}

impl Feed {
    pub(crate) fn of(call: &Call, has_events: bool) -> Self {
        Self { is_in_process: signed_in(call).is_none(), ..Self::new(has_events) }
    }

    fn new(has_events: bool) -> Self {
        Self { items: watch::Sender::default(), has_events, is_in_process: false }
    }

    /// For what is rare, or is followed by [`Self::room`].
    pub(crate) fn push(&self, item: Item) {
        if self.has_events || !matches!(item, Item::Event(_)) {
            self.items.send_modify(|items| items.push_back(item));
        }
    }

    pub(crate) async fn room(&self) {
        self.until(|waiting| waiting < AHEAD).await;
    }

    pub(crate) async fn send(&self, item: Item) -> Outcome {
        self.room().await;
        self.push(item);
        Ok(())
    }

    async fn until(&self, is_so: fn(usize) -> bool) {
        let mut items = self.items.subscribe();
        drop(items.wait_for(|items| is_so(items.len())).await);
    }

    /// None after the longest silence.
    async fn next(&self) -> Option<Item> {
        let _ = timeout(KEEP_ALIVE, self.until(|waiting| waiting > 0)).await;
        let mut first = None;
        self.items.send_modify(|items| first = items.pop_front());
        first
    }

    /// A task of its own, since it shares a lock with other followers, who must not wait for this one's reader.
    fn run(&self, work: impl Future<Output = Outcome> + Send + 'static) -> AbortOnDropHandle<()> {
        let feed = self.clone();
        AbortOnDropHandle::new(tokio::spawn(async move {
            let ended = AssertUnwindSafe(work)
                .catch_unwind()
                .await
                .unwrap_or_else(|_| Err(failed("internal error: the operation panicked")));
            feed.push(ended.map_or_else(|failure| Item::Problem(failure.into_problem()), |()| Item::End {}));
        }))
    }

    /// Runs `work`, which feeds this, for an answer in another format. The last item is its end or its problem.
    pub(crate) fn items(self, work: impl Future<Output = Outcome> + Send + 'static) -> impl Stream<Item = Item> + Send {
        let task = self.run(work);
        stream::unfold(Some((self, task)), |running| async move {
            let (feed, task) = running?;
            let item = feed.next().await.unwrap_or(Item::Alive {});
            let is_last = matches!(item, Item::End {} | Item::Problem(_));
            Some((item, (!is_last).then_some((feed, task))))
        })
    }

    /// Runs `work`, which feeds this. If that fails within `patience` and before its first line, there is no stream.
    #[expect(clippy::disallowed_methods, reason = "the shell reads the clock")]
    pub(crate) async fn answer(
        self,
        work: impl Future<Output = Outcome> + Send + 'static,
        patience: Duration,
    ) -> Outcome<Response> {
        let (began, task) = (self.has_events.then(|| line(Some(&Item::Began(Timestamp::now())))), self.run(work));
        let _ = timeout(patience, self.until(|waiting| waiting > 0)).await;
        if let Some(Item::Problem(problem)) = self.items.borrow().front() {
            return Err(problem.clone().into());
        }
        let lines = stream::unfold(Some((self, task)), |running| async move {
            let (feed, task) = running?;
            let item = feed.next().await.or(feed.has_events.then_some(Item::Alive {}));
            match item {
                Some(Item::End {}) if !feed.has_events => None,
                Some(Item::Problem(problem)) if feed.is_in_process => Some((Err(problem), None)),
                Some(Item::End {} | Item::Problem(_)) => Some((Ok(line(item.as_ref())), None)),
                _ => Some((Ok(line(item.as_ref())), Some((feed, task)))),
            }
        });
        let body = Body::from_stream(stream::iter(began.map(Ok)).chain(lines));
        Ok(([(CONTENT_TYPE, "application/x-ndjson")], body).into_response())
    }
}

/// The project, with its events going into the feed.
pub(crate) async fn feeding(call: &Call, feed: &Feed) -> Outcome<Context> {
    let (sink, feed) = (feed.clone(), feed.clone());
    let room = move || {
        let feed = feed.clone();
        async move { feed.room().await }.boxed()
    };
    let ctx = open(call, drop).await?.paced(move |event| sink.push(Item::Event(event)), room);
    ctx.app().await?;
    Ok(ctx)
}

fn line(item: Option<&Item>) -> Vec<u8> {
    let mut line = item.and_then(|item| serde_json::to_vec(item).ok()).unwrap_or_default();
    line.push(b'\n');
    line
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use bko_api::Reason;

    use super::*;
    use crate::ops::because;

    #[tokio::test(start_paused = true)]
    async fn the_work_waits_for_its_reader_and_ends_with_it() {
        let (feed, made) = (Feed::new(false), Arc::new(AtomicUsize::new(0)));
        let (sink, count) = (feed.clone(), made.clone());
        let work = async move {
            loop {
                sink.send(Item::Output { m: count.load(Ordering::SeqCst).to_string() }).await?;
                count.fetch_add(1, Ordering::SeqCst);
            }
        };
        let answer = feed.answer(work, Duration::ZERO).await.unwrap();
        let mut body = answer.into_body().into_data_stream();
        assert_eq!(body.next().await.unwrap().unwrap(), "{\"m\":\"0\"}\n");
        tokio::time::sleep(KEEP_ALIVE).await;
        assert_eq!(made.load(Ordering::SeqCst), AHEAD + 1);
        drop(body);
        tokio::time::sleep(KEEP_ALIVE).await;
        assert_eq!(Arc::strong_count(&made), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_stream_is_kept_alive() {
        let answer = Feed::new(false).answer(std::future::pending(), Duration::ZERO).await.unwrap();
        let mut body = answer.into_body().into_data_stream();
        assert_eq!(body.next().await.unwrap().unwrap(), "\n");
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_before_the_first_line_is_the_answer() {
        let work = async { Err(because(Reason::NotFound, "there is no build 3")) };
        let refused = Feed::new(true).answer(work, KEEP_ALIVE).await.unwrap_err();
        assert_eq!(refused.into_problem().reason, Reason::NotFound);
    }
}
