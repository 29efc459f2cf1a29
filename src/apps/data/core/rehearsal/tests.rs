//! Whole rehearsals, in memory.

mod limited;
mod update;
mod world;

use bko_apps_core::api::RehearsalPhase::{Failed, Held, Passed, Pending, Running};
use bko_apps_core::api::{RehearsalStep, annotation};
use bko_apps_core::render::rehearsal::PORTS;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use self::world::{World, read};
use crate::dump::job::Order;
use crate::job_failure::{Failure, Reason};
use crate::rehearsal_agent::{Gate, Hold, Prove, Stage};
use crate::rehearsal_report;

fn names(world: &World, kind: &str) -> Vec<String> {
    world.made.iter().filter(|one| one["kind"] == kind).map(|one| read(&one["metadata"]["name"])).collect()
}

fn has_job(world: &World, prefix: &str) -> bool {
    names(world, "Job").iter().any(|name| name.starts_with(prefix))
}

/// The order of one of our init containers in a pod.
fn order<T: DeserializeOwned>(world: &mut World, pod: &str, container: &str) -> T {
    let containers = world.get("Pod", pod)["spec"]["initContainers"].as_array().unwrap();
    let found = containers.iter().find(|one| one["name"] == container).unwrap();
    serde_json::from_str(found["env"][0]["value"].as_str().unwrap()).unwrap()
}

/// The stage for which a pod waits at the server of the database.
fn gate(world: &mut World, pod: &str) -> Option<Stage> {
    let Gate { servers, until } = order::<Prove>(world, pod, "0-prove").gate?;
    assert_eq!(json!(servers), json!(["10.0.0.1:5433"]));
    Some(until)
}

/// It has failed for this reason, with these words, and has left nothing.
#[track_caller]
fn has_failed(world: &World, reason: &str, words: &str) {
    let (phase, found, message) = world.verdict();
    assert!(phase == Failed && found == reason && message.contains(words), "{phase:?} {found}: {message}");
    assert_eq!(json!(world.made), json!([]));
}

#[test]
fn a_harmless_release_passes_once_both_releases_were_watched_and_leaves_nothing() {
    let mut world = World::checking();
    assert_eq!(names(&world, "Job")[4..], ["r3-command", "r3-new-web", "r3-live-web"]);
    world.run("r3-new-web", true);
    world.run("r3-live-web", true);
    world.wait(6);
    assert_eq!(world.rehearsal.phase(), Running);
    world.wait(1);
    world.end("r3-live-release", 0);
    let want = json!({
        "migration": {"millis": 1234, "exitCode": 0},
        "databases": [{
            "name": "db", "backup": "20260101-020000", "takenAt": "2026-01-01T02:00:00Z",
            "findings": {"bytes": 0, "millis": 1234},
        }],
        "checks": [
            {"live": false, "process": "web", "passed": true}, {"live": true, "process": "web", "passed": true},
            {"live": true, "process": "release", "passed": true},
        ],
    });
    assert_eq!((world.rehearsal.phase(), json!(world.status().report), world.made.len()), (Passed, want, 0));
}

#[test]
#[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
fn the_command_of_the_live_release_decides_only_what_is_said_of_a_rollback() {
    let said = |before: &dyn Fn(&mut World), after: &dyn Fn(&mut World)| {
        let mut world = World::checking();
        world.rehearsal.spec.release = Some(2);
        before(&mut world);
        world.run("r3-new-web", true);
        world.run("r3-live-web", true);
        assert!(!names(&world, "Job").contains(&"r3-live-release".into()));
        world.wait(7);
        after(&mut world);
        assert_eq!((world.rehearsal.phase(), world.status().log_tail, world.made.len()), (Passed, None, 0));
        let facts = rehearsal_report::Outline::of(&world.rehearsal).facts;
        assert!(facts.contains(&("Live", "v1: web is healthy".into())), "{facts:?}");
        facts.into_iter().find(|(label, _)| *label == "Rollback").unwrap().1
    };
    let refused = said(&|_| (), &|world| {
        let secrets = &world.get("Pod", "r3-live-release")["spec"]["containers"][0]["envFrom"];
        assert_eq!(*secrets, json!(["env-1", "r3-live"].map(|name| json!({"secretRef": {"name": name}}))));
        let order = &world.get("Pod", "r3-live-release")["spec"]["initContainers"][0]["env"][0]["value"];
        assert!(order.as_str().unwrap().contains("10.96.0.2:5432"), "the real database must be closed: {order}");
        world.end("r3-live-release", 255);
    });
    let want = "v1 starts on the migrated data, but a plain rollback may fail at its release command (exited with \
                code 255); `bko-install app rollback --data-before v2` restores both code and data";
    assert_eq!(refused, want);
    let slow = said(&|_| (), &|world| world.wait(61));
    assert!(slow.contains("may fail at its release command (no result after 60s)"), "{slow}");
    let lost = said(&|_| (), &|world| {
        world.made.retain(|one| one["metadata"]["name"] != "r3-live-release");
        world.settle();
    });
    assert!(lost.contains("may fail at its release command (no result: the Kubernetes Job"), "{lost}");
    let same =
        said(&|world| world.observed.releases[0].spec.image = world.rehearsal.spec.candidate.image.clone(), &|_| ());
    assert_eq!(same, "v1 starts on the migrated data");
    assert!(said(&|_| (), &|world| world.end("r3-live-release", 0)).ends_with("a rollback runs first, succeeded"));
}

