//! Who built. BuildKit does not know, so a build is attributed to the caller whose route was in
//! flight when it began. If several callers were, it is attributed to nobody.
//!
//! In: a project's status and the time. Out: its `callers`, and attributed builds. No IO.

use jiff::{RoundMode, SignedDuration, Timestamp, TimestampRound, Unit};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::api::{BuildProjectStatus, EndedBuild, Phase};

/// Periods kept in a status, however many builds are in flight.
const PERIODS: usize = 8;

/// A period outlasts its routes, because the end of a build is noticed after its release.
const KEPT: SignedDuration = SignedDuration::from_mins(5);

/// A client that cannot reach its daemon yet releases the route, and asks again within this time.
const RETRY_GAP: SignedDuration = SignedDuration::from_secs(20);

/// The longest subject, in characters.
pub const SUBJECT: usize = 200;

/// Who asked for a route. Never a credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[schemars(rename = "FarmCaller")]
pub struct Caller {
    /// The identity provider's type, such as `github`; or `bearer`, `admin` or `open`.
    pub provider: String,
    /// The verified claim `sub`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
}

impl Caller {
    /// Shortens the subject and makes it printable.
    pub fn new(provider: &str, subject: &str) -> Self {
        Self { provider: provider.to_owned(), subject: bko_base::printable::line(subject, SUBJECT) }
    }
}

/// A period in which one caller had routes in flight.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Period {
    /// The caller; absent where the periods of several were merged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<Caller>,
    /// Time of the first route.
    pub first: MicroTime,
    /// Time of the last route.
    pub last: MicroTime,
    /// When all routes of that time were released.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<MicroTime>,
    /// How long the first route waited for the daemon; absent while it waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waited_ms: Option<i64>,
}

/// Notes a route.
pub fn note(status: &mut BuildProjectStatus, caller: &Caller, now: Timestamp) {
    let (by, waited_ms) = (Some(caller.clone()), is_warm(status).then_some(0));
    let periods = &mut status.callers;
    periods.retain(|period| period.until.as_ref().is_none_or(|until| now.duration_since(until.0).abs() < KEPT));
    match periods.iter_mut().find(|open| open.until.is_none() && open.by == by && open.waited_ms == waited_ms) {
        Some(open) => open.last = micro(now.max(open.last.0)),
        None => periods.push(Period { by, first: micro(now), last: micro(now), until: None, waited_ms }),
    }
    if periods.len() > PERIODS {
        // Dropping a period would attribute its builds to another caller.
        let at = periods.windows(2).position(|pair| pair.iter().all(|period| period.until.is_some())).unwrap_or(0);
        let next = periods.remove(at + 1);
        let merged = &mut periods[at];
        merged.by = merged.by.take().filter(|by| Some(by) == next.by.as_ref());
        merged.last = micro(merged.last.0.max(next.last.0));
        merged.until = merged.until.take().zip(next.until).map(|(one, other)| micro(one.0.max(other.0)));
        merged.waited_ms = Some(0);
    }
}

/// Ends waits and periods. Only a changed phase, gate or entry does that, so it causes no write of its own.
pub fn settle(status: &mut BuildProjectStatus, now: Timestamp) {
    let warm = is_warm(status);
    for period in status.callers.iter_mut().filter(|period| period.until.is_none()) {
        if warm {
            period.waited_ms.get_or_insert(millis(period.first.0, now));
        }
        // Entries are stored with whole seconds.
        let seconds = period.first.0.as_second()..=period.last.0.as_second();
        if !status.inflight.iter().any(|entry| seconds.contains(&entry.since.0.as_second())) {
            period.until = Some(micro(now));
        }
    }
}

