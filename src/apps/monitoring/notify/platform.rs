//! The faults of the platform's own workloads, of the log store and of log drains. Pure.

use bko_apps_core::api::READY;
use bko_apps_core::log_lines::STORE_REFUSES;
use bko_base::condition;
use bko_base::names::COMPONENT_LABEL;
use k8s_openapi::api::apps::v1::DeploymentCondition;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::core::ObjectMeta;
use serde::Deserialize;

use crate::faults::{Seen, project_of};
use crate::sight::{Fault, Sight, Sights};

const LOG_STORE: &str = "log-store";

/// The installer's annotation of a workload that has no pod until it is needed.
const STARTS_ON_FIRST_USE: &str = "bko-install/starts-on-first-use";

/// The key of a workload, and the prefix of the keys that fail with it.
const CONSEQUENCES: [(&str, &str); 6] = [
    ("down/bko-console/control-plane-db", "saves"),
    ("down/bko-console/control-plane-db", "down/bko-console/console"),
    ("down/bko-apps/garage", "bucket/"),
    ("down/bko-apps/logs", LOG_STORE),
    ("down/bko-apps/bko-drains", LOG_STORE),
    ("down/bko-apps-nodes/bko-apps-nodes", "measurement/"),
];

/// Selects the workloads that the installer has made. The warm pool's pods are meant to be preempted.
pub(crate) fn selector() -> String {
    format!("{COMPONENT_LABEL},{COMPONENT_LABEL}!=warm-pool")
}

/// The counts of a Deployment, a StatefulSet or a DaemonSet.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Workload {
    metadata: ObjectMeta,
    spec: WorkloadSpec,
    status: WorkloadStatus,
}

