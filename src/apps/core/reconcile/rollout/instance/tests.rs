//! Pods and Events as a kubelet writes them, and what is said of them.

use serde_json::{Value, json};

use super::*;

const NOW: i64 = 1000;
const REFUSED: &str = "Startup probe failed: dial tcp 10.0.0.7:8080: connect: connection refused";

fn ago(seconds: i64) -> String {
    Timestamp::from_second(NOW - seconds).unwrap().to_string()
}

fn tcp() -> Value {
    json!({"tcpSocket": {"port": "http"}})
}

fn running(since: i64) -> Value {
    json!({"running": {"startedAt": ago(since)}})
}

fn ended(code: i32, from: i64, to: i64) -> Value {
    json!({"terminated": {"exitCode": code, "reason": "Error", "startedAt": ago(from), "finishedAt": ago(to)}})
}

fn waiting(reason: &str) -> Value {
    json!({"waiting": {"reason": reason}})
}

/// A pod of 100 s that has never been ready, and has 30 s to start.
fn pod(mut probe: Value, state: &Value, last: &Value, restarts: i32) -> Value {
    (probe["periodSeconds"], probe["failureThreshold"], probe["timeoutSeconds"]) = (json!(1), json!(30), json!(5));
    let resources = json!({"requests": {"cpu": "1"}, "limits": {"memory": "64Mi"}});
    let container =
        json!({"name": "web", "startupProbe": probe, "ports": [{"containerPort": 8080}], "resources": resources});
    let status = json!({"name": "web", "ready": false, "restartCount": restarts, "state": state, "lastState": last});
    json!({
        "metadata": {"creationTimestamp": ago(100), "labels": {label::PROCESS: "web"}},
        "spec": {"containers": [container], "securityContext": {"runAsNonRoot": true}},
        "status": {
            "phase": "Running", "containerStatuses": [status],
            "conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": ago(100)}],
        },
    })
}

/// `waits` or the reason of the failure, the message, and the hint.
fn told(pod: &Value, events: &[(&str, &str)], has_grace: bool) -> (String, String) {
    let pod: Pod = bko_base::json::from_value(pod).unwrap();
    let event = |(reason, message): &(&str, &str)| {
        let event = json!({"metadata": {}, "involvedObject": {}, "reason": reason, "message": message, "lastTimestamp": ago(3)});
        bko_base::json::from_value(&event).unwrap()
    };
    let events: Vec<Event> = events.iter().map(event).collect();
    let (now, quote) = (Timestamp::from_second(NOW).unwrap(), |text: &str| text.replace("hunter2", "***"));
    let events = events.iter().collect();
    let (word, finding) =
        match (Instance { pod: &pod, name: "web", events, now, deadline: 600, has_grace, quote: &quote }).health() {
            Health::Complete => return ("well".into(), String::new()),
            Health::Waiting(finding) => ("waits", finding),
            Health::Failing(finding) => (finding.problem.reason, finding),
        };
    (format!("{word}: {}", finding.problem.message), finding.hint.unwrap_or_default())
}

#[track_caller]
fn says((said, hint): (String, String), want: &str, part: &str) {
    assert_eq!(said, want);
    assert!(hint.contains(part), "{hint}");
}

