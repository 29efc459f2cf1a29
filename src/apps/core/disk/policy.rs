//! Decides which app is stopped because its data fills a shared disk, and when it starts again.
//!
//! In: the figures of one round, and the time. Out: actions. IO: none.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};

use jiff::Timestamp;

use super::measurement::{Space, Usage};
use super::{Claim, Stop};

/// The free share of the disk below which the kubelet of k3s evicts pods.
const EVICTION_FREE_PERCENT: u64 = 5;
/// How long an app may go on writing besides its grace period: on a busy server, the measurement, the reconciler
/// and the kubelet take 25 seconds. The rest is a margin for what others write meanwhile, such as pulled images.
const REACTION_SECONDS: u64 = 85;
/// The shortest grace period that is assumed, which is the default one.
const MIN_GRACE_SECONDS: u64 = 35;
/// The used share from which fast growth stops an app.
const FAST_PERCENT: u64 = 70;
/// The used share from which slow growth stops an app too.
const SLOW_PERCENT: u64 = 90;
/// The used share below which a stopped app starts again, although its claim is still too large.
const AMPLE_PERCENT: u64 = 60;
/// A rate is the average over at least this time.
const RATE_SECONDS: i64 = 10;
/// Growth is fast if it becomes significant within this time.
const FAST_SECONDS: u64 = 20;
/// The shortest stop, unless the claim is resized.
const SHORT_HOLD_SECONDS: i64 = 60;
/// The shortest stop of an app whose claim is still too large, or that is stopped repeatedly.
const LONG_HOLD_SECONDS: i64 = 600;
/// A stop counts as repeated for this long after the previous one has ended.
const REPEAT_SECONDS: i64 = 3600;

/// What the controller knows in one round.
#[derive(Debug, Default)]
pub struct Round {
    /// The disks whose agents have just answered.
    pub disks: Vec<SharedDisk>,
    /// Whether every folder of every node is measured.
    pub is_complete: bool,
    /// The stopped apps, by namespace.
    pub stopped: BTreeMap<String, Stop>,
}

/// A disk, and the claims on it that apps write to.
#[derive(Debug)]
pub struct SharedDisk {
    /// Its size and free space.
    pub space: Space,
    /// The volumes and the attached add-ons.
    pub claims: Vec<AppClaim>,
}

/// A claim that stops growing when the app of its namespace stops.
#[derive(Debug)]
pub struct AppClaim {
    /// The claim's figures.
    pub claim: Claim,
    /// When they were current, by the node's clock.
    pub measured_at: Timestamp,
    /// Whether the app is a preview.
    pub is_preview: bool,
    /// The longest time that one of the app's instances may take to end.
    pub grace_seconds: u64,
}

/// A change of one App's annotation.
#[derive(Debug, PartialEq)]
pub struct Action {
    /// The app's namespace.
    pub namespace: String,
    /// The annotation's new value. `None` starts the app again.
    pub stop: Option<Stop>,
}

/// What is remembered between rounds. A new leader begins without it, and knows the rates after a few rounds.
#[derive(Debug, Default)]
pub struct Policy {
    /// By the claim's namespace and name.
    trends: BTreeMap<(String, String), Trend>,
    /// When apps were last started again, by namespace.
    resumed: BTreeMap<String, Timestamp>,
}

#[derive(Debug, Default)]
struct Trend {
    samples: VecDeque<Usage>,
    /// The claim's smallest usage since the disk reached [`SLOW_PERCENT`].
    baseline: Option<u64>,
}

/// A running app's claim that exceeds its size, or is unbounded, and grows significantly.
struct Candidate<'a> {
    owned: &'a AppClaim,
    bytes_per_second: u64,
    is_past_baseline: bool,
}

impl Candidate<'_> {
    fn bytes_until_stopped(&self) -> u64 {
        let duration = self.owned.grace_seconds.max(MIN_GRACE_SECONDS).saturating_add(REACTION_SECONDS);
        self.bytes_per_second.saturating_mul(duration)
    }
}

fn seconds(from: Timestamp, to: Timestamp) -> i64 {
    to.duration_since(from).as_secs()
}

fn key(claim: &Claim) -> (String, String) {
    (claim.namespace.clone(), claim.name.clone())
}

/// A size above the disk's can never be exceeded, so it is no allowance for filling the disk.
fn is_unbounded(claim: &Claim, space: Space) -> bool {
    claim.size_bytes > Some(space.capacity_bytes)
}

