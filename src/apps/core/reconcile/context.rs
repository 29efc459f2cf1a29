//! What the steps of a pass share: what was observed, the status and the writes so far, and queries of them.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bko_base::{dns, json, printable};
use bko_workload::{job, live};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, Pod, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::{Observed, Plan, Question, Settings, Write};
use crate::api::{App, AppPhase, AppStatus, Build, ReadySubject, RehearsalPhase, Release, ReleaseSpec, annotation};
use crate::config::Config;
use crate::preview::Terms;
use crate::quantity::seconds;
use crate::validate::Problem;
use crate::{project, render};

/// Seconds between two looks at pods, which nothing watches.
pub(super) const POLL_INTERVAL: u64 = 1;
/// The same while a Job is younger than so many seconds, when a pause would be much of its time.
const BRISK: [(Duration, i64); 2] = [(Duration::from_millis(100), 4), (Duration::from_millis(250), 10)];
/// Seconds for which a quota or a volume may fail. Old pods take time to leave.
pub(super) const OBSTACLE_TIMEOUT: i64 = 20;
/// The most characters of a message or a hint in a status.
pub(super) const LONGEST_MESSAGE: usize = 1000;

/// Why a pass ends before its last step.
pub(super) enum Stop {
    Ask(Box<Question>),
    /// The status has a new decision. It is written alone, and nothing follows from it before that has succeeded.
    Commit,
    /// Only these writes are made, mostly of the App itself. The next pass begins with what they have made.
    Change(Vec<Write>),
}

pub(super) type Step<T = ()> = Result<T, Stop>;

/// What goes on or what is wrong, as the App's status will say it.
#[derive(Clone, Debug)]
pub(super) struct State {
    pub(super) phase: AppPhase,
    pub(super) reason: String,
    pub(super) message: String,
    pub(super) hint: Option<String>,
    pub(super) subject: Option<Box<ReadySubject>>,
}

impl State {
    pub(super) fn new(phase: AppPhase, reason: &str, message: impl Into<String>) -> Self {
        Self { phase, reason: reason.into(), message: message.into(), hint: None, subject: None }
    }

    /// Adds the fields that programs read instead of the message.
    pub(super) fn about(self, mut subject: ReadySubject) -> Self {
        subject.detail = subject.detail.map(|detail| printable::line(&detail, LONGEST_MESSAGE));
        Self { subject: Some(subject.into()), ..self }
    }
}

impl From<Problem> for State {
    fn from(problem: Problem) -> Self {
        Self { subject: problem.subject, ..Self::new(AppPhase::Failed, problem.reason, problem.message) }
    }
}

pub(super) struct Pass<'a> {
    pub(super) observed: &'a Observed,
    pub(super) settings: &'a Settings,
    pub(super) config: &'a Config,
    pub(super) app: &'a App,
    pub(super) name: &'a str,
    pub(super) id: String,
    pub(super) now: Timestamp,
    /// The same with its fraction of a second.
    pub(super) instant: Timestamp,
    /// The App's own, by number.
    pub(super) builds: Vec<&'a Build>,
    /// The App's own, by number.
    pub(super) releases: Vec<&'a Release>,
    /// Stands in for the latest release, if the App's settings have returned to those of a release since.
    pub(super) returned: Option<&'a ReleaseSpec>,
    /// As it will be written.
    pub(super) status: AppStatus,
    pub(super) plan: Plan,
    /// Whether `web` has no instance until its next request.
    pub(super) is_asleep: bool,
    /// Whether requests wait for its first instance after a sleep.
    pub(super) is_waking: bool,
    /// What the App is held to, if it is a preview.
    pub(super) preview: Option<Terms>,
    /// The live Deployments by name, decoded when the first is needed.
    pub(super) deployments: OnceCell<BTreeMap<String, Rc<Deployment>>>,
}

pub(super) fn owns(owner: &ObjectMeta, object: &ObjectMeta) -> bool {
    object.owner_references.iter().flatten().any(|reference| Some(&reference.uid) == owner.uid.as_ref())
}

/// A short hash of what is not secret.
pub(super) fn hash(value: &Value) -> String {
    hex::encode(&Sha256::digest(value.to_string())[..8])
}

