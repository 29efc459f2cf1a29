//! The invariants that hold after every step, whatever the faults.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::api::{App, Build, BuildPhase, Reason, Release, ReleasePhase, ReleaseSpec, annotation, label};
use bko_apps_core::project;
use bko_simulation::{Kind, reach, require, say, violate};
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use crate::apps::addons::{AddonLedger, is_bound};
use crate::apps::kubelet::{Env, data};
use crate::apps::objects::Object;
use crate::apps::registry::Flavour::{self, NeverReady, Root, Unpullable, WorkerCrashes};
use crate::apps::world::State;

/// What has ever happened in a project. The cluster forgets, and this does not.
#[derive(Default)]
pub(crate) struct Ledger {
    pub(crate) releases: BTreeMap<u32, ReleaseSpec>,
    /// The environment of each `envHash`, as it was first seen.
    pub(crate) environments: BTreeMap<String, Env>,
    /// The releases whose command has started, and those whose command has succeeded.
    started: BTreeSet<u32>,
    pub(crate) migrated: BTreeSet<u32>,
    pub(crate) builds: BTreeSet<u32>,
    pub(crate) addons: AddonLedger,
    /// Whether it is a preview, and a controller may have learned that it is not wanted.
    pub(crate) may_go: bool,
}

pub(crate) fn release_of(workload: &Value) -> u32 {
    workload["spec"]["template"]["metadata"]["labels"][label::RELEASE].as_str().unwrap().parse().unwrap()
}

pub(crate) fn is_running(build: &Build) -> bool {
    build.phase() != BuildPhase::Queued && !build.phase().has_ended()
}

/// The `envHash` of an environment that consists of config vars and the variables of bindings.
fn hash(key: &[u8], id: &str, env: &Env) -> String {
    let values: BTreeMap<_, _> = env.iter().map(|(name, value)| (name, ByteString(value.clone().into()))).collect();
    let content = json!([values, Vec::from_iter(env.keys().filter(|name| !is_bound(name)))]);
    project::keyed(key, &format!("environment {id} {content}"))[..32].into()
}

fn epoch(workload: &Object) -> u32 {
    workload.value["metadata"]["annotations"][annotation::EPOCH].as_str().unwrap().parse().unwrap()
}

impl State {
    pub(crate) fn check_change(&mut self, at: usize, kind: Kind, old: Option<&Object>, new: Option<&Object>) {
        match (kind, new) {
            (Kind::App, Some(new)) => self.check_app(at, old.map(Object::typed), new.typed()),
            (Kind::Release, Some(new)) => self.check_release(at, old.map(Object::typed), new.typed()),
            (Kind::Build, new) => self.check_build(at, old.map(Object::typed), new.map(Object::typed)),
            (Kind::Deployment, Some(new)) => self.check_workload(at, old, new),
            (Kind::Release, None) => reach("a release is pruned"),
            _ => {}
        }
    }

    fn check_app(&mut self, at: usize, old: Option<&App>, new: &App) {
        let baseline = |app: &App| app.metadata.annotations.as_ref()?.get("shpyrd.io/baseline").cloned();
        if let Some(old) = old.filter(|old| baseline(old) != baseline(new)) {
            let rest = |App { spec, .. }: &App| {
                (spec.processes.get("web").and_then(|web| web.replicas), spec.access, spec.domains.clone())
            };
            require(rest(old) == rest(new), "a return of the settings changes what is no part of a release");
        }
        let (Some(old), Some(new)) = (old.and_then(|app| app.status.as_ref()), &new.status) else { return };
        let holds = new.epoch >= old.epoch + u32::from(new.target_release != old.target_release);
        require(holds, "the App's epoch falls, or stays with a new target");
        require(new.live_release >= old.live_release, "an older release becomes live");
        new.conditions.iter().for_each(|ready| reach(format!("App: {}", ready.reason)));
        if new.rollback.as_ref().is_some_and(|answer| answer.refusal.is_some()) {
            reach("a rollback is refused");
        }
        if old.rolling_since.is_some() && new.latest_release > old.latest_release {
            reach("a release cancels one that rolls");
        }
        if let Some(live) = new.live_release.filter(|_| new.live_release != old.live_release) {
            let broken = self.cannot_run(at, live);
            require(!broken, format_args!("a release that cannot run becomes live: v{live}"));
        }
    }

    /// Whether a process of a release has instances, and none could ever be ready.
    fn cannot_run(&self, at: usize, number: u32) -> bool {
        let ledger = &self.projects[at].ledger;
        let Some(release) = ledger.releases.get(&number) else { return true };
        let secret = self.projects[at].objects.get(Kind::Secret, &release.env_secret);
        let crashes = secret.is_some_and(|secret| data(secret.typed()).get("MODE").is_some_and(|mode| mode == "crash"));
        crashes || matches!(Flavour::of(&release.app_image().reference), NeverReady | Root | Unpullable | WorkerCrashes)
    }

