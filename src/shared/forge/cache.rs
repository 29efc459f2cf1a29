//! What the requests of one process share: responses with their ETags, and the pauses that rate limits ask for.
//!
//! No response is ever stale: a caller gets one only if the forge has sent or confirmed it since the caller asked.
//! Every key contains the token, so no token gets the response or the pause of another. IO: the clock.

mod responses;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};

use bko_base::clock::Clock;
use bko_runtime::lock;
use jiff::Timestamp;
use ring::digest::{SHA256, digest};

pub(crate) use self::responses::Response;
use self::responses::Responses;
use crate::Trouble;

/// The pause after a rate limit that names no time.
pub(crate) const MIN_BACKOFF_SECONDS: i64 = 60;
const MAX_BACKOFF_SECONDS: i64 = 960;

/// A hash of a token and an address.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key(Vec<u8>);

impl Key {
    pub(crate) fn new(token: &str, address: &str) -> Self {
        // No token contains a space.
        Self(digest(&SHA256, format!("{token} {address}").as_bytes()).as_ref().to_vec())
    }
}

/// Saves requests for all repositories that share it. It stores up to 16 MiB.
#[derive(Default)]
pub struct Cache {
    clock: Clock,
    responses: Mutex<Responses>,
    readers: Mutex<BTreeMap<Key, Weak<Readers>>>,
    pauses: Mutex<BTreeMap<Key, Pause>>,
}

/// The callers that want one URL at the same time.
#[derive(Default)]
struct Readers {
    requests_started: AtomicU64,
    /// The number of the last request, and its outcome.
    last: tokio::sync::Mutex<Option<(u64, Result<Response, Trouble>)>>,
}

#[derive(Default)]
struct Pause {
    /// A Unix time.
    until: i64,
    backoff_seconds: i64,
}

impl Cache {
    /// An empty cache whose pauses end by this clock.
    pub fn with_clock(now: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self { clock: Clock::new(now), ..Self::default() }
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Reads a URL with `send`, which gets the stored ETag. One request for a key runs at a time, so that a change is
    /// paid for once. Callers that arrive during a request share the next one, since the running one may be outdated.
    pub(crate) async fn read<F>(&self, key: Key, send: impl FnOnce(Option<String>) -> F) -> Result<Response, Trouble>
    where
        F: Future<Output = Result<Response, Trouble>>,
    {
        let readers = self.readers(&key);
        let started_before = readers.requests_started.load(Ordering::SeqCst);
        let mut last = readers.last.lock().await;
        if let Some((number, outcome)) = &*last
            && *number > started_before
        {
            return outcome.clone();
        }
        let number = readers.requests_started.fetch_add(1, Ordering::SeqCst) + 1;
        let stored = lock(&self.responses).get(&key);
        let etag = stored.as_ref().and_then(Response::etag);
        let outcome = send(etag).await.map(|response| response.or_stored(stored));
        if let Ok(response) = &outcome {
            lock(&self.responses).put(key, response);
        }
        *last = Some((number, outcome.clone()));
        outcome
    }

    fn readers(&self, key: &Key) -> Arc<Readers> {
        let mut all = lock(&self.readers);
        all.retain(|_, readers| readers.strong_count() > 0);
        let readers = all.get(key).and_then(Weak::upgrade).unwrap_or_default();
        all.insert(key.clone(), Arc::downgrade(&readers));
        readers
    }

    /// The end of the account's pause, while it has one.
    pub(crate) fn paused_until(&self, account: &Key) -> Option<Timestamp> {
        let until = lock(&self.pauses).get(account)?.until;
        Timestamp::from_second(until).ok().filter(|until| *until > self.now())
    }

    /// Begins or extends a pause, and returns its end. Without `seconds`, it doubles with each refusal in a row.
    pub(crate) fn pause(&self, account: &Key, seconds: Option<i64>) -> Timestamp {
        // Rounded up, so that no request is early.
        let now = self.now().as_second() + 1;
        let mut pauses = lock(&self.pauses);
        pauses.retain(|_, pause| now < pause.until + MIN_BACKOFF_SECONDS);
        let pause = pauses.entry(account.clone()).or_default();
        if seconds.is_none() && pause.until < now {
            pause.backoff_seconds = (pause.backoff_seconds * 2).clamp(MIN_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS);
        }
        pause.until = pause.until.max(now + seconds.unwrap_or(pause.backoff_seconds));
        Timestamp::from_second(pause.until).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn callers_that_arrive_during_a_request_share_the_next_one() {
        let (cache, sent) = (&Cache::default(), &AtomicU64::new(0));
        let read = |token: &'static str| async move {
            let send = move |_| async move {
                let number = sent.fetch_add(1, Ordering::SeqCst);
                tokio::task::yield_now().await;
                Ok(Response { body: number.to_string().into_bytes().into(), ..Response::default() })
            };
            char::from(cache.read(Key::new(token, "url"), send).await.unwrap().body[0])
        };
        assert_eq!(tokio::join!(read("a"), read("a"), read("a"), read("b")), ('0', '2', '2', '1'));
    }

    #[test]
    fn a_pause_without_a_time_doubles_only_while_refusals_follow_each_other() {
        let (mut cache, account) = (Cache::default(), Key::new("a", "host"));
        for (now, until) in [(0, 61), (0, 61), (61, 182), (190, 431), (1000, 1061)] {
            cache.clock = Clock::new(move || Timestamp::from_second(now).unwrap());
            assert_eq!(cache.pause(&account, None).as_second(), until);
        }
    }
}
