//! One pod of a release: whether it is well, and if not, what keeps it from running or who has ended it.

use bko_base::readiness::{Trouble, Why, is_slow_node};
use bko_workload::fields::{is_pod_ready, pod_condition};
use bko_workload::pod;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Event, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::container::{self, last_exit, status};
use super::finding::{Finding, Health, LATE, starts};
use super::{hints, probe, room};
use crate::api::{InstanceExit, ProbeResult, label};
use crate::reconcile::context::{OBSTACLE_TIMEOUT, Pass, Step, label};
use crate::reconcile::{masking, prestart};
use crate::render::{AGENT_CONTAINER, FILL_CONTAINER, WAIT_CONTAINER};
use crate::validate::Problem;

/// Seconds for which a pull may fail. A registry restarts, and a busy kubelet first pulls without the Secret. It tries
/// again after 10 to 20 s, and the pod shows the old error until that pull has ended.
const PULL_TIMEOUT: i64 = 60;
/// A container that has ended so often is in a crash loop.
const ENDS: i32 = 2;
/// Seconds for which a failing health check is no news. It fails at every start.
const QUIET: i64 = 5;

struct Instance<'a, 'b> {
    pod: &'a Pod,
    /// Its process type.
    name: &'b str,
    /// The pod's own, the oldest first.
    events: Vec<&'b Event>,
    now: Timestamp,
    deadline: i64,
    /// Whether the process has a `gracePeriod`.
    has_grace: bool,
    /// Makes the words of a program fit for a status.
    quote: &'b dyn Fn(&str) -> String,
}

pub(super) fn judge<'a>(pass: &Pass<'a>, pod: &'a Pod, name: &str) -> Step<Health<'a>> {
    let release = pass.release(label(&pod.metadata, label::RELEASE).and_then(|number| number.parse().ok()));
    // The pod of a process with its own image has no release number.
    let release = release.or_else(|| prestart::release_of(pass, name));
    let check = release.and_then(|release| release.spec.processes.get(name)?.health_check.as_ref());
    let has_history = status(pod).is_some_and(|status| status.restart_count > 0);
    let mut events = Vec::new();
    if has_history || (!is_pod_ready(pod) && pass.age(pod.metadata.creation_timestamp.as_ref()) >= QUIET) {
        events.extend(pass.events()?.iter().filter(|event| event.involved_object.name == pod.metadata.name));
        events.sort_by_key(|event| event.last_timestamp.as_ref().map(|time| time.0));
    }
    let quote = |text: &str| release.and_then(|release| masking::clean(pass, release, text)).unwrap_or_default();
    let has_grace = check.is_some_and(|check| check.grace_period.is_some());
    Ok(Instance { pod, name, events, now: pass.now, deadline: pass.rollout_deadline(), has_grace, quote: &quote }
        .health())
}

/// A remark on new instances whose check passes with a redirect. It holds up nothing.
pub(super) fn redirected<'a>(pass: &Pass<'a>, pods: &[&'a Pod], name: &str) -> Step<Option<Health<'a>>> {
    let Some(path) = pods.iter().find_map(|pod| probe::visited_path(container::spec(pod)?)) else { return Ok(None) };
    let is_warning = |event: &&Event| {
        event.reason.as_deref() == Some("ProbeWarning")
            && pods.iter().any(|pod| pod.metadata.name == event.involved_object.name)
    };
    let warning = pass.events()?.iter().find(is_warning);
    let Some(said) = warning.and_then(|event| event.message.as_deref()) else { return Ok(None) };
    let release = pass.release(pass.status.target_release);
    let quote = |text: &str| release.and_then(|release| masking::clean(pass, release, text)).unwrap_or_default();
    let finding = Finding::obstacle(Problem::of_process(LATE, name, &probe::explain_pass(path, said, &quote)));
    Ok(Some(Health::Waiting(finding.shown_as(None, Some(ProbeResult::Redirect)))))
}

/// Why a container could not start, or that it exceeded a limit: the ends in which its program had no say.
pub(super) fn cut_short<'a>(pod: &'a Pod, name: &str, quote: &dyn Fn(&str) -> String) -> Option<Finding<'a>> {
    if let Some(exit) = InstanceExit::for_temporary_files(pod) {
        let problem = Problem::new("CrashLoop", format!("{name} {}", exit.message));
        return Some(Finding { problem, hint: Some(InstanceExit::temporary_files_hint(name)), pod: Some(pod) });
    }
    let exit = last_exit(pod)?;
    let said = pod::start_error(exit);
    if exit.reason.as_deref() == Some("OOMKilled") || said.is_some_and(|said| said.contains("OOM-killed")) {
        let limit = container::spec(pod).and_then(|one| one.resources.as_ref()?.limits.as_ref()?.get("memory"));
        let limit = limit.map(|limit| format!(" at its limit of {}", limit.0)).unwrap_or_default();
        let problem = Problem::new("CrashLoop", format!("{name} ran out of memory{limit} (OOMKilled)"));
        return Some(Finding { problem, hint: Some(hints::memory(name)), pod: Some(pod) });
    }
    let said = quote(said?);
    let (why, hint) = hints::of_start_error(&said, name).map_or((said, None), |(why, hint)| (why, Some(hint)));
    let hint = hint.or_else(|| hints::of_reason("Misconfigured"));
    Some(Finding { problem: Problem::new("Misconfigured", format!("{name} cannot start: {why}")), hint, pod: None })
}