    fn check_release(&mut self, at: usize, old: Option<&Release>, new: &Release) {
        let (project, spec, number) = (&mut self.projects[at], &new.spec, new.spec.number);
        let live = project
            .objects
            .all::<Release>(Kind::Release)
            .filter(|release| release.phase() == ReleasePhase::Live)
            .count();
        require(live <= 1, "two releases are Live");
        reach(format!("Release: {:?}", new.phase()));
        if old.is_some() {
            return;
        }
        let releases = &mut self.projects[at].ledger.releases;
        let is_reused = releases.insert(number, spec.clone()).is_some();
        let content = |spec: &ReleaseSpec| {
            (Vec::from_iter(spec.images().into_iter().cloned()), spec.processes.clone(), spec.bindings.clone())
        };
        // A rollback has today's credentials, and an add-on that was made again has others.
        let credentials = |spec: &ReleaseSpec| spec.basis.bindings.split_once('/').map(|(_, hash)| hash.to_owned());
        let is_exact = spec.rollback_to.and_then(|to| releases.get(&to)).is_some_and(|old| {
            content(old) == content(spec) && (old.env_hash == spec.env_hash || credentials(old) != credentials(spec))
        });
        require(!is_reused, format_args!("a release number is used again: v{number}"));
        require(is_exact || spec.reason != Reason::Rollback, format_args!("a rollback has other content: v{number}"));
        reach(format!("a release for {:?}", spec.reason));
    }

    fn check_build(&mut self, at: usize, old: Option<&Build>, new: Option<&Build>) {
        match (old, new) {
            (Some(old), None) => {
                require(old.phase().has_ended(), format_args!("a build vanishes: b{}", old.spec.number));
                reach("a build is pruned");
            }
            (Some(old), Some(new)) => {
                let holds = !old.phase().has_ended() || old.phase() == new.phase();
                require(holds, format_args!("a build ends twice: b{}", old.spec.number));
                reach(format!("Build: {:?}", new.phase()));
                let mut others = self.projects.iter().enumerate().filter(|(other, _)| *other != at);
                if new.phase() == BuildPhase::Queued && others.any(|(_, other)| other.builds().any(is_running)) {
                    reach("a build waits for another project's");
                }
                if let Some(failure) = new.status.as_ref().and_then(|status| status.failure.as_ref()) {
                    say("", format_args!("b{} has failed: {}", new.spec.number, failure.cause));
                }
            }
            (None, new) => self.projects[at].ledger.builds.extend(new.map(|new| new.spec.number)),
        }
    }

    fn check_workload(&mut self, at: usize, old: Option<&Object>, new: &Object) {
        let holds = old.is_none_or(|old| epoch(old) <= epoch(new));
        require(holds, format_args!("a workload's epoch falls: {}", new.name()));
        let (ledger, number) = (&self.projects[at].ledger, release_of(&new.value));
        let Some(release) = ledger.releases.get(&number) else {
            return violate(format_args!("a workload is made of no release: {}", new.name()));
        };
        let holds = !release.processes.contains_key("release") || ledger.migrated.contains(&number);
        require(holds, format_args!("a release rolls before its command has succeeded: v{number}"));
    }

    /// What is live or rolls is kept, and so is its image.
    pub(crate) fn check_images(&mut self, at: usize) {
        let project = &self.projects[at];
        let Some(status) = &project.app().status else { return };
        for number in [status.live_release, status.target_release].into_iter().flatten() {
            let project = &self.projects[at];
            let release = project.objects.get(Kind::Release, &project::release(project.name, number));
            let holds = release
                .is_some_and(|release| self.registry.has(&release.typed::<Release>().spec.app_image().reference));
            require(holds, format_args!("what is live or rolls is not kept: v{number}"));
        }
    }

    /// A pod has just read its environment.
    pub(crate) fn check_start(&mut self, at: usize, index: usize) {
        let project = &mut self.projects[at];
        let pod = &project.pods[index];
        if pod.is_build() {
            // The pod of a build that was ended needs a moment to go.
            let is_wanted = |name| {
                project.objects.get(Kind::Build, name).is_some_and(|it| !it.typed::<Build>().phase().has_ended())
            };
            let started = project.pods.iter().filter(|pod| pod.order.is_some() && !pod.has_exited());
            let runs = started.filter(|pod| is_wanted(pod.owner.name())).count();
            return require(runs <= 1, "two builds of a project run");
        }
        let (name, process, number) = (pod.name.clone(), pod.label(label::PROCESS), release_of(&pod.owner.value));
        let runs_again = process == "release" && !project.ledger.started.insert(number);
        let id = project::id(project.app());
        let is_released = project.ledger.releases.get(&number).is_some_and(|release| {
            let (container, env) = (pod.container(), pod.env.as_ref().unwrap());
            container["image"] == release.app_image().reference
                && release.processes.get(process).is_some_and(|process| container["command"] == json!(process.command))
                && release.env_hash == hash(&self.settings.key, &id, env)
                && project.ledger.environments.entry(release.env_hash.clone()).or_insert_with(|| env.clone()) == env
        });
        let config = project.objects.get(Kind::Secret, &project::config_secret(project.name));
        let is_behind =
            config.is_some_and(|config| data(config.typed()).get("A") != pod.env.as_ref().unwrap().get("A"));
        require(is_released, format_args!("a pod has an unreleased value: {name}"));
        require(!runs_again, format_args!("a release command runs twice: v{number}"));
        if is_behind {
            reach("a pod starts with older values than the config vars");
        }
    }
}
