//! What an operation reports → an answer of NDJSON. It runs only a few lines ahead of its reader, and ends with it.

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse as _, Response};
use bko_api::Call;
use bko_apps_core::project;
use bko_base::mask::{Masker, variables};
use futures::{FutureExt as _, Stream, StreamExt as _, stream};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::Timestamp;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::console::{open, signed_in};
use crate::api::stream::{Item, Line};
use crate::logs::ops::logs::Entry;
use crate::ops::{Context, Event, Outcome, failed};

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
    /// Hides config vars and other secrets from a deployer, whose logs end up in the transcripts of agents and of CI.
    masker: Arc<OnceLock<Arc<Masker>>>,
}

impl Feed {
    pub(crate) fn of(call: &Call, has_events: bool) -> Self {
        Self { is_in_process: signed_in(call).is_none(), ..Self::new(has_events) }
    }

    fn new(has_events: bool) -> Self {
        Self { items: watch::Sender::default(), has_events, is_in_process: false, masker: Arc::default() }
    }

    /// What is hidden from the reader, once [`feeding`] has returned.
    pub(crate) fn masker(&self) -> Option<Arc<Masker>> {
        self.masker.get().cloned()
    }

    /// For what is rare, or is followed by [`Self::room`].
    pub(crate) fn push(&self, mut item: Item) {
        if let Some(masker) = self.masker.get()
            && let Item::Line(Line { text, .. })
            | Item::Entry(Entry { message: text, .. })
            | Item::Output { m: text }
            | Item::Event(Event::Detail(text)) = &mut item
        {
            *text = masker.text(text);
        }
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
    let (sink, masker, feed) = (feed.clone(), &feed.masker, feed.clone());
    let room = move || {
        let feed = feed.clone();
        async move { feed.room().await }.boxed()
    };
    let ctx = open(call, drop).await?.paced(move |event| sink.push(Item::Event(event)), room);
    let live = ctx.app().await?.status.and_then(|status| status.live_release);
    if call.caller.is_limited(&ctx.name) {
        let config = ctx.get::<Secret>(&project::config_secret(&ctx.name)).await?.unwrap_or_default();
        let name = ctx.release(live).await?.map(|release| release.spec.env_secret).filter(|name| !name.is_empty());
        let environment = match name {
            Some(name) => ctx.get::<Secret>(&name).await?.unwrap_or_default(),
            None => Secret::default(),
        };
        masker.get_or_init(|| Arc::new(masker_of(&config, &environment)));
    }
    Ok(ctx)
}

/// The live release's `environment` also has the passwords of add-ons and the installation's variables. Only what looks
/// secret is hidden of that, so that an error can still name a host.
fn masker_of(config: &Secret, environment: &Secret) -> Masker {
    let mut masker = Masker::new([]);
    for (name, value) in config.data.iter().flatten() {
        masker.hide_variable(name, &String::from_utf8_lossy(&value.0));
    }
    for (name, value) in environment.data.iter().flatten() {
        let value = String::from_utf8_lossy(&value.0);
        variables::secrets(name, &value).into_iter().for_each(|secret| masker.hide(secret));
    }
    masker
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

    #[test]
    fn config_vars_and_the_passwords_of_add_ons_are_masked() {
        let secret = |name: &str, value: &str| {
            let data = [(name.to_owned(), k8s_openapi::ByteString(value.into()))];
            Secret { data: Some(data.into()), ..Secret::default() }
        };
        let environment = secret("DATABASE_URL", "postgres://app:correct-horse@db.example/shop");
        let masker = masker_of(&secret("THEME", "yellow"), &environment);
        assert_eq!(masker.text("yellow: db.example refuses correct-horse"), "***: db.example refuses ***");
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