#[test]
fn a_rename_is_held_although_the_live_release_is_healthy_unless_a_command_tests_it() {
    for (command, phase, reason) in [(vec![], Held, "ColumnRenamed"), (vec!["./check".to_owned()], Passed, "Passed")] {
        let mut world = World::migrating();
        world.rehearsal.spec.settings.command = command;
        let columns = json!([{"name": "note", "renamedTo": "remark"}]);
        let table = json!({"name": "orders", "rowsBefore": 1, "rowsAfter": 1, "columns": columns});
        world.findings = Some(json!({"tables": [table]}));
        world.end("r3-command", 0);
        if phase == Passed {
            world.end("r3-check-new", 0);
            world.end("r3-check-live", 0);
        }
        world.run("r3-new-web", true);
        world.run("r3-live-web", true);
        world.wait(7);
        world.end("r3-live-release", 0);
        assert_eq!((world.verdict().0, world.verdict().1), (phase, reason.to_owned()));
    }
}

#[test]
fn a_command_that_may_lack_a_role_is_told_which_roles_a_copy_has() {
    let mut world = World::migrating();
    world.findings = Some(json!({"errors": [{"code": "42704", "meaning": "no such role"}]}));
    world.end("r3-command", 1);
    has_failed(&world, "ReleaseCommandFailed", "SQLSTATE 42704");
    assert!(world.status().hint.unwrap().starts_with("the database copy only has the roles"));
}

#[test]
#[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
fn a_dump_from_before_a_command_whose_release_never_went_live_is_too_old() {
    // The newest dump is of 02:00. Each later release has another image than v1, unless `is_like_v1`.
    let asks = |is_like_v1: bool, later: &[&Value]| {
        let mut world = World::new();
        for (number, status) in (2..).zip(later) {
            let mut release = world.observed.releases[0].clone();
            if !is_like_v1 {
                release.spec.image = world.rehearsal.spec.candidate.image.clone();
            }
            (release.spec.number, release.status) = (number, read(status));
            world.observed.releases.push(release);
        }
        world.settle();
        !world.asked.is_empty()
    };
    let half = json!({"phase": "Failed", "restorePoints": [{"database": "db"}]});
    let live = |time: &str| json!({"phase": "Live", "liveAt": format!("2026-01-01T{time}:00Z")});
    assert!(asks(false, &[&half]) && asks(false, &[&json!({"phase": "RolledBack"})]));
    assert!(asks(false, &[&half, &live("03:00")]));
    assert!(!asks(false, &[&half, &live("01:30"), &live("03:00")]));
    assert!(!asks(false, &[&json!({"phase": "Failed"})]) && !asks(true, &[&half]));
}

#[test]
fn what_it_says_of_its_progress_never_goes_back() {
    let mut world = World::new();
    world.settle();
    world.run("r3-postgres-db", true);
    assert_eq!(world.rehearsal.message(), "restoring the backup of db into a temporary server");
    world.run("rehearsal-", false);
    assert_eq!(world.rehearsal.message(), "restoring the backup of db into a temporary server");
    world.restore();
    assert_eq!(world.rehearsal.message(), "starting the release command");
}

