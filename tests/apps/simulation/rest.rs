//! What holds once the faults have stopped: all comes to rest, as wished or where it began.

use std::collections::BTreeSet;

use bko_apps_core::api::{AppPhase, Build, Reason, Release, ReleasePhase, annotation, label};
use bko_apps_core::project;

use crate::check::release_of;
use crate::kubelet::{State, data};
use crate::registry::Flavour;
use crate::user::Request;
use crate::world::{Faults, World};

impl World {
    /// Ends all faults, waits for rest, and checks it.
    pub(crate) fn rest(&mut self) {
        (self.faults, self.registry.is_away) = (Faults::default(), false);
        for at in 0..self.projects.len() {
            if self.projects[at].is_full {
                self.fill_quota(at, false);
            }
        }
        self.thaw();
        // A release command has half an hour.
        self.until(4000, |world| world.is_quiet() && (0..world.projects.len()).all(|at| world.unrest(at).is_none()));
        for at in 0..self.projects.len() {
            if let Some(unrest) = self.unrest(at) {
                self.violate(at, unrest);
            }
        }
        if self.projects.iter().flat_map(|project| &project.pods).any(|pod| matches!(pod.state, State::Waiting(_))) {
            // The status tells of a pod that cannot start only when its patience is over.
            self.wait(90);
            self.until(10, Self::is_quiet);
        }
        // A resync, a day later.
        let writes = self.writes;
        self.now += 86_400;
        self.workers.iter_mut().for_each(|worker| worker.wake(self.now));
        self.until(10, |world| world.is_quiet() || world.writes > writes);
        self.ensure(0, self.writes == writes, || "it writes at rest".into());
        (0..self.projects.len()).for_each(|at| self.check_rest(at));
    }

    fn is_quiet(&self) -> bool {
        self.workers.iter().all(|worker| worker.is_idle())
            && self.projects.iter().all(|project| project.stirred.is_none())
    }

    fn unrest(&self, at: usize) -> Option<String> {
        let (project, status) = (&self.projects[at], self.projects[at].status());
        let metadata = &project.app().metadata;
        let request = metadata.annotations.as_ref().and_then(|annotations| annotations.get(annotation::REQUEST));
        let reason = status.conditions.first().map_or("", |ready| &ready.reason);
        if let Some(build) = project.store.all::<Build>("Build").find(|build| !build.phase().has_ended()) {
            return Some(format!("a build never ends: b{}", build.spec.number));
        }
        if let Some(release) = project.store.all::<Release>("Release").find(|release| release.phase().is_under_way()) {
            return Some(format!("a release never ends: v{}", release.spec.number));
        }
        if let Some(job) = project.store.list("Job").find(|job| job.value["status"]["conditions"].is_null()) {
            return Some(format!("a Job never ends: {}", job.name()));
        }
        if project.store.list("Job").any(|job| job.value["metadata"]["ownerReferences"][0]["kind"] == "App") {
            return Some("a standby stays".into());
        }
        if status.observed_request.as_ref() != request || status.observed_generation != metadata.generation {
            return Some("a request is never answered".into());
        }
        if !matches!(status.phase, Some(AppPhase::Running | AppPhase::Failed)) && reason != "NoSource" {
            return Some(format!("the App never comes to rest: {reason}"));
        }
        let is_starting = |pod: &&crate::kubelet::Pod| {
            pod.due.is_some() && (pod.env.is_some() || pod.state == State::Waiting("ContainerCreating"))
        };
        project.pods.iter().find(is_starting).map(|pod| format!("pods never come to rest: {}", pod.name))
    }

