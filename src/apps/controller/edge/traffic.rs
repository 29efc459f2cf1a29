//! Reads the edge's pods while an app may fall asleep. IO: their counters and routers, through the `Environment`.
#![expect(clippy::disallowed_methods, reason = "shell: idleness is measured by the monotonic clock")]

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use bko_apps_core::edge::{NAMESPACE, Traffic, service_name, site_service_prefix};
use bko_runtime::lock;
use bko_runtime::queue::{Key, Queue};
use bko_runtime::watches::Cache;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use prometheus_client::metrics::gauge::Gauge;
use tokio::time::Instant;

use crate::environment::Environment;

/// Between two readings while an app is drowsy, and at most. Else it is a tenth of the shortest time without requests.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// One run of a Traefik, whose counters began at zero: the pod's UID, its restarts, and its address.
type Instance = (Option<String>, i32, IpAddr);

/// What one of them says, by Traefik's names of services.
struct Reading {
    instance: Instance,
    requests: BTreeMap<String, u64>,
    checked: BTreeSet<String>,
}

impl Reading {
    /// The requests to an app's `web` and to its sites.
    fn requests_of(&self, service: &str) -> u64 {
        let prefix = site_service_prefix(service);
        let sites = self.requests.range(prefix.clone()..).take_while(|(name, _)| name.starts_with(&prefix));
        sites.map(|(_, count)| count).chain(self.requests.get(service)).sum()
    }
}

/// The gauge of pods that cannot be read. It falls to zero with the term, as only a leader reads them.
struct Unreadable<'a>(&'a Gauge);

impl Unreadable<'_> {
    fn count(&self, readings: &[Result<Reading, String>]) {
        self.0.set(readings.iter().map(|reading| i64::from(reading.is_err())).sum());
    }
}

impl Drop for Unreadable<'_> {
    fn drop(&mut self) {
        self.0.set(0);
    }
}

/// The apps that passes ask about.
#[derive(Default)]
pub(crate) struct Counters(Mutex<BTreeMap<Key, Watched>>);

#[derive(Default)]
struct Watched {
    after: Duration,
    /// The version of its Ingress, if that has the waking check.
    drowsy: Option<String>,
    /// Its requests in each instance, and since when they are so many.
    counts: Option<(Vec<(Instance, u64)>, Instant)>,
    /// For how long they had been at the last reading.
    still: Duration,
    is_checked: bool,
}

impl Watched {
    fn traffic(&self) -> Traffic {
        match (self.still >= self.after, self.is_checked) {
            (false, _) => Traffic::Busy,
            (true, false) => Traffic::Idle,
            (true, true) => Traffic::Checked,
        }
    }

    /// `readings` is empty unless every instance has answered. `drowsy` is what it was before they were asked.
    fn note(&mut self, service: &str, readings: &[Reading], drowsy: Option<&String>, now: Instant) {
        let count = |one: &Reading| (one.instance.clone(), one.requests_of(service));
        let counts = Vec::from_iter(readings.iter().map(count));
        let since = self.counts.take().filter(|(old, _)| *old == counts).map_or(now, |(_, since)| since);
        (self.still, self.counts) = (now - since, (!counts.is_empty()).then_some((counts, since)));
        let is_same = drowsy.is_some() && drowsy == self.drowsy.as_ref();
        self.is_checked = is_same && readings.iter().all(|one| one.checked.contains(service));
    }
}

impl Counters {
    /// What is known so far. The first question begins the app's time without requests.
    pub(crate) fn ask(&self, key: &Key, after: Duration, drowsy: Option<String>) -> Traffic {
        let mut apps = lock(&self.0);
        let app = apps.entry(key.clone()).or_default();
        app.is_checked &= app.drowsy == drowsy;
        (app.after, app.drowsy) = (after, drowsy);
        app.traffic()
    }

    pub(crate) fn forget(&self, key: &Key) {
        lock(&self.0).remove(key);
    }

