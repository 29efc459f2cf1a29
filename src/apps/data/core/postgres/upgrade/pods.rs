//! Builds the pods of an upgrade, and reads their results.
//!
//! In: a [`Record`], and the observed Jobs and pods. Out: pod specs, writes of Jobs, and outcomes. IO: none.

use bko_apps_core::private_images::add_pull_secrets;
use bko_base::write::Write;
use bko_workload::fields::MetadataExt as _;
use bko_workload::parts::{self, variable};
use bko_workload::single_server::{shell, variable_value};
use jiff::SignedDuration;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Affinity, Container, Pod, PodAffinity, PodAffinityTerm, PodSpec, VolumeMount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::record::{Record, Stage};
use crate::jobs::state::{ObservedJob, POD_START_TIMEOUT, Timeouts};
use crate::jobs::{Outcome, pod};
use crate::pass::{Pass, hash};
use crate::server::DISK;
use crate::size;

/// The label of an upgrade's Job and its pod that holds the database's name.
pub const JOB_LABEL: &str = "shpyrd.io/upgrade-of";

const CHECK: &str = concat!(include_str!("common.sh"), include_str!("check.sh"));
const DELETE: &str = concat!(include_str!("common.sh"), include_str!("delete.sh"));
const DUMP: &str = concat!(include_str!("common.sh"), include_str!("offline.sh"), include_str!("dump.sh"));
const LOAD: &str = concat!(include_str!("common.sh"), include_str!("offline.sh"), include_str!("load.sh"));
/// Changing this script restarts every server that was ever upgraded.
const SELECT: &str = include_str!("select.sh");
const IDLE: &str = "trap 'exit 0' TERM INT; while :; do sleep 1; done";
const DUMP_STEP: &str = "upgrade-dump";
const LOAD_STEP: &str = "upgrade-load";
/// The variable that distinguishes the pod of this request from that of an earlier one.
const ATTEMPT: &str = "UPGRADE_ATTEMPT";
const JOB_DEADLINE_SECONDS: i64 = 3600;

/// The installation's image for a major version.
pub(super) fn image(pass: &Pass<'_>, version: u32) -> Result<String, String> {
    size::image(&pass.config.addons.postgres, &version.to_string()).map_err(|state| state.message)
}

/// Makes every container of a server's pod move the data of this version into place first.
pub(super) fn select_data(pod: &mut PodSpec, version: u32) {
    for container in pod.init_containers.iter_mut().flatten().chain(&mut pod.containers) {
        container.env.get_or_insert_default().push(variable("DATA_VERSION", version));
        if let Some(script) = container.command.as_mut().and_then(|command| command.last_mut()) {
            script.insert_str(0, SELECT);
        }
    }
}

/// Turns a server's pod into one that copies the data and serves nobody. It reserves what the server did.
pub(super) fn copy_data(pod: &mut PodSpec, record: &Record, new_image: String) {
    let Some(server) = pod.containers.first_mut() else { return };
    server.command = Some(shell(IDLE));
    server.env.get_or_insert_default().push(variable(ATTEMPT, hash(&record.id)));
    let step = |name: &str, script: &str| Container {
        name: name.into(),
        command: Some(shell(script)),
        ports: None,
        startup_probe: None,
        readiness_probe: None,
        ..server.clone()
    };
    let steps = vec![step(DUMP_STEP, DUMP), Container { image: Some(new_image), ..step(LOAD_STEP, LOAD) }];
    pod.init_containers = Some(steps);
}

/// The summary of the verified copy, `None` while it is being made, or why it has failed.
pub(super) fn copy_outcome(pass: &Pass<'_>, record: &Record) -> Result<Option<String>, String> {
    let attempt = hash(&record.id);
    let is_current = |pod: &&Pod| {
        let mut containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        pod.metadata.deletion_timestamp.is_none()
            && containers.any(|container| variable_value(container, ATTEMPT) == Some(attempt.as_str()))
    };
    let status = pass.project.pods.iter().find(is_current).and_then(|pod| pod.status.as_ref());
    let steps = status.and_then(|status| status.init_container_statuses.as_ref()).into_iter().flatten();
    let mut last_activity = record.since;
    for step in steps.filter(|step| [DUMP_STEP, LOAD_STEP].contains(&step.name.as_str())) {
        let exit = [&step.state, &step.last_state].into_iter().flatten().find_map(|state| state.terminated.as_ref());
        if let Some(exit) = exit {
            let message = exit.message.clone().filter(|message| !message.is_empty());
            if exit.exit_code != 0 && exit.reason.as_deref() == Some("OOMKilled") {
                return Err("the copy ran out of memory: give the database a larger size".into());
            } else if exit.exit_code != 0 {
                return Err(message.unwrap_or_else(|| format!("{} exited with code {}", step.name, exit.exit_code)));
            } else if step.name == LOAD_STEP {
                return message.map(Some).ok_or_else(|| "the copy exited without reporting a result".into());
            }
            last_activity = exit.finished_at.as_ref().map_or(last_activity, |time| time.0);
        }
        if step.state.as_ref().is_some_and(|state| state.running.is_some()) {
            last_activity = pass.now;
        }
    }
    if pass.now.duration_since(last_activity) > POD_START_TIMEOUT {
        Err(format!("the pod that copies the data is not running: see `kubectl -n {} get events`", pass.namespace))
    } else if pass.now.duration_since(record.since).as_secs() > pod::DEADLINE_SECONDS {
        Err(format!("the copy timed out after {} hours", pod::DEADLINE_SECONDS / 3600))
    } else {
        Ok(None)
    }
}

