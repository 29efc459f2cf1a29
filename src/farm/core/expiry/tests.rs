use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;

use super::Verdict::{Deleting, Exempt, InUse, Keep, OverLimit, Unused};
use super::*;
use crate::api::{BuildProjectStatus, DiscardReason, DiscardScope};
use crate::build::PROJECT_KEY;
use crate::lifecycle::tests::{at, project};
use crate::status_ops::{Operation, Outcome, apply};

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;
const KEY: &str = "p0123456789abcdef";

fn seconds(count: i64) -> Duration {
    Duration::from_secs(count.try_into().unwrap())
}

fn claim(key: &str, gi: u64) -> CachedClaim {
    let claim = json!({
        "metadata": {"name": format!("cache-buildkitd-{key}-0"), "labels": {PROJECT_KEY: key}},
        "spec": {"resources": {"requests": {"storage": format!("{gi}Gi")}}},
    });
    bko_base::json::from_value(&claim).unwrap()
}

struct Farm {
    projects: Vec<BuildProject>,
    claims: Vec<CachedClaim>,
    settings: Settings,
    tracker: Tracker,
}

impl Farm {
    /// Projects `p0`, `p1`, … of 10 GiB each, created on day 0 and last used on these days.
    fn new(used_on: &[i64], max_days: Option<i64>, max_gi: Option<u64>) -> Self {
        let keys = || (0..used_on.len()).map(|number| format!("p{number}"));
        let mut settings = Settings::default();
        settings.expiry.unused_for = max_days.map(|days| seconds(days * DAY));
        settings.expiry.max_total = max_gi.map(|gi| gi << 30);
        Self {
            projects: keys().zip(used_on).map(|(key, day)| project(&key, &[], Some(day * DAY))).collect(),
            claims: keys().map(|key| claim(&key, 10)).collect(),
            settings,
            tracker: Tracker::default(),
        }
    }

    fn status(&mut self, number: usize) -> &mut BuildProjectStatus {
        self.projects[number].status.as_mut().unwrap()
    }

    fn plan(&self, day: i64) -> Plan {
        decide(
            &Vec::from_iter(&self.projects),
            &Vec::from_iter(&self.claims),
            &self.settings,
            self.settings.expiry.unused_for,
            at(day * DAY),
        )
    }

    /// The verdicts in the order of the keys.
    fn verdicts(&self, day: i64) -> Vec<Verdict> {
        let mut caches = self.plan(day).caches;
        caches.sort_by(|a, b| a.key.cmp(&b.key));
        caches.iter().map(|cache| cache.verdict).collect()
    }

    /// How many caches a check announces and deletes.
    fn check(&mut self, now: i64, uptime: i64) -> (usize, usize) {
        let (projects, claims) = (Vec::from_iter(&self.projects), Vec::from_iter(&self.claims));
        let check = self.tracker.check(&projects, &claims, &self.settings, at(now), seconds(uptime));
        (check.announce.len(), check.delete.len())
    }
}

#[test]
fn nothing_expires_by_default() {
    assert!(!Settings::default().expiry.is_on());
    assert_eq!(Farm::new(&[0, 1], None, None).verdicts(10_000), [Keep, Keep]);
}

#[test]
fn a_cache_expires_when_it_was_unused_for_the_whole_period() {
    assert_eq!(Farm::new(&[9, 10, 11], Some(30), None).verdicts(40), [Unused, Unused, Keep]);
    assert_eq!(Farm::new(&[500], Some(30), None).verdicts(40), [InUse], "the clock went back");
}

#[test]
fn a_stopped_a_new_and_a_restored_project_are_not_taken_for_old() {
    let mut farm = Farm::new(&[0, 0, 0, 0], Some(30), None);
    farm.status(0).last_build_time = None;
    farm.status(0).recent_build_times = vec![Time(at(39 * DAY))];
    farm.projects[1].status = None;
    farm.projects[1].metadata.creation_timestamp = Some(Time(at(39 * DAY)));
    farm.projects[2].metadata.creation_timestamp = Some(Time(at(39 * DAY)));
    farm.projects[3].status = None;
    assert_eq!(farm.verdicts(40), [Keep, Keep, Keep, Unused]);
    assert_eq!(farm.verdicts(69), [Unused; 4]);
}

#[test]
fn the_oldest_caches_expire_until_the_rest_fits() {
    let verdicts = |max_days, max_gi| Farm::new(&[3, 1, 4, 2], max_days, Some(max_gi)).verdicts(10);
    assert_eq!(verdicts(None, 40), [Keep; 4]);
    assert_eq!(verdicts(None, 39), [Keep, OverLimit, Keep, Keep]);
    assert_eq!(verdicts(None, 20), [Keep, OverLimit, Keep, OverLimit]);
    assert_eq!(verdicts(Some(9), 20), [Keep, Unused, Keep, OverLimit], "an unused cache counts as freed");
}

#[test]
fn a_cache_that_is_being_deleted_counts_as_freed() {
    let mut farm = Farm::new(&[1, 2, 3, 4], None, Some(20));
    farm.status(2).discard = Some(discard::request_patch(&project("p2", &[], None), DiscardScope::Cache, at(0)).0);
    farm.claims[3].metadata.deletion_timestamp = Some(at(0));
    assert_eq!(farm.verdicts(10), [Keep, Keep, Deleting]);
    assert_eq!(farm.plan(10).total_bytes, 20 << 30);
}

