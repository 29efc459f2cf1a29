//! One table of pod states, played through the public plans of databases, volumes and rehearsals.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::fixtures::{BACKUPS, PROJECT, Scenario, s3_config};
use crate::names::DUMP_OF;

/// A Job that a plan runs.
#[derive(Clone, Copy, Debug)]
enum Caller {
    Dump,
    BaseBackup,
    DatabaseRestore,
    VolumeBackup,
    VolumeClient,
    VolumeRestore,
    RehearsalRestore,
    RehearsalCommand,
}

use Caller::*;

impl Caller {
    /// A scenario in which no pass has run yet.
    fn scenario(self) -> Scenario {
        let mut config = s3_config();
        config.backup.log = matches!(self, BaseBackup);
        match self {
            Dump | BaseBackup => Scenario::database(json!({}), config),
            DatabaseRestore => Scenario::database(json!({"recovery": {"from": "db"}}), config),
            VolumeBackup | VolumeClient => Scenario::volume(json!({}), config),
            VolumeRestore => Scenario::volume(json!({"recovery": {"from": "data"}}), config),
            RehearsalRestore | RehearsalCommand => Scenario::rehearsal(config),
        }
    }

    /// Plans until the Job exists or waits for a slot. Returns its namespace and the prefix of its name.
    fn start(self, scenario: &mut Scenario) -> (&'static str, &'static str) {
        match self {
            Dump | BaseBackup | DatabaseRestore => scenario.start_server(),
            VolumeBackup | VolumeClient => scenario.request_backup(),
            VolumeRestore => scenario.settle(),
            RehearsalRestore | RehearsalCommand => scenario.start_rehearsal_servers(),
        }
        match self {
            Dump => scenario.request_backup(),
            BaseBackup => scenario.store.find("Deployment", BACKUPS, "log-")["status"] = json!({"readyReplicas": 1}),
            VolumeClient => scenario.run_job(BACKUPS, "data-"),
            RehearsalCommand => scenario.finish_rehearsal_restore(),
            DatabaseRestore | VolumeBackup | VolumeRestore | RehearsalRestore => {}
        }
        scenario.settle();
        match self {
            Dump | DatabaseRestore => (BACKUPS, "dump-"),
            BaseBackup => (BACKUPS, "base-"),
            VolumeBackup | VolumeRestore => (BACKUPS, "data-"),
            VolumeClient => (PROJECT, "data-"),
            RehearsalRestore => (BACKUPS, "rehearsal-"),
            RehearsalCommand => (PROJECT, "r3-command"),
        }
    }

    fn has_failed(self, scenario: &Scenario) -> bool {
        let status = &scenario.subject["status"];
        match self {
            Dump | VolumeBackup | VolumeClient => status["backups"][0]["phase"] == "Failed",
            BaseBackup => status["log"]["bases"][0]["phase"] == "Failed",
            VolumeRestore => scenario.condition("Restored")["reason"] == "RestoreFailed",
            DatabaseRestore | RehearsalRestore | RehearsalCommand => status["phase"] == "Failed",
        }
    }
}

/// The state of a Job and its pod some minutes after the Job was created.
struct Case {
    name: &'static str,
    minutes: i64,
    /// Changes to a pending pod. Null means that there is no pod.
    pod: Value,
    job_status: Value,
    fails: bool,
}

impl Case {
    fn apply(&self, scenario: &mut Scenario, (namespace, prefix): (&str, &str)) {
        scenario.job(namespace, prefix)["status"] = self.job_status.clone();
        if !self.pod.is_null() {
            bko_base::json::merge(scenario.pod(namespace, prefix), self.pod.clone());
        }
    }
}