fn job_name(pass: &Pass<'_>, record: &Record) -> String {
    format!("pg-upgrade-{}", hash(&format!("{} {}", pass.name, record.id)))
}

fn jobs(pass: &Pass<'_>) -> Vec<Job> {
    let mut all: Vec<Job> = pass.list().unwrap_or_default();
    all.retain(|job| job.metadata.label(JOB_LABEL) == Some(pass.name) && job.metadata.deletion_timestamp.is_none());
    all
}

/// Deletes the Jobs that the record's stage does not need.
pub(super) fn delete_unused_jobs(pass: &mut Pass<'_>, record: &Record) {
    let needed = matches!(record.stage, Stage::Checking | Stage::Deleting).then(|| job_name(pass, record));
    for job in jobs(pass).iter().filter(|job| job.metadata.name != needed) {
        pass.write(pod::delete(job));
    }
}

/// Runs the Job of the stage `Checking` or `Deleting`. Returns whether it has succeeded, or why it has failed.
pub(super) fn run_job(pass: &mut Pass<'_>, record: &Record, extensions: &[String]) -> Result<bool, String> {
    let name = job_name(pass, record);
    let patience = SignedDuration::from_mins(3);
    let Some(live) = jobs(pass).into_iter().find(|job| job.metadata.name() == name) else {
        if pass.now.duration_since(record.since) > patience {
            return Err(format!(
                "the upgrade's Job was rejected or deleted: see `kubectl -n {} get events`",
                pass.namespace
            ));
        }
        // The pod must not have the database's own label, by which its Service selects.
        let metadata = ObjectMeta { labels: Some(parts::string_map(&[(JOB_LABEL, pass.name)])), ..pass.owned(name) };
        let job = pod::job(metadata, job_pod(pass, record, extensions)?, JOB_DEADLINE_SECONDS, None);
        pass.write(Write::create(&job));
        return Ok(false);
    };
    let pods: Vec<Pod> = pass.list().unwrap_or_default();
    let timeouts = Timeouts { start: patience, unschedulable: patience, fatal: None };
    let outcome = ObservedJob::new(&live, &pods, pass.now).outcome(timeouts).map_err(|failure| failure.to_string())?;
    Ok(matches!(outcome, Outcome::Succeeded(_)))
}

/// A pod on the server's node that mounts its disk. For the check, that node also pulls the new image.
fn job_pod(pass: &Pass<'_>, record: &Record, extensions: &[String]) -> Result<PodSpec, String> {
    let is_check = record.stage == Stage::Checking;
    let (name, script, version) =
        if is_check { ("check", CHECK, record.target) } else { ("delete", DELETE, record.version) };
    let resources = parts::resources(&[("cpu", "10m"), ("memory", "16Mi")], &[("cpu", "100m"), ("memory", "64Mi")]);
    let container = Container {
        command: Some(shell(script)),
        env: Some(vec![
            variable("PGDATA", format!("{DISK}/data")),
            variable("FROM", record.version),
            variable("TO", record.target),
            variable("EXTENSIONS", extensions.join(" ")),
        ]),
        volume_mounts: Some(vec![VolumeMount { read_only: Some(is_check), ..parts::mount("disk", DISK) }]),
        ..parts::restricted_container(name, &image(pass, version)?, &resources)
    };
    let beside_server = PodAffinityTerm {
        label_selector: Some(parts::selector(&[(pass.kind.label(), pass.name)])),
        topology_key: "kubernetes.io/hostname".into(),
        ..PodAffinityTerm::default()
    };
    let pod_affinity = PodAffinity {
        required_during_scheduling_ignored_during_execution: Some(vec![beside_server]),
        ..PodAffinity::default()
    };
    let mut spec = PodSpec {
        volumes: Some(vec![parts::claim_volume("disk", &pass.kind.claim(pass.name))]),
        affinity: Some(Affinity { pod_affinity: Some(pod_affinity), ..Affinity::default() }),
        // With a group for the volume, the kubelet would change the modes of the live server's files.
        ..parts::restricted_pod(pod::USER, None, vec![container])
    };
    add_pull_secrets(&mut spec, pass.config);
    Ok(spec)
}
