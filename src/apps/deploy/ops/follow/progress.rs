//! The statuses of an App, one after the other → the events that tell how far a request is. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::api::{
    AppPhase, AppStatus, Process, REHEARSING, ReleaseRehearsal, ReleaseSpec, WAITING_FOR_ACCEPTANCE,
};
use bko_apps_core::marker;

use crate::ops::context::ready;
use crate::ops::event::Event;

/// A wait for a Git server or a registry has no deadline.
const KEEPS_TRYING: &str = "The platform keeps trying. Ctrl-C is safe: the request continues in the cluster.";

#[derive(Default)]
pub(super) struct Progress {
    is_deploy: bool,
    /// The process types whose number of instances the request sets.
    scaled: BTreeSet<String>,
    /// The process types whose instances the new release leaves running.
    unchanged: BTreeSet<String>,
    /// The latest build and the live release when the request was written.
    before: (Option<u32>, Option<u32>),
    /// The build that the request has started, or waits for.
    pub(super) build: Option<u32>,
    /// As last seen.
    phase: AppPhase,
    is_queued: bool,
    /// Whether it waits for a Git server or a registry. Nothing can be cancelled then.
    awaits_server: bool,
    /// The rehearsal that was last seen under way, and the last one whose end was told.
    rehearsals: (Option<u32>, Option<u32>),
    /// The last event of each topic.
    last: BTreeMap<&'static str, Event>,
    /// The most instances that were ready, by release and process type.
    most: BTreeMap<(u32, String), i32>,
}

impl Progress {
    pub(super) fn new(before: (Option<u32>, Option<u32>), is_deploy: bool, scaled: BTreeSet<String>) -> Self {
        Self { is_deploy, scaled, before, ..Self::default() }
    }

    /// Notes which process types get no new instances from the release `new`.
    pub(super) fn compare(&mut self, live: Option<&ReleaseSpec>, new: &ReleaseSpec) {
        let is_unchanged = |name: &&String| live.is_some_and(|live| keeps_instances(live, new, name));
        self.unchanged = new.processes.keys().filter(is_unchanged).cloned().collect();
    }

    /// The event, unless it was the last one of its topic.
    pub(super) fn once(&mut self, topic: &'static str, event: Event) -> Option<Event> {
        (self.last.insert(topic, event.clone()).as_ref() != Some(&event)).then_some(event)
    }

    fn step(&mut self, status: &AppStatus, phases: &[AppPhase]) -> Vec<Event> {
        let now = activity(status).filter(|_| phases.contains(&status.phase.unwrap_or_default()));
        Vec::from_iter(now.and_then(|now| self.once("step", Event::Step(now))))
    }

    /// What comes before there is a release. It is the first to see each status.
    pub(super) fn building(&mut self, status: &AppStatus) -> Vec<Event> {
        (self.phase, self.is_queued) = (status.phase.unwrap_or_default(), ready(&status.conditions).0 == "Queued");
        let is_away = matches!(ready(&status.conditions).0, "SourceUnavailable" | "RegistryUnavailable");
        self.awaits_server = is_away && self.phase == AppPhase::Pending;
        let is_awaited = !self.is_deploy && self.phase == AppPhase::Building;
        // While a new build is queued, `latestBuild` may still be the one before it.
        if !self.is_queued && (status.latest_build > self.before.0 || is_awaited) {
            self.build = status.latest_build;
        }
        // That is the request's end, and no step.
        if ready(&status.conditions).0 == WAITING_FOR_ACCEPTANCE {
            return Vec::new();
        }
        let mut events = self.step(status, &[AppPhase::Pending, AppPhase::Building]);
        if self.awaits_server {
            events.extend(self.once("retry", Event::Notice(KEEPS_TRYING.into())));
        }
        events
    }

