//! Decides whether a daemon may be taken down.
//!
//! In: the answers of its companion, which asks BuildKit, and of the gateways, which see the
//! streams. Out: idle or active. IO: none; the controller or a supervisor collects the answers.
//!
//! A source that does not answer counts as active, for a bounded time: a daemon that is kept too
//! long costs money, one that is taken too early costs a build.

use std::time::Duration;

/// A point on the monotonic clock: time since the process began to ask.
pub type PollTime = Duration;

/// How long nothing may have happened before a daemon is taken down.
pub const QUIET: Duration = Duration::from_secs(2);

/// A stream that has moved no byte for this long holds nothing.
pub(crate) const STREAM_IDLE: Duration = Duration::from_secs(60);

/// How long a stream without any build holds its daemon.
pub(crate) const STREAM_ALONE: Duration = Duration::from_secs(600);

/// How long a gateway that vanished without a clean shutdown is waited for: streams may live on
/// behind a broken network.
pub const GATEWAY_GONE: Duration = Duration::from_secs(600);

/// How long a gateway of another version is waited for, which has no way to say
/// what streams it has. The builds that came through it are registered, and
/// known to BuildKit.
pub const GATEWAY_FOREIGN: Duration = Duration::from_secs(600);

/// A companion's answer stays valid for this long.
const STALE_AFTER: Duration = Duration::from_secs(5);

/// Polls further apart than this are unrelated.
const SAME_LOOK: Duration = Duration::from_secs(60);

/// What is known of the daemon itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Daemon {
    /// No process that could run a build.
    Absent,
    /// It runs without a companion: nobody can tell.
    Unwatched,
    /// The companion, or the daemon behind it, does not answer.
    Silent(String),
    /// The companion answered.
    Told {
        /// Builds that run.
        active: usize,
        /// Since a build last ran; `None` when none has.
        idle: Option<Duration>,
    },
}

/// One gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GatewayReport {
    /// Name of its pod.
    pub name: String,
    /// When it vanished without a clean shutdown; `None` while it exists.
    pub gone: Option<PollTime>,
    /// The daemon's streams through it, or why it does not say.
    pub said: Result<Summary, String>,
    /// Whether it lacks the streams endpoint, as a draining gateway of the reference does.
    pub foreign: bool,
}

/// The answers of one poll.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answers {
    /// Of the daemon.
    pub daemon: Daemon,
    /// Of every gateway; `None` while it is not known which there are.
    pub gateways: Option<Vec<GatewayReport>>,
}

/// Answers, and since when they have been like that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PollHistory {
    /// The newest.
    pub answers: Answers,
    looked: PollTime,
    /// Since when nobody has been able to say what the daemon does.
    silent: Option<PollTime>,
    /// Since when streams have moved bytes.
    streaming: Option<PollTime>,
    /// Since when a gateway without the streams endpoint has been present.
    foreign: Option<PollTime>,
}

impl PollHistory {
    /// Whether a poll at `now` continues this series.
    pub fn counts(&self, now: PollTime) -> bool {
        now.saturating_sub(self.looked) <= SAME_LOOK
    }

    /// Adds a poll to the earlier observations.
    pub fn after(previous: Option<&Self>, answers: Answers, now: PollTime) -> Self {
        let previous = previous.filter(|previous| previous.counts(now));
        let since = |holds: bool, before: Option<PollTime>| holds.then(|| before.unwrap_or(now));
        let told_of_builds = matches!(answers.daemon, Daemon::Told { active: 1.., .. });
        Self {
            silent: since(matches!(answers.daemon, Daemon::Silent(_)), previous.and_then(|p| p.silent)),
            foreign: since(answers.gateways.iter().flatten().any(|g| g.foreign), previous.and_then(|p| p.foreign)),
            streaming: since(answers.moving().is_some() && !told_of_builds, previous.and_then(|p| p.streaming)),
            looked: now,
            answers,
        }
    }
}

impl Answers {
    /// A gateway through which bytes have moved lately.
    fn moving(&self) -> Option<&GatewayReport> {
        let moves = |summary: &Summary| summary.open > 0 && Duration::from_millis(summary.idle_ms) < STREAM_IDLE;
        self.gateways.iter().flatten().find(|gateway| gateway.said.as_ref().is_ok_and(moves))
    }

