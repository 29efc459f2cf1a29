//! Whether a cluster admits daemons as they must be: Pod Security, runtime class, mutations. Pure.

use bko_base::object::Live;
use bko_core::manifest::Rendered;
use bko_core::preflight::admission::Mutation;
use bko_core::preflight::namespaces::{ENFORCE, level_to_be};
use bko_core::preflight::{CheckStatus, Finding};
use serde_json::Value;

use super::check;

/// What is found of the level of the daemons' namespace. `live` is the
/// namespace as it is.
pub(super) fn pod_security(rendered: &Rendered, namespace: &str, live: Option<&Value>) -> Finding {
    let level = live.and_then(|live| Live(live).label(ENFORCE));
    match (level_to_be(rendered, namespace), level) {
        (Some(to_be), Some(level)) if to_be != level => check::POD_SECURITY.warn(
            format!("namespace \"{namespace}\" enforces \"{level}\", and will be changed to enforce \"{to_be}\": \
                 daemons need \"privileged\""),
            format!("make sure that the label is not changed back, or run daemons in another namespace with \
                 namespaces.builds: they cannot start under \"{level}\""),
        ),
        (Some(to_be), _) => check::POD_SECURITY.ok(format!("namespace \"{namespace}\" enforces \"{to_be}\"")),
        (None, Some("privileged")) => check::POD_SECURITY.ok(format!("namespace \"{namespace}\" enforces \"privileged\"")),
        (None, Some(level)) => check::POD_SECURITY.fail(
            format!("namespace \"{namespace}\" enforces \"{level}\": daemons need \"privileged\", for a seccomp profile that allows user namespaces"),
            format!("kubectl label namespace {namespace} {ENFORCE}=privileged --overwrite"),
        ),
        (None, None) => check::POD_SECURITY.warn(
            format!("namespace \"{namespace}\" has no Pod Security level, so the API server's default applies"),
            format!("kubectl label namespace {namespace} {ENFORCE}=privileged"),
        ),
    }
}

/// What is found of the sandbox's runtime class.
pub(super) fn runtime_class(wanted: &str, classes: &[Value]) -> Finding {
    let names: Vec<&str> = classes.iter().filter_map(|class| class.pointer("/metadata/name")?.as_str()).collect();
    if names.contains(&wanted) {
        return check::RUNTIME_CLASS.ok(format!("\"{wanted}\""));
    }
    let there = if names.is_empty() {
        "the cluster has none".to_owned()
    } else {
        format!("the cluster has {}", names.join(", "))
    };
    check::RUNTIME_CLASS.fail(
        format!("forks.sandbox.runtimeClass is \"{wanted}\", which does not exist: {there}"),
        "install the runtime with its RuntimeClass, or set forks.sandbox.runtimeClass to an existing class, or \
             unset it",
    )
}

/// What a change does to a daemon, and how bad that is.
pub(super) fn effect(mutation: &Mutation) -> (CheckStatus, &'static str) {
    let path = mutation.path.as_str();
    let ends = |end: &str| path.ends_with(end);
    let companion = path.contains("[companion]");
    let got = mutation.got.as_ref();
    if ends(".appArmorProfile") && got.is_none() {
        return (CheckStatus::Ok, "Kubernetes 1.29 drops the field, and uses the equivalent annotation");
    }
    if ends(".hostUsers") && got.is_none() {
        return (CheckStatus::Fail, "projects.securityProfile userns needs Kubernetes 1.33: no daemon will be started");
    }
    if companion && path.contains(".securityContext") {
        return (CheckStatus::Warn, "the companion may no longer be able to read the daemon's files");
    }
    if ends(".allowPrivilegeEscalation") {
        return (
            CheckStatus::Fail,
            "a rootless daemon calls newuidmap, which raises its privileges: it will not start",
        );
    }
    if path.contains(".capabilities") {
        return (
            CheckStatus::Fail,
            "newuidmap needs the capabilities SETUID and SETGID: a rootless daemon will not start",
        );
    }
    if path.contains(".seccompProfile") || path.contains(".appArmorProfile") || path.contains(".seLinuxOptions") {
        return (CheckStatus::Fail, "a rootless daemon creates user namespaces and mounts, which such profiles forbid");
    }
    if ends(".runAsUser") || ends(".runAsGroup") || path.contains(".fsGroup") {
        return (
            CheckStatus::Fail,
            "the image has subordinate ids for its own user only, and that user owns the caches",
        );
    }
    if ends(".privileged") || ends(".hostUsers") || ends(".runtimeClassName") {
        return (CheckStatus::Fail, "the daemon is not confined as its security profile requires");
    }
    if ends(".readOnlyRootFilesystem") && got == Some(&Value::Bool(true)) {
        return (CheckStatus::Fail, "the daemon cannot write its temporary files");
    }
    if ends(".runAsNonRoot") {
        return (CheckStatus::Warn, "daemons of the profiles userns and privileged will not start");
    }
    if path.contains(".limits") {
        return (CheckStatus::Warn, "reaching a limit kills or throttles the whole daemon with all its builds");
    }
    if path.contains(".requests") {
        return (CheckStatus::Warn, "the scheduler sees different resource requests than were configured");
    }
    let list = path.rsplit('.').next().unwrap_or_default();
    if list.starts_with("containers[") || list.starts_with("initContainers[") {
        return (
            CheckStatus::Warn,
            "a sidecar container may intercept the daemon's connections, which need end-to-end TLS",
        );
    }
    if ends("image") {
        return (CheckStatus::Warn, "the pod runs a different image than was configured");
    }
    if path.contains(".env[") && mutation.sent.is_none() {
        return (CheckStatus::Ok, "the daemon gets an additional environment variable");
    }
    if path.starts_with(".spec.nodeSelector") || path.starts_with(".spec.affinity") || path.contains(".tolerations") {
        return (CheckStatus::Warn, "daemons run on different nodes than were configured");
    }
    (CheckStatus::Warn, "the daemon's pod differs from its configuration")
}

