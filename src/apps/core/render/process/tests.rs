use serde_json::{Value, json};

use super::*;
use crate::render::one_off;
use crate::validate::WEB;

/// A release with only the fields that all stored ones have, and these.
fn release(more: Value) -> Release {
    let mut spec = json!({
        "app": "shop", "number": 1, "envSecret": "e", "envHash": "h", "reason": "deploy",
        "basis": {"image": "", "processes": "", "env": "", "config": ""},
        "image": {"reference": format!("r.example/i@sha256:{}", "0".repeat(64)), "user": "7:8"},
        "processes": {"web": {"port": 80, "volumes": [{"name": "data", "path": "/data"}]}, "worker": {}},
    });
    spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    Release::new("shop-v1", bko_base::json::from_value(&spec).unwrap())
}

fn rendered(more: Value, name: &str, pace: Pace) -> Value {
    json!(deployment(ObjectMeta::default(), &release(more), name, 2, pace).spec)
}

fn web_pod(user: Value) -> Value {
    rendered(json!({"runAs": user}), WEB, Pace::OneByOne)["template"]["spec"].take()
}

#[test]
fn a_stored_release_keeps_its_pods() {
    let spec = rendered(json!({}), WEB, Pace::OneByOne);
    let pod = &spec["template"]["spec"];
    let context = json!({
        "fsGroup": 7, "fsGroupChangePolicy": "OnRootMismatch", "runAsNonRoot": true,
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    assert_eq!((&pod["securityContext"], &pod["hostUsers"]), (&context, &Value::Null));
    assert_eq!(pod["containers"][0]["startupProbe"]["failureThreshold"], 30);
    assert_eq!(json!([spec["minReadySeconds"], spec["strategy"]["rollingUpdate"]["maxSurge"]]), json!([null, 1]));
    assert_eq!(rendered(json!({}), "worker", Pace::OneByOne)["minReadySeconds"], 5);
}

#[test]
fn new_instances_start_together_may_be_slow_and_are_watched() {
    let spec = rendered(json!({"rollout": {"deadline": "600s", "watch": "7s"}}), WEB, Pace::Together);
    assert_eq!(spec["strategy"]["rollingUpdate"], json!({"maxSurge": "100%", "maxUnavailable": 0}));
    assert_eq!(spec["minReadySeconds"], 7);
    let pod = &spec["template"]["spec"];
    assert_eq!(pod["containers"][0]["startupProbe"]["failureThreshold"], 600);
    assert_eq!(
        pod["securityContext"]["sysctls"],
        json!([{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}])
    );
    assert!(rendered(json!({"rollout": {"watch": "0s"}}), "worker", Pace::Together)["minReadySeconds"].is_null());
}

#[test]
fn a_user_has_a_group_a_home_and_the_volumes() {
    let pod = web_pod(json!({"uid": 1001, "gid": 50, "home": "/run/home", "emptyHome": true}));
    let (context, container) = (&pod["securityContext"], &pod["containers"][0]);
    let ids = ["runAsUser", "runAsGroup", "fsGroup", "runAsNonRoot"].map(|name| &context[name]);
    assert_eq!(json!(ids), json!([1001, 50, 50, true]));
    assert!(container["env"].as_array().unwrap().contains(&json!({"name": "HOME", "value": "/run/home"})));
    assert_eq!(container["volumeMounts"][1], json!({"name": "home", "mountPath": "/run/home"}));
    assert_eq!(pod["volumes"][1], json!({"name": "home", "emptyDir": {}}));
}

#[test]
fn root_gets_capabilities_only_by_consent() {
    let rights = |user| {
        let pod = web_pod(user);
        let own = &pod["containers"][0]["securityContext"];
        assert_eq!(json!([own["allowPrivilegeEscalation"], own["capabilities"]["drop"]]), json!([false, ["ALL"]]));
        json!([pod["securityContext"]["runAsUser"], pod["hostUsers"], own["capabilities"]["add"]])
    };
    assert_eq!(rights(json!({"uid": 0, "userNamespace": true})), json!([0, false, null]));
    let few = ["CHOWN", "DAC_OVERRIDE", "FOWNER", "KILL", "NET_BIND_SERVICE", "SETGID", "SETUID"];
    assert_eq!(rights(json!({"uid": 0, "allowed": true})), json!([0, null, few]));
}

#[test]
#[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
fn a_one_off_command_goes_through_the_entrypoint_and_a_line_to_a_shell() {
    let command = |config: Value, words: &[&str]| {
        let mut release = release(json!({"imageDefaults": true}));
        release.spec.image.config = bko_base::json::from_value(&config).unwrap();
        let pod = one_off(&release, words.iter().map(|word| (*word).into()).collect());
        pod.spec.unwrap().containers.remove(0).command.unwrap()
    };
    assert_eq!(command(json!({"entrypoint": ["/entry"]}), &["echo", "$A b"]), ["/entry", "echo", "$$A b"]);
    assert_eq!(command(Value::Null, &["a && b"]), ["/bin/sh", "-c", "a && b"]);
    let packed = json!({"entrypoint": ["/cnb/process/web"], "buildpacks": true});
    assert_eq!(command(packed, &["rake"]), ["/cnb/lifecycle/launcher", "--", "rake"]);
}

#[test]
fn a_stored_schedule_keeps_its_cron_job_and_a_new_one_has_zone_and_deadlines() {
    let limits = |report: Value| {
        let release = release(json!({"processes": {"report": report}}));
        let spec = json!(cron_job(ObjectMeta::default(), &release, "report", false, &Config::default()).spec);
        let (job, pod) = (&spec["jobTemplate"]["spec"], &spec["jobTemplate"]["spec"]["template"]["spec"]);
        let deadlines = [&pod["activeDeadlineSeconds"], &job["activeDeadlineSeconds"]];
        json!([spec["schedule"], spec["timeZone"], deadlines, pod["terminationGracePeriodSeconds"]])
    };
    assert_eq!(limits(json!({"schedule": "0  3 * * *"})), json!(["0  3 * * *", "Etc/UTC", [null, null], 30]));
    let new = json!({"schedule": "0 3 * * 7", "timeZone": "Asia/Tokyo", "timeout": "10m", "stopTimeout": "2m"});
    assert_eq!(limits(new), json!(["0 3 * * 0", "Asia/Tokyo", [600, 780], 120]));
}

#[test]
fn an_interval_has_no_starting_deadline_that_would_keep_it_from_passing() {
    let deadline = |cron: &str, timeout: Option<&str>| {
        let release = release(json!({"processes": {"report": {"schedule": cron, "timeout": timeout}}}));
        cron_job(ObjectMeta::default(), &release, "report", false, &Config::default()).spec.starting_deadline_seconds
    };
    assert_eq!([deadline("@every 90m", Some("1h")), deadline("@every 5m", Some("1h"))], [None, None]);
    assert_eq!([deadline("@hourly", Some("1h")), deadline("@every 90m", None)], [Some(600), Some(600)]);
}

#[test]
fn an_instance_has_its_stop_timeout_after_its_shutdown_delay() {
    let processes = json!({"processes": {"web": {"port": 80, "stopTimeout": "5m"}, "worker": {"stopTimeout": "1h"}}});
    let grace = |name| {
        rendered(processes.clone(), name, Pace::OneByOne)["template"]["spec"]["terminationGracePeriodSeconds"].take()
    };
    assert_eq!([grace(WEB), grace("worker")], [305, 3600]);
}

/// The pods of the release command and of a scheduled run.
fn runs(more: Value, config: Value) -> [Value; 2] {
    let (release, config): (_, Config) = (release(more), config.to_string().parse().unwrap());
    let scheduled = json!(cron_job(ObjectMeta::default(), &release, "worker", false, &config));
    [&json!(release_job(&release, &config)), &scheduled["spec"]["jobTemplate"]]
        .map(|job| job["spec"]["template"]["spec"].clone())
}

#[test]
fn runs_wait_for_their_add_ons_and_get_no_password_for_that() {
    let bound = json!({"bindings": [
        {"kind": "Postgres", "name": "db"}, {"kind": "Redis", "name": "kv", "prefix": "CACHE"},
        {"kind": "ObjectBucket", "name": "files"},
    ]});
    let garage = json!({"endpoint": "http://garage:3900", "admin": "", "tokenFile": ""});
    let config = json!({"image": "own:1", "addons": {"waitSeconds": 9}, "garage": garage});
    for pod in runs(bound.clone(), config.clone()) {
        let wait = &pod["initContainers"][0];
        let (database, cache) = ("$(DATABASE_HOST):$(DATABASE_PORT)", "$(CACHE_HOST):$(CACHE_PORT)");
        assert_eq!(wait["args"], json!(["app-agent", "await", "--seconds=9", database, cache, "garage:3900"]));
        let keys = wait["env"].as_array().unwrap().iter().map(|one| &one["valueFrom"]["secretKeyRef"]["key"]);
        assert_eq!(Vec::from_iter(keys), ["DATABASE_HOST", "DATABASE_PORT", "CACHE_HOST", "CACHE_PORT"]);
        assert_eq!(json!([wait["image"], wait["envFrom"]]), json!(["own:1", null]));
    }
    let open = json!({"addons": {"waitSeconds": 9}, "networkPolicy": false});
    for (more, config) in [(json!({}), config), (bound.clone(), json!({})), (bound.clone(), open)] {
        assert!(runs(more, config).iter().all(|pod| pod["initContainers"].is_null()));
    }
    assert!(rendered(bound, WEB, Pace::OneByOne)["template"]["spec"]["initContainers"].is_null());
}

#[test]
fn where_policies_apply_late_a_run_without_add_ons_waits_until_a_server_is_closed() {
    for (servers, closed) in [
        (json!(["203.0.113.7/32"]), "--closed=kubernetes.default.svc:443"),
        (json!([]), "--closed=registry.bko-apps.svc:5001"),
    ] {
        for pod in runs(json!({}), json!({"policyWaitSeconds": 30, "serverAddresses": servers})) {
            let want = json!(["app-agent", "await", "--seconds=5", closed, "--closed-seconds=30"]);
            assert_eq!(pod["initContainers"][0]["args"], want);
        }
    }
    let open = json!({"policyWaitSeconds": 30, "networkPolicy": false});
    assert!(runs(json!({}), open).iter().all(|pod| pod["initContainers"].is_null()));
}

#[test]
fn in_a_drill_a_run_starts_only_behind_its_policies() {
    for config in [json!({"drill": true}), json!({"drill": true, "networkPolicy": false})] {
        for pod in runs(json!({}), config) {
            let closed = "--closed=registry.bko-apps.svc:5001";
            let want = json!(["app-agent", "await", "--seconds=5", closed, "--closed-seconds=30", "--require-closed"]);
            assert_eq!(pod["initContainers"][0]["args"], want);
        }
    }
}

#[test]
fn a_run_waits_only_on_a_node_that_can_run_our_image() {
    for (theirs, waits, node) in [
        (json!(["amd64"]), true, "amd64"),
        (json!(["arm64", "amd64"]), true, "amd64"),
        (json!(["arm64"]), false, "arm64"),
    ] {
        let reference = format!("r.example/i@sha256:{}", "0".repeat(64));
        let image = json!({"reference": reference, "user": "7", "architectures": theirs});
        // A run that mounts a volume must go where that is.
        let processes = json!({"web": {"port": 80}, "worker": {}});
        let more = json!({"image": image, "processes": processes, "bindings": [{"kind": "Postgres", "name": "db"}]});
        let [pod, _] = runs(more, json!({"addons": {"waitSeconds": 9, "waitArchitectures": ["amd64"]}}));
        assert_eq!(pod["initContainers"].is_array(), waits, "{theirs}");
        assert_eq!(pod["nodeSelector"]["kubernetes.io/arch"], node, "{theirs}");
    }
}

#[test]
fn a_pod_in_a_user_namespace_gets_no_tmpfs_for_its_pull_secrets() {
    for (is_mapped, want) in [(false, json!("bko-pull")), (true, Value::Null)] {
        let mut release = release(json!({"runAs": {"uid": 0, "userNamespace": is_mapped}}));
        release.await_pull_secrets();
        assert_eq!(json!(pod(&release, "worker", &Process::default()).1)["volumes"][0]["name"], want);
    }
}