    /// A gateway that does not report its streams. One that lacks the endpoint counts only until
    /// its wait expires.
    fn silent_gateway(&self, now: PollTime, foreign: bool) -> Option<&GatewayReport> {
        let counts = |gateway: &&GatewayReport| {
            gateway.gone.is_none_or(|gone| now.saturating_sub(gone) < GATEWAY_GONE) && (foreign || !gateway.foreign)
        };
        self.gateways.iter().flatten().filter(|gateway| gateway.said.is_err()).find(counts)
    }
}

/// Why a daemon is not taken down.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ActiveReason {
    /// BuildKit runs builds that nobody registered, or whose entries were lost.
    #[error("{0} unregistered builds are running")]
    Builds(usize),
    /// A build ended a moment ago; another may follow.
    #[error("a build has just finished")]
    JustBuilt,
    /// New clients may still arrive.
    #[error("the daemon's Service still has endpoints")]
    Reachable,
    /// It is unknown whether builds run.
    #[error("the daemon does not report whether builds are running: {0}")]
    Silent(String),
    /// Bytes move between the daemon and a client.
    #[error("a client is connected through gateway {0}")]
    Stream(String),
    /// A gateway does not say what streams it has.
    #[error("gateway {0} does not report its connections: {1}")]
    GatewaySilent(String, String),
    /// It is not known yet which gateways there are.
    #[error("the list of gateways is not known yet")]
    GatewaysUnknown,
}

/// What to do about the daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Activity {
    /// Nothing happens there.
    Idle,
    /// The daemon may be in use.
    Active(ActiveReason),
}

/// Judges one look. No build lasts longer than `max_build`, so a silence that
/// has lasted longer hides none.
pub fn judge(seen: &PollHistory, max_build: Duration, now: PollTime) -> Activity {
    let within =
        |since: Option<PollTime>, limit: Duration| since.is_some_and(|since| now.saturating_sub(since) < limit);
    let told = match &seen.answers.daemon {
        Daemon::Told { active: active @ 1.., .. } => return Activity::Active(ActiveReason::Builds(*active)),
        Daemon::Told { idle: Some(idle), .. } if *idle < QUIET => return Activity::Active(ActiveReason::JustBuilt),
        Daemon::Silent(why) if within(seen.silent, max_build) => {
            return Activity::Active(ActiveReason::Silent(why.clone()));
        }
        Daemon::Silent(_) | Daemon::Unwatched => false,
        Daemon::Told { .. } | Daemon::Absent => true,
    };
    if seen.answers.gateways.is_none() {
        return Activity::Active(ActiveReason::GatewaysUnknown);
    }
    let alone = if told { STREAM_ALONE } else { max_build };
    let foreign = within(seen.foreign, GATEWAY_FOREIGN);
    match (seen.answers.moving(), seen.answers.silent_gateway(now, foreign)) {
        (Some(gateway), _) if within(seen.streaming, alone) => {
            Activity::Active(ActiveReason::Stream(gateway.name.clone()))
        }
        (_, Some(GatewayReport { name, said: Err(why), .. })) => {
            Activity::Active(ActiveReason::GatewaySilent(name.clone(), why.clone()))
        }
        _ => Activity::Idle,
    }
}

/// Whether entries older than `age` are unused: no build has run for that long, and no stream is
/// open. False if a source cannot answer.
pub fn unused(answers: &Answers, age: Duration, now: PollTime) -> bool {
    let idle = matches!(answers.daemon, Daemon::Told { active: 0, idle } if idle.is_none_or(|idle| idle >= age));
    let open = |gateway: &GatewayReport| gateway.said.as_ref().is_ok_and(|summary| summary.open > 0);
    let streams = answers.gateways.as_ref().is_none_or(|gateways| gateways.iter().any(open));
    idle && !streams && answers.silent_gateway(now, true).is_none()
}

/// What the companion's `/builds` says, as far as it matters here.
#[derive(Clone, Debug, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Builds {
    daemon: String,
    heard_ms_ago: u64,
    idle_ms: Option<u64>,
    active: Vec<serde::de::IgnoredAny>,
}

