//! What is remembered of a project between passes. All of it may be lost. IO: one watch of its Secrets.
#![expect(clippy::disallowed_methods, reason = "shell: what is remembered ages by the monotonic clock")]

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bko_apps_core::api::App;
use bko_apps_core::connection::Check;
use bko_apps_core::reconcile::{Question, Unavailable};
use bko_runtime::backoff::Backoff;
use bko_runtime::lock;
use bko_runtime::queue::Key;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

/// How long a failed answer is remembered at most, and one about checks.
const FAILED: Duration = Duration::from_secs(30);
const CHECKS: Duration = Duration::from_secs(10);
const AFTER_REFUSAL: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
/// The digests of tags are remembered for longer than a scheduled update may begin late, so each check asks once.
const TAGS: Duration = Duration::from_secs(900);
/// No cache lags for so long. An object that is in the way for longer is somebody else's.
const LAG: Duration = Duration::from_secs(20);

type Answer<T> = Result<T, Unavailable>;
/// With the end of its validity.
type Remembered<T> = Option<(Question, Answer<T>, Instant)>;

/// The projects that have had a pass.
#[derive(Default)]
pub(crate) struct Projects(Mutex<BTreeMap<Key, Memory>>);

#[derive(Default)]
struct Memory {
    is_denied: bool,
    watch: Option<AbortOnDropHandle<()>>,
    head: Remembered<String>,
    checks: Remembered<Vec<Check>>,
    tags: Remembered<Vec<String>>,
    rest: Option<Rest>,
    /// The object that could not be created, and since when.
    obstacle: Option<(String, Instant)>,
}

/// A pause after a refusal. The queue's own would be cut short by the watch that tells of the new status.
struct Rest {
    request: Request,
    backoff: Backoff,
    until: Instant,
}

/// What a person changes in an App.
type Request = (Option<String>, Option<i64>, Option<BTreeMap<String, String>>);

fn request(app: &App) -> Request {
    (app.metadata.uid.clone(), app.metadata.generation, app.metadata.annotations.clone())
}

impl Projects {
    fn with<T>(&self, key: &Key, change: impl FnOnce(&mut Memory) -> T) -> T {
        change(lock(&self.0).entry(key.clone()).or_default())
    }

    pub(crate) fn forget(&self, key: &Key) {
        lock(&self.0).remove(key);
    }

    pub(crate) fn is_denied(&self, key: &Key) -> bool {
        lock(&self.0).get(key).is_some_and(|memory| memory.is_denied)
    }

    /// Ends the watch, which would outlive its right. Returns whether the denial is news.
    pub(crate) fn deny(&self, key: &Key) -> bool {
        self.with(key, |memory| {
            memory.watch = None;
            !std::mem::replace(&mut memory.is_denied, true)
        })
    }

    /// Runs the watch of the project's Secrets, unless one runs.
    pub(crate) fn grant(&self, key: &Key, watch: impl Future<Output = ()> + Send + 'static) {
        self.with(key, |memory| {
            memory.is_denied = false;
            if memory.watch.as_ref().is_none_or(AbortOnDropHandle::is_finished) {
                memory.watch = Some(AbortOnDropHandle::new(tokio::spawn(watch)));
            }
        });
    }

    /// The answer to this question: a remembered one, no older than `poll`, or else that of `ask`.
    pub(crate) async fn head(
        &self,
        key: &Key,
        question: &Question,
        poll: Duration,
        ask: impl Future<Output = Answer<String>>,
    ) -> Answer<String> {
        self.recall(key, |memory| &mut memory.head, question, poll, ask).await
    }

    /// The same for the checks of a commit, which change sooner.
    pub(crate) async fn checks(
        &self,
        key: &Key,
        question: &Question,
        poll: Duration,
        ask: impl Future<Output = Answer<Vec<Check>>>,
    ) -> Answer<Vec<Check>> {
        self.recall(key, |memory| &mut memory.checks, question, poll.min(CHECKS), ask).await
    }

    /// The digests of the tags in this question: the remembered ones, or else those of `ask`.
    pub(crate) async fn tags(
        &self,
        key: &Key,
        question: &Question,
        ask: impl Future<Output = Answer<Vec<String>>>,
    ) -> Answer<Vec<String>> {
        self.recall(key, |memory| &mut memory.tags, question, TAGS, ask).await
    }

    async fn recall<T: Clone>(
        &self,
        key: &Key,
        place: fn(&mut Memory) -> &mut Remembered<T>,
        question: &Question,
        lifetime: Duration,
        ask: impl Future<Output = Answer<T>>,
    ) -> Answer<T> {
        let now = Instant::now();
        let known = self.with(key, |memory| place(memory).clone());
        if let Some((_, answer, _)) = known.filter(|(asked, _, until)| asked == question && now < *until) {
            return answer;
        }
        let answer = ask.await;
        let until = now + if answer.is_ok() { lifetime } else { FAILED.min(lifetime) };
        self.with(key, |memory| *place(memory) = Some((question.clone(), answer.clone(), until)));
        answer
    }

    /// Begins a pause that doubles with each refusal in a row.
    pub(crate) fn rest(&self, key: &Key, app: &App) -> Duration {
        self.with(key, |memory| {
            let last = memory.rest.take().filter(|rest| rest.request == request(app));
            let mut backoff = last.map_or(AFTER_REFUSAL, |rest| rest.backoff);
            let length = backoff.next_pause();
            memory.rest = Some(Rest { request: request(app), backoff, until: Instant::now() + length });
            length
        })
    }

    /// What is left of that pause. A change of the App by a person ends it.
    pub(crate) fn resting(&self, key: &Key, app: &App) -> Option<Duration> {
        self.with(key, |memory| {
            let rest = memory.rest.as_ref().filter(|rest| rest.request == request(app))?;
            rest.until.checked_duration_since(Instant::now())
        })
    }

    /// Notes that an object exists which the plan does not know. Returns whether it has for long.
    pub(crate) fn is_obstacle(&self, key: &Key, object: &str) -> bool {
        self.with(key, |memory| {
            memory.obstacle.take_if(|(known, _)| known != object);
            memory.obstacle.get_or_insert_with(|| (object.to_owned(), Instant::now())).1.elapsed() > LAG
        })
    }

    /// Whether such an object was met since the last pass that had nothing to write.
    pub(crate) fn is_blocked(&self, key: &Key) -> bool {
        lock(&self.0).get(key).is_some_and(|memory| memory.obstacle.is_some())
    }

    /// A pass had nothing to write.
    pub(crate) fn settle(&self, key: &Key) {
        self.with(key, |memory| (memory.rest, memory.obstacle) = (None, None));
    }
}