#[test]
fn a_health_check_tells_what_it_saw() {
    let (get, exec) = (json!({"httpGet": {"path": "/up", "port": "http"}}), json!({"exec": {"command": ["check"]}}));
    let url = "Startup probe failed: Get \"http://10.0.0.7:8080/up\"";
    for (probe, event, want, hint) in [
        (&tcp(), REFUSED, "nothing listens on port 8080", "not on 127.0.0.1"),
        (
            &tcp(),
            &REFUSED.replace("10.0.0.7", "[fd00::7]"),
            "nothing listens on port 8080",
            "listen on ::, not on 0.0.0.0",
        ),
        (
            &get,
            &format!("{url}: dial tcp 10.0.0.7:8080: connect: connection refused"),
            "nothing listens on port 8080",
            "processes.web.port",
        ),
        (
            &get,
            "Startup probe failed: HTTP probe failed with statuscode: 404",
            "GET /up answered 404",
            "healthCheck.path",
        ),
        (
            &get,
            &format!("{url}: context deadline exceeded"),
            "GET /up gave no answer within 5 s",
            "healthCheck.timeout",
        ),
        (&get, &format!("{url}: EOF"), "GET /up failed: EOF", "plain HTTP"),
        (
            &exec,
            "Startup probe failed: hunter2:\nconnection refused\n",
            "the health check command failed: ***: connection refused",
            "HEALTHCHECK",
        ),
        (
            &exec,
            "Startup probe failed: sh: 1: curl: not found\n",
            "the health check command failed: sh: 1: curl: not found",
            "healthCheck.path",
        ),
        (&exec, "Startup probe failed: ", "the health check command failed without output", "gracePeriod"),
    ] {
        let pod = pod(probe.clone(), &running(9), &json!({}), 0);
        says(told(&pod, &[("Unhealthy", REFUSED), ("Unhealthy", event)], false), &format!("waits: web: {want}"), hint);
    }
    says(told(&pod(tcp(), &running(2), &json!({}), 0), &[("Unhealthy", REFUSED)], false), "waits: web is starting", "");
}

#[test]
fn a_health_check_names_a_redirect_and_where_it_leads() {
    let pod = pod(json!({"httpGet": {"path": "/up", "port": "http"}}), &running(9), &json!({}), 0);
    let late = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)";
    for (url, why, want) in [
        ("https://10.0.0.7:8080/up", late, "to https://10.0.0.7:8080/up, which gave no answer within 5 s"),
        ("https://10.0.0.7/up", "connection refused", "to https://10.0.0.7/up, which failed: connection refused"),
        ("http://[fd00::7]:8080/hunter2?token=t", "EOF", "to /***, which failed: EOF"),
        ("/up", "stopped after 10 redirects", "in a loop, last to /up"),
        ("http://10.0.0.7:8080/up", "stopped after 10 redirects", "in a loop, last to /up"),
    ] {
        let event = format!("Startup probe failed: Get \"{url}\": {why}");
        let want = format!("waits: web: GET /up redirects {want}");
        says(told(&pod, &[("Unhealthy", &event)], false), &want, "set that host as processes.web.healthCheck.host");
    }
}

#[test]
fn a_health_check_that_is_refused_names_its_host() {
    let get = json!({"path": "/über", "port": "http", "httpHeaders": [{"name": "Host", "value": "shop.example"}]});
    let pod = pod(json!({"httpGet": get}), &running(9), &json!({}), 0);
    let told = |event: &str| told(&pod, &[("Unhealthy", &format!("Startup probe failed: {event}"))], false);
    let hint =
        "if the app rejects the host shop.example, allow that host or set another as processes.web.healthCheck.host";
    says(told("HTTP probe failed with statuscode: 400"), "waits: web: GET /über answered 400", hint);
    says(told("Get \"http://10.0.0.7:8080/%C3%BCber\": EOF"), "waits: web: GET /über failed: EOF", "plain HTTP");
}

#[test]
fn a_health_check_that_passes_as_a_redirect_names_the_target_that_the_body_has() {
    for (body, want) in [
        ("Found. Redirecting to https://shop.example/in?token=t", "https://shop.example/in"),
        ("<a href=\"https://shop.example/hunter2\">Found</a>.", "https://shop.example/***"),
        ("<link href=\"/style.css\">", "a full URL"),
        ("", "a full URL"),
    ] {
        let event = format!("Startup probe warning: Probe terminated redirects, Response body: {body}");
        let said = probe::explain_pass("/", &event, &|text| text.replace("hunter2", "***"));
        assert!(said.starts_with(&format!("GET / passes only as a redirect to {want}, ")), "{said}");
    }
}