/// The value of a label.
pub(super) fn label<'a>(metadata: &'a ObjectMeta, name: &str) -> Option<&'a str> {
    metadata.labels.as_ref()?.get(name).map(String::as_str)
}

pub(super) fn ask<T>(question: Question) -> Step<T> {
    Err(Stop::Ask(Box::new(question)))
}

impl<'a> Pass<'a> {
    pub(super) fn new(observed: &'a Observed, settings: &'a Settings, now: Timestamp) -> Self {
        let app = &observed.app;
        let name = app.metadata.name.as_deref().unwrap_or_default();
        let mut builds: Vec<_> = observed.builds.iter().filter(|build| owns(&app.metadata, &build.metadata)).collect();
        let mut releases: Vec<_> = observed.releases.iter().filter(|one| owns(&app.metadata, &one.metadata)).collect();
        builds.sort_by_key(|build| build.spec.number);
        releases.sort_by_key(|release| release.spec.number);
        let instant = now;
        // The API server keeps whole seconds.
        let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
        let (id, status, config) = (project::id(app), app.status.clone().unwrap_or_default(), &settings.config);
        Self {
            observed,
            settings,
            config,
            app,
            name,
            id,
            now,
            instant,
            builds,
            releases,
            returned: None,
            status,
            plan: Plan::default(),
            is_asleep: false,
            is_waking: false,
            preview: Terms::of(app),
            deployments: OnceCell::new(),
        }
    }

    pub(super) fn write(&mut self, write: Write) {
        self.plan.writes.push(write);
    }

    /// Deletes this very object, whatever has been written to it since.
    pub(super) fn delete(&mut self, object: &impl kube_core::Resource<DynamicType = ()>) {
        if object.meta().deletion_timestamp.is_none() {
            self.write(Write::delete(object).in_any_version());
        }
    }

    pub(super) fn again(&mut self, seconds: u64) {
        self.after(Duration::from_secs(seconds));
    }

    fn after(&mut self, pause: Duration) {
        self.plan.again = Some(self.plan.again.map_or(pause, |earlier| earlier.min(pause)));
    }

