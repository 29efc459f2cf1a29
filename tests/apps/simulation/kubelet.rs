//! Pods and their kubelet. What a pod does follows from its image, and from the environment that it started with.

use std::collections::BTreeMap;
use std::rc::Rc;

use bko_apps_core::api::{Build, BuildFailure, label};
use bko_apps_core::job::{ORDER, Order, Report};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use crate::registry::Flavour;
use crate::store::{Object, items, text};
use crate::world::{World, time};

/// Seconds from the success of a container until its pod and its Job tell of it.
const TEARDOWN: i64 = 4;

pub(crate) type Env = BTreeMap<String, String>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum State {
    /// With the kubelet's reason.
    Waiting(&'static str),
    Unready,
    Ready,
    Crashing,
    /// With its exit code and its termination message.
    Exited(i32, String),
}

pub(crate) struct Pod {
    pub(crate) name: String,
    /// The Deployment or Job, in the version that it was made of.
    pub(crate) owner: Rc<Object>,
    pub(crate) state: State,
    /// What it read from its Secrets, once it has started.
    pub(crate) env: Option<Env>,
    /// What it builds, once it knows.
    pub(crate) order: Option<Order>,
    /// The report of a build that has succeeded. Its log has it before the kubelet does.
    pub(crate) printed: Option<String>,
    /// When its state changes next.
    pub(crate) due: Option<i64>,
    pub(crate) created: i64,
    restarts: u32,
}

impl Pod {
    pub(crate) fn template(&self) -> &Value {
        &self.owner.value["spec"]["template"]
    }

    pub(crate) fn container(&self) -> &Value {
        &self.template()["spec"]["containers"][0]
    }

    pub(crate) fn label(&self, name: &str) -> &str {
        self.template()["metadata"]["labels"][name].as_str().unwrap_or_default()
    }

    pub(crate) fn is_build(&self) -> bool {
        !self.label(label::BUILD).is_empty() && self.label(label::PROCESS).is_empty()
    }

    pub(crate) fn has_exited(&self) -> bool {
        matches!(self.state, State::Exited(..))
    }

    /// As the API server shows it.
    pub(crate) fn object(&self) -> k8s_openapi::api::core::v1::Pod {
        let (phase, state) = match &self.state {
            State::Waiting(reason) => ("Pending", json!({"waiting": {"reason": reason, "message": reason}})),
            State::Unready | State::Ready => ("Running", json!({"running": {}})),
            State::Crashing => ("Running", json!({"waiting": {"reason": "CrashLoopBackOff"}})),
            State::Exited(code, message) => (
                if self.due.is_some() {
                    "Running"
                } else if *code == 0 {
                    "Succeeded"
                } else {
                    "Failed"
                },
                json!({"terminated": {"exitCode": code, "message": message}}),
            ),
        };
        let (ready, owner) = (self.state == State::Ready, &self.owner);
        let last = if self.restarts > 0 { json!({"terminated": {"exitCode": 1}}) } else { json!({}) };
        let kind = if owner.value["kind"] == "Job" { "Job" } else { "ReplicaSet" };
        let pod = json!({
            "metadata": {
                "name": self.name, "labels": self.template()["metadata"]["labels"],
                "creationTimestamp": time(self.created).to_string(),
                "ownerReferences": [{"apiVersion": owner.value["apiVersion"], "kind": kind, "name": owner.name(), "uid": owner.uid()}],
            },
            "status": {
                "phase": phase,
                "conditions": [{"type": "Ready", "status": if ready { "True" } else { "False" }}],
                "containerStatuses": [{
                    "name": self.container()["name"], "image": "", "imageID": "", "ready": ready,
                    "restartCount": self.restarts, "state": state, "lastState": last,
                }],
            },
        });
        serde_json::from_value(pod).unwrap()
    }
}

pub(crate) fn data(secret: &Secret) -> Env {
    secret.data.iter().flatten().map(|(name, value)| (name.clone(), String::from_utf8_lossy(&value.0).into())).collect()
}

impl World {
    pub(crate) fn add_pod(&mut self, at: usize, owner: Rc<Object>) {
        let name = format!("{}-{}", owner.name(), self.fresh());
        let (due, state) = (Some(self.now + self.rng.i64(1..4)), State::Waiting("ContainerCreating"));
        self.projects[at].pods.push(Pod {
            name,
            owner,
            state,
            env: None,
            order: None,
            printed: None,
            due,
            created: self.now,
            restarts: 0,
        });
    }

    pub(crate) fn run_kubelet(&mut self, at: usize) {
        for index in 0..self.projects[at].pods.len() {
            let pod = &self.projects[at].pods[index];
            if pod.due.is_none_or(|due| due > self.now) {
                continue;
            }
            let (state, after) = if pod.env.is_none() { self.start(at, index) } else { self.go_on(at, index) };
            let pod = &mut self.projects[at].pods[index];
            let after = if matches!(state, State::Exited(0, _)) && !pod.has_exited() { Some(TEARDOWN) } else { after };
            pod.restarts += 3 * u32::from(state == State::Crashing);
            pod.due = after.map(|after| self.now + after);
            if pod.state != state {
                let line = format!("pod {} is {state:?}", pod.name);
                pod.state = state;
                self.note(at, || line);
            }
        }
    }

    fn start(&mut self, at: usize, index: usize) -> (State, Option<i64>) {
        let (project, mut env) = (&self.projects[at], Env::new());
        let pod = &project.pods[index];
        let image = text(pod.container(), "/image");
        if !pod.is_build() && (!self.registry.has(image) || Flavour::of(image) == Flavour::Unpullable) {
            return (State::Waiting("ImagePullBackOff"), Some(60));
        }
        for source in items(&pod.container()["envFrom"]) {
            match project.store.get("Secret", text(source, "/secretRef/name")) {
                Some(secret) => env.extend(data(secret.typed())),
                None => return (State::Waiting("CreateContainerConfigError"), Some(20)),
            }
        }
        let is_build = pod.is_build();
        self.projects[at].pods[index].env = Some(env);
        if is_build {
            return self.begin_build(at, index);
        }
        self.check_start(at, index);
        (State::Unready, Some(self.rng.i64(1..8)))
    }

    /// A standby asks for the order of its Build, and now and then gives up.
    fn begin_build(&mut self, at: usize, index: usize) -> (State, Option<i64>) {
        let (project, pod) = (&self.projects[at], &self.projects[at].pods[index]);
        let given = items(&pod.container()["env"]).iter().find(|variable| variable["name"] == ORDER);
        let order = given.map(|order| text(order, "/value").to_owned());
        let asked = || project.store.get("Build", pod.owner.name())?.typed::<Build>().status.clone()?.order;
        let (is_standby, order) = (order.is_none(), order.or_else(asked));
        if is_standby && self.rng.u8(..if order.is_some() { 5 } else { 50 }) == 0 {
            return (State::Exited(0, String::new()), None);
        }
        let Some(order) = order else { return (State::Ready, Some(10)) };
        if is_standby {
            self.reach("a build takes a standby");
        }
        self.projects[at].pods[index].order = Some(serde_json::from_str(&order).unwrap());
        self.check_start(at, index);
        (State::Unready, Some(self.rng.i64(10..40)))
    }

    fn go_on(&mut self, at: usize, index: usize) -> (State, Option<i64>) {
        let pod = &self.projects[at].pods[index];
        if pod.has_exited() {
            return (pod.state.clone(), None);
        }
        if pod.is_build() {
            let Some(order) = pod.order.clone() else { return self.begin_build(at, index) };
            if let Some(report) = &pod.printed {
                let build = self.projects[at].store.get("Build", pod.owner.name());
                let state = State::Exited(0, report.clone());
                if build.is_some_and(|build| build.value["status"]["phase"] == "Succeeded") {
                    self.reach("a build succeeds before its container ends");
                }
                return (state, None);
            }
            let state = self.build(&order);
            let State::Exited(0, report) = state else { return (state, None) };
            self.projects[at].pods[index].printed = Some(report);
            return (State::Unready, Some(self.rng.i64(1..8)));
        }
        let flavour = Flavour::of(text(pod.container(), "/image"));
        let mode = pod.env.as_ref().and_then(|env| env.get("MODE")).map(String::as_str);
        let state = match (pod.label(label::PROCESS), flavour, mode) {
            ("release", Flavour::Unmigratable, _) | ("release", _, Some("unmigratable")) => {
                State::Exited(1, String::new())
            }
            ("release", ..) => {
                let number = pod.label(label::RELEASE).parse().unwrap();
                self.projects[at].ledger.migrated.insert(number);
                State::Exited(0, String::new())
            }
            ("worker", Flavour::WorkerCrashes, _) | ("web", _, Some("crash")) => State::Crashing,
            ("web", Flavour::NeverReady, _) => State::Unready,
            _ => State::Ready,
        };
        (state, None)
    }

    fn build(&mut self, order: &Order) -> State {
        let report = match Flavour::of(&order.source.blob.as_ref().unwrap().sha256) {
            Flavour::Hangs => return State::Unready,
            Flavour::Unbuildable => {
                let failure =
                    BuildFailure { reason: "BuildFailed".into(), cause: "exit 1".into(), ..Default::default() };
                Report { failure: Some(failure), ..Report::default() }
            }
            flavour => Report { digest: Some(self.push(&order.image, flavour)), ..Report::default() },
        };
        State::Exited(report.failure.is_some().into(), serde_json::to_string(&report).unwrap())
    }
}
