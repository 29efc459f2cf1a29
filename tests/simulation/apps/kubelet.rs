//! Pods and their kubelet. What a pod does follows from its image, and from the environment that it started with.

use std::collections::BTreeMap;
use std::sync::Arc;

use bko_apps_core::api::{Build, BuildFailure, label};
use bko_apps_core::job::{ORDER, Order, Report};
use bko_simulation::{Kind, items, now, reach, say, text};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use crate::apps::objects::Object;
use crate::apps::registry::Flavour;
use crate::apps::world::{State, second};

/// Seconds from the success of a container until its pod and its Job tell of it.
const TEARDOWN: i64 = 4;

pub(crate) type Env = BTreeMap<String, String>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PodState {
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
    pub(crate) owner: Arc<Object>,
    pub(crate) state: PodState,
    /// What it read from its Secrets, once it has started.
    pub(crate) env: Option<Env>,
    /// What it builds, once it knows.
    pub(crate) order: Option<Order>,
    /// The report of a build that has succeeded. Its log has it before the kubelet does.
    pub(crate) printed: Option<String>,
    /// When its state changes next.
    pub(crate) due: Option<i64>,
    created: String,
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
        matches!(self.state, PodState::Exited(..))
    }

    /// As the API server shows it.
    pub(crate) fn object(&self) -> Value {
        let (phase, state) = match &self.state {
            PodState::Waiting(reason) => ("Pending", json!({"waiting": {"reason": reason, "message": reason}})),
            PodState::Unready | PodState::Ready => ("Running", json!({"running": {}})),
            PodState::Crashing => ("Running", json!({"waiting": {"reason": "CrashLoopBackOff"}})),
            PodState::Exited(code, message) => (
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
        let (ready, owner) = (self.state == PodState::Ready, &self.owner);
        let last = if self.restarts > 0 { json!({"terminated": {"exitCode": 1}}) } else { json!({}) };
        let kind = if owner.kind == Kind::Job { "Job" } else { "ReplicaSet" };
        json!({
            "metadata": {
                "name": self.name, "labels": self.template()["metadata"]["labels"],
                "creationTimestamp": self.created,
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
        })
    }
}

pub(crate) fn data(secret: &Secret) -> Env {
    secret.data.iter().flatten().map(|(name, value)| (name.clone(), String::from_utf8_lossy(&value.0).into())).collect()
}

impl State {
    pub(crate) fn add_pod(&mut self, at: usize, owner: Arc<Object>) {
        let name = format!("{}-{}", owner.name(), self.fresh());
        let (due, state) = (Some(second() + fastrand::i64(1..4)), PodState::Waiting("ContainerCreating"));
        self.projects[at].pods.push(Pod {
            name,
            owner,
            state,
            env: None,
            order: None,
            printed: None,
            due,
            created: now(),
            restarts: 0,
        });
    }

    pub(crate) fn run_kubelet(&mut self, at: usize) {
        for index in 0..self.projects[at].pods.len() {
            let pod = &self.projects[at].pods[index];
            if pod.due.is_none_or(|due| due > second()) {
                continue;
            }
            let (state, after) = if pod.env.is_none() { self.start(at, index) } else { self.go_on(at, index) };
            let pod = &mut self.projects[at].pods[index];
            let after =
                if matches!(state, PodState::Exited(0, _)) && !pod.has_exited() { Some(TEARDOWN) } else { after };
            pod.restarts += 3 * u32::from(state == PodState::Crashing);
            pod.due = after.map(|after| second() + after);
            if pod.state != state {
                say("kubelet", format_args!("pod {} is {state:?}", pod.name));
                pod.state = state;
            }
        }
    }

    fn start(&mut self, at: usize, index: usize) -> (PodState, Option<i64>) {
        let (project, mut env) = (&self.projects[at], Env::new());
        let pod = &project.pods[index];
        let image = text(pod.container(), "/image");
        if !pod.is_build() && (!self.registry.has(image) || Flavour::of(image) == Flavour::Unpullable) {
            return (PodState::Waiting("ImagePullBackOff"), Some(60));
        }
        for source in items(&pod.container()["envFrom"]) {
            match project.objects.get(Kind::Secret, text(source, "/secretRef/name")) {
                Some(secret) => env.extend(data(secret.typed())),
                None => return (PodState::Waiting("CreateContainerConfigError"), Some(20)),
            }
        }
        let is_build = pod.is_build();
        self.projects[at].pods[index].env = Some(env);
        if is_build {
            return self.begin_build(at, index);
        }
        self.check_start(at, index);
        self.check_data_use(at, index);
        (PodState::Unready, Some(fastrand::i64(1..8)))
    }

    /// A standby asks for the order of its Build, and now and then gives up.
    fn begin_build(&mut self, at: usize, index: usize) -> (PodState, Option<i64>) {
        let (project, pod) = (&self.projects[at], &self.projects[at].pods[index]);
        let given = items(&pod.container()["env"]).iter().find(|variable| variable["name"] == ORDER);
        let order = given.map(|order| text(order, "/value").to_owned());
        let asked = || project.objects.get(Kind::Build, pod.owner.name())?.typed::<Build>().status.clone()?.order;
        let (is_standby, order) = (order.is_none(), order.or_else(asked));
        if is_standby && fastrand::u8(..if order.is_some() { 5 } else { 50 }) == 0 {
            return (PodState::Exited(0, String::new()), None);
        }
        let Some(order) = order else { return (PodState::Ready, Some(10)) };
        if is_standby {
            reach("a build takes a standby");
        }
        self.projects[at].pods[index].order = Some(serde_json::from_str(&order).unwrap());
        self.check_start(at, index);
        (PodState::Unready, Some(fastrand::i64(10..40)))
    }

    fn go_on(&mut self, at: usize, index: usize) -> (PodState, Option<i64>) {
        let pod = &self.projects[at].pods[index];
        if pod.has_exited() {
            return (pod.state.clone(), None);
        }
        if pod.is_build() {
            let Some(order) = pod.order.clone() else { return self.begin_build(at, index) };
            if let Some(report) = &pod.printed {
                let build = self.projects[at].objects.get(Kind::Build, pod.owner.name());
                let state = PodState::Exited(0, report.clone());
                if build.is_some_and(|build| build.value["status"]["phase"] == "Succeeded") {
                    reach("a build succeeds before its container ends");
                }
                return (state, None);
            }
            let state = self.build(&order);
            let PodState::Exited(0, report) = state else { return (state, None) };
            self.projects[at].pods[index].printed = Some(report);
            return (PodState::Unready, Some(fastrand::i64(1..8)));
        }
        let flavour = Flavour::of(text(pod.container(), "/image"));
        let mode = pod.env.as_ref().and_then(|env| env.get("MODE")).map(String::as_str);
        let state = match (pod.label(label::PROCESS), flavour, mode) {
            ("release", Flavour::Unmigratable, _) | ("release", _, Some("unmigratable")) => {
                PodState::Exited(1, String::new())
            }
            ("release", ..) => {
                let number = pod.label(label::RELEASE).parse().unwrap();
                self.projects[at].ledger.migrated.insert(number);
                PodState::Exited(0, String::new())
            }
            ("worker", Flavour::WorkerCrashes, _) | ("web", _, Some("crash")) => PodState::Crashing,
            ("web", Flavour::NeverReady, _) => PodState::Unready,
            _ => PodState::Ready,
        };
        (state, None)
    }

    fn build(&mut self, order: &Order) -> PodState {
        let hash = order.source.blob.as_ref().map(|blob| &blob.sha256).or(order.revision.as_ref());
        let report = match Flavour::of(hash.unwrap()) {
            Flavour::Hangs => return PodState::Unready,
            Flavour::Unbuildable => {
                let failure =
                    BuildFailure { reason: "BuildFailed".into(), cause: "exit 1".into(), ..Default::default() };
                Report { failure: Some(failure), ..Report::default() }
            }
            flavour => Report { digest: Some(self.push(&order.image, flavour)), ..Report::default() },
        };
        PodState::Exited(report.failure.is_some().into(), serde_json::to_string(&report).unwrap())
    }
}