#[test]
fn the_restore_starts_beside_its_server_unless_that_is_slow() {
    const SERVER: &str = "r3-postgres-db";
    let mut world = World::new();
    world.settle();
    let url = world.get("Secret", "rehearsal-")["stringData"]["url"].clone();
    assert!(url.as_str().unwrap().ends_with("@10.0.0.1:5432/app"), "{url}");
    world.wait(30);
    assert!(has_job(&world, "rehearsal-"));
    world.wait(1);
    assert!(!has_job(&world, "rehearsal-"));
    assert_eq!(world.rehearsal.message(), "starting the temporary server for db");
    world.run(SERVER, false);
    assert!(has_job(&world, "rehearsal-"));
    world.restore();
    assert_eq!(world.status().step, Some(RehearsalStep::Migrate));

    let mut world = World::new();
    world.settle();
    world.get("Pod", SERVER)["status"] = json!({"phase": "Pending"});
    world.settle();
    assert!(!has_job(&world, "rehearsal-"), "the server has no address");
}

#[test]
fn the_command_waits_at_a_gate_once_the_servers_are_ready_and_the_restore_has_a_node() {
    let mut world = World::new();
    world.settle();
    assert!(!has_job(&world, "r3-command") && !names(&world, "Secret").contains(&"r3-new".into()));
    world.get("Pod", "rehearsal-")["spec"]["nodeName"] = Value::Null;
    world.start_servers();
    assert!(!has_job(&world, "r3-command"));
    world.get("Pod", "rehearsal-")["spec"]["nodeName"] = json!("node");
    world.settle();
    assert_eq!(gate(&mut world, "r3-command"), Some(Stage::Surveyed));
    assert!(order::<Hold>(&mut world, "r3-command", "0-hold").awaits_restore);
    assert!(order::<Order>(&mut world, "rehearsal-", "fetch").announces_end);
    assert_eq!(world.get("Job", "r3-command")["spec"]["activeDeadlineSeconds"], 7200 + 2400);
    world.wait(31);
    assert!(has_job(&world, "r3-command") && world.status().step == Some(RehearsalStep::Restore));

    world.end("rehearsal-", 1);
    has_failed(&world, "NoCopy", "the database db cannot be copied");
    assert!(world.status().report.migration.is_none());
}

#[test]
fn an_early_command_without_a_node_starts_again_after_the_restore() {
    let mut world = World::new();
    world.start_servers();
    world.get("Pod", "r3-command")["spec"]["nodeName"] = Value::Null;
    world.wait(30);
    assert!(has_job(&world, "r3-command"));
    world.wait(1);
    assert!(!has_job(&world, "r3-command"));
    world.restore();
    assert_eq!((gate(&mut world, "r3-command"), world.status().step), (None, Some(RehearsalStep::Migrate)));
    assert!(!order::<Hold>(&mut world, "r3-command", "0-hold").awaits_restore);
}

#[test]
fn no_pod_starts_early_beside_a_server_from_before_an_upgrade() {
    let mut world = World::new();
    world.settle();
    world.get("Job", "r3-postgres-db")["metadata"]["annotations"] = json!({});
    world.made.retain(|one| one["metadata"]["namespace"] == world::PROJECT);
    world.start_servers();
    assert!(!has_job(&world, "r3-command") && !order::<Order>(&mut world, "rehearsal-", "fetch").announces_end);
    world.restore();
    assert_eq!(gate(&mut world, "r3-command"), None);
    world.end("r3-command", 0);
    assert!(!has_job(&world, "r3-new-web"));
}

#[test]
fn a_process_that_only_the_new_release_has_is_checked() {
    let mut world = World::migrating();
    world.rehearsal.spec.candidate.processes.insert("worker".into(), Default::default());
    world.end("r3-command", 0);
    world.findings = Some(json!({"millis": 1234}));
    world.run("r3-new-web", true);
    world.run("r3-live-web", true);
    world.end("r3-new-worker", 1);
    world.wait(7);
    let failed = world.status().report.checks.into_iter().filter(|check| !check.passed);
    assert_eq!(Vec::from_iter(failed.map(|check| (check.live, check.process))), [(false, Some("worker".into()))]);
}