fn cases(created: Timestamp) -> Vec<Case> {
    let waiting = |reason: &str| json!({"waiting": {"reason": reason}});
    let exited = |code: i32, minute: i64| json!({"terminated": {"exitCode": code, "finishedAt": created + SignedDuration::from_mins(minute)}});
    let steps = |first: Value, last: &str| {
        let (first, last) = (json!({"name": "first", "state": first}), json!({"name": "last", "state": waiting(last)}));
        json!({"status": {"initContainerStatuses": [first], "containerStatuses": [last]}})
    };
    let first_step = |state: Value| steps(state, "PodInitializing");
    let condition = |type_: &str, status: &str, reason: &str| json!({"conditions": [{"type": type_, "status": status, "reason": reason}]});
    let running = first_step(json!({"running": {"startedAt": created}}));
    let on_lost_node = json!({"metadata": {"deletionTimestamp": created}, "status": running["status"]});
    let unschedulable = json!({"status": condition("PodScheduled", "False", "Unschedulable")});
    let pulling = json!({"status": condition("PodReadyToStartContainers", "True", "")});

    let continues = |name, minutes, pod| Case { name, minutes, pod, job_status: Value::Null, fails: false };
    let fails = |name, minutes, pod| Case { fails: true, ..continues(name, minutes, pod) };
    vec![
        continues("no pod yet", 9, Value::Null),
        fails("never a pod", 11, Value::Null),
        continues("not scheduled yet", 1, unschedulable.clone()),
        fails("never scheduled", 11, unschedulable),
        fails("ignored by its node", 11, json!({})),
        continues("a slow mount", 9, first_step(waiting("PodInitializing"))),
        fails("a mount that hangs", 11, first_step(waiting("PodInitializing"))),
        continues("a slow pull", 29, pulling.clone()),
        fails("a pull that hangs", 31, pulling),
        fails("a missing image", 2, first_step(waiting("ImagePullBackOff"))),
        fails("a missing Secret", 2, first_step(waiting("CreateContainerConfigError"))),
        continues("a long step", 35, running),
        continues("just after a long step", 35, first_step(exited(0, 34))),
        continues("one failed pull after a long step", 35, steps(exited(0, 34), "ErrImagePull")),
        fails("stuck between steps", 32, first_step(exited(0, 1))),
        fails("a failed step", 1, first_step(exited(1, 1))),
        fails("evicted", 1, json!({"status": {"phase": "Failed", "reason": "Evicted"}})),
        fails("preempted", 1, json!({"status": condition("DisruptionTarget", "True", "PreemptionByScheduler")})),
        fails("its node is lost", 1, on_lost_node),
        Case { job_status: json!({"failed": 1}), ..fails("its pod has vanished", 1, Value::Null) },
        Case { job_status: condition("Failed", "True", "DeadlineExceeded"), ..fails("too long", 1, Value::Null) },
    ]
}

const WITH_SLOTS: [Caller; 6] = [Dump, BaseBackup, DatabaseRestore, VolumeBackup, VolumeRestore, RehearsalRestore];

#[test]
fn every_plan_judges_a_pod_alike() {
    for caller in WITH_SLOTS.into_iter().chain([VolumeClient, RehearsalCommand]) {
        for case in cases(caller.scenario().now) {
            let mut scenario = caller.scenario();
            let job = caller.start(&mut scenario);
            case.apply(&mut scenario, job);
            scenario.wait(case.minutes * 60);

            let context = format!("{caller:?}, {}: {}", case.name, scenario.subject["status"]);
            assert_eq!(caller.has_failed(&scenario), case.fails, "{context}");
            // A database keeps the failed Job of its restore until the next attempt.
            let keeps_job = !case.fails || matches!(caller, DatabaseRestore);
            assert_eq!(scenario.store.names("Job", job.0).is_empty(), !keeps_job, "{context}");
        }
    }
}

#[test]
fn a_job_that_is_stuck_or_has_failed_has_no_slot_even_without_an_owner() {
    for caller in WITH_SLOTS {
        for case in cases(caller.scenario().now) {
            let mut scenario = caller.scenario();
            for name in ["orphan-1", "orphan-2", "orphan-3", "orphan-4"] {
                let metadata = json!({"name": name, "namespace": BACKUPS, "labels": {DUMP_OF: name}});
                scenario.store.create(json!({"kind": "Job", "metadata": metadata}), scenario.now);
                case.apply(&mut scenario, (BACKUPS, name));
            }
            scenario.now += SignedDuration::from_mins(case.minutes);
            caller.start(&mut scenario);

            let has_started = scenario.store.names("Job", BACKUPS).len() > 4;
            assert_eq!(has_started, case.fails, "{caller:?}, {}: {}", case.name, scenario.subject["status"]);
        }
    }
}
