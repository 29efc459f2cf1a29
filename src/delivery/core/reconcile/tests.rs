//! Decisions on views that a real API server does not show on demand.

mod mounts;
mod pods;
mod rollback;
mod shaping;

use std::sync::Arc;

use bko_base::write::Write;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::observed::{Live, Observed};
use super::plan::Plan;
use super::pull::{Failed, Pull, Pulled, Retry};
use super::settings::Settings;
use super::{decide, events, validate};
use crate::api::{PackageDeployment, Phase, RunStatus, condition};
use crate::package::{Image, Package};

const NOW: &str = "2026-03-01T00:00:00Z";

fn parsed<T: serde::de::DeserializeOwned>(value: Value) -> T {
    bko_base::json::from_value(&value).unwrap()
}

fn object(mut spec: Value) -> PackageDeployment {
    spec["package"] = json!({"name": "totals", "version": "1.0.0+b1", "registry": "r.example"});
    let metadata = json!({"name": "totals", "namespace": "c0", "uid": "u", "generation": 1});
    PackageDeployment { metadata: parsed(metadata), spec: parsed(spec), status: None }
}

fn package(mut transform: Value) -> Package {
    let digest = format!("sha256:{}", "a".repeat(64));
    let image = Some(Image { reference: "r.example/image:1".into(), digest: digest.clone() });
    let mut package = Package { digest, image, ..Package::default() };
    transform["runtime"] = "generic-go".into();
    package.transform.spec = parsed(transform);
    package
}

fn observed(spec: Value, package: Package) -> Observed {
    let object = object(spec);
    Observed {
        target: validate::target(&object, None),
        object: object.into(),
        pull: Pull::Done(Arc::new(Pulled { package: package.into(), ..Pulled::default() })),
        stores: Ok(None),
        connectors: Default::default(),
        restricted: true,
        cell_pull_secrets: Vec::new(),
        live: Live { namespaces: vec!["c0".into()], ..Live::default() },
        refusal: None,
        now: NOW.parse().unwrap(),
    }
}

/// Decides, and stores the status.
fn pass(observed: &mut Observed) -> Plan {
    let plan = decide(observed);
    Arc::make_mut(&mut observed.object).status = Some(plan.status.clone());
    plan
}

fn writes(plan: &Plan) -> Vec<String> {
    plan.writes.iter().map(|write| format!("{} {}", write.verb(), write.kind())).collect()
}

fn written_job(plan: &Plan, uid: &str) -> Arc<Job> {
    let [Write::Create(job) | Write::Update(job)] = &plan.writes[..] else { panic!("{:?}", writes(plan)) };
    assert_eq!(job["kind"], "Job");
    let mut job: Job = parsed(job.clone());
    job.metadata.uid = Some(uid.into());
    job.into()
}

/// The reason and the message of `Ready`.
fn ready(plan: &Plan) -> (&str, &str) {
    let ready = condition::find(&plan.status.conditions, condition::READY).unwrap();
    (&ready.reason, &ready.message)
}

/// A pod of the Job `first`, which has had its node since the time of the pass.
fn pod(status: Value) -> Arc<Pod> {
    let metadata = json!({"name": "p", "creationTimestamp": NOW, "ownerReferences": [{"uid": "first"}]});
    parsed(json!({"metadata": metadata, "spec": {"nodeName": "n"}, "status": status}))
}

/// Gives the first Job a start and these fields of a status.
fn report(seen: &mut Observed, mut status: Value) {
    status["startTime"] = NOW.into();
    Arc::make_mut(&mut seen.live.jobs[0]).status = parsed(status);
}

/// Stores the CronJob or the Deployment that a pass writes.
fn store_workload(seen: &mut Observed) {
    let write = pass(seen).writes.remove(0);
    match (write.kind(), &write) {
        ("CronJob", Write::Create(new) | Write::Update(new)) => seen.live.cron_jobs = vec![parsed(new.clone())],
        ("Deployment", Write::Create(new) | Write::Update(new)) => seen.live.deployments = vec![parsed(new.clone())],
        _ => panic!("{write:?}"),
    }
}

/// A batch package whose Job `first` is released.
fn started() -> Observed {
    let mut seen = observed(json!({}), package(json!({})));
    for _ in ["create", "release"] {
        seen.live.jobs = vec![written_job(&pass(&mut seen), "first")];
    }
    seen
}

#[test]
fn a_second_job_of_a_revision_is_never_released() {
    let second = written_job(&decide(&observed(json!({}), package(json!({})))), "second");
    assert_eq!(second.spec.as_ref().unwrap().suspend, Some(true));
    let mut seen = started();
    seen.live.jobs = vec![second];
    let plan = decide(&seen);
    assert_eq!(writes(&plan), ["delete Job"]);
    assert!(plan.irreversible);
    assert_eq!(plan.status.history[0].status, RunStatus::Aborted);
}