#[test]
fn the_checks_wait_at_a_gate_during_the_comparison_if_the_command_has_succeeded() {
    let mut world = World::migrating();
    assert!(!has_job(&world, "r3-new-web"));
    world.end("r3-command", 0);
    assert_eq!((world.status().step, world.status().report.checks.len()), (Some(RehearsalStep::Migrate), 0));
    for pod in ["r3-new-web", "r3-live-web"] {
        assert_eq!(gate(&mut world, pod), Some(Stage::Compared));
        let proof: Prove = order(&mut world, pod, "0-prove");
        assert_eq!((proof.begin.len(), proof.open.len(), proof.closed.len()), (0, 3, 5));
    }
    world.findings = Some(json!({"millis": 1234}));
    world.run("r3-new-web", true);
    world.run("r3-live-web", true);
    world.wait(7);
    assert_eq!(gate(&mut world, "r3-live-release"), None);
    world.end("r3-live-release", 0);
    assert_eq!((world.rehearsal.phase(), world.status().report.checks.len(), world.made.len()), (Passed, 3, 0));

    let mut world = World::migrating();
    world.end("r3-command", 1);
    assert!(world.rehearsal.phase() == Running && !has_job(&world, "r3-new-web"));
}

#[test]
fn no_job_has_a_way_to_anything_real() {
    let mut world = World::checking();
    for job in world.made.iter().filter(|one| one["kind"] == "Job") {
        let (spec, pod) = (&job["spec"], &job["spec"]["template"]["spec"]);
        assert!(spec["activeDeadlineSeconds"].is_i64() && spec["ttlSecondsAfterFinished"].is_i64(), "{job}");
        assert_eq!(pod["priorityClassName"], "bko-rehearsal");
        if job["metadata"]["namespace"] == world::PROJECT {
            let labels = json!({"shpyrd.io/rehearsal": "3", "app.kubernetes.io/managed-by": "bko-addons"});
            assert_eq!((&spec["template"]["metadata"]["labels"], &pod["dnsPolicy"]), (&labels, &json!("None")));
            let is_empty = |one: &Value| one["emptyDir"].is_object() || one["name"] == "bko-pull";
            assert!(pod["volumes"].as_array().into_iter().flatten().all(is_empty), "{pod}");
        }
    }
    let url = world.get("Secret", "rehearsal-")["stringData"]["url"].clone();
    assert!(url.as_str().unwrap().ends_with("@10.0.0.1:5432/app"), "{url}");
    let values = world.get("Secret", "r3-live")["stringData"].clone();
    assert_eq!((&values["DATABASE_URL"], &values["BUCKET_ENDPOINT_URL"]), (&url, &json!("http://10.0.0.5:9000")));
    for name in world.rehearsal.spec.candidate.bindings.iter().flat_map(|binding| binding.variables()) {
        assert!(values[&name].is_string(), "{name}");
    }
    for (name, secrets, first) in [("r3-command", ["env-2", "r3-new"], 2), ("r3-live-web", ["env-1", "r3-live"], 1)] {
        let pod = &world.get("Pod", name)["spec"];
        assert_eq!(pod["containers"][0]["envFrom"], json!(secrets.map(|name| json!({"secretRef": {"name": name}}))));
        let before = pod["initContainers"].as_array().unwrap();
        let proof: Prove = serde_json::from_str(before[first - 1]["env"][0]["value"].as_str().unwrap()).unwrap();
        assert_eq!((before.len(), proof.begin.len(), proof.open.len()), (first, first - 1, 3));
        assert!(proof.open.iter().all(|open| PORTS.contains(&open.port())) && PORTS.contains(&crate::postgres::PORT));
        let closed = Vec::from_iter(proof.closed.iter().map(|(_, address)| address.to_string()));
        assert_eq!(closed, ["10.0.0.1:5434", "10.96.0.2:5432", "10.96.0.3:6379", "10.96.0.4:3900", "10.96.0.10:53"]);
    }
}