    /// The rehearsal whose report is due, once. `new` is the release that was made since the request.
    pub(super) fn rehearsed(&mut self, status: &AppStatus, new: Option<u32>) -> Option<u32> {
        let seen = status.rehearsal.as_ref()?;
        if !seen.phase.has_ended() {
            self.rehearsals.0 = Some(seen.number);
            return None;
        }
        let was_awaited = self.rehearsals.0 == Some(seen.number) && status.latest_release == Some(seen.release);
        let is_own = was_awaited || new == Some(seen.release);
        (is_own && self.rehearsals.1.replace(seen.number) != Some(seen.number)).then_some(seen.number)
    }

    pub(super) fn releasing(&mut self, status: &AppStatus) -> Vec<Event> {
        let is_rehearsed = ready(&status.conditions).0 == REHEARSING;
        // The App may learn of the verdict a moment before it acts on it.
        let has_ended = |seen: &ReleaseRehearsal| status.latest_release == Some(seen.release) && seen.phase.has_ended();
        if is_rehearsed && status.rehearsal.as_ref().is_some_and(has_ended) {
            return Vec::new();
        }
        // What holds the release command up is no step of its own.
        let held = activity(status).filter(|_| status.phase == Some(AppPhase::Releasing) && !is_rehearsed);
        let Some([release, why]) = held.as_ref().and_then(|now| marker::COMMAND_WAITS.read(now)) else {
            return self.step(status, &[AppPhase::Releasing]);
        };
        let step = self.once("step", Event::Step(capitalised(&marker::COMMAND_RUNS.write([&release]))));
        step.into_iter().chain(self.once("obstacle", obstacle(why))).collect()
    }

    /// The counts only rise, and are of new instances alone: the old ones serve meanwhile.
    pub(super) fn rolling(&mut self, status: &AppStatus) -> Vec<Event> {
        let mut events = Vec::new();
        let Some(target) = status.target_release else { return events };
        let is_new = Some(target) == status.latest_release && Some(target) != self.before.1;
        if ready(&status.conditions).0 == "Returning" {
            events.extend(self.once("step", Event::Step(marker::GOING_BACK.write([&target]))));
        } else if self.phase == AppPhase::Deploying {
            let starting = Event::Step(marker::STARTING.write([&target]));
            events.extend(is_new.then(|| self.once("step", starting)).flatten());
            // What is in the way comes after a colon. The counts tell the rest.
            let why = marker::DETAILED.read(ready(&status.conditions).1).map(|[_, why]| obstacle(why));
            events.extend(why.and_then(|why| self.once("obstacle", why)));
            let hint = status.hint.as_ref().map(|hint| Event::Notice(format!("hint: {hint}")));
            events.extend(hint.and_then(|hint| self.once("hint", hint)));
        }
        // An earlier release may still roll out, and its instances are no part of this stage.
        if matches!(self.phase, AppPhase::Pending | AppPhase::Building | AppPhase::Releasing) {
            return events;
        }
        for (name, is) in &status.processes {
            let (count, only_new) = match self.scaled.contains(name) {
                true => (is.ready, false),
                false if self.unchanged.contains(name) => continue,
                false if is_new && self.phase != AppPhase::Failed => (is.updated, true),
                false => continue,
            };
            let most = self.most.entry((target, name.clone())).or_default();
            if count.min(is.desired) > *most {
                *most = count.min(is.desired);
                events.push(Event::Ready { process: name.clone(), ready: *most, desired: is.desired, only_new });
            }
        }
        events
    }

    /// What to type after Ctrl-C.
    pub(super) fn advice(&self, app: &str) -> String {
        let (info, cancel) = (format!("`bko-install app info -a {app}`"), format!("`bko-install app cancel -a {app}`"));
        match self.build.filter(|_| self.phase == AppPhase::Building && !self.is_queued) {
            Some(number) => format!(
                "follow the build with `bko-install app logs --build {number} --follow -a {app}`, or cancel it \
                     with {cancel}"
            ),
            None if self.awaits_server => {
                format!("see what the deploy is waiting for with {info}; a new deploy replaces it")
            }
            None if self.scaled.is_empty() => format!("check the progress with {info}, or cancel with {cancel}"),
            None => format!("check the progress with {info}"),
        }
    }
}