/// If this name changes, an upgrade runs every package again.
#[test]
fn the_name_of_a_revision_is_stable() {
    assert_eq!(started().live.jobs[0].metadata.name.as_deref(), Some("totals-a6333d3168"));
}

#[test]
fn a_failed_run_keeps_no_former_passwords() {
    let mut seen = started();
    seen.live.secrets = vec![parsed(json!({"name": "totals-stores-old", "namespace": "c0"}))];
    Arc::make_mut(&mut seen.live.jobs[0]).status =
        parsed(json!({"conditions": [{"type": "Failed", "status": "True"}]}));
    assert_eq!(writes(&decide(&seen)), ["delete Secret"]);
    seen.live.deployments = vec![Arc::default()];
    assert!(decide(&seen).writes.is_empty(), "the former workload may use it");
}

#[test]
fn an_image_that_was_not_checked_is_told() {
    for (restricted, user, is_told) in [(true, None, true), (true, Some("1"), false), (false, None, false)] {
        let pulled =
            Pulled { package: package(json!({})).into(), image_user: user.map(Into::into), ..Pulled::default() };
        let status = decide(&Observed { restricted, pull: Pull::Done(pulled.into()), ..started() }).status;
        let ready = condition::find(&status.conditions, condition::READY).unwrap();
        assert_eq!(ready.message.contains("could not read the image"), is_told);
    }
}

#[test]
fn a_job_that_cannot_be_seen_is_not_gone() {
    let seen = Observed { live: Live::default(), ..started() };
    assert_eq!(decide(&seen).status.history[0].status, RunStatus::Running);
}

#[test]
fn a_full_history_keeps_the_current_revision_and_comes_to_rest() {
    let mut seen = started();
    let scheduled = |minute: u32| {
        parsed(json!({
            "metadata": {
                "name": format!("j{minute}"), "namespace": "c0", "uid": format!("j{minute}"),
                "creationTimestamp": format!("2026-03-01T00:{minute}:00Z"), "ownerReferences": [{"kind": "CronJob"}],
            },
            "status": {"conditions": [{"type": "Complete", "status": "True"}]},
        }))
    };
    seen.live.jobs = (10..30).map(scheduled).collect();
    let (first, second) = (pass(&mut seen), pass(&mut seen));
    assert_eq!(first.status, second.status);
    let uids: Vec<&str> = second.status.history.iter().map(|run| run.uid.as_str()).collect();
    assert_eq!((uids.len(), uids[0], uids[9]), (10, "j29", "first"));
    assert_eq!(writes(&second), ["delete Job"; 17]);
}

#[test]
fn a_job_that_cannot_start_makes_way_for_the_next_revision() {
    let mut seen = started();
    Arc::make_mut(&mut seen.object).spec.backoff_limit = Some(1);
    for (reason, expected) in [("ContainerCreating", &[][..]), ("ImagePullBackOff", &["delete Job"])] {
        seen.live.pods = vec![parsed(json!({
            "metadata": {"ownerReferences": [{"uid": "first"}]},
            "status": {"phase": "Pending", "containerStatuses": [{"state": {"waiting": {"reason": reason}}}]},
        }))];
        assert_eq!(writes(&decide(&seen)), expected);
    }
}

#[test]
fn an_outage_fails_from_the_fifth_attempt_touches_nothing_and_is_told_once() {
    let (mut seen, mut told) = (started(), 0);
    for (count, pause) in [(1, 5), (2, 10), (4, 40), (5, 80), (7, 300), (u32::MAX, 300)] {
        let failed = Failed {
            condition: condition::RESOLVED,
            reason: "PullFailed",
            message: format!("{count}"),
            retry: Retry::Soon,
            count,
        };
        assert_eq!(failed.pause().unwrap().as_secs(), pause);
        seen.pull = Pull::Failed(failed);
        let (before, plan) = (seen.object.status.clone().unwrap(), pass(&mut seen));
        assert_eq!(plan.status.phase, Some(if count < 5 { Phase::Pulling } else { Phase::Failed }));
        assert!(plan.writes.is_empty() && plan.status.resolved.is_some());
        told += events::between(&before, &plan.status).len();
    }
    assert_eq!(told, 1);
}