#[test]
fn a_mariadb_is_neither_copied_nor_reached_and_the_report_says_so() {
    let mut world = World::new();
    let binding = json!({"kind": "MariaDB", "name": "blog", "prefix": "BLOG"});
    world.rehearsal.spec.candidate.bindings.push(read(&binding));
    let metadata = json!({"name": "blog-mariadb", "namespace": world::PROJECT});
    world.observed.services.push(read(&json!({"metadata": metadata, "spec": {"clusterIP": "10.96.0.5"}})));
    world.restore();
    assert!(names(&world, "Job").iter().all(|name| !name.contains("blog")));
    let values = world.get("Secret", "r3-new")["stringData"].clone();
    for name in world.rehearsal.spec.candidate.bindings.iter().flat_map(|binding| binding.variables()) {
        assert!(values[&name].is_string(), "{name}");
    }
    assert!(values["BLOG_URL"].as_str().unwrap().ends_with("@127.0.0.1:3306/app"), "{values}");
    let order = &world.get("Pod", "r3-command")["spec"]["initContainers"][1]["env"][0]["value"];
    assert!(order.as_str().unwrap().contains("10.96.0.5:3306"), "the real database must be closed: {order}");

    world.run("r3-command", false);
    world.findings = Some(json!({"millis": 1234}));
    world.end("r3-command", 0);
    world.run("r3-new-web", true);
    world.run("r3-live-web", true);
    world.wait(7);
    world.end("r3-live-release", 0);
    assert_eq!(world.rehearsal.phase(), Passed);
    let gaps = rehearsal_report::Outline::of(&world.rehearsal).not_checked;
    assert!(gaps[0].starts_with("The MariaDB database blog, which was not copied."), "{gaps:?}");
}

#[test]
fn files_get_the_same_values_as_the_variables() {
    let mut world = World::new();
    // "real" and "key".
    world.observed.project.secrets[2].data = read(&json!({"DATABASE_URL": "cmVhbA==", "KEY": "a2V5"}));
    let files = json!([
        {"path": "/a", "content": "${DATABASE_URL} ${DERIVED} ${KEY}", "expand": true},
        {"path": "/b", "content": "${KEY}"},
    ]);
    let candidate = &mut world.rehearsal.spec.candidate;
    candidate.default_env.from.insert("DERIVED".into(), "${DATABASE_URL}?ssl".into());
    candidate.processes.values_mut().for_each(|process| process.files = read(&files));
    world.restore();
    world.run("r3-command", false);
    world.findings = Some(json!({"millis": 1234}));
    world.end("r3-command", 0);
    let url: String = read(&world.get("Secret", "r3-new")["stringData"]["DATABASE_URL"]);
    for (pod, secret) in [("r3-command", "r3-own-command"), ("r3-new-web", "r3-own-new-web")] {
        let want = json!({"file-0": format!("{url} {url}?ssl key"), "file-1": "${KEY}"});
        assert_eq!(world.get("Secret", secret)["stringData"], want);
        let volumes = world.get("Pod", pod)["spec"]["volumes"].as_array().unwrap();
        assert_eq!(volumes.iter().find(|one| one["name"] == "bko-files").unwrap()["secret"]["secretName"], secret);
    }
    world.run("r3-new-web", true);
    world.run("r3-live-web", true);
    world.wait(7);
    world.end("r3-live-release", 0);
    assert_eq!((world.rehearsal.phase(), world.made.len()), (Passed, 0));
}

#[test]
fn a_command_that_fails_is_explained_without_a_row() {
    let mut world = World::migrating();
    world.log = "could not create unique index\nDETAIL:  Key (email)=(canary) is duplicated.\n".into();
    world.end("r3-command", 1);
    assert_eq!(world.rehearsal.phase(), Running);
    world.findings = Some(json!({"errors": [{"code": "23505", "meaning": "a duplicate", "names": ["users"]}]}));
    world.settle();
    let words = "exited with code 1; the last PostgreSQL error was: a duplicate (SQLSTATE 23505, \"users\")";
    has_failed(&world, "ReleaseCommandFailed", words);
    assert_eq!(world.status().log_tail.unwrap(), "could not create unique index\nDETAIL […]");
}

#[test]
fn a_command_that_hangs_is_stopped_and_its_locks_are_reported() {
    let mut world = World::migrating();
    world.wait(600);
    assert!(names(&world, "Job").contains(&"r3-command".into()));
    world.wait(1);
    assert!(!names(&world, "Job").contains(&"r3-command".into()));
    let table = json!({"name": "users", "rowsBefore": 1, "rowsAfter": 1, "readsBlockedMillis": 600_000});
    world.findings = Some(json!({"unfinished": "a statement was still running", "tables": [table]}));
    world.settle();
    has_failed(
        &world,
        "ReleaseCommandHangs",
        "did not finish within 10m00s; a statement was still running (and 1 more)",
    );
}