#[test]
fn a_slow_first_answer_is_worded_as_a_wait_unless_it_follows_a_redirect() {
    let pod = pod(json!({"httpGet": {"path": "/up", "port": "http"}}), &running(9), &json!({}), 0);
    let pod: Pod = bko_base::json::from_value(&pod).unwrap();
    let awaited = |url: &str| {
        let event = format!("Startup probe failed: Get \"{url}\": context deadline exceeded");
        probe::explain("web", container::spec(&pod), false, Some(&event), &|text| text.into()).0.awaited()
    };
    assert_eq!(awaited("http://10.0.0.7:8080/up").unwrap(), "GET /up to respond within 5 s");
    assert_eq!(awaited("https://10.0.0.7/up"), None);
}

#[test]
fn a_port_that_is_closed_for_a_restart_does_not_hide_what_the_check_has_met() {
    let events = [("Unhealthy", "Startup probe failed: dial tcp 10.0.0.7:8080: i/o timeout"), ("Unhealthy", REFUSED)];
    let want = "DeadlineExceeded: web did not pass its health check within 30 s: port 8080 gave no answer within 5 s";
    says(told(&pod(tcp(), &running(1), &ended(0, 40, 2), 1), &events, true), want, "healthCheck.timeout");
}

#[test]
fn a_container_that_a_probe_has_ended_has_not_crashed() {
    let want = "web did not pass its health check within 30 s: nothing listens on port 8080";
    let (events, once) = ([("Unhealthy", REFUSED)], pod(tcp(), &running(1), &ended(0, 40, 2), 1));
    says(told(&once, &events, true), &format!("DeadlineExceeded: {want}"), "gracePeriod");
    says(told(&once, &events, false), &format!("waits: {want}"), "rollout.deadline");
    let twice = pod(tcp(), &running(1), &ended(137, 40, 2), 2);
    says(told(&twice, &events, false), &format!("DeadlineExceeded: {want}"), "gracePeriod");

    // It has run as long, but was ready meanwhile.
    let mut served = twice;
    served["status"]["conditions"][0]["lastTransitionTime"] = json!(ago(2));
    says(told(&served, &events, true), "CrashLoop: web keeps crashing, most recently with exit code 137", "");
    let events = [
        ("Unhealthy", "Liveness probe failed: dial tcp 10.0.0.7:8080: i/o timeout"),
        ("Killing", "Container web failed liveness probe, will be restarted"),
    ];
    let want = "Unhealthy: web was healthy, but then failed its health check and was stopped: port 8080 gave no answer within 5 s";
    says(told(&served, &events, false), want, "healthCheck");
}

#[test]
fn an_end_is_told_by_its_kind() {
    let looping =
        |last: &Value| told(&pod(tcp(), &waiting("CrashLoopBackOff"), last, 1), &[("Unhealthy", REFUSED)], true);
    says(looping(&ended(1, 4, 2)), "CrashLoop: web keeps crashing, most recently with exit code 1", "");
    says(looping(&ended(0, 4, 2)), "CrashLoop: web exited with code 0, but must keep running", "replicas to 0");
    let oom = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
    says(looping(&oom), "CrashLoop: web ran out of memory at its limit of 64Mi (OOMKilled)", "app resize web=");
    for (said, want, hint) in [
        (
            "\"/bin/sh\": stat /bin/sh: no such file or directory",
            "the image does not contain \"/bin/sh\"",
            "needs a shell",
        ),
        ("\"node\": executable file not found in $PATH", "the image does not contain \"node\"", "install"),
        ("\"./run\": permission denied", "\"./run\" is not executable", "chmod"),
    ] {
        let message = format!("OCI runtime create failed: unable to start container process: exec: {said}: unknown");
        let state = json!({"terminated": {"exitCode": 128, "reason": "StartError", "message": message}});
        says(
            told(&pod(tcp(), &state, &json!({}), 0), &[], false),
            &format!("Misconfigured: web cannot start: {want}"),
            hint,
        );
    }
}