#[test]
fn the_spec_wins_over_the_package_field_by_field() {
    let packaged = package(json!({
        "timeout": "1h", "serviceAccountName": "runner", "resources": {"cpu": "1", "memory": "1Gi"},
        "trigger": {"policy": "schedule", "schedule": {"cron": "0 2 * * *", "timezone": "Europe/Vienna"}},
    }));
    let spec = json!({"timeout": "1.5m", "schedule": {"suspend": true}, "resources": {"requests": {"cpu": "2"}}});
    let merged = Settings::merge(&object(spec), &packaged).unwrap();
    let schedule = merged.schedule.unwrap();
    assert_eq!((&*schedule.cron, &*schedule.time_zone, schedule.suspend), ("0 2 * * *", "Europe/Vienna", true));
    assert_eq!((merged.limits.deadline_seconds, merged.limits.retries), (Some(90), 3));
    assert_eq!(merged.process.account.as_deref(), Some("runner"));
    let resources = json!({"requests": {"cpu": "2", "memory": "1Gi"}, "limits": {"memory": "1Gi"}});
    assert_eq!(json!(merged.process.resources), resources);
}

#[test]
fn lint_and_the_controller_refuse_the_same_models() {
    let (longest, long) = (format!("a/{}", "b".repeat(250)), format!("a/{}", "b".repeat(251)));
    for (model, words) in [
        (vec![("a", 900 * 1024 - 1)], None),
        (vec![("a", 900 * 1024)], Some("semantic/: the folder has 901 KiB")),
        (vec![("cubes/my orders.yml", 1)], Some("semantic/cubes/my orders.yml: a ConfigMap's key may have only")),
        (vec![("größe.yml", 1)], Some("may have only")),
        (vec![("..a", 1)], Some("may not begin")),
        (vec![(longest.as_str(), 1), ("A-1/..b_c.yml", 1)], None),
        (vec![(long.as_str(), 1)], Some("253 characters")),
        (vec![("a/b", 1), ("a__b", 1)], Some("semantic/a__b: this file and semantic/a/b would both be the key")),
    ] {
        // No file is YAML: Cube alone compiles them.
        let below = |folder: &str| -> crate::manifest::Files {
            model.iter().map(|(path, size)| (format!("{folder}{path}"), vec![b'{'; *size])).collect()
        };
        let lint = |mode: &str| {
            let root = format!(
                "apiVersion: {}\nkind: Transform\nmetadata: {{name: a, version: 1.0.0}}\nspec:\n  runtime: generic-go\n  {mode}\n",
                crate::api::API_VERSION
            );
            let mut files = below("semantic/");
            files.insert("dk.yaml".to_owned(), root.into_bytes());
            crate::manifest::lint(&files, &|_| true)
        };
        let faults: Vec<_> = lint("mode: semantic").faults.iter().map(ToString::to_string).collect();
        assert_eq!(faults.len(), usize::from(words.is_some()), "{faults:?}");
        assert!(faults.iter().zip(words).all(|(fault, words)| fault.contains(words)), "{faults:?}");

        let pushed = Package { semantic: below(""), ..package(json!({})) };
        let plan = decide(&observed(json!({"mode": "semantic"}), pushed));
        let stalled = condition::find(&plan.status.conditions, condition::STALLED);
        // A remark on the fixture's image follows the semicolon.
        let told = stalled.filter(|it| it.status == "True").and_then(|it| it.message.split(';').next());
        assert_eq!(told, faults.first().map(String::as_str));

        let open = lint("image: registry.example.com/a:1");
        assert!(open.faults.is_empty() && open.notes.len() == faults.len(), "{open:?}");
    }
}

#[test]
fn what_the_crd_and_lint_would_have_refused_is_a_condition_and_one_warning() {
    let good = || package(json!({}));
    let clash = ["a/b", "a__b"].map(|path| (path.to_owned(), Vec::new())).into();
    for (spec, package, words) in [
        (json!({"resources": {"limits": {"cpu": "a lot"}}}), good(), "spec.resources.limits.cpu \"a lot\""),
        (json!({"timeout": "tomorrow"}), good(), "spec.timeout \"tomorrow\""),
        (json!({"timeout": "99999999999999999h"}), good(), "spec.timeout"),
        (json!({"livenessProbe": {"exec": {"command": ["x"]}, "tcpSocket": {"port": 1}}}), good(), "exactly one"),
        (json!({"schedule": {"suspend": true}}), good(), "needs a cron"),
        (json!({}), package(json!({"timeout": "0s"})), "dk.yaml: spec.timeout"),
        (json!({}), package(json!({"resources": {"memory": "2 GB"}})), "memory \"2 GB\""),
        (json!({}), Package { image: None, ..good() }, "does not pin its image"),
        (json!({"mode": "semantic"}), Package { semantic: clash, ..good() }, "would both be the key"),
    ] {
        let plan = decide(&observed(spec, package));
        let stalled = condition::find(&plan.status.conditions, condition::STALLED).expect(words);
        assert!(stalled.message.contains(words) && plan.writes.is_empty(), "{stalled:?}");
        assert_eq!(events::between(&Default::default(), &plan.status).iter().filter(|event| event.warning).count(), 1);
    }
}