/// Why the filler of a pod's volumes has failed, unless it has succeeded since.
pub(super) fn unfilled<'a>(pod: &Pod, name: &str, quote: &dyn Fn(&str) -> String) -> Option<Finding<'a>> {
    let filler =
        pod.status.as_ref()?.init_container_statuses.as_ref()?.iter().find(|one| one.name == FILL_CONTAINER)?;
    let exit = [&filler.state, &filler.last_state].into_iter().find_map(|state| state.as_ref()?.terminated.as_ref());
    let exit = exit.filter(|exit| exit.exit_code != 0)?;
    let said = quote(exit.message.as_deref().or(exit.reason.as_deref()).unwrap_or_default());
    let problem = Problem::new("Misconfigured", format!("{name} cannot prepare its volumes: {}", said.trim()));
    let hint = "check the volume's size with `bko-install app volumes list`, or set `fill: false` on the mount";
    Some(Finding { problem, hint: Some(hint.into()), pod: None })
}

impl<'a> Instance<'a, '_> {
    fn age(&self, time: Option<&Time>) -> i64 {
        time.map_or(0, |time| self.now.as_second() - time.0.as_second())
    }

    /// The messages of its Events with this reason, the newest first.
    fn said(&self, reason: &'static str) -> impl Iterator<Item = &str> {
        let events = self.events.iter().rev().filter(move |event| event.reason.as_deref() == Some(reason));
        // That the image of an init container was pulled says nothing about the app's.
        let events = events.filter(|event| {
            event.involved_object.field_path.as_ref().is_none_or(|path| !path.starts_with("spec.initContainers"))
        });
        events.filter_map(|event| event.message.as_deref())
    }

    fn health(&self) -> Health<'a> {
        let (name, trouble) = (self.name, pod::trouble([self.pod]));
        if let Some(Trouble { why: Why::Failed, detail, .. }) = &trouble {
            let what = format!("the node terminated an instance: {detail}");
            return Health::Waiting(Finding::obstacle(Problem::of_process(LATE, name, &what)));
        }
        if let Some(Trouble { why: Why::Crash(_), .. }) = &trouble
            && let Some(finding) = unfilled(self.pod, name, self.quote)
        {
            return Health::Failing(finding);
        }
        if let Some(Trouble { why: Why::Crash(_), container: Some(container), detail }) = &trouble
            && [WAIT_CONTAINER, AGENT_CONTAINER].contains(&container.as_str())
        {
            let message =
                format!("{name} has not started, because the platform's container {container} is failing: {detail}");
            let hint = Some("try a larger size; an administrator can read that container's log".to_owned());
            return Health::Failing(Finding { problem: Problem::new("CrashLoop", message), hint, pod: None });
        }
        let state = status(self.pod).and_then(|status| status.state.as_ref());
        let has_ended = state.is_some_and(|state| state.terminated.is_some());
        let ends = status(self.pod).map_or(0, |status| status.restart_count) + i32::from(has_ended);
        let is_looping = ends >= ENDS || trouble.as_ref().is_some_and(|one| matches!(one.why, Why::Crash(_)));
        if is_looping || self.is_hopeless() {
            return Health::Failing(self.end(true));
        }
        let running_for = self.age(state.and_then(|state| state.running.as_ref()?.started_at.as_ref()));
        if is_pod_ready(self.pod) {
            let has_just_restarted = ends > 0 && running_for < OBSTACLE_TIMEOUT;
            return if has_just_restarted { Health::Waiting(self.end(false)) } else { Health::Complete };
        }
        if running_for >= QUIET {
            let (seen, hint) = self.probed();
            if self.said("Unhealthy").next().is_some_and(probe::lacks_program) {
                let problem = Problem::new("Misconfigured", format!("{name}: {seen}"));
                return Health::Failing(Finding { problem, hint: Some(hint), pod: None });
            }
            let problem = Problem::of_process(LATE, name, &seen.to_string());
            let detail = seen.awaited().map(|awaited| format!("{name}: waiting for {awaited}"));
            let probe = matches!(seen, probe::Seen::ClosedPort(_)).then_some(ProbeResult::ClosedPort);
            return Health::Waiting(Finding { problem, hint: Some(hint), pod: Some(self.pod) }.shown_as(detail, probe));
        }
        match trouble.filter(|_| state.is_none_or(|state| state.running.is_none())) {
            Some(trouble) if ends == 0 || trouble.why != Why::Unready => self.pending(&trouble),
            _ if ends > 0 => Health::Waiting(self.end(false)),
            _ => starts(name),
        }
    }

    /// Whether one end is enough: the command is not there, or the time that the app allows for its start is over.
    fn is_hopeless(&self) -> bool {
        let lacks_command = pod::failed_start(self.pod).is_some_and(|said| hints::of_start_error(said, "").is_some());
        lacks_command || (self.has_grace && !is_pod_ready(self.pod) && self.overran_start().is_some())
    }

    /// The seconds that the startup probe allows, if it has ended the container. The kubelet's Event that says so may
    /// be dropped as one too many, but a run that lasted so long and was never ready says the same.
    fn overran_start(&self) -> Option<i64> {
        let (probe, exit) = (container::spec(self.pod)?.startup_probe.as_ref()?, last_exit(self.pod)?);
        let period = i64::from(probe.period_seconds.unwrap_or(10));
        let allowed = period * i64::from(probe.failure_threshold.unwrap_or(3));
        let ran = self.age(exit.started_at.as_ref()) - self.age(exit.finished_at.as_ref());
        let unready = pod_condition(self.pod, "Ready").filter(|ready| ready.status != "True");
        let unready_for = self.age(unready.and_then(|ready| ready.last_transition_time.as_ref()));
        let was_never_ready = exit.started_at.is_some() && unready_for >= self.age(exit.started_at.as_ref());
        // The first look comes at once, so the last comes before the time is quite over.
        let has_overrun = was_never_ready && ran >= (allowed - 1).max(2) && pod::start_error(exit).is_none();
        (has_overrun || self.was_killed_by("startup")).then_some(allowed)
    }

    /// Whether the kubelet has told that this probe ended the last run.
    fn was_killed_by(&self, probe: &str) -> bool {
        let began = last_exit(self.pod).and_then(|exit| exit.started_at.as_ref()).map(|time| time.0);
        let words = format!("failed {probe} probe");
        self.events.iter().any(|event| {
            event.reason.as_deref() == Some("Killing")
                && event.message.as_ref().is_some_and(|message| message.contains(&words))
                && event.last_timestamp.as_ref().map(|time| time.0) >= began
        })
    }

    fn probed(&self) -> (probe::Seen, String) {
        // A port is also closed while its program ends and begins again, which must not hide what it has answered.
        let answered = self.said("Unhealthy").find(|said| !said.contains("connection refused"));
        let said = answered.filter(|_| self.overran_start().is_some()).or_else(|| self.said("Unhealthy").next());
        probe::explain(self.name, container::spec(self.pod), self.has_grace, said, self.quote)
    }

    /// Who has ended its container.
    fn end(&self, is_final: bool) -> Finding<'a> {
        let (name, code) = (self.name, last_exit(self.pod).map(|exit| exit.exit_code));
        if let Some(finding) = cut_short(self.pod, name, self.quote) {
            return finding;
        }
        let (reason, message, hint) = if let Some(allowed) = self.overran_start() {
            let (seen, hint) = self.probed();
            (LATE, format!("{name} did not pass its health check within {allowed} s: {seen}"), Some(hint))
        } else if self.was_killed_by("liveness") {
            let message =
                format!("{name} was healthy, but then failed its health check and was stopped: {}", self.probed().0);
            ("Unhealthy", message, Some(hints::unhealthy(name)))
        } else if code == Some(0) {
            ("CrashLoop", format!("{name} exited with code 0, but must keep running"), Some(hints::done(name)))
        } else {
            let (ends, last) = if is_final { ("keeps crashing", ", most recently") } else { ("crashed once", "") };
            let how = code.map(|code| format!("{last} with exit code {code}")).unwrap_or_default();
            ("CrashLoop", format!("{name} {ends}{how}"), None)
        };
        Finding { problem: Problem::new(reason, message), hint, pod: Some(self.pod) }
    }

    /// Whether the kubelet has not had two tries at the pull yet, or has the image by now.
    fn may_yet_pull(&self) -> bool {
        let is_failure =
            |event: &&&Event| event.message.as_ref().is_some_and(|said| said.starts_with("Failed to pull"));
        let failures: i32 = self.events.iter().filter(is_failure).map(|event| event.count.unwrap_or(1)).sum();
        let has_begun = self.events.iter().any(|event| event.reason.as_deref() == Some("Pulling"));
        self.said("Pulled").next().is_some() || (has_begun && failures < 2)
    }

    /// A pod whose container does not run yet.
    fn pending(&self, trouble: &Trouble) -> Health<'a> {
        let (name, detail, age) = (self.name, &trouble.detail, self.age(self.pod.metadata.creation_timestamp.as_ref()));
        // The time in which it waited for a node does not count against that node.
        let accepted = self.pod.status.as_ref().and_then(|status| status.start_time.as_ref());
        let on_node = accepted.map_or(age, |time| self.age(Some(time)));
        let (finding, is_final) = match &trouble.why {
            Why::Image(_) | Why::ImagePending(_) => {
                let is_final = on_node >= PULL_TIMEOUT && !self.may_yet_pull();
                // The cause comes last, after the image's name in quotes, several times over.
                let cause = detail.rsplit_once("\": ").filter(|_| !is_final).map_or(&**detail, |(_, cause)| cause);
                let problem =
                    Problem::of_process("ImagePull", name, &format!("its node cannot pull the image: {cause}"));
                (Finding::obstacle(problem).shown_as(Some(format!("{name}: pulling the image")), None), is_final)
            }
            Why::Config => {
                let message = format!("{name} cannot start: {}", (self.quote)(detail));
                (Finding::obstacle(Problem::new("Misconfigured", message)), on_node >= OBSTACLE_TIMEOUT)
            }
            Why::Unschedulable => {
                let finding = room::explain(self.pod, name, detail);
                let is_final = finding.problem.reason != LATE && age >= OBSTACLE_TIMEOUT;
                (finding, is_final)
            }
            _ if on_node < OBSTACLE_TIMEOUT => return starts(name),
            _ => (Finding::obstacle(Problem::of_process(LATE, name, &self.delay(detail))), false),
        };
        let is_late = age >= self.deadline && pod::phase(self.pod) == "Pending";
        if is_final || is_late { Health::Failing(finding) } else { Health::Waiting(finding) }
    }

    /// What a node does that takes long to start a container.
    fn delay(&self, detail: &str) -> String {
        let last = self.events.last().filter(|event| event.reason.as_deref() != Some("Unhealthy"));
        match last.map(|event| (event.reason.as_deref(), event.type_.as_deref(), event.message.as_deref())) {
            Some((Some("Pulling"), ..)) => "the node is pulling the image".into(),
            Some((_, Some("Warning"), Some(said))) if !is_slow_node(said) => (self.quote)(said),
            _ if is_slow_node(detail) => "the node is busy".into(),
            _ => "the node has not started the container yet".into(),
        }
    }
}

#[cfg(test)]
mod tests;