#[test]
fn a_ready_instance_that_has_ended_is_watched() {
    let ready = |state: &Value, restarts| {
        let mut pod = pod(tcp(), state, &ended(1, 34, 30), restarts);
        pod["status"]["conditions"][0]["status"] = json!("True");
        told(&pod, &[], false).0
    };
    assert_eq!(ready(&running(3), 1), "waits: web crashed once with exit code 1");
    assert_eq!(ready(&ended(1, 4, 0), 0), "waits: web crashed once with exit code 1");
    assert_eq!(ready(&running(25), 1), "well");
    assert_eq!(ready(&running(25), 2), "CrashLoop: web keeps crashing, most recently with exit code 1");
}

#[test]
fn a_pull_that_is_tried_again_is_told_by_its_cause() {
    let said = "failed to pull and unpack image \"r/x\": failed to resolve reference \"r/x\": pull access denied";
    let pod = pod(tcp(), &json!({"waiting": {"reason": "ErrImagePull", "message": said}}), &json!({}), 0);
    let want = "waits: web: its node cannot pull the image: pull access denied";
    assert_eq!(told(&pod, &[("Pulling", "Pulling image")], false).0, want);
    assert!(told(&pod, &[], false).0.ends_with(said));
}

#[test]
fn one_failed_pull_fails_nothing_however_old_the_pod_is() {
    let mut pod = pod(tcp(), &waiting("ImagePullBackOff"), &json!({}), 0);
    let (pulling, failed) = (("Pulling", "Pulling image"), ("Failed", "Failed to pull image \"x\": denied"));
    let fails = |pod: &Value, events: &[_]| told(pod, events, false).0.starts_with("ImagePull");
    assert!(!fails(&pod, &[pulling, failed, ("Failed", "Error: ErrImagePull")]));
    assert!(!fails(&pod, &[pulling, failed, failed, ("Pulled", "Successfully pulled")]));
    assert!(fails(&pod, &[pulling, failed, failed]) && fails(&pod, &[]));
    pod["status"]["startTime"] = json!(ago(10));
    assert!(!fails(&pod, &[]));
}

#[test]
fn the_pulled_image_of_an_init_container_hides_no_failed_pull() {
    let pod: Pod = bko_base::json::from_value(&pod(tcp(), &waiting("ImagePullBackOff"), &json!({}), 0)).unwrap();
    let about = json!({"fieldPath": "spec.initContainers{0-addons}"});
    let event = json!({"metadata": {}, "involvedObject": about, "reason": "Pulled", "message": "already present"});
    let event: Event = bko_base::json::from_value(&event).unwrap();
    let (now, events) = (Timestamp::from_second(NOW).unwrap(), vec![&event]);
    let instance =
        Instance { pod: &pod, name: "web", events, now, deadline: 600, has_grace: false, quote: &str::to_owned };
    assert!(matches!(instance.health(), Health::Failing(_)));
}

#[test]
fn a_crash_of_the_waiting_container_is_not_blamed_on_the_app() {
    let mut pod = pod(tcp(), &waiting("PodInitializing"), &json!({}), 0);
    let wait = json!({"name": WAIT_CONTAINER, "state": waiting("CrashLoopBackOff"), "lastState": ended(137, 4, 2)});
    pod["status"]["initContainerStatuses"] = json!([wait]);
    let (message, _) = told(&pod, &[], false);
    assert!(
        message.contains("the platform's container 0-addons is failing: CrashLoopBackOff, exit code 137"),
        "{message}"
    );
}

#[test]
fn a_full_cluster_is_told_without_the_noise_of_the_scheduler() {
    let unplaced = |fault: &str| {
        let message = format!("0/1 nodes are available: 1 {fault}. no new claims to deallocate, preemption: 0/1 nodes");
        let mut pod = pod(tcp(), &json!({}), &json!({}), 0);
        let condition =
            json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
        pod["status"] = json!({"phase": "Pending", "conditions": [condition]});
        told(&pod, &[], false)
    };
    let want =
        "waits: web: an instance needs 1 CPU, and no node has that much free; choose a smaller size with `app resize`";
    says(unplaced("Insufficient cpu"), want, "app resize web=");
    says(
        unplaced("Too many pods"),
        "waits: web: the instance cannot be scheduled: 0/1 nodes are available: 1 Too many pods",
        "node",
    );
}