#[test]
fn a_live_release_that_does_not_survive_holds_and_a_new_one_fails() {
    let mut world = World::checking();
    world.run("r3-new-web", true);
    world.run("r3-live-web", false);
    let said = "Startup probe failed: HTTP probe failed with statuscode: 500";
    world.observed.warnings = vec![read(&json!({"involvedObject": {"uid": "r3-live-web"}, "message": said}))];
    world.wait(31);
    let want = "on the migrated copy, web of the live release v1 did not pass its health check within 30s (the health \
                check returned HTTP 500), so it would fail during the rollout and after a rollback";
    assert_eq!(world.verdict(), (Held, "LiveReleaseFails".into(), want));

    let mut world = World::checking();
    world.end("r3-new-web", 0);
    has_failed(&world, "NewReleaseFails", "web of the new release exited with code 0");
}

#[test]
fn the_check_of_the_app_runs_in_both_releases_also_without_a_release_command() {
    let mut world = World::new();
    world.rehearsal.spec.candidate.processes.remove("release");
    world.rehearsal.spec.settings.command = vec!["./check".into()];
    world.restore();
    assert_eq!(names(&world, "Job")[4..], ["r3-new-web", "r3-check-new", "r3-live-web", "r3-check-live"]);
    world.run("r3-new-web", true);
    world.run("r3-live-web", true);
    world.end("r3-check-new", 0);
    world.end("r3-check-live", 2);
    world.wait(7);
    let (phase, _, message) = world.verdict();
    assert!(phase == Held && message.contains("rehearsal.command of the live release v1 exited with code 2"));
}

#[test]
fn it_refuses_where_it_cannot_be_isolated() {
    let refused = |change: &dyn Fn(&mut World), words: &str| {
        let mut world = World::migrating();
        change(&mut world);
        world.settle();
        has_failed(&world, "NotIsolated", words);
    };
    let policy =
        |selector: Value| json!({"metadata": {"name": "all"}, "spec": {"podSelector": selector, "egress": [{}]}});
    let having = |key: &str, operator: &str| json!({"matchExpressions": [{"key": key, "operator": operator}]});
    refused(&|world| world.config.network_policy = false, "networkPolicy.enabled");
    refused(&|world| world.observed.policies.clear(), "\"shop-rehearsal\" is missing");
    for selector in [json!({}), having("job-name", "Exists"), having("shpyrd.io/app", "DoesNotExist")] {
        refused(
            &|world| world.observed.policies.push(read(&policy(selector.clone()))),
            "\"all\" allows outgoing traffic",
        );
    }
    let typed = Failure::new(Reason::NotIsolated, "it reaches the real database db").encode();
    for message in [typed.as_str(), "its pod is not isolated: it reaches the real database db"] {
        let exit = json!({"exitCode": 1, "message": message});
        let status = json!({"initContainerStatuses": [{"name": "0-prove", "state": {"terminated": exit}}]});
        refused(&|world| world.get("Pod", "r3-command")["status"] = status.clone(), "reaches the real database db");
    }

    let mut world = World::migrating();
    for selector in [having("shpyrd.io/rehearsal", "DoesNotExist"), json!({"matchLabels": {"shpyrd.io/app": "shop"}})] {
        world.observed.policies.push(read(&policy(selector)));
    }
    world.settle();
    assert_eq!(world.rehearsal.phase(), Running);
}

#[test]
fn a_pod_that_never_starts_frees_the_slot_after_ten_minutes_and_does_not_blame_the_migration() {
    let mut world = World::new();
    world.restore();
    let container = json!({"name": "release", "state": {"waiting": {"reason": "PodInitializing"}}});
    world.get("Pod", "r3-command")["status"] = json!({"phase": "Pending", "containerStatuses": [container]});
    let mut queued = World::new().rehearsal;
    queued.metadata.uid = Some("queued".into());
    world.wait(600);
    assert!(!super::has_slot(&queued, [&world.rehearsal, &queued]));
    world.wait(1);
    has_failed(&world, "CannotStart", "the release command cannot start");
    assert!(world.status().report.migration.is_none());
    assert!(super::has_slot(&queued, [&world.rehearsal, &queued]));
}