#[derive(Default, Deserialize)]
struct WorkloadSpec {
    replicas: Option<i32>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct WorkloadStatus {
    #[serde(alias = "numberReady")]
    ready_replicas: i32,
    desired_number_scheduled: i32,
    conditions: Vec<DeploymentCondition>,
    current_revision: Option<String>,
    update_revision: Option<String>,
}

impl WorkloadStatus {
    /// Whether a Deployment or a StatefulSet is getting new pods. A DaemonSet's status does not show that reliably.
    fn is_rolling_out(&self) -> bool {
        let progress = self.conditions.iter().find(|it| it.type_ == "Progressing" && it.status == "True");
        progress.is_some_and(|it| it.reason.as_deref() != Some("NewReplicaSetAvailable"))
            || self.current_revision != self.update_revision
    }
}

/// A workload that lacks some pods has a key of its own, so that it does not hide a later outage.
pub(crate) fn workload(Workload { metadata, spec, status }: &Workload) -> [(String, Sight); 2] {
    let [namespace, name] = [&metadata.namespace, &metadata.name].map(|text| text.as_deref().unwrap_or_default());
    let (ready, desired) = (status.ready_replicas, spec.replicas.unwrap_or(status.desired_number_scheduled));
    let fault = |state: &str| Fault {
        kind: "platform",
        title: format!("The platform's workload {name} {state}"),
        detail: format!("{ready} of {desired} pods are ready in the namespace {namespace}"),
        command: "bko-install cluster status".into(),
        ..Fault::default()
    };
    // Only a workload before its first use, and a DaemonSet that selects no node, are meant to have no pod.
    let awaits_use = metadata.annotations.as_ref().is_some_and(|all| all.contains_key(STARTS_ON_FIRST_USE));
    let (down, degraded) = if ready == 0 && (desired > 0 || (spec.replicas.is_some() && !awaits_use)) {
        // An upgrade may end the only pod before the new image is pulled.
        let is_slow = status.is_rolling_out();
        (Sight::Failing(Fault { may_pass: true, is_slow, ..fault("is down") }), Sight::Unsure)
    } else if ready < desired {
        (Sight::Well, Sight::Failing(Fault { is_slow: true, ..fault("is missing some of its pods") }))
    } else {
        (Sight::Well, Sight::Well)
    };
    [(format!("down/{namespace}/{name}"), down), (format!("degraded/{namespace}/{name}"), degraded)]
}

/// Suppresses the faults that follow from a workload that is down.
pub(crate) fn suppress_consequences(sights: &mut Sights) {
    for (cause, prefix) in CONSEQUENCES {
        if matches!(sights.get(cause), Some(Sight::Failing(_))) {
            sights.iter_mut().filter(|(key, _)| key.starts_with(prefix)).for_each(|(_, sight)| *sight = Sight::Unsure);
        }
    }
}

/// A store whose volume is full stays ready, so only the forwarder's report shows that it takes no lines.
pub(crate) fn log_store(report: &ConfigMap) -> (String, Sight) {
    let refuses = report.data.as_ref().is_some_and(|data| data.contains_key(STORE_REFUSES));
    let fault = Fault {
        kind: "platform",
        title: "The log store does not take new lines".into(),
        detail:
            "Lines wait on the nodes, and are lost when their instance is replaced. If the store's volume is full, \
                 raise apps.logs.storageGi"
                .into(),
        command: "kubectl -n bko-apps logs -l app.kubernetes.io/name=bko-drains --tail=100".into(),
        is_slow: true,
        ..Fault::default()
    };
    (LOG_STORE.into(), if refuses { Sight::Failing(fault) } else { Sight::Well })
}

/// A LogDrain without its URL, which may hold a token.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Drain {
    metadata: ObjectMeta,
    status: DrainStatus,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct DrainStatus {
    phase: Option<String>,
    conditions: Vec<Condition>,
}

pub(crate) fn drain(Drain { metadata, status }: &Drain) -> Seen {
    let (app, name) = (project_of(metadata.namespace.as_deref()?)?, metadata.name.as_deref()?);
    let sight = match (status.phase.as_deref(), condition::find(&status.conditions, READY)) {
        (Some("Active"), _) => Sight::Well,
        (Some("Failing"), Some(ready)) => Sight::Failing(Fault {
            kind: "drain",
            app: Some(app.into()),
            title: format!("The log drain {name} of the app {app} is failing"),
            detail: format!("{}: {}", ready.reason, ready.message),
            command: format!("bko-install app drains list --app {app}"),
            is_slow: true,
            ..Fault::default()
        }),
        _ => Sight::Unsure,
    };
    Some((format!("drain/{app}/{name}"), sight))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn judged(name: &str, replicas: Option<i32>, status: Value) -> [(String, Sight); 2] {
        let metadata = json!({"namespace": "bko-console", "name": name});
        let object = json!({"metadata": metadata, "spec": {"replicas": replicas}, "status": status});
        workload(&bko_base::json::from_value(&object).unwrap())
    }

    fn failing(sights: Sights) -> String {
        sights.into_iter().filter(|(_, sight)| matches!(sight, Sight::Failing(_))).map(|(key, _)| key).collect()
    }

    #[test]
    fn a_workload_is_down_or_degraded_by_its_ready_pods() {
        for (replicas, status, want) in [
            (Some(2), json!({"readyReplicas": 2}), ""),
            (Some(2), json!({"readyReplicas": 1}), "degraded/bko-console/a"),
            (Some(2), json!({}), "down/bko-console/a"),
            (Some(0), json!({}), "down/bko-console/a"),
            (None, json!({"desiredNumberScheduled": 1, "numberReady": 1}), ""),
            (None, json!({"desiredNumberScheduled": 1, "numberReady": 0}), "down/bko-console/a"),
            (None, json!({}), ""),
        ] {
            assert_eq!(failing(judged("a", replicas, status).into()), want);
        }
    }

    #[test]
    fn a_workload_that_awaits_its_first_use_is_down_only_once_it_is_started() {
        for (replicas, want) in [(0, ""), (1, "down/bko-apps/garage")] {
            let annotations = json!({STARTS_ON_FIRST_USE: "true"});
            let metadata = json!({"namespace": "bko-apps", "name": "garage", "annotations": annotations});
            let object = json!({"metadata": metadata, "spec": {"replicas": replicas}});
            assert_eq!(failing(workload(&bko_base::json::from_value(&object).unwrap()).into()), want);
        }
    }

    #[test]
    fn a_workload_that_is_being_upgraded_gets_time_to_start() {
        let progress = |status: &str, reason: &str| {
            let condition = json!({"type": "Progressing", "status": status, "reason": reason});
            json!({"conditions": [condition]})
        };
        for (status, want) in [
            (progress("True", "ReplicaSetUpdated"), true),
            (progress("True", "NewReplicaSetAvailable"), false),
            (progress("False", "ProgressDeadlineExceeded"), false),
            (json!({"currentRevision": "a-1", "updateRevision": "a-2"}), true),
            (json!({"currentRevision": "a-2", "updateRevision": "a-2"}), false),
        ] {
            let [(_, down), _] = judged("a", Some(1), status);
            assert!(matches!(&down, Sight::Failing(fault) if fault.is_slow == want), "{down:?}");
        }
    }

    #[test]
    fn a_log_store_that_runs_and_refuses_lines_is_a_fault() {
        let reported = |data: Value, ready: i32| {
            let store = json!({
                "metadata": {"namespace": "bko-apps", "name": "logs"}, "spec": {"replicas": 1},
                "status": {"readyReplicas": ready},
            });
            let mut sights = Sights::from(workload(&bko_base::json::from_value(&store).unwrap()));
            sights.extend([log_store(&bko_base::json::from_value(&json!({"data": data})).unwrap())]);
            suppress_consequences(&mut sights);
            failing(sights)
        };
        assert_eq!(reported(json!({}), 1), "");
        assert_eq!(reported(json!({STORE_REFUSES: "true"}), 1), "log-store");
        assert_eq!(reported(json!({STORE_REFUSES: "true"}), 0), "down/bko-apps/logs");
    }

    #[test]
    fn neither_the_console_nor_the_saves_are_reported_beside_its_database() {
        let both = ["console", "control-plane-db"].into_iter().flat_map(|name| judged(name, Some(1), json!({})));
        let mut sights = Sights::from_iter(both);
        sights.insert("saves".into(), Sight::Failing(Fault::default()));
        suppress_consequences(&mut sights);
        assert_eq!(failing(sights), "down/bko-console/control-plane-db");
    }
}