/// Adds the caller and the route's wait to a build. `others` are the builds that have ended lately.
pub fn attribute(periods: &[Period], others: &[EndedBuild], mut build: EndedBuild) -> EndedBuild {
    let Some(began) = build.started.as_ref().map(|started| started.0) else { return build };
    let covers = |period: &&Period| period.first.0 <= began && period.until.as_ref().is_none_or(|end| began <= end.0);
    let mut covering = periods.iter().filter(covers);
    let Some(latest) = covering.next_back() else { return build };
    build.by = latest.by.clone().filter(|_| covering.all(|period| period.by == latest.by));
    if let Some(insight) = &mut build.insight {
        // The phase may be written after the route was answered.
        let own = latest.waited_ms.unwrap_or(i64::MAX).min(millis(latest.first.0, began));
        insight.charge_wait(own + millis(waiting_since(periods, others, latest), latest.first.0));
    }
    build
}

/// When the caller began to wait for the daemon. That can be with an earlier route, which it has released without a
/// build: a daemon is reported ready a moment before a client can reach it.
fn waiting_since(periods: &[Period], builds: &[EndedBuild], route: &Period) -> Timestamp {
    let (mut since, mut next) = (route.first.0, route.first.0);
    for earlier in periods.iter().rev().filter(|it| it.by.is_some() && it.by == route.by && it.first.0 < route.first.0)
    {
        let is_retried =
            earlier.until.as_ref().is_some_and(|end| end.0 <= next && next.duration_since(end.0) <= RETRY_GAP);
        let mut starts = builds.iter().filter_map(|build| build.started.as_ref());
        if !is_retried || starts.any(|start| (earlier.first.0..next).contains(&start.0)) {
            break;
        }
        next = earlier.first.0;
        if earlier.waited_ms != Some(0) {
            since = next;
        }
    }
    since
}

fn is_warm(status: &BuildProjectStatus) -> bool {
    status.phase == Some(Phase::Warm) && !status.gate.closed
}

fn millis(from: Timestamp, to: Timestamp) -> i64 {
    (to.as_millisecond() - from.as_millisecond()).max(0)
}

/// Rounds to the stored precision. Otherwise the value would differ after every read and be written
/// again.
pub fn micro(time: Timestamp) -> MicroTime {
    let down = TimestampRound::new().smallest(Unit::Microsecond).mode(RoundMode::Floor);
    time.round(down).unwrap_or(time).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> MicroTime {
        micro(Timestamp::from_second(1_800_000_000 + second).unwrap())
    }

    fn period(who: &str, first: i64, until: i64, waited_ms: i64) -> Period {
        let (by, waited_ms) = (Some(Caller::new("kubernetes", who)), Some(waited_ms));
        Period { by, first: at(first), last: at(first), until: Some(at(until)), waited_ms }
    }

    fn build(second: i64) -> EndedBuild {
        EndedBuild {
            reference: second.to_string(),
            started: Some(at(second)),
            completed: at(second),
            steps_total: 0,
            steps_cached: 0,
            steps_completed: 0,
            error: String::new(),
            insight: Some(Box::default()),
            by: None,
        }
    }

    #[test]
    fn a_build_is_charged_the_wait_of_the_routes_that_its_client_gave_up() {
        let waited = |earlier: &[Period], others: &[EndedBuild]| {
            let periods = [earlier, &[period("shop", 60, 90, 0)]].concat();
            attribute(&periods, others, build(61)).insight.unwrap().waited_ms
        };
        let cold = [period("shop", 0, 55, 54_000), period("shop", 56, 57, 0)];
        assert_eq!([waited(&cold[..1], &[]), waited(&cold, &[build(61)])], [60_000, 60_000]);
        assert_eq!(waited(&cold, &[build(56)]), 0, "an earlier build was charged that wait");
        assert_eq!(waited(&cold[1..], &[]), 0, "the daemon was warm");
        assert_eq!(waited(&[period("other", 0, 55, 54_000)], &[]), 0);
        assert_eq!(waited(&[period("shop", 0, 30, 29_000)], &[]), 0, "that client has given up");
    }
}
