//! What holds once the faults have stopped: all comes to rest, as wished or where it began.

use std::collections::BTreeSet;

use bko_apps_core::api::{AppPhase, Reason, Release, ReleasePhase, annotation, label};
use bko_apps_core::attempt::{self, ReleaseSettings};
use bko_apps_core::edge::SleepState;
use bko_apps_core::project;
use bko_simulation::{Kind, leap, require, violate};

use crate::apps::addons::is_bound;
use crate::apps::check::release_of;
use crate::apps::data::is_temporary;
use crate::apps::kubelet::{PodState, data};
use crate::apps::registry::Flavour;
use crate::apps::user::Request;
use crate::apps::world::{HASTE, State, World, second};

/// Longer than a paused controller, a lagging watch, or the pause between two attempts of a pass.
const STILL: i64 = 65 * HASTE;

impl World {
    /// Ends all faults, waits for rest, and checks it.
    pub(crate) async fn rest(&self) {
        let (all, begin) = (0..self.state().projects.len(), second());
        self.state().registry.is_away = false;
        self.state().forge.is_silent = false;
        all.clone().for_each(|at| self.fill_quota(at, false));
        self.end_faults().await;
        let unrest = |state: &State| {
            state
                .unrest_of_forge()
                .or_else(|| state.unrest_of_data())
                .or_else(|| all.clone().find_map(|at| state.unrest(at)))
        };
        let is_still = |state: &State| second() > state.last_write.max(begin) + STILL;
        // A release command has half an hour.
        if !self.within(4000, |state| is_still(state) && unrest(state).is_none()).await {
            return violate(unrest(&self.state()).unwrap_or("it never becomes still".into()));
        }
        let alive = self.state().alive();
        // A resync, a day later. With a backup location, that would rightly start the night's backups.
        if self.state().settings.config.backup.url.is_empty() {
            let writes = self.state().servers.writes;
            leap(86_400_000);
            alive.iter().for_each(|at| self.touch(*at));
            self.wait(10).await;
            require(self.state().servers.writes == writes, "it writes at rest");
        }
        alive.iter().for_each(|at| self.state().check_rest(*at));
    }

    /// One request in a quiet cluster, whatever befalls the controller, makes exactly what it should.
    pub(crate) async fn settle(&self, request: &Request) {
        let count = |state: &State| (state.projects[0].ledger.releases.len(), state.projects[0].ledger.builds.len());
        let before = count(&self.state());
        self.ask(0, request);
        self.within(400, |state| state.unrest(0).is_none()).await;
        self.rest().await;
        let state = self.state();
        let (status, after) = (state.projects[0].status(), count(&state));
        let is_refused = status.rollback.is_some_and(|answer| answer.refusal.is_some());
        let releases = match request {
            Request::Source(Flavour::Root | Flavour::Unbuildable | Flavour::Hangs) | Request::Image(Flavour::Root) => 0,
            Request::Rollback(_) if is_refused => 0,
            Request::Scale(_) | Request::Sleep => 0,
            _ => 1,
        };
        let (made, builds) =
            ((after.0 - before.0, after.1 - before.1), usize::from(matches!(request, Request::Source(_))));
        require(
            made == (releases, builds),
            format_args!("one request makes {made:?} releases and builds: {request:?}"),
        );
        if let (Request::Rollback(Some(to)), false) = (request, is_refused) {
            let latest = state.projects[0].ledger.releases.values().next_back();
            let holds = latest.is_some_and(|it| it.reason == Reason::Rollback && it.rollback_to == Some(*to));
            require(holds, format_args!("a rollback goes elsewhere than to v{to}"));
        }
    }

    /// The App is at rest for this reason, with this release live.
    pub(crate) fn expect(&self, at: usize, reason: &str, live: u32) {
        let status = self.state().projects[at].status();
        let found = (status.conditions.first().map_or("", |ready| &ready.reason), status.live_release.unwrap_or(0));
        require(found == (reason, live), format_args!("it ends otherwise: want {reason} and v{live}, found {found:?}"));
    }
}