#[cfg(test)]
mod tests {
    use bko_core::preflight::admission::mutations;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_runtime_class_must_exist() {
        let kata = [json!({"metadata": {"name": "kata"}})];
        assert_eq!(runtime_class("kata", &kata).verdict, CheckStatus::Ok);
        let missing = runtime_class("gvisor", &kata);
        assert!(missing.verdict == CheckStatus::Fail && missing.message.contains("the cluster has kata"), "{missing}");
    }

    fn pod(container: Value) -> Value {
        json!({"spec": {"containers": [container], "tolerations": [{"key": "a", "operator": "Exists"}]}})
    }

    fn sent() -> Value {
        pod(json!({
            "name": "buildkitd",
            "image": "a:1",
            "resources": {"requests": {"cpu": "1000m"}},
            "securityContext": {"seccompProfile": {"type": "Unconfined"}},
        }))
    }

    /// As an API server returns a pod that nobody changed.
    fn untouched() -> Value {
        let mut got = sent();
        let container = &mut got["spec"]["containers"][0];
        container["resources"] = json!({"requests": {"cpu": "1"}});
        container["terminationMessagePath"] = "/dev/termination-log".into();
        container["imagePullPolicy"] = "IfNotPresent".into();
        got["spec"]["tolerations"] = json!([
            {"key": "a", "operator": "Exists"},
            {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "tolerationSeconds": 300},
        ]);
        got["spec"]["restartPolicy"] = "Always".into();
        got["spec"]["priority"] = 0.into();
        got["spec"]["volumes"] = json!([{"name": "more"}]);
        got
    }

    #[test]
    fn what_the_api_server_fills_in_is_no_change() {
        assert_eq!(mutations(&sent(), &untouched()), []);
    }

    #[test]
    fn what_breaks_a_daemon_is_named_with_its_field() {
        for (pointer, value, path, verdict) in [
            (
                "/spec/containers/0/securityContext/allowPrivilegeEscalation",
                json!(false),
                "allowPrivilegeEscalation",
                CheckStatus::Fail,
            ),
            (
                "/spec/containers/0/securityContext/seccompProfile/type",
                json!("RuntimeDefault"),
                "seccompProfile.type",
                CheckStatus::Fail,
            ),
            (
                "/spec/containers/0/securityContext/capabilities",
                json!({"drop": ["ALL"]}),
                "capabilities.drop",
                CheckStatus::Fail,
            ),
            ("/spec/containers/0/securityContext/runAsUser", json!(65534), "runAsUser", CheckStatus::Fail),
            ("/spec/securityContext", json!({"runAsUser": 1}), ".spec.securityContext.runAsUser", CheckStatus::Fail),
            (
                "/spec/containers/0/resources/limits",
                json!({"memory": "1Gi"}),
                "resources.limits.memory",
                CheckStatus::Warn,
            ),
            ("/spec/containers/0/image", json!("mirror/a:1"), "image", CheckStatus::Warn),
            ("/spec/containers/0/env", json!([{"name": "HTTP_PROXY", "value": "x"}]), "", CheckStatus::Ok),
            ("/spec/nodeSelector", json!({"pool": "x"}), "nodeSelector.pool", CheckStatus::Warn),
            ("/spec/initContainers", json!([{"name": "mesh", "image": "m:1"}]), "", CheckStatus::Ok),
        ] {
            let mut got = untouched();
            let (parent, name) = pointer.rsplit_once('/').unwrap();
            got.pointer_mut(parent).unwrap()[name] = value;
            let found = mutations(&sent(), &got);
            if path.is_empty() {
                assert!(found.iter().all(|m| effect(m).0 <= CheckStatus::Warn), "{found:?}");
                continue;
            }
            assert_eq!(found.len(), 1, "{pointer}: {found:?}");
            assert!(found[0].path.ends_with(path), "{found:?}");
            assert_eq!(effect(&found[0]).0, verdict, "{found:?}");
        }
    }

    #[test]
    fn of_the_fields_that_an_old_api_server_drops_only_host_users_matters() {
        let mut sent = sent();
        sent["spec"]["containers"][0]["securityContext"]["appArmorProfile"] = json!({"type": "Unconfined"});
        let verdicts = |sent: &Value| mutations(sent, &untouched()).iter().map(|m| effect(m).0).max();
        assert_eq!(verdicts(&sent), Some(CheckStatus::Ok));
        sent["spec"]["hostUsers"] = false.into();
        assert_eq!(verdicts(&sent), Some(CheckStatus::Fail));
    }

    #[test]
    fn a_container_more_is_seen_and_a_lost_one_too() {
        let mut got = untouched();
        got["spec"]["containers"].as_array_mut().unwrap().push(json!({"name": "mesh", "image": "m:1", "ports": []}));
        let found = mutations(&sent(), &got);
        assert_eq!(
            found.iter().map(ToString::to_string).collect::<Vec<_>>(),
            [".spec.containers[mesh] is set to \"m:1\""]
        );
        got["spec"]["containers"] = json!([{"name": "mesh", "image": "m:1"}]);
        assert_eq!(mutations(&sent(), &got).len(), 2);
    }
}