    /// Runs until it is dropped, and adds an app to `passes` when the answer about it has changed.
    pub(crate) async fn run(&self, environment: &dyn Environment, pods: &Cache<Pod>, passes: &Queue, gauge: &Gauge) {
        let unreadable = Unreadable(gauge);
        let (mut last, mut trouble) = (Instant::now(), None);
        loop {
            tokio::time::sleep(PAUSE.0).await;
            let Some(pause) = self.pause() else {
                unreadable.count(&[]);
                continue;
            };
            if last.elapsed() < pause {
                continue;
            }
            let drowsy = self.drowsy();
            let readings = read_all(environment, pods, !drowsy.is_empty()).await;
            unreadable.count(&readings);
            let readings: Result<Vec<_>, _> = readings.into_iter().collect();
            if let Some(error) = readings.as_ref().err().filter(|error| trouble.as_ref() != Some(*error)) {
                tracing::warn!(error, "cannot read traffic from the edge, so no app is put to sleep");
            }
            (last, trouble) = (Instant::now(), readings.as_ref().err().cloned());
            for (key, app) in lock(&self.0).iter_mut() {
                let before = app.traffic();
                app.note(&service_name(&key.name), readings.as_deref().unwrap_or_default(), drowsy.get(key), last);
                if app.traffic() != before {
                    passes.add(key.clone());
                }
            }
        }
    }

    /// `None` while no app is asked about.
    fn pause(&self) -> Option<Duration> {
        let of = |app: &Watched| if app.drowsy.is_some() { PAUSE.0 } else { (app.after / 10).min(PAUSE.1) };
        lock(&self.0).values().map(of).min()
    }

    fn drowsy(&self) -> BTreeMap<Key, String> {
        lock(&self.0).iter().filter_map(|(key, app)| Some((key.clone(), app.drowsy.clone()?))).collect()
    }
}

/// Those that may serve a request, which one that is being deleted still does.
fn instances(pods: &Cache<Pod>) -> Vec<Instance> {
    let instance = |pod: &Pod| {
        let status = pod.status.as_ref().filter(|it| !matches!(it.phase.as_deref(), Some("Failed" | "Succeeded")))?;
        let restarts = status.container_statuses.iter().flatten().map(|container| container.restart_count).sum::<i32>();
        Some((pod.metadata.uid.clone(), restarts, status.pod_ip.as_ref()?.parse::<IpAddr>().ok()?))
    };
    pods.list(NAMESPACE).iter().filter_map(|pod| instance(pod)).collect()
}

/// Empty if the instances have changed meanwhile.
async fn read_all(environment: &dyn Environment, pods: &Cache<Pod>, with_checks: bool) -> Vec<Result<Reading, String>> {
    let before = instances(pods);
    let readings = join_all(before.iter().map(|instance| read(environment, instance.clone(), with_checks))).await;
    if instances(pods) == before { readings } else { Vec::new() }
}

/// The counters come last, so that they show a request that passed just before the check applied.
async fn read(environment: &dyn Environment, instance: Instance, with_checks: bool) -> Result<Reading, String> {
    let failed = |error| format!("{}: {error:?}", instance.2);
    let checked = if with_checks { environment.checked(instance.2).await.map_err(failed)? } else { BTreeSet::new() };
    let requests = environment.requests(instance.2).await.map_err(failed)?;
    Ok(Reading { instance, requests, checked })
}

#[cfg(test)]
mod tests {
    use super::*;

    const AFTER: Duration = Duration::from_secs(10);

    /// Each pod has its restarts, its requests, and whether it applies the check.
    fn note(counters: &Counters, pods: &[(i32, u64, bool)], drowsy: Option<&str>, at: Instant) {
        let reading = |(&(restarts, requests, is_checked), last): (&(i32, u64, bool), u8)| Reading {
            instance: (None, restarts, [10, 0, 0, last].into()),
            requests: [("shop".to_owned(), requests)].into(),
            checked: is_checked.then(|| "shop".to_owned()).into_iter().collect(),
        };
        let readings = Vec::from_iter(pods.iter().zip(1..).map(reading));
        let drowsy = drowsy.map(str::to_owned);
        lock(&counters.0).values_mut().for_each(|app| app.note("shop", &readings, drowsy.as_ref(), at));
    }