#[test]
fn a_preempted_rehearsal_starts_again_on_fresh_copies() {
    let mut world = World::new();
    world.config.priority_classes = true;
    world.restore();
    let preempted = json!({"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"});
    world.get("Pod", "r3-postgres-db")["status"]["conditions"] = json!([preempted]);
    world.end("r3-command", 1);
    let report = world.status().report;
    assert_eq!((world.rehearsal.phase(), report.objections.len(), report.databases.len()), (Running, 0, 0));
    world.restore();
    let command = world.get("Pod", "r3-command");
    assert!(command["status"]["containerStatuses"].is_null(), "{command}");
    assert_eq!(command["spec"]["priorityClassName"], "bko-rehearsal-jobs");
}

#[test]
fn a_displaced_server_that_exits_with_0_starts_the_rehearsal_again() {
    const SERVER: &str = "r3-postgres-db";
    let after = |displace: &dyn Fn(&mut World)| {
        let mut world = World::new();
        world.config.priority_classes = true;
        world.restore();
        displace(&mut world);
        world.settle();
        world
    };
    let stop = |world: &mut World, reason: &str| {
        let status = &mut world.get("Pod", SERVER)["status"];
        status["conditions"] = json!([{"type": "DisruptionTarget", "status": "True", "reason": reason}]);
        status["containerStatuses"][0]["state"] = json!({"terminated": {"exitCode": 0}});
    };
    let remove = |world: &mut World, name: &str| {
        world.get("Job", name)["status"] = json!({"succeeded": 1});
        world.made.retain(|one| one["kind"] != "Pod" || one["metadata"]["name"] != name);
    };
    for world in [
        after(&|world| stop(world, "PreemptionByScheduler")),
        after(&|world| stop(world, "EvictionByEvictionAPI")),
        after(&|world| remove(world, SERVER)),
    ] {
        let status = world.status();
        assert_eq!((status.step, status.report), (Some(RehearsalStep::Restore), Default::default()));
    }
    has_failed(&after(&|world| stop(world, "TerminationByKubelet")), "GaveWay", "was removed");

    // The release command's pod is no longer needed once its result is stored.
    let world = after(&|world| {
        world.findings = Some(json!({}));
        world.end("r3-command", 0);
        remove(world, "r3-command");
    });
    assert_eq!(world.status().step, Some(RehearsalStep::Check));
}

#[test]
fn a_rehearsal_without_a_node_takes_the_rank_of_builds_and_is_not_repeated_for_ever() {
    const SERVER: &str = "r3-postgres-db";
    let mut world = World::new();
    world.config.priority_classes = true;
    world.rehearsal.metadata.creation_timestamp = Some(read(&json!(world.now)));
    world.settle();
    let waiting = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable"});
    world.get("Pod", SERVER)["status"] = json!({"phase": "Pending", "conditions": [waiting]});
    for (seconds, class) in [(180, "bko-rehearsal-jobs"), (1, "bko-build-jobs")] {
        world.wait(seconds);
        assert_eq!(world.get("Pod", SERVER)["spec"]["priorityClassName"], class);
    }
    let preempted = json!({"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"});
    for (seconds, phase) in [(3600, Running), (1, Failed)] {
        world.get("Pod", SERVER)["status"]["conditions"] = json!([preempted]);
        world.wait(seconds);
        assert_eq!(world.rehearsal.phase(), phase);
    }
    has_failed(&world, "Preempted", "pods with a higher priority");
}

#[test]
fn it_gives_way_and_does_not_blame_the_app() {
    let mut world = World::checking();
    let preempted = json!({"type": "DisruptionTarget", "status": "True", "message": "preempting"});
    world.get("Pod", "r3-postgres-db")["status"]["conditions"] = json!([preempted]);
    world.end("r3-new-web", 1);
    has_failed(&world, "GaveWay", "the pod of the temporary server for db was removed: preempting");

    let mut world = World::migrating();
    let refusal = |uid: &str| {
        let (about, at) = (json!({"uid": uid, "name": uid}), "2026-01-01T12:00:01Z");
        read(
            &json!({"reason": "FailedCreate", "message": "exceeded quota", "involvedObject": about, "lastTimestamp": at}),
        )
    };
    world.observed.warnings = vec![refusal("r3-command")];
    world.wait(1);
    assert_eq!(world.rehearsal.phase(), Running);
    world.observed.warnings = vec![refusal("shop-web-1")];
    world.settle();
    has_failed(&world, "GaveWay", "shop-web-1 needs the part of the project's quota");
}

