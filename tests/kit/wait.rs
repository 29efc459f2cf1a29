//! Waiting for what must happen, with one deadline for all tests.

use std::fmt;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use kube::runtime::wait::Condition;
use kube::runtime::watcher;
use kube::{Api, Resource};
use serde::de::DeserializeOwned;

/// How long anything may take that must happen. It ends a test that would hang, and says nothing about speed.
pub const DEADLINE: Duration = Duration::from_secs(150);

/// What was waited for did not happen in time. Unlike a broken assertion, a busy machine can cause this.
#[derive(Debug)]
pub struct Late(pub String);

impl fmt::Display for Late {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "missed its deadline: {}", self.0)
    }
}

impl std::error::Error for Late {}

/// Polls until `look` succeeds.
///
/// # Errors
/// [`Late`], caused by the last failure.
pub async fn eventually<T>(what: &str, mut look: impl AsyncFnMut() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let begun = Instant::now();
    loop {
        match look().await {
            Ok(seen) => return Ok(seen),
            Err(error) if begun.elapsed() > DEADLINE => return Err(error.context(Late(what.to_owned()))),
            // What comes soon is seen soon, and a long wait costs little.
            Err(_) => tokio::time::sleep((begun.elapsed() / 8).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)).await,
        }
    }
}

const SHORTEST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_millis(400);

/// Awaits something that ends by itself, such as a process or a watch.
///
/// # Errors
/// [`Late`].
pub async fn in_time<T>(what: &str, work: impl Future<Output = T>) -> anyhow::Result<T> {
    tokio::time::timeout(DEADLINE, work).await.map_err(|_| Late(what.to_owned()).into())
}

/// Watches an object until a condition holds, as kube's function of this name does. That one fails when the API server
/// ends a watch as too old, which a busy one may.
///
/// # Errors
/// Any other error of the watch.
pub async fn await_condition<K>(api: Api<K>, name: &str, wanted: impl Condition<K>) -> Result<Option<K>, watcher::Error>
where
    K: Resource + Clone + fmt::Debug + DeserializeOwned + Send + 'static,
{
    let mut changes = Box::pin(watcher::watch_object(api, name));
    loop {
        match changes.next().await.expect("a watcher never ends") {
            Ok(object) if wanted.matches_object(object.as_ref()) => return Ok(object),
            Ok(_) => {}
            Err(watcher::Error::WatchError(status)) if status.code == 410 => {}
            Err(error) => return Err(error),
        }
    }
}