    #[test]
    fn the_gauge_has_the_pods_that_failed_at_the_last_reading_of_this_term() {
        let (gauge, instance) = (Gauge::default(), (None, 0, [10, 0, 0, 1].into()));
        let unreadable = Unreadable(&gauge);
        let read = Reading { instance, requests: BTreeMap::new(), checked: BTreeSet::new() };
        let readings = [Err("mute".to_owned()), Ok(read), Err("mute".to_owned())];
        for (from, want) in [(0, 2), (1, 1)] {
            unreadable.count(&readings[from..]);
            assert_eq!(gauge.get(), want);
        }
        drop(unreadable);
        assert_eq!(gauge.get(), 0);
    }

    #[test]
    fn only_counters_that_stand_still_in_the_same_pods_are_idle() {
        let (key, start, before) = (Key::new("app-shop", "shop"), Instant::now(), [(0, 5, false), (0, 7, false)]);
        for (pods, want) in [
            (&before[..], Traffic::Idle),
            (&[(0, 5, false), (0, 8, false)], Traffic::Busy),
            (&[(0, 7, false), (0, 5, false)], Traffic::Busy),
            (&[(0, 5, false), (0, 0, false)], Traffic::Busy),
            (&[(0, 5, false), (1, 7, false)], Traffic::Busy),
            (&[(0, 5, false), (0, 7, false), (0, 0, false)], Traffic::Busy),
            (&[], Traffic::Busy),
        ] {
            let counters = Counters::default();
            assert_eq!(counters.ask(&key, AFTER, None), Traffic::Busy);
            note(&counters, &before, None, start);
            note(&counters, &before, None, start + AFTER / 2);
            assert_eq!(counters.ask(&key, AFTER, None), Traffic::Busy);
            note(&counters, pods, None, start + AFTER);
            assert_eq!(counters.ask(&key, AFTER, None), want, "{pods:?}");
        }
    }

    #[test]
    fn the_check_counts_once_every_pod_shows_it_for_this_version_of_the_ingress() {
        let (counters, key, start) = (Counters::default(), Key::new("app-shop", "shop"), Instant::now());
        let ask = |version: &str| counters.ask(&key, AFTER, Some(version.into()));
        ask("2");
        note(&counters, &[(0, 1, false); 2], None, start);
        for (second, read_for, want) in
            [(false, "2", Traffic::Idle), (true, "1", Traffic::Idle), (true, "2", Traffic::Checked)]
        {
            note(&counters, &[(0, 1, true), (0, 1, second)], Some(read_for), start + AFTER);
            assert_eq!(ask("2"), want);
        }
        assert_eq!(ask("3"), Traffic::Idle);
        counters.forget(&key);
        assert_eq!((counters.pause(), ask("3")), (None, Traffic::Busy));
    }

    #[test]
    fn requests_to_a_site_keep_only_its_own_app_awake() {
        let (site, start) = (site_service_prefix(&service_name("shop")) + "admin-80@kubernetes", Instant::now());
        let traffic = |name: &str| {
            let mut app = Watched { after: Duration::from_secs(10), ..Watched::default() };
            for second in [0, 20] {
                let (instance, requests) = ((None, 0, IpAddr::from([10, 0, 0, 1])), [(site.clone(), second)].into());
                let readings = [Reading { instance, requests, checked: BTreeSet::new() }];
                app.note(&service_name(name), &readings, None, start + Duration::from_secs(second));
            }
            app.traffic()
        };
        assert_eq!(["shop", "blog"].map(traffic), [Traffic::Busy, Traffic::Idle]);
    }
}