impl State {
    pub(crate) fn unrest(&self, at: usize) -> Option<String> {
        if !self.projects[at].is_alive() {
            return self.projects[at].is_leaving().then(|| "a namespace never goes".into());
        }
        let (project, status) = (&self.projects[at], self.projects[at].status());
        let metadata = &project.app().metadata;
        let request = metadata.annotations.as_ref().and_then(|annotations| annotations.get(annotation::REQUEST));
        let reason = status.conditions.first().map_or("", |ready| &ready.reason);
        if let Some(build) = project.builds().find(|build| !build.phase().has_ended()) {
            return Some(format!("a build never ends: b{}", build.spec.number));
        }
        if let Some(release) =
            project.objects.all::<Release>(Kind::Release).find(|release| release.phase().is_under_way())
        {
            return Some(format!("a release never ends: v{}", release.spec.number));
        }
        let mut jobs = project.objects.list(Kind::Job).filter(|job| !is_temporary(job));
        if let Some(job) = jobs.find(|job| job.value["status"]["conditions"].is_null()) {
            return Some(format!("a Job never ends: {}", job.name()));
        }
        if project.objects.list(Kind::Job).any(|job| job.value["metadata"]["ownerReferences"][0]["kind"] == "App") {
            return Some("a standby stays".into());
        }
        if let Some(unrest) = project.unrest_of_addons() {
            return Some(unrest);
        }
        if !self.edge.held.is_empty() {
            return Some("a held request is never answered".into());
        }
        if status.observed_request.as_ref() != request || status.observed_generation != metadata.generation {
            return Some("a request is never answered".into());
        }
        if !matches!(status.phase, Some(AppPhase::Running | AppPhase::Sleeping | AppPhase::Failed))
            && reason != "NoSource"
        {
            return Some(format!("the App never comes to rest: {reason}"));
        }
        let is_starting = |pod: &&crate::apps::kubelet::Pod| {
            pod.due.is_some() && (pod.env.is_some() || pod.state == PodState::Waiting("ContainerCreating"))
        };
        project.pods.iter().find(is_starting).map(|pod| format!("pods never come to rest: {}", pod.name))
    }

    fn check_rest(&self, at: usize) {
        let (project, status) = (&self.projects[at], self.projects[at].status());
        let is_live = |release: &&Release| release.phase() == ReleasePhase::Live;
        let live = project.objects.all::<Release>(Kind::Release).find(is_live).map(|release| release.spec.clone());
        let number = live.as_ref().map(|live| live.number);
        let reason = status.conditions.first().map_or("", |ready| &ready.reason);
        let deployments: Vec<_> = project.objects.list(Kind::Deployment).cloned().collect();
        let running: BTreeSet<_> = deployments.iter().map(|it| (it.name().to_owned(), release_of(&it.value))).collect();
        let processes = live.iter().flat_map(|live| live.processes.keys().map(|process| (process, live.number)));
        let processes = processes.filter(|(process, _)| *process != "release");
        let wanted: BTreeSet<_> =
            processes.map(|(process, number)| (project::workload(project.name, process), number)).collect();
        let pods = || project.pods.iter().filter(|pod| pod.owner.kind == Kind::Deployment);
        let all_serve = pods().all(|pod| pod.state == PodState::Ready && Some(release_of(&pod.owner.value)) == number);
        let replicas = project.app().spec.processes.get("web").and_then(|web| web.replicas).unwrap_or(1);
        let replicas = if self.sleep(at) == Some(SleepState::Asleep) { 0 } else { replicas };
        let is_scaled = pods().filter(|pod| pod.label(label::PROCESS) == "web").count() == replicas as usize;
        let config =
            project.objects.get(Kind::Secret, &project::config_secret(project.name)).map(|it| data(it.typed()));
        let env = live.as_ref().and_then(|live| project.ledger.environments.get(&live.env_hash));
        let is_configured =
            env.is_none_or(|env| env.iter().filter(|(name, _)| !is_bound(name)).eq(&config.unwrap_or_default()));
        let has_secret =
            live.as_ref().is_some_and(|live| project.objects.get(Kind::Secret, &live.env_secret).is_some());
        let is_latest = number == project.ledger.releases.keys().next_back().copied();

        require(number == status.live_release, "the App and its Releases disagree on what is live");
        if live.is_none() {
            return;
        }
        self.check_edge_at_rest(at);
        let release = |number: Option<u32>| {
            project.objects.all::<Release>(Kind::Release).find(|it| Some(it.spec.number) == number)
        };
        // A deploy that waits for consent to root keeps its settings.
        if let Some((live, base)) = release(number).zip(release(status.base_release()))
            && ReleaseSettings::recorded(live).is_some()
            && reason != "RootImage"
        {
            require(!attempt::is_pending(&live.spec, &base.spec), "a failed change stays pending");
        }
        require(running == wanted, format_args!("it does not end on the live release: {running:?}"));
        if has_secret {
            require(all_serve && is_scaled, "the pods are not those of the live release");
        } else {
            require(status.phase == Some(AppPhase::Failed), format_args!("a lost Secret is not told: {reason}"));
        }
        if matches!(status.phase, Some(AppPhase::Running | AppPhase::Sleeping)) {
            require(is_latest, "it is Running, but not the latest release");
            require(is_configured, "it is Running, but not with its config vars");
        }
    }
}