/// Whether the instances of a process go on from `live` to `new`. Only those with their own image can.
fn keeps_instances(live: &ReleaseSpec, new: &ReleaseSpec, name: &str) -> bool {
    let settings = |release: &ReleaseSpec| {
        let mut process: Process = release.processes.get(name).filter(|process| process.image.is_some())?.clone();
        // These are no part of an instance.
        (process.replicas, process.autoscale) = (None, None);
        process.after.clear();
        Some((process, release.resolved.get(name).and_then(|resolved| resolved.secret.clone())))
    };
    settings(new).is_some_and(|wanted| settings(live) == Some(wanted))
        && live.basis.restart == new.basis.restart
        && live.image_of(name).reference == new.image_of(name).reference
        && live.pull_secret_of(name) == new.pull_secret_of(name)
        && live.run_as_of(name) == new.run_as_of(name)
}

/// What holds an instance up. What does so at many a good start is worded as a wait; if it lasts, the error names it.
fn obstacle(why: &str) -> Event {
    let [process, what] = marker::DETAILED.read(why).unwrap_or_default();
    // A server such as gunicorn listens before its workers have started.
    let late = marker::NO_ANSWER.read(what).filter(|_| marker::LATE_REDIRECT.read(what).is_none());
    Event::Detail(if let Some([port]) = marker::NOT_LISTENING.read(what) {
        format!("{process}: waiting for it to listen on {port}")
    } else if let Some([check]) = marker::NOT_PASSED.read(what) {
        format!("{process}: waiting for {check}")
    } else if let Some([asked, seconds]) = late {
        format!("{process}: waiting for {asked} to respond within {seconds} s")
    } else if marker::CANNOT_PULL.read(why).is_some() {
        format!("{process}: pulling the image")
    } else if marker::ONLY_REDIRECTS.read(what).is_some() {
        // The release goes live, and its visitors may still get nowhere.
        return Event::Warning(why.into());
    } else {
        why.into()
    })
}

/// What goes on, in a sentence.
pub(crate) fn activity(status: &AppStatus) -> Option<String> {
    let (reason, message) = ready(&status.conditions);
    match status.phase.unwrap_or_default() {
        AppPhase::Running | AppPhase::Failed => None,
        AppPhase::Pending | AppPhase::Sleeping => (!reason.is_empty()).then(|| format!("{reason}: {message}")),
        _ => (!message.is_empty()).then(|| capitalised(message)),
    }
}