impl Trend {
    /// Adds a sample, and returns the growth in bytes per second.
    fn add(&mut self, new: Usage) -> u64 {
        // This drops a repeated sample, and those from before the node's clock was set back.
        self.samples.retain(|old| old.at < new.at);
        self.samples.push_back(new);
        while self.samples.get(1).is_some_and(|next| seconds(next.at, new.at) >= RATE_SECONDS) {
            self.samples.pop_front();
        }
        let first = self.samples.front().unwrap_or(&new);
        new.bytes.saturating_sub(first.bytes) / seconds(first.at, new.at).max(RATE_SECONDS).unsigned_abs()
    }
}

impl Policy {
    /// Returns at most one stop for each disk, and then the apps that start again.
    pub fn decide(&mut self, round: &Round, now: Timestamp) -> Vec<Action> {
        self.resumed.retain(|_, at| seconds(*at, now) < REPEAT_SECONDS);
        let mut actions = Vec::new();
        for disk in &round.disks {
            if let Some(claim) = self.culprit(disk, round) {
                actions.push(Action { namespace: claim.namespace.clone(), stop: Some(Stop { since: now, claim }) });
            }
        }
        for (namespace, stop) in &round.stopped {
            if self.may_resume(namespace, stop, round, now) {
                actions.push(Action { namespace: namespace.clone(), stop: None });
            }
        }
        // The trend of a deleted claim is forgotten after a day.
        self.trends.retain(|_, trend| trend.samples.back().is_some_and(|last| seconds(last.at, now) < 86_400));
        actions
    }

    /// Notes that an action was carried out. One that has failed is decided again in the next round.
    pub fn record(&mut self, action: &Action, now: Timestamp) {
        if action.stop.is_none() {
            self.resumed.insert(action.namespace.clone(), now);
            return;
        }
        // One stop may be enough, so another app is stopped only for what it writes from now on.
        for trend in self.trends.values_mut() {
            trend.baseline = None;
        }
    }

    fn culprit(&mut self, disk: &SharedDisk, round: &Round) -> Option<Claim> {
        let Space { capacity_bytes, available_bytes } = disk.space;
        let (percent, significant_bytes) = (disk.space.used_percent(), capacity_bytes / 200);
        let mut candidates = Vec::new();
        for owned in &disk.claims {
            let used = owned.claim.used_bytes;
            let lacks_allowance = owned.claim.exceeds_size() || is_unbounded(&owned.claim, disk.space);
            let may_stop = lacks_allowance && !round.stopped.contains_key(&owned.claim.namespace);
            let trend = self.trends.entry(key(&owned.claim)).or_default();
            let bytes_per_second = trend.add(Usage { bytes: used, at: owned.measured_at });
            let baseline = trend.baseline.unwrap_or(used).min(used);
            trend.baseline = (may_stop && percent >= SLOW_PERCENT).then_some(baseline);
            let is_past_baseline = percent >= SLOW_PERCENT && used - baseline > significant_bytes;
            if may_stop && (is_past_baseline || bytes_per_second.saturating_mul(FAST_SECONDS) > significant_bytes) {
                candidates.push(Candidate { owned, bytes_per_second, is_past_baseline });
            }
        }
        let headroom = available_bytes.saturating_sub(capacity_bytes / 100 * EVICTION_FREE_PERCENT);
        let expected = candidates.iter().map(Candidate::bytes_until_stopped).fold(0, u64::saturating_add);
        let is_imminent = percent >= FAST_PERCENT && expected >= headroom;
        let due = candidates.iter().filter(|one| is_imminent || one.is_past_baseline);
        let first = due.max_by_key(|one| (one.owned.is_preview, one.bytes_per_second))?;
        Some(first.owned.claim.clone())
    }

    fn may_resume(&self, namespace: &str, stop: &Stop, round: &Round, now: Timestamp) -> bool {
        let mut all = round.disks.iter().flat_map(|disk| disk.claims.iter().map(move |one| (disk.space, &one.claim)));
        let found = all.find(|(_, claim)| claim.namespace == namespace && claim.name == stop.claim.name);
        // The claim is deleted or detached, unless a measurement is missing.
        let Some((space, claim)) = found else { return round.is_complete };
        let age = seconds(stop.since, now);
        let unbounded = is_unbounded(claim, space);
        // A volume's size cannot be lowered, so an unbounded claim only has to hold less than at the stop.
        if claim.exceeds_size() || (unbounded && claim.used_bytes >= stop.claim.used_bytes) {
            return space.used_percent() < AMPLE_PERCENT && age >= LONG_HOLD_SECONDS;
        }
        // An app that deletes its temporary files as it stops would otherwise be stopped and started in quick succession.
        let hold = if self.resumed.contains_key(namespace) { LONG_HOLD_SECONDS } else { SHORT_HOLD_SECONDS };
        (!unbounded && claim.size_bytes > stop.claim.size_bytes) || age >= hold
    }
}
