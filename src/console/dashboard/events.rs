//! Live updates of a page, as server-sent events. IO: the page's reads again and again, and one stream.
//!
//! | Event | Data |
//! |---|---|
//! | `page` | the page, whenever it has changed |
//! | `lines` | HTML to add to the log; its id is that of the last line |
//! | `end` | the log has ended |
//! | `stale` | why the page is not up to date for now |
//! | `gone` | the page may no longer be shown |
//! | `done` | nothing more will change |
#![expect(clippy::disallowed_methods, reason = "a page that is slow to make is made less often")]

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::http::header;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use bko_api::{Outcome, Place, Problem, Reason};
use futures::{FutureExt as _, StreamExt as _, stream};
use sha2::{Digest as _, Sha256};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::lines::Lines;
use crate::page::{Follow, Live, Page};
use crate::visit::{Values, Visit};

const COMMENT: Duration = Duration::from_secs(15);
/// Of a log, and the least between two updates: ten events a second in all.
const BATCH: Duration = Duration::from_millis(200);
/// A viewer's updates take at most a fifth of the time.
const REST: u32 = 4;
const AFTER_FAILURE: Duration = Duration::from_secs(3);
/// Until a browser that is beyond a limit connects again. Each refusal is written to the audit trail.
const AFTER_LIMIT: Duration = Duration::from_secs(60);

/// Nothing is read while the browser takes nothing, so a slow one gets the newest state when it is ready.
pub(crate) fn serve(visit: Arc<Visit>, last: Option<String>, place: Place, closing: CancellationToken) -> Response {
    let (sender, mut receiver) = mpsc::channel(1);
    let work = async move {
        let _place = place;
        let viewer = Viewer { visit, last, sender };
        // Without a last word the browser connects again, perhaps to another replica.
        let last = tokio::select! {
            biased;
            () = closing.cancelled() => return,
            outcome = viewer.watch() => outcome.map_or_else(|problem| told(&problem), |()| event("done", "done")),
        };
        viewer.send(last).await;
    };
    let work = work.into_stream().filter_map(async |()| None);
    let events = stream::select(stream::poll_fn(move |context| receiver.poll_recv(context)), work);
    let events = Sse::new(events.map(Ok::<_, Infallible>)).keep_alive(KeepAlive::new().interval(COMMENT));
    ([(header::CACHE_CONTROL.as_str(), "no-store, no-transform"), ("x-accel-buffering", "no")], events).into_response()
}

fn event(name: &str, data: &str) -> Event {
    // A browser drops an event without data.
    Event::default().event(name).data(if data.is_empty() { " " } else { data })
}

fn is_final(problem: &Problem) -> bool {
    matches!(problem.reason, Reason::Unauthenticated | Reason::Forbidden | Reason::NotFound)
}

fn told(problem: &Problem) -> Event {
    let event = event(if is_final(problem) { "gone" } else { "stale" }, &problem.error);
    if problem.reason == Reason::TooMany { event.retry(AFTER_LIMIT) } else { event }
}

struct Viewer {
    visit: Arc<Visit>,
    /// The id of the last line that the browser had before its first request.
    last: Option<String>,
    sender: mpsc::Sender<Event>,
}

impl Viewer {
    async fn send(&self, event: Event) {
        // The receiver lives as long as this future is polled.
        let _ = self.sender.send(event).await;
    }

    async fn watch(&self) -> Outcome<()> {
        let (page, _) = self.visit.page()?;
        let updates = async { if let Some(live) = &page.live { self.update(page, live).await } else { Ok(()) } };
        let log = async { if let Some(follow) = &page.follows { self.follow(page, follow).await } else { Ok(()) } };
        tokio::try_join!(updates, log).map(drop)
    }

    async fn values(&self, page: &Page) -> Outcome<Values> {
        let visit = self.visit.again().await?;
        let mut values = visit.values();
        visit.read(page, &mut values, true).await?;
        values.insert("is_update".into(), true.into());
        Ok(values)
    }

    async fn update(&self, page: &Page, live: &Live) -> Outcome<()> {
        let mut shown = None;
        loop {
            let began = Instant::now();
            let values = match self.values(page).await {
                Err(problem) if !is_final(&problem) => {
                    shown = None;
                    self.send(told(&problem)).await;
                    sleep(AFTER_FAILURE).await;
                    continue;
                }
                values => values?,
            };
            let html = self.visit.render(&page.template, &values).await?;
            let (pause, hash) = (began.elapsed() * REST, Some(Sha256::digest(&html)));
            if std::mem::replace(&mut shown, hash) != hash {
                self.send(event("page", &html)).await;
            }
            if self.visit.holds(&live.until, &values)? {
                return Ok(());
            }
            drop((html, values));
            sleep(pause.max(live.every).max(BATCH)).await;
        }
    }

    async fn follow(&self, page: &Page, follow: &Follow) -> Outcome<()> {
        let (visit, mut values) = (&self.visit, self.values(page).await?);
        let resumed = visit.head.headers.get("last-event-id").and_then(|id| id.to_str().ok());
        values.insert("last".into(), resumed.or(self.last.as_deref()).into());
        if !visit.applies(&follow.call, &values)? {
            return Ok(());
        }
        let mut lines = Lines::new(visit.call(&follow.call, &values, None).await?.1);
        loop {
            let batch =
                lines.within(BATCH).await.map_err(|_| Problem::new(Reason::Unavailable, "the log was cut off"))?;
            let items = batch.items();
            if !items.is_empty() {
                let id = self.last_id(follow, &items, &mut values)?;
                let batch = batch.value(items);
                values.extend(["lines", "skipped"].map(|name| (name.into(), batch.get_attr(name).unwrap_or_default())));
                let event = event("lines", &visit.render(&follow.template, &values).await?);
                values.remove("lines");
                self.send(id.into_iter().fold(event, Event::id)).await;
            }
            if batch.is_last {
                self.send(event("end", "end")).await;
                return Ok(());
            }
        }
    }

    fn last_id(&self, follow: &Follow, items: &[minijinja::Value], values: &mut Values) -> Outcome<Option<String>> {
        for item in items.iter().rev() {
            values.insert("line".into(), item.clone());
            match self.visit.evaluate(&follow.id, values)? {
                serde_json::Value::Null => {}
                serde_json::Value::String(id) => return Ok(Some(id.replace(char::is_control, ""))),
                id => return Ok(Some(id.to_string())),
            }
        }
        Ok(None)
    }
}
