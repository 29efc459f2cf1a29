//! Turns the successive statuses of an App into events that report the progress of a request. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::api::{
    AppPhase, AppStatus, ProbeResult, Process, REHEARSING, ReadySubject, ReleaseRehearsal, ReleaseSpec,
    WAITING_FOR_ACCEPTANCE,
};

use crate::ops::context::ready;
use crate::ops::event::{Event, StageKind};

/// The notice shown while waiting for a Git server or a registry, since that wait has no deadline.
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
    /// The App's phase in the last status that was seen.
    phase: AppPhase,
    is_queued: bool,
    /// Whether the request waits for a Git server or a registry. Nothing can be cancelled then.
    awaits_server: bool,
    /// The rehearsal that was last seen running, and the last one whose end was reported.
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

    /// Returns the event, unless it repeats the last event of its topic.
    pub(super) fn once(&mut self, topic: &'static str, event: Event) -> Option<Event> {
        (self.last.insert(topic, event.clone()).as_ref() != Some(&event)).then_some(event)
    }

    fn step(&mut self, status: &AppStatus, phases: &[AppPhase]) -> Vec<Event> {
        let now = activity(status).filter(|_| phases.contains(&status.phase.unwrap_or_default()));
        Vec::from_iter(now.and_then(|now| self.once("step", stage(status, now))))
    }

    /// The events before a release exists. This method must see each status before the others do.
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

    /// Returns the number of the request's finished rehearsal, only once. `new` is the release created since the
    /// request.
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
        let command = status.subject.as_ref().filter(|_| status.phase == Some(AppPhase::Releasing) && !is_rehearsed);
        let Some(subject @ ReadySubject { release: Some(release), .. }) = command else {
            return self.step(status, &[AppPhase::Releasing]);
        };
        let (step, title) =
            (format!("The release command of v{release} runs"), format!("Release command of v{release}"));
        let step = self.once("step", Event::stage(step, StageKind::Other, &title, ""));
        // What delays the release command is no step of its own.
        step.into_iter().chain(obstacle(subject).and_then(|why| self.once("obstacle", why))).collect()
    }

    /// The events of a rollout. Its counts never decrease and include only new instances, while the old ones keep
    /// serving.
    pub(super) fn rolling(&mut self, status: &AppStatus) -> Vec<Event> {
        let mut events = Vec::new();
        let Some(target) = status.target_release else { return events };
        let is_new = Some(target) == status.latest_release && Some(target) != self.before.1;
        if ready(&status.conditions).0 == "Returning" {
            events.extend(self.once("step", Event::titled(StageKind::Return, &format!("Going back to v{target}"))));
        } else if self.phase == AppPhase::Deploying {
            let starting = Event::titled(StageKind::Rollout, &format!("Starting v{target}"));
            events.extend(is_new.then(|| self.once("step", starting)).flatten());
            events.extend(status.subject.as_ref().and_then(obstacle).and_then(|why| self.once("obstacle", why)));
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

    /// The commands to suggest after Ctrl-C.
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

/// Whether a process keeps its instances from release `live` to `new`. Only a process with its own image can.
fn keeps_instances(live: &ReleaseSpec, new: &ReleaseSpec, name: &str) -> bool {
    let settings = |release: &ReleaseSpec| {
        let mut process: Process = release.processes.get(name).filter(|process| process.has_own_image())?.clone();
        // These are no part of an instance.
        (process.replicas, process.autoscale, process.build) = (None, None, None);
        process.after.clear();
        Some((process, release.resolved.get(name).and_then(|resolved| resolved.secret.clone())))
    };
    settings(new).is_some_and(|wanted| settings(live) == Some(wanted))
        && live.basis.restart == new.basis.restart
        && live.image_of(name).reference == new.image_of(name).reference
        && live.pull_secret_of(name) == new.pull_secret_of(name)
        && live.run_as_of(name) == new.run_as_of(name)
}

/// What delays an instance, if anything does.
fn obstacle(subject: &ReadySubject) -> Option<Event> {
    let detail = subject.detail.clone()?;
    Some(match subject.process.clone() {
        // The release goes live, and its visitors may still get nowhere.
        _ if subject.probe == Some(ProbeResult::Redirect) => Event::Warning(detail),
        Some(process) => Event::Obstacle { process, detail },
        None => Event::Detail(detail),
    })
}

/// The step of a build, a rehearsal or a wait. `step` is its sentence.
fn stage(status: &AppStatus, step: String) -> Event {
    let (reason, message) = ready(&status.conditions);
    match status.subject.as_ref() {
        _ if reason == "NoSource" => Event::stage(step, StageKind::News, "Nothing is deployed yet", ""),
        None if status.phase.unwrap_or_default() == AppPhase::Pending => {
            Event::stage(step, StageKind::Other, "Waiting", message)
        }
        subject => stage_of(subject, step),
    }
}

/// The step of the build, rehearsal or add-on that `subject` names. Any other step has its sentence as its title.
pub(crate) fn stage_of(subject: Option<&ReadySubject>, step: String) -> Event {
    let (kind, title) = match subject {
        Some(ReadySubject { build: Some(number), .. }) => (StageKind::Build, format!("Build {number}")),
        Some(ReadySubject { rehearsal: Some(number), release: Some(release), .. }) => {
            (StageKind::Rehearsal, format!("Rehearsal r{number} of v{release}"))
        }
        Some(ReadySubject { addon: Some(addon), .. }) => (StageKind::Other, format!("Waiting for {addon}")),
        _ => return Event::titled(StageKind::Other, &step),
    };
    Event::stage(step, kind, &title, subject.and_then(|subject| subject.detail.as_deref()).unwrap_or_default())
}

/// A sentence that describes the App's current activity.
pub(crate) fn activity(status: &AppStatus) -> Option<String> {
    let (reason, message) = ready(&status.conditions);
    match status.phase.unwrap_or_default() {
        AppPhase::Running | AppPhase::Failed => None,
        AppPhase::Pending | AppPhase::Sleeping => (!reason.is_empty()).then(|| format!("{reason}: {message}")),
        _ => (!message.is_empty()).then(|| capitalised(message)),
    }
}

/// Capitalises a message. The `v` of a version, as in "v2 waits", stays lower case.
pub(crate) fn capitalised(message: &str) -> String {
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
        let step = |reason: &str, why: &str| Event::stage(format!("{reason}: {why}"), StageKind::Other, "Waiting", why);
        assert_eq!(events("WaitingForAddon", "db"), [step("WaitingForAddon", "db")]);
        let first = [step("RegistryUnavailable", "no TLS"), Event::Notice(KEEPS_TRYING.into())];
        assert_eq!(events("RegistryUnavailable", "no TLS"), first);
        assert_eq!(events("RegistryUnavailable", "refused"), [step("RegistryUnavailable", "refused")]);
    }

    #[test]
    fn calm_lines_have_a_release_command_once_and_a_retried_pull_as_a_pull() {
        let (mut progress, mut lines) = (second_deploy(), Vec::new());
        let pulls = Some("release: pulling the image");
        for detail in [None, pulls, pulls, None] {
            let rest = json!({"subject": {"release": 2, "detail": detail}});
            let events = progress.releasing(&status("Releasing", "Releasing", "for people", rest));
            lines.extend(events.iter().map(Event::to_string));
        }
        assert_eq!(lines, ["==> The release command of v2 runs", "    release: pulling the image"]);
    }

    #[test]
    fn a_report_is_due_once_and_only_to_a_request_that_has_waited_for_it() {
        let seen = |phase: &str, reason: &str, verdict: &str| {
            let subject = json!({"release": 2, "rehearsal": 7, "detail": "it waits: no room"});
            let rest = json!({"latestRelease": 2, "rehearsal": {"number": 7, "release": 2, "phase": verdict}, "subject": subject});
            status(phase, reason, "v2 is rehearsed as r7: it waits: no room", rest)
        };
        let (runs, held) = (seen("Releasing", REHEARSING, "Running"), seen("Pending", WAITING_FOR_ACCEPTANCE, "Held"));
        let mut progress = second_deploy();
        let step = "v2 is rehearsed as r7: it waits: no room".into();
        let want = Event::stage(step, StageKind::Rehearsal, "Rehearsal r7 of v2", "it waits: no room");
        assert_eq!(progress.releasing(&runs), [want]);
        assert_eq!([&runs, &held, &held].map(|now| progress.rehearsed(now, None)), [None, Some(7), None]);
        assert_eq!([None, Some(2)].map(|new| second_deploy().rehearsed(&held, new)), [None, Some(7)]);
        assert!(progress.building(&held).is_empty());
        assert!(second_deploy().releasing(&seen("Releasing", REHEARSING, "Passed")).is_empty());
    }

    #[test]
    fn a_check_that_passes_only_as_a_redirect_is_a_warning() {
        let subject =
            ReadySubject { process: Some("web".into()), detail: Some("why".into()), ..ReadySubject::default() };
        assert_eq!(obstacle(&subject), Some(Event::Obstacle { process: "web".into(), detail: "why".into() }));
        let redirect = ReadySubject { probe: Some(ProbeResult::Redirect), ..subject };
        assert_eq!(obstacle(&redirect), Some(Event::Warning("why".into())));
    }

    #[test]
    fn a_stage_has_its_title_and_note_from_the_subject() {
        for (phase, subject, kind, title) in [
            ("Building", json!({"build": 3, "detail": "why"}), StageKind::Build, "Build 3"),
            ("Pending", json!({"addon": "Redis a", "detail": "why"}), StageKind::Other, "Waiting for Redis a"),
        ] {
            let status = status(phase, "Reason", "for people", json!({"subject": subject}));
            assert_eq!(stage(&status, "step".into()), Event::stage("step".into(), kind, title, "why"));
        }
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
            let mut rest = json!({"latestRelease": 2, "targetRelease": target, "processes": {"web": web}});
            if message.ends_with("8080") {
                rest["subject"] = json!({"process": "web", "detail": "web: waiting for it to listen on 8080"});
            }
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
