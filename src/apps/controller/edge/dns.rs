//! Looks up the hosts that passes ask about, in the background. IO: DNS, through the `Environment`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::api::{DnsState, DomainStatus};
use bko_apps_core::edge::{HostRecords, proof_name};
use bko_apps_core::project;
use bko_apps_core::reconcile::Unavailable;
use bko_base::clock::Clock;
use bko_runtime::backoff::Backoff;
use bko_runtime::lock;
use bko_runtime::queue::{Key, Next, Queue};
use futures::FutureExt as _;
use jiff::{SignedDuration, Timestamp};

use crate::environment::Environment;

/// Hosts that are looked up at once.
const LOOKUPS: usize = 16;
/// Between two looks at a host that is not ok: at first, and at most.
const WHILE_BAD: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(60));
/// After so many looks that pause grows. Somebody who has just added a host is waiting.
const LOOKS_PER_STEP: u32 = 12;
const WHILE_OK: Duration = Duration::from_secs(300);
/// Addresses rotate once they have changed so often, with no such long rest between.
const ROTATION: (u32, SignedDuration) = (3, SignedDuration::from_hours(24));

/// The hosts by the name of their app. A key of its queue is an app's name and a host.
#[derive(Clone, Default)]
pub(crate) struct Checker {
    apps: Arc<Mutex<BTreeMap<String, BTreeMap<String, Host>>>>,
    due: Queue,
}

#[derive(Default)]
struct Host {
    /// The last answer.
    records: Option<HostRecords>,
    /// What the App's status makes of it.
    is_ok: bool,
    /// Since it was last ok.
    looks: u32,
    /// How often its addresses have changed, and when last.
    changes: (u32, Timestamp),
}

impl Host {
    /// Returns whether the answer is news.
    fn note(&mut self, mut found: HostRecords, now: Timestamp) -> bool {
        let before = self.records.as_ref().map_or(&[][..], |old| &old.addresses);
        if now.duration_since(self.changes.1) > ROTATION.1 {
            self.changes.0 = 0;
        }
        if !before.is_empty() && !found.addresses.is_empty() && before != found.addresses {
            self.changes = (self.changes.0.saturating_add(1), now);
        }
        found.is_rotating = self.changes.0 >= ROTATION.0;
        self.records.replace(found) != self.records
    }

    /// Nobody waits for the platform's own names, of which there is one for each app.
    fn pause(&mut self, is_own: bool) -> Duration {
        let steps = if is_own { self.looks } else { self.looks / LOOKS_PER_STEP };
        self.looks = if self.is_ok { 0 } else { self.looks.saturating_add(1) };
        if self.is_ok && self.records.is_some() { WHILE_OK } else { WHILE_BAD.pause(steps) }
    }
}

impl Checker {
    /// The answers so far. From now on these are the app's hosts that are looked up.
    pub(crate) fn ask(&self, key: &Key, hosts: &[String], told: &[DomainStatus]) -> BTreeMap<String, HostRecords> {
        let mut apps = lock(&self.apps);
        let known = apps.entry(key.name.clone()).or_default();
        known.retain(|host, _| hosts.contains(host));
        for name in hosts {
            let status = told.iter().find(|status| status.host == *name);
            let (is_ok, was_ok) = (status.is_some_and(|it| it.dns == DnsState::Ok), known.get(name).map(|it| it.is_ok));
            known.entry(name.clone()).or_default().is_ok = is_ok;
            match was_ok {
                // A new leader's round over all hosts holds back none that was just added.
                None if status.is_some_and(|it| it.served) => self.due.add_background([Key::new(&key.name, name)]),
                None => self.due.add(Key::new(&key.name, name)),
                Some(true) if !is_ok => self.due.add(Key::new(&key.name, name)),
                _ => {}
            }
        }
        known.iter().filter_map(|(name, host)| Some((name.clone(), host.records.clone()?))).collect()
    }

    pub(crate) fn forget(&self, key: &Key) {
        lock(&self.apps).remove(&key.name);
    }

    /// Runs until it is dropped, and adds an app to `passes` when an answer about it has changed.
    pub(crate) async fn run(&self, environment: &Arc<dyn Environment>, clock: &Clock, passes: &Queue) {
        let check = |due| self.clone().check(due, environment.clone(), clock.clone(), passes.clone()).boxed();
        self.due.run(LOOKUPS, &check).await;
    }

    fn with<T>(&self, app: &str, host: &str, change: impl FnOnce(&mut Host) -> T) -> Option<T> {
        lock(&self.apps).get_mut(app)?.get_mut(host).map(change)
    }

    async fn check(self, due: Key, environment: Arc<dyn Environment>, clock: Clock, passes: Queue) -> Next {
        let Key { namespace: app, name: host } = &due;
        if self.with(app, host, |_| ()).is_none() {
            return Next::Done;
        }
        let own = project::host(app, &environment.settings().config);
        match look_up(&*environment, host, &own).await {
            Ok(found) => {
                if self.with(app, host, |known| known.note(found, clock.now())) == Some(true) {
                    passes.add(Key::new(project::namespace(app), app));
                }
            }
            Err(error) => tracing::debug!(app, host, ?error, "DNS gave no answer, and the last one holds"),
        }
        self.with(app, host, |known| known.pause(*host == own)).into()
    }
}

async fn look_up(environment: &dyn Environment, host: &str, own: &str) -> Result<HostRecords, Unavailable> {
    let answer = environment.resolve(host).await?;
    let mut found = HostRecords { aliases: answer.aliases, addresses: answer.addresses, ..HostRecords::default() };
    if host == own || found.aliases.iter().any(|alias| alias == own) {
        return Ok(found);
    }
    found.texts = environment.texts(&proof_name(host)).await?;
    if !found.addresses.is_empty() && !own.ends_with(".localhost") {
        found.edge_addresses = environment.resolve(own).await?.addresses;
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_host_is_looked_up_often_at_first_and_a_good_one_seldom() {
        let mut host = Host { records: Some(HostRecords::default()), ..Host::default() };
        let pauses = Vec::from_iter((0..100).map(|_| host.pause(false).as_secs()));
        assert!(pauses.is_sorted());
        assert_eq!([pauses[0], pauses[11], pauses[12], pauses[99]], [5, 5, 10, 60]);
        host.is_ok = true;
        assert_eq!(host.pause(false), WHILE_OK);
        host.is_ok = false;
        assert_eq!(host.pause(false), WHILE_BAD.pause(0));
    }

    #[test]
    fn addresses_rotate_from_their_third_change_until_they_rest_for_a_day() {
        let mut host = Host::default();
        let mut note = |last: u8, hour: i64| {
            let found = HostRecords { addresses: vec![[192, 0, 2, last].into()], ..HostRecords::default() };
            let is_news = host.note(found, Timestamp::from_second(hour * 3600).unwrap());
            (is_news, host.records.as_ref().unwrap().is_rotating)
        };
        assert_eq!([note(1, 0), note(1, 1), note(2, 2), note(3, 3)].map(|it| it.0), [true, false, true, true]);
        assert_eq!([note(3, 4), note(4, 5), note(4, 29)], [(false, false), (true, true), (false, true)]);
        assert_eq!(note(4, 30), (true, false));
    }
}