    /// Asks for the next pass soon, while a node has one of these pods and the work that began then is young.
    pub(super) fn look_briskly(&mut self, pods: &[&Pod], begun: Option<&Time>) {
        let is_placed = pods.iter().any(|pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some()));
        if let Some((pause, _)) = BRISK.into_iter().find(|(_, limit)| is_placed && self.age(begun) < *limit) {
            self.after(pause);
        }
    }

    /// Whether a Job's container has ended with code 0. The Job tells that seconds later, when its pod is torn down.
    /// A failure is left to the Job, which knows whether it was the deadline or an eviction.
    pub(super) fn has_succeeded(&self, job: &Job, container: &str) -> Step<bool> {
        let pods = job::pods(job, self.pods()?);
        // A command that is told to stop may end with code 0 too.
        let mut conditions = job.status.iter().flat_map(|status| status.conditions.iter().flatten());
        let is_stopped = pods.iter().any(|pod| pod.metadata.deletion_timestamp.is_some())
            || conditions.any(|one| one.status == "True" && ["Failed", "FailureTarget"].contains(&one.type_.as_str()));
        Ok(!is_stopped && job::last_exit(&pods, container).is_some_and(|exit| exit.exit_code == 0))
    }

    /// Seconds since then.
    pub(super) fn age(&self, time: Option<&Time>) -> i64 {
        time.map_or(0, |time| self.now.as_second() - time.0.as_second())
    }

    /// The seconds that a rollout may take.
    pub(super) fn rollout_deadline(&self) -> i64 {
        seconds(self.app.spec.rollout.deadline.as_ref(), 600).into()
    }

    /// An annotation of the App. It is empty when it is not there.
    pub(super) fn annotation(&self, name: &str) -> &'a str {
        self.app.metadata.annotations.as_ref().and_then(|all| all.get(name)).map_or("", String::as_str)
    }

    /// The host name that the App notes for a process type whose release gives it none.
    pub(super) fn recorded_host_name(&self, process: &str) -> Option<String> {
        let mut all = self.annotation(annotation::HOST_NAMES).split(',').filter_map(|pair| pair.split_once('='));
        all.find(|(name, host)| *name == process && dns::is_label(host)).map(|(_, host)| host.to_owned())
    }

    pub(super) fn metadata(&self, name: String) -> ObjectMeta {
        render::owned_by(self.app, self.name, name)
    }

    pub(super) fn release(&self, number: Option<u32>) -> Option<&'a Release> {
        self.releases.iter().copied().find(|release| Some(release.spec.number) == number)
    }

    /// What the App is compared with, and what the next release takes its unchanged parts from.
    pub(super) fn base(&self) -> Option<&'a ReleaseSpec> {
        self.returned.or_else(|| self.releases.last().copied().map(|latest| &latest.spec))
    }

    /// Ends the pass with an update of the App, from which the next pass starts.
    pub(super) fn change_app(&self, change: impl FnOnce(&mut App)) -> Stop {
        let mut app = self.app.clone();
        change(&mut app);
        Stop::Change(vec![Write::update(&app)])
    }

    /// The latest release, while it is under way.
    pub(super) fn coming_release(&self) -> Option<&'a Release> {
        self.releases.last().copied().filter(|release| release.phase().is_under_way())
    }

    /// Whether the latest release waits for a person, which can take days.
    pub(super) fn is_release_held(&self) -> bool {
        let latest = self.status.rehearsal.as_ref().filter(|seen| Some(seen.release) == self.status.latest_release);
        latest.is_some_and(|seen| seen.phase == RehearsalPhase::Held && seen.accepted_by.is_none())
    }

    pub(super) fn secret(&self, name: &str) -> Option<&'a Secret> {
        self.observed.secrets.iter().find(|secret| secret.metadata.name.as_deref() == Some(name))
    }

    /// The text under a key of a Secret.
    pub(super) fn secret_text(&self, name: &str, key: &str) -> Option<String> {
        String::from_utf8(self.secret(name)?.data.as_ref()?.get(key)?.0.clone()).ok()
    }

    /// The live Deployment of a process type. A malformed one is empty, so it counts as present and not ready.
    pub(super) fn deployment(&self, process: &str) -> Option<Rc<Deployment>> {
        let by_name = self.deployments.get_or_init(|| {
            live::of_kind(&self.observed.objects, "Deployment")
                .filter_map(|one| Some((one.name()?.to_owned(), Rc::new(json::from_value(one.0).unwrap_or_default()))))
                .collect()
        });
        by_name.get(&project::workload(self.name, process)).cloned()
    }

    pub(super) fn job_of(&self, owner: &ObjectMeta) -> Option<&'a Job> {
        self.observed.jobs.iter().find(|job| owns(owner, &job.metadata))
    }

    pub(super) fn pods(&self) -> Step<&'a [Pod]> {
        self.observed.answers.pods.as_deref().map_or_else(|| ask(Question::Pods), Ok)
    }

    pub(super) fn events(&self) -> Step<&'a [Event]> {
        self.observed.answers.events.as_deref().map_or_else(|| ask(Question::Events), Ok)
    }

    pub(super) fn previous_log(&self, pod: &Pod, lines: i64) -> Step<&'a str> {
        let pod = pod.metadata.name.clone().unwrap_or_default();
        let log = self.observed.answers.previous_logs.get(&pod).map(String::as_str);
        log.map_or_else(|| ask(Question::PreviousLog { pod, lines }), Ok)
    }

    pub(super) fn log(&self, pod: &Pod, lines: i64) -> Step<&'a str> {
        let pod = pod.metadata.name.clone().unwrap_or_default();
        let log = self.observed.answers.logs.get(&pod).map(String::as_str);
        log.map_or_else(|| ask(Question::Log { pod, lines }), Ok)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_looks_at_a_placed_pod_become_fewer_and_end() {
        let (observed, settings) = (Observed::default(), Settings::default());
        let pause = |node: Option<&str>, second| {
            let pod = json!({"metadata": {}, "spec": {"containers": [], "nodeName": node}});
            let mut pass = Pass::new(&observed, &settings, Timestamp::from_second(second).unwrap());
            pass.look_briskly(&[&json::from_value(&pod).unwrap()], Some(&Time(Timestamp::UNIX_EPOCH)));
            pass.plan.again.map(|pause| pause.as_millis())
        };
        assert_eq!([3, 4, 9, 10].map(|second| pause(Some("node"), second)), [Some(100), Some(250), Some(250), None]);
        assert_eq!(pause(None, 0), None);
    }
}