impl From<Builds> for Daemon {
    fn from(builds: Builds) -> Self {
        let heard = Duration::from_millis(builds.heard_ms_ago);
        match builds.daemon.as_str() {
            "answering" if heard <= STALE_AFTER => {
                Self::Told { active: builds.active.len(), idle: builds.idle_ms.map(Duration::from_millis) }
            }
            // The process is gone, and its builds with it.
            "gone" => Self::Absent,
            link => Self::Silent(format!("the daemon is {link}, and last responded {} s ago", heard.as_secs())),
        }
    }
}

/// All streams of one daemon through one gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// How many are open.
    pub open: usize,
    /// Since a byte moved in any of them.
    pub idle_ms: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: fn(u64) -> Duration = Duration::from_secs;
    const MAX_BUILD: Duration = Duration::from_secs(7200);

    fn told(active: usize, idle: Option<u64>) -> Daemon {
        Daemon::Told { active, idle: idle.map(S) }
    }

    fn gateway(open: usize, idle: u64) -> GatewayReport {
        let said = Ok(Summary { open, idle_ms: idle * 1000 });
        GatewayReport { name: "gw".into(), gone: None, said, foreign: false }
    }

    fn mute(gone: Option<u64>) -> GatewayReport {
        GatewayReport { name: "gw".into(), gone: gone.map(S), said: Err("refused".into()), foreign: false }
    }

    fn foreign() -> GatewayReport {
        GatewayReport { foreign: true, ..mute(None) }
    }

    fn answers(daemon: Daemon, gateways: Vec<GatewayReport>) -> Answers {
        Answers { daemon, gateways: Some(gateways) }
    }

    /// The verdict when the same was seen every 10 s from `from` to `now`.
    fn after(answers: &Answers, from: u64, now: u64) -> Activity {
        let mut seen = PollHistory::after(None, answers.clone(), S(from));
        for second in (from..=now).step_by(10).chain([now]) {
            seen = PollHistory::after(Some(&seen), answers.clone(), S(second));
        }
        judge(&seen, MAX_BUILD, S(now))
    }

    fn silent() -> Daemon {
        Daemon::Silent("late".into())
    }

    #[test]
    fn a_daemon_is_quiet_only_when_all_who_know_say_so() {
        let stream = Activity::Active(ActiveReason::Stream("gw".into()));
        let mute_gateway = Activity::Active(ActiveReason::GatewaySilent("gw".into(), "refused".into()));
        let late = Activity::Active(ActiveReason::Silent("late".into()));
        for (name, answers, from, now, verdict) in [
            ("nothing there", answers(Daemon::Absent, vec![]), 0, 0, Activity::Idle),
            ("never built", answers(told(0, None), vec![]), 0, 0, Activity::Idle),
            ("idle for long", answers(told(0, Some(2)), vec![gateway(0, 0)]), 0, 0, Activity::Idle),
            ("a build runs", answers(told(1, Some(0)), vec![]), 0, 100_000, Activity::Active(ActiveReason::Builds(1))),
            ("a build has ended", answers(told(0, Some(1)), vec![]), 0, 0, Activity::Active(ActiveReason::JustBuilt)),
            ("no answer", answers(silent(), vec![]), 0, 7190, late.clone()),
            ("no answer for longer than any build", answers(silent(), vec![]), 0, 7200, Activity::Idle),
            ("nobody can tell", answers(Daemon::Unwatched, vec![]), 0, 0, Activity::Idle),
            ("bytes move, no build", answers(told(0, None), vec![gateway(1, 59)]), 0, 599, stream.clone()),
            ("they have for ten minutes", answers(told(0, None), vec![gateway(1, 0)]), 0, 600, Activity::Idle),
            ("bytes move, builds unknown", answers(Daemon::Unwatched, vec![gateway(1, 0)]), 0, 7199, stream.clone()),
            ("a stream without bytes", answers(told(0, None), vec![gateway(1, 60)]), 0, 0, Activity::Idle),
            ("the other gateway has one", answers(told(0, None), vec![gateway(0, 0), gateway(2, 1)]), 0, 0, stream),
            ("a mute gateway", answers(told(0, None), vec![mute(None)]), 0, 100_000, mute_gateway.clone()),
            ("one that went", answers(told(0, None), vec![mute(Some(5))]), 0, 604, mute_gateway.clone()),
            ("one that went long ago", answers(told(0, None), vec![mute(Some(5))]), 0, 605, Activity::Idle),
            ("one of the reference drains", answers(told(0, None), vec![foreign()]), 0, 599, mute_gateway.clone()),
            ("it has for ten minutes", answers(told(0, None), vec![foreign()]), 0, 600, Activity::Idle),
            ("it has, and nobody watches", answers(Daemon::Unwatched, vec![foreign()]), 0, 600, Activity::Idle),
            (
                "it has, and another does not answer",
                answers(told(0, None), vec![foreign(), mute(None)]),
                0,
                700,
                mute_gateway.clone(),
            ),
            (
                "it has, and a build runs",
                answers(told(1, Some(0)), vec![foreign()]),
                0,
                100_000,
                Activity::Active(ActiveReason::Builds(1)),
            ),
            (
                "bytes that count no more do not hide a mute gateway",
                answers(told(0, None), vec![gateway(1, 0), mute(None)]),
                0,
                700,
                mute_gateway,
            ),
            (
                "gateways unknown",
                Answers { daemon: told(0, None), gateways: None },
                0,
                0,
                Activity::Active(ActiveReason::GatewaysUnknown),
            ),
        ] {
            assert_eq!(after(&answers, from, now), verdict, "{name}");
        }
    }

    #[test]
    fn a_build_in_between_begins_the_ten_minutes_anew() {
        let stream = answers(told(0, Some(3)), vec![gateway(1, 0)]);
        let building = answers(told(1, Some(0)), vec![gateway(1, 0)]);
        let seen = PollHistory::after(None, stream.clone(), S(0));
        let seen = PollHistory::after(Some(&seen), building, S(50));
        let seen = PollHistory::after(Some(&seen), stream, S(60));
        assert_eq!(seen.streaming, Some(S(60)));
    }

    #[test]
    fn looks_far_apart_have_nothing_to_do_with_one_another() {
        let stream = answers(told(0, None), vec![gateway(1, 0)]);
        let seen = PollHistory::after(None, stream.clone(), S(0));
        let seen = PollHistory::after(Some(&seen), stream, S(9000));
        assert_eq!(judge(&seen, MAX_BUILD, S(9000)), Activity::Active(ActiveReason::Stream("gw".into())));
    }

    #[test]
    fn entries_are_unused_only_when_that_is_known() {
        for (answers, wanted) in [
            (answers(told(0, Some(600)), vec![gateway(0, 0)]), true),
            (answers(told(0, None), vec![]), true),
            (answers(told(0, Some(599)), vec![]), false),
            (answers(told(1, None), vec![]), false),
            (answers(told(0, None), vec![gateway(1, 100_000)]), false),
            (answers(told(0, None), vec![mute(None)]), false),
            (answers(Daemon::Unwatched, vec![]), false),
            (answers(Daemon::Absent, vec![]), false),
            (answers(silent(), vec![]), false),
            (Answers { daemon: told(0, None), gateways: None }, false),
        ] {
            assert_eq!(unused(&answers, S(600), S(0)), wanted, "{answers:?}");
        }
    }

    #[test]
    fn what_the_companion_says_is_read() {
        let read = |daemon: &str, heard: u64, active: &str| {
            let text = format!(
                r#"{{"daemon": "{daemon}", "identity": {{}}, "draining": false, "heardMsAgo": {heard},
                    "idleMs": 4000, "active": {active}, "finished": []}}"#
            );
            Daemon::from(serde_json::from_str::<Builds>(&text).unwrap())
        };
        assert_eq!(read("answering", 400, "[]"), told(0, Some(4)));
        assert_eq!(read("answering", 400, r#"[{"ref": "a", "stepsTotal": 1}]"#), told(1, Some(4)));
        assert_eq!(read("gone", 400, r#"[{"ref": "a"}]"#), Daemon::Absent);
        assert!(matches!(read("answering", 5001, "[]"), Daemon::Silent(_)));
        assert!(matches!(read("silent", 400, "[]"), Daemon::Silent(_)));
        assert!(matches!(read("unknown", 0, "[]"), Daemon::Silent(_)));
    }
}