    fn check_rest(&mut self, at: usize) {
        let (project, status) = (&self.projects[at], self.projects[at].status());
        let is_live = |release: &&Release| release.phase() == ReleasePhase::Live;
        let live = project.store.all::<Release>("Release").find(is_live).map(|release| release.spec.clone());
        let number = live.as_ref().map(|live| live.number);
        let reason = status.conditions.first().map_or("", |ready| &ready.reason);
        let deployments: Vec<_> = project.store.list("Deployment").cloned().collect();
        let running: BTreeSet<_> = deployments.iter().map(|it| (it.name().to_owned(), release_of(&it.value))).collect();
        let processes = live.iter().flat_map(|live| live.processes.keys().map(|process| (process, live.number)));
        let processes = processes.filter(|(process, _)| *process != "release");
        let wanted: BTreeSet<_> =
            processes.map(|(process, number)| (project::workload(project.name, process), number)).collect();
        let pods = || project.pods.iter().filter(|pod| pod.owner.value["kind"] == "Deployment");
        let all_serve = pods().all(|pod| pod.state == State::Ready && Some(release_of(&pod.owner.value)) == number);
        let replicas = project.app().spec.processes.get("web").and_then(|web| web.replicas).unwrap_or(1);
        let is_scaled = pods().filter(|pod| pod.label(label::PROCESS) == "web").count() == replicas as usize;
        let config = project.store.get("Secret", &project::config_secret(project.name)).map(|it| data(it.typed()));
        let env = live.as_ref().and_then(|live| project.ledger.environments.get(&live.env_hash));
        let is_configured = env.is_none_or(|env| *env == config.unwrap_or_default());
        let has_secret = live.as_ref().is_some_and(|live| project.store.get("Secret", &live.env_secret).is_some());
        let is_latest = number == project.ledger.releases.keys().next_back().copied();

        self.ensure(at, number == status.live_release, || "the App and its Releases disagree on what is live".into());
        if live.is_none() {
            return;
        }
        self.ensure(at, running == wanted, || format!("it does not end on the live release: {running:?}"));
        if has_secret {
            self.ensure(at, all_serve && is_scaled, || "the pods are not those of the live release".into());
        } else {
            self.ensure(at, status.phase == Some(AppPhase::Failed), || format!("a lost Secret is not told: {reason}"));
        }
        if status.phase == Some(AppPhase::Running) {
            self.ensure(at, is_latest, || "it is Running, but not the latest release".into());
            self.ensure(at, is_configured, || "it is Running, but not with its config vars".into());
        }
    }

    /// One request in a quiet cluster, with only faults of the controller, makes exactly what it should.
    pub(crate) fn ask_in_quiet(&mut self, at: usize, request: &Request, faults: Faults) {
        let count = |world: &Self| (world.projects[at].ledger.releases.len(), world.projects[at].ledger.builds.len());
        let before = count(self);
        self.faults = faults;
        self.ask(at, request);
        self.until(400, |world| world.unrest(at).is_none());
        self.rest();
        let (status, after) = (self.projects[at].status(), count(self));
        let is_refused = status.rollback.is_some_and(|answer| answer.refusal.is_some());
        let releases = match request {
            Request::Source(Flavour::Root | Flavour::Unbuildable | Flavour::Hangs) | Request::Image(Flavour::Root) => 0,
            Request::Rollback(_) if is_refused => 0,
            Request::Scale(_) => 0,
            _ => 1,
        };
        let (made, builds) =
            ((after.0 - before.0, after.1 - before.1), usize::from(matches!(request, Request::Source(_))));
        self.ensure(at, made == (releases, builds), || {
            format!("one request makes {made:?} releases and builds: {request:?}")
        });
        if let (Request::Rollback(Some(to)), false) = (request, is_refused) {
            let latest = self.projects[at].ledger.releases.values().next_back();
            let holds = latest.is_some_and(|it| it.reason == Reason::Rollback && it.rollback_to == Some(*to));
            self.ensure(at, holds, || format!("a rollback goes elsewhere than to v{to}"));
        }
    }

    /// The App is at rest for this reason, with this release live.
    pub(crate) fn expect(&mut self, at: usize, reason: &str, live: u32) {
        let status = self.projects[at].status();
        let found = (status.conditions.first().map_or("", |ready| &ready.reason), status.live_release.unwrap_or(0));
        self.ensure(at, found == (reason, live), || {
            format!("it ends otherwise: want {reason} and v{live}, found {found:?}")
        });
    }
}