/// A message as a sentence. The `v` of a version, as in "v2 waits", stays small.
fn capitalised(message: &str) -> String {
    let mut letters = message.chars().peekable();
    letters.next_if(|first| *first != 'v').into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::ops::not_ready_for;

    fn status(phase: &str, reason: &str, message: &str, mut rest: Value) -> AppStatus {
        rest["phase"] = json!(phase);
        rest["conditions"] = json!([not_ready_for(reason, message)]);
        bko_base::json::from_value(&rest).unwrap()
    }

    fn second_deploy() -> Progress {
        Progress::new((Some(1), Some(1)), true, BTreeSet::new())
    }

    #[test]
    fn only_the_build_of_the_request_is_followed_and_only_while_it_runs() {
        let mut progress = second_deploy();
        for earlier in [1, 2] {
            progress.building(&status("Building", "Queued", "build 3 waits", json!({"latestBuild": earlier})));
            assert_eq!(progress.build, None);
        }
        let lines = progress.building(&status("Building", "Building", "build 3 runs", json!({"latestBuild": 3})));
        let lines = Vec::from_iter(lines.iter().map(Event::to_string));
        assert_eq!((lines, progress.build), (vec!["==> Build 3 runs".into()], Some(3)));
        assert!(["--build 3", "app cancel"].iter().all(|words| progress.advice("shop").contains(words)));
        progress.building(&status("Deploying", "Deploying", "v2 is about to start", json!({"latestBuild": 3})));
        assert!(progress.advice("shop").contains("app info") && !progress.advice("shop").contains("--build"));
    }

    #[test]
    fn a_wait_for_a_server_is_not_offered_to_be_cancelled() {
        let mut progress = second_deploy();
        progress.building(&status("Pending", "SourceUnavailable", "cannot reach the Git server", json!({})));
        assert!(progress.advice("shop").contains("a new deploy") && !progress.advice("shop").contains("cancel"));
    }

    #[test]
    fn a_wait_for_a_server_says_once_that_it_keeps_trying() {
        let mut progress = second_deploy();
        let mut events = |reason: &str, why: &str| progress.building(&status("Pending", reason, why, json!({})));
        let step = |text: &str| Event::Step(text.into());
        assert_eq!(events("WaitingForAddon", "db"), [step("WaitingForAddon: db")]);
        let first = [step("RegistryUnavailable: no TLS"), Event::Notice(KEEPS_TRYING.into())];
        assert_eq!(events("RegistryUnavailable", "no TLS"), first);
        assert_eq!(events("RegistryUnavailable", "refused"), [step("RegistryUnavailable: refused")]);
    }

    #[test]
    fn calm_lines_have_a_release_command_once_and_a_retried_pull_as_a_pull() {
        let (mut progress, mut lines) = (second_deploy(), Vec::new());
        for message in [
            "the release command of v2 runs",
            "v2 waits: release: pulling the image",
            "v2 waits: release: its node cannot pull the image: pull access denied",
            "v2 waits: release: pulling the image",
            "the release command of v2 runs",
        ] {
            let events = progress.releasing(&status("Releasing", "Releasing", message, json!({})));
            lines.extend(events.iter().map(Event::to_string));
        }
        assert_eq!(lines, ["==> The release command of v2 runs", "    release: pulling the image"]);
    }

    #[test]
    fn a_report_is_due_once_and_only_to_a_request_that_has_waited_for_it() {
        let seen = |phase: &str, reason: &str, verdict: &str| {
            let rest = json!({"latestRelease": 2, "rehearsal": {"number": 7, "release": 2, "phase": verdict}});
            status(phase, reason, "v2 is rehearsed as r7: it waits: no room", rest)
        };
        let (runs, held) = (seen("Releasing", REHEARSING, "Running"), seen("Pending", WAITING_FOR_ACCEPTANCE, "Held"));
        let mut progress = second_deploy();
        assert_eq!(progress.releasing(&runs), [Event::Step("v2 is rehearsed as r7: it waits: no room".into())]);
        assert_eq!([&runs, &held, &held].map(|now| progress.rehearsed(now, None)), [None, Some(7), None]);
        assert_eq!([None, Some(2)].map(|new| second_deploy().rehearsed(&held, new)), [None, Some(7)]);
        assert!(progress.building(&held).is_empty());
        assert!(second_deploy().releasing(&seen("Releasing", REHEARSING, "Passed")).is_empty());
    }

    #[test]
    fn calm_lines_word_a_slow_first_answer_as_a_wait() {
        let slow = obstacle("web: GET /up gave no answer within 5 s");
        assert_eq!(slow, Event::Detail("web: waiting for GET /up to respond within 5 s".into()));
        let astray = "web: GET /up redirects to https://10.0.0.7/up, which gave no answer within 5 s";
        assert_eq!(obstacle(astray), Event::Detail(astray.into()));
    }

    #[test]
    fn counts_only_rise_and_an_obstacle_is_told_once() {
        let (mut progress, mut lines) = (second_deploy(), Vec::new());
        for (reason, message, target, updated) in [
            ("Deploying", "v2 is about to start", 1, 2),
            ("Deploying", "v2 rolls out, and web starts", 2, 0),
            ("Deploying", "v2 rolls out, and web starts", 2, 1),
            ("Deploying", "v2 rolls out: web: nothing listens on 8080", 2, 0),
            ("Deploying", "v2 rolls out, and web starts", 2, 1),
            ("Deploying", "v2 rolls out: web: nothing listens on 8080", 2, 2),
            ("Returning", "v2 has failed, v1 returns", 1, 1),
        ] {
            let web = json!({"desired": 2, "ready": 2, "updated": updated});
            let rest = json!({"latestRelease": 2, "targetRelease": target, "processes": {"web": web}});
            let status = status("Deploying", reason, message, rest);
            let events = [progress.building(&status), progress.releasing(&status), progress.rolling(&status)];
            lines.extend(events.iter().flatten().map(Event::to_string));
        }
        let want = [
            "==> Starting v2",
            "    web: 1 of 2 new instances ready",
            "    web: waiting for it to listen on 8080",
            "    web: 2 of 2 new instances ready",
            "==> Going back to v1",
        ];
        assert_eq!(lines, want);
    }

    #[test]
    fn a_process_that_the_release_leaves_running_has_no_new_instances() {
        let release = |secret: &str| {
            let processes = json!({"cache": {"image": "redis"}, "web": {"image": "shop"}, "worker": {}});
            ReleaseSpec {
                processes: bko_base::json::from_value(&processes).unwrap(),
                resolved: bko_base::json::from_value(&json!({"web": {"secret": secret}})).unwrap(),
                ..ReleaseSpec::default()
            }
        };
        let counted = |live: Option<&ReleaseSpec>, new: &ReleaseSpec| {
            let one = json!({"desired": 1, "ready": 1, "updated": 1});
            let processes = json!({"cache": one, "web": one, "worker": one});
            let rest = json!({"latestRelease": 2, "targetRelease": 2, "processes": processes});
            let (status, mut progress) = (status("Running", "Running", "v2 runs", rest), second_deploy());
            progress.building(&status);
            progress.compare(live, new);
            Vec::from_iter(progress.rolling(&status).iter().map(Event::to_string))
        };
        let all = ["cache", "web", "worker"].map(|name| format!("    {name}: 1 of 1 new instances ready"));
        let (live, mut restarted) = (release("a"), release("a"));
        restarted.basis.restart = "now".into();
        assert_eq!(counted(Some(&live), &release("b")), &all[1..]);
        assert_eq!(counted(Some(&live), &live), &all[2..], "the app's image starts anew with each release");
        assert_eq!(counted(Some(&live), &restarted), all);
        assert_eq!(counted(None, &live), all);
    }

    #[test]
    fn the_hint_of_a_rollout_is_shown_once_while_it_still_waits() {
        let mut progress = second_deploy();
        let mut hints = |hint: Option<&str>| {
            let rest = json!({"latestRelease": 2, "targetRelease": 2, "hint": hint});
            let status = status("Deploying", "Deploying", "v2 rolls out", rest);
            progress.building(&status);
            let lines = Vec::from_iter(progress.rolling(&status).iter().map(Event::to_string));
            lines.iter().filter(|line| *line == "hint: use port 8000").count()
        };
        assert_eq!([None, Some("use port 8000"), Some("use port 8000")].map(&mut hints), [0, 1, 0]);
    }

    #[test]
    fn the_instances_of_an_earlier_rollout_are_not_counted_before_the_own() {
        let mut progress = second_deploy();
        let mut rolled = |phase, release| {
            let worker = json!({"desired": 1, "ready": 1, "updated": 1});
            let rest = json!({"latestRelease": release, "targetRelease": release, "processes": {"worker": worker}});
            let status = status(phase, phase, "it goes on", rest);
            progress.building(&status);
            Vec::from_iter(progress.rolling(&status).iter().map(Event::to_string))
        };
        for phase in ["Pending", "Building", "Releasing"] {
            assert!(rolled(phase, 2).is_empty(), "{phase}");
        }
        assert_eq!(rolled("Deploying", 3), ["==> Starting v3", "    worker: 1 of 1 new instances ready"]);
    }
}
