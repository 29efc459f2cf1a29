//! The links that were used and the sessions that were ended, for all replicas and without a database.
//!
//! They stand in one ConfigMap, each with the second until which it matters. The API server refuses a write that is
//! based on an old version, so of two replicas that spend the same id, one wins. IO: one watch, and those writes.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use bko_api::{Outcome, Problem, Reason};
use bko_base::clock::Clock;
use bko_runtime::watches::watch_all;
use bko_runtime::{lock, reason};
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::PostParams;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{Config, Event};
use kube::{Api, Client};

const NAMESPACE: &str = "bko-console";
const NAME: &str = "console-spent";
/// Of the keys. Those of another version are left as they are.
const VERSION: &str = "v1.";
/// How many seconds the clocks of two replicas may differ.
const SKEW: i64 = 600;
const PATIENCE: Duration = Duration::from_secs(10);

type Entries = BTreeMap<String, String>;

pub(crate) struct Spent {
    maps: Api<ConfigMap>,
    clock: Clock,
    /// None until the ConfigMap has been read.
    seen: Mutex<Option<Entries>>,
}

impl Spent {
    pub(crate) fn new(client: Client, clock: Clock) -> Self {
        Self { maps: Api::namespaced(client, NAMESPACE), clock, seen: Mutex::default() }
    }

    /// As far as the watch has told.
    pub(crate) fn has(&self, id: &str) -> Outcome<bool> {
        let has = lock(&self.seen).as_ref().map(|seen| seen.contains_key(&format!("{VERSION}{id}")));
        has.ok_or_else(|| unavailable("it has not been read yet"))
    }

    /// Notes an id for so many seconds. Only the first call for an id, on any replica, gives true.
    pub(crate) async fn spend(&self, id: &str, seconds: i64) -> Outcome<bool> {
        let attempts = async {
            loop {
                match self.attempt(id, seconds).await {
                    Err(kube::Error::Api(status)) if status.code == 409 => {}
                    other => return other.map_err(|error| unavailable(bko_engine::cluster::client::plain(&error))),
                }
            }
        };
        tokio::time::timeout(PATIENCE, attempts).await.map_err(|_| unavailable("the API server does not answer"))?
    }

    async fn attempt(&self, id: &str, seconds: i64) -> kube::Result<bool> {
        let mut map = self.maps.get(NAME).await?;
        let is_first = add(map.data.get_or_insert_default(), id, self.now(), seconds);
        if is_first {
            self.maps.replace(NAME, &PostParams::default(), &map).await?;
        }
        self.observe(map.data);
        Ok(is_first)
    }

    /// It only adds, so a late event revives nothing.
    fn observe(&self, entries: Option<Entries>) {
        let mut seen = lock(&self.seen);
        let seen = seen.get_or_insert_default();
        seen.extend(entries.unwrap_or_default());
        drop_old(seen, self.now());
    }

    fn now(&self) -> i64 {
        self.clock.now().as_second()
    }

    /// Never ends.
    pub(crate) async fn follow(&self) {
        let config = Config::default().fields(&format!("metadata.name={NAME}"));
        let mut events = watch_all(self.maps.clone(), config).default_backoff().boxed();
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::InitApply(map) | Event::Apply(map)) => self.observe(map.data),
                Ok(Event::InitDone) => self.observe(None),
                Ok(Event::Init | Event::Delete(_)) => {}
                Err(error) => {
                    let error = reason::of_watch(&error);
                    tracing::warn!(object.kind = "ConfigMap", object.name = NAME, error, "watch failed, trying again");
                }
            }
        }
    }
}

/// Whether the id is new.
fn add(entries: &mut Entries, id: &str, now: i64, seconds: i64) -> bool {
    drop_old(entries, now);
    entries.insert(format!("{VERSION}{id}"), (now + seconds).to_string()).is_none()
}

fn drop_old(entries: &mut Entries, now: i64) {
    entries
        .retain(|key, until| !(key.starts_with(VERSION) && until.parse().is_ok_and(|until: i64| until < now - SKEW)));
}

fn unavailable(why: impl std::fmt::Display) -> Problem {
    Problem::new(Reason::Unavailable, format!("cannot use the ConfigMap {NAMESPACE}/{NAME}: {why}"))
        .hint("try again; `bko-install cluster init` creates the ConfigMap if it is missing")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_new_once_and_is_kept_for_as_long_as_a_late_clock_would_take_it() {
        let mut entries = Entries::from([("v2.later".into(), "0".into())]);
        assert!(add(&mut entries, "a", 1000, 60));
        assert!(!add(&mut entries.clone(), "a", 1060 + SKEW, 60));
        assert!(add(&mut entries, "b", 1061 + SKEW, 60));
        assert_eq!(Vec::from_iter(entries.keys()), ["v1.b", "v2.later"]);
    }
}