#[test]
fn the_hint_for_a_crash_follows_from_its_code_and_its_last_lines() {
    for (code, tail, part) in [
        (1, "mkdir() \"/var/lib/nginx/body\" failed (13: Permission denied)", "`build.root: true`"),
        (1, "ERROR: permission denied for table users", "the last lines"),
        (1, "initdb: error: could not change permissions of directory \"/data\": Operation not permitted", "PGDATA"),
        (1, "error: permission denied to create role", "--as-process"),
        (1, "FATAL: no pg_hba.conf entry for host \"10.0.0.1\", database \"postgres\"", "no superuser"),
        (126, "sh: 1: ./run: Permission denied", "chmod"),
        (127, "sh: 1: gunicorn: not found", "install the program"),
        (127, "php: error while loading shared libraries: libz.so.1: cannot open shared object file", "a library"),
        (82, "ERROR: failed to launch: path lookup: exec: \"rake\": executable file not found in $PATH", "install the"),
        (82, "ERROR: failed to launch: path lookup: exec: \"./run\": permission denied", "chmod"),
        (255, "exec /run.sh: no such file or directory", "interpreter"),
        (134, "FATAL ERROR: JavaScript heap out of memory", "app resize web="),
        (1, "", "printed nothing"),
    ] {
        let pod = bko_base::json::from_value(&pod(tcp(), &ended(code, 4, 2), &json!({}), 1)).unwrap();
        let hint = hints::of_exit(&pod, tail);
        assert!(hint.contains(part), "{tail}: {hint}");
    }
}

#[test]
fn root_without_capabilities_is_told_to_ask_for_consent() {
    let consent = "`bko-install app allow-root --app shop`";
    let nginx = "chown(\"/var/cache/nginx/client_temp\", 101) failed (1: Operation not permitted)";
    for (code, tail, added, part) in [
        (1, nginx, None, consent),
        (127, "setpriv: setresuid failed: Operation not permitted", None, consent),
        (255, "exec /usr/bin/caddy: operation not permitted", None, consent),
        (1, "mkdir: cannot create directory '/var/www/html/cache': Permission denied", None, consent),
        (126, "sh: 1: ./run: Permission denied", None, "chmod"),
        (1, "ERROR: permission denied for table users", None, "the last lines"),
        (1, nginx, Some(["CHOWN"]), "the last lines"),
    ] {
        let mut pod = pod(tcp(), &ended(code, 4, 2), &json!({}), 1);
        pod["metadata"]["labels"][label::APP] = json!("shop");
        pod["spec"]["securityContext"] = json!({"runAsNonRoot": false, "runAsUser": 0});
        pod["spec"]["containers"][0]["securityContext"] = json!({"capabilities": {"drop": ["ALL"], "add": added}});
        let hint = hints::of_exit(&bko_base::json::from_value(&pod).unwrap(), tail);
        assert!(hint.contains(part), "{tail}: {hint}");
    }
}

#[test]
fn a_health_check_that_cannot_run_names_its_program_and_no_attempt() {
    let pod = pod(json!({"exec": {"command": ["curl"]}}), &running(9), &json!({}), 0);
    for (why, word, want) in [
        ("exec: \"curl\": executable file not found in $PATH", "Misconfigured", "the image does not contain \"curl\""),
        ("exec: \"/up\": stat /up: no such file or directory", "waits", "the image does not contain \"/up\""),
        ("exec: \"/up\": permission denied", "waits", "\"/up\" is not executable"),
        ("no hunter2", "waits", "OCI runtime exec failed: no ***"),
    ] {
        let event = format!(
            "Startup probe errored and resulted in unknown state: rpc error: code = Unknown desc = failed to exec in \
             container: failed to start exec \"8068\": OCI runtime exec failed: {why}"
        );
        let want = format!("{word}: web: the health check cannot run: {want}");
        says(told(&pod, &[("Unhealthy", &event)], false), &want, "processes.web.healthCheck.path");
    }
}