#[test]
fn a_lost_command_is_not_run_twice_and_a_cancelled_rehearsal_clears_up() {
    let mut world = World::migrating();
    world.made.retain(|one| one["metadata"]["name"] != "r3-command");
    world.settle();
    has_failed(&world, "JobLost", "the release command");

    let mut world = World::migrating();
    world.rehearsal.metadata.annotations = Some([(annotation::CANCEL.into(), "true".into())].into());
    world.settle();
    has_failed(&world, "Cancelled", "the rehearsal was cancelled");
}

#[test]
fn it_waits_for_its_turn_and_for_a_dump_that_has_the_last_migration() {
    let with = |newest: Option<&str>, answer: &str| {
        let mut world = World::new();
        world.observed.has_turn = false;
        world.observed.databases[0].status.as_mut().unwrap().last_good_backup = read(&json!(newest));
        world.settle();
        assert_eq!((world.rehearsal.phase(), world.asked.len()), (Pending, 0));
        world.observed.has_turn = true;
        world.settle();
        assert_eq!((world.status().step, world.made.len()), (Some(RehearsalStep::Backup), 0));
        let backup = json!({"name": "b", "phase": answer, "request": world.asked[0], "endedAt": world.now});
        world.observed.databases[0].status.as_mut().unwrap().backups = vec![read(&backup)];
        world.settle();
        world
    };
    let old = Some("2026-01-01T00:59:00Z");
    for world in [with(None, "Proved"), with(old, "Proved"), with(old, "Failed")] {
        assert_eq!(world.status().step, Some(RehearsalStep::Restore));
    }
    has_failed(&with(None, "Unproved"), "NoCopy", "db has no verified backup to copy: the backup b is unproved");
}

#[test]
fn the_verdict_waits_for_stopping_pods_only_if_their_capacity_is_needed() {
    let cleared = |change: &dyn Fn(&mut World)| {
        let mut world = World::checking();
        world.keeps_pods = true;
        change(&mut world);
        world.run("r3-new-web", true);
        world.run("r3-live-web", true);
        world.wait(7);
        world.end("r3-live-release", 0);
        assert_eq!(names(&world, "Pod").len(), world.made.len(), "only pods are left");
        assert!(!world.made.is_empty());
        world
    };
    assert_eq!(cleared(&|_| ()).rehearsal.phase(), Passed);
    for mut world in [
        cleared(&|world| world.rehearsal.spec.release = Some(2)),
        cleared(&|world| world.config.quota = [("pods".into(), "9".into())].into()),
    ] {
        assert_eq!(world.status().step, Some(RehearsalStep::Clear));
        world.remove_pods();
        assert_eq!(world.rehearsal.phase(), Passed);
    }

    // A release that does not continue needs no capacity.
    let mut world = World::checking();
    (world.keeps_pods, world.rehearsal.spec.release) = (true, Some(2));
    world.end("r3-new-web", 1);
    assert_eq!(world.rehearsal.phase(), Failed);
}

#[test]
fn a_preempted_rehearsal_starts_again_only_after_its_pods_have_stopped() {
    let mut world = World::new();
    (world.config.priority_classes, world.keeps_pods) = (true, true);
    world.restore();
    let preempted = json!({"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"});
    world.get("Pod", "r3-postgres-db")["status"]["conditions"] = json!([preempted]);
    world.settle();
    assert_eq!(world.status().step, Some(RehearsalStep::Clear));
    world.remove_pods();
    assert_eq!(world.status().step, Some(RehearsalStep::Restore));
}

#[test]
fn the_servers_wait_up_to_a_minute_for_the_pods_of_an_earlier_rehearsal() {
    for (has_earlier_pods, seconds) in [(false, 0), (true, 1)] {
        let mut world = World::new();
        world.observed.has_earlier_pods = true;
        world.settle();
        world.wait(60);
        assert_eq!(world.rehearsal.message(), "waiting for the previous rehearsal's pods to stop");
        assert!(world.made.is_empty());
        world.observed.has_earlier_pods = has_earlier_pods;
        world.wait(seconds);
        assert_eq!(world.status().step, Some(RehearsalStep::Restore));
    }
}