#[test]
fn caches_in_use_stay_even_if_the_limit_cannot_be_met() {
    let mut farm = Farm::new(&[0, 0, 0, 0, 0], Some(1), Some(15));
    farm.projects[0] = project("p0", &[10 * DAY], Some(0));
    farm.status(1).replicas = 1;
    farm.status(2).wake_until = Some(Time(at(10 * DAY + 5)));
    farm.projects.push(project("fork7-p3", &[], None));
    assert_eq!(farm.verdicts(10), [InUse, InUse, InUse, InUse, Unused]);
    let plan = farm.plan(10);
    assert_eq!([plan.total_bytes, plan.kept_bytes, plan.excess_bytes], [50 << 30, 40 << 30, 25 << 30]);
}

#[test]
fn each_kind_of_exemption_holds_against_both_limits() {
    let mut farm = Farm::new(&[0; 6], Some(1), Some(1));
    farm.projects[0].spec.tier = Tier::Hot;
    farm.projects[1].spec.fanout = 1;
    farm.projects[2].annotations_mut().insert(KEEP_CACHE.to_owned(), "true".to_owned());
    farm.projects[3].spec.repo = "github.com/acme/release".to_owned();
    farm.projects[5].annotations_mut().insert(KEEP_CACHE.to_owned(), "false".to_owned());
    farm.settings.expiry.exempt = vec!["https://GitHub.com/Acme/*".to_owned(), "p4".to_owned()];
    assert_eq!(farm.verdicts(10), [Exempt, Exempt, Exempt, Exempt, Exempt, Unused]);
}

#[test]
fn an_exemption_that_comes_after_the_decision_still_saves_the_cache() {
    let (mut old, settings, now) = (project("p1", &[], Some(0)), Settings::default(), at(40 * DAY));
    let (scope, reason) = (DiscardScope::Cache, DiscardReason::Unused);
    let expire = Operation::Discard(discard::Change::Expire { scope, reason, last_use: Some(at(0)) });
    let mut annotated = old.clone();
    annotated.annotations_mut().insert(KEEP_CACHE.to_owned(), "true".to_owned());
    assert_eq!(apply(&mut annotated, &expire, &settings, now), Outcome::StillWanted);
    assert_eq!(apply(&mut old, &expire, &settings, now), Outcome::Done);
    assert!(!discard::is_outdated(&old, &settings, now));
    old.metadata.annotations = annotated.metadata.annotations;
    assert!(discard::is_outdated(&old, &settings, now));
}

#[test]
fn the_size_is_that_of_the_volumes_of_a_project_and_its_clones() {
    let mut farm = Farm::new(&[0], Some(1), Some(100));
    farm.projects.push(project(KEY, &[], Some(0)));
    let (mut grown, mut foreign) = (claim(KEY, 10), claim("p0", 1000));
    grown.status.capacity.storage = Some("15Gi".to_owned());
    foreign.metadata.labels.project_key = None;
    farm.claims = vec![grown, foreign, claim(&format!("c1{KEY}"), 5), claim("pgone", 200), claim("forkp0", 7)];
    let plan = farm.plan(10);
    let sizes: Vec<_> = plan.caches.iter().map(|cache| (cache.key.as_str(), cache.bytes)).collect();
    assert_eq!(sizes, [(KEY, 20 << 30)], "a project without a claim of its own has no cache");
    assert_eq!((plan.uncounted_bytes, plan.excess_bytes), (207 << 30, 0));
}

#[test]
fn a_cache_is_announced_once_and_deleted_after_the_grace_period_unless_it_is_used() {
    let mut farm = Farm::new(&[0, 0], Some(30), None);
    let start = 40 * DAY;
    assert_eq!(farm.check(start, 0), (2, 0));
    assert_eq!(farm.check(start + HOUR - 1, HOUR - 1), (0, 0));
    farm.status(1).last_build_time = Some(Time(at(start + HOUR)));
    assert_eq!(farm.check(start + HOUR, HOUR), (0, 1));
    farm.claims.remove(0);
    assert_eq!(farm.check(start + 2 * HOUR, 2 * HOUR), (0, 0), "an emptied project does not expire again");
}

#[test]
fn most_caches_at_once_wait_for_a_day() {
    let mut farm = Farm::new(&[0; 5], Some(30), None);
    assert_eq!(farm.check(200 * DAY, 0), (5, 0));
    assert_eq!(farm.check(201 * DAY - 1, DAY - 1), (0, 0));
    assert_eq!(farm.check(201 * DAY, DAY), (0, 5));
}

#[test]
fn time_that_the_clock_skips_is_not_time_without_use() {
    let mut farm = Farm::new(&[0], Some(30), None);
    assert_eq!(farm.check(10 * DAY, 0), (0, 0));
    assert_eq!(farm.check(375 * DAY, 0), (0, 0));
    assert_eq!(farm.check(394 * DAY, 19 * DAY), (0, 0));
    assert_eq!(farm.check(395 * DAY, 20 * DAY), (1, 0));
    assert_eq!(farm.check(396 * DAY, 21 * DAY), (0, 1));
}

#[test]
fn a_limit_into_which_no_cache_fits_is_refused() {
    for good in ["", "0", "1Gi", "1.5Ti", "500G"] {
        assert_eq!(max_total(good).as_deref(), Ok(good));
    }
    for bad in ["500", "500Mi", "500m", "-1Gi", "Gi", "500GB", "lots"] {
        assert!(max_total(bad).is_err_and(|why| why.contains("at least 1Gi")), "{bad}");
    }
}
