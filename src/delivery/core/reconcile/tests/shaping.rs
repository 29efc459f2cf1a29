//! What the spec adds to pods.

use super::*;

fn shaped(mut spec: Value) -> Observed {
    spec["podAnnotations"] = json!({"sidecar.istio.io/inject": "false"});
    spec["podLabels"] = json!({"team": "post"});
    spec["nodeSelector"] = json!({"pool": "batch"});
    spec["tolerations"] = json!([{"key": "batch", "operator": "Exists"}]);
    spec["env"] = json!([{"name": "NEW", "value": "3"}, {"name": "LEVEL", "value": "debug"}]);
    observed(spec, package(json!({"env": [{"name": "LEVEL", "value": "info"}, {"name": "KEPT", "value": "$(LEVEL)"}]})))
}

fn created(seen: &Observed) -> Value {
    let [Write::Create(object)] = &decide(seen).writes[..] else { panic!("nothing is created") };
    object.clone()
}

#[test]
fn every_kind_of_workload_has_it_in_its_pods() {
    for (spec, path) in [
        (json!({}), "/spec/template"),
        (json!({"schedule": {"cron": "0 2 * * *"}}), "/spec/jobTemplate/spec/template"),
        (json!({"mode": "streaming"}), "/spec/template"),
    ] {
        let workload = created(&shaped(spec));
        let pod = workload.pointer(path).unwrap();
        assert_eq!(pod["metadata"]["annotations"]["sidecar.istio.io/inject"], "false");
        assert_eq!(pod["metadata"]["labels"]["team"], "post");
        assert!(workload["metadata"]["labels"]["team"].is_null());
        assert_eq!(pod["spec"]["nodeSelector"], json!({"pool": "batch"}));
        assert_eq!(pod["spec"]["tolerations"], json!([{"key": "batch", "operator": "Exists"}]));
        let env = [("LEVEL", "debug"), ("KEPT", "$(LEVEL)"), ("NEW", "3")]
            .map(|(name, value)| json!({"name": name, "value": value}));
        assert_eq!(pod["spec"]["containers"][0]["env"], json!(env));
    }
    let plan = decide(&Observed {
        pull: observed(json!({}), Package { semantic: [("a".into(), vec![])].into(), ..package(json!({})) }).pull,
        ..shaped(json!({"mode": "semantic"}))
    });
    assert!(ready(&plan).1.ends_with("this workload: podAnnotations, podLabels, nodeSelector, tolerations, env"));
}

/// If this hash changes, an upgrade takes every scheduled Job for outdated.
#[test]
fn the_template_of_a_schedule_changes_only_with_what_is_set() {
    let template = |mut spec: Value| {
        spec["schedule"] = json!({"cron": "0 2 * * *"});
        let mut cron_job = created(&observed(spec, package(json!({}))));
        cron_job["spec"]["jobTemplate"]["metadata"]["annotations"]["datakit.infoblox.dev/template"].take()
    };
    let empty = json!({"podAnnotations": {}, "podLabels": {}, "nodeSelector": {}, "tolerations": [], "env": []});
    assert_eq!(template(empty.clone()), "cea6ad4c72");
    assert_ne!(template(json!({"nodeSelector": {"pool": "batch"}})), "cea6ad4c72");
    assert_eq!(created(&observed(empty, package(json!({}))))["metadata"]["name"], "totals-a6333d3168");
}

#[test]
fn a_key_that_is_removed_leaves_the_deployment_and_those_of_others_stay() {
    let mut seen = shaped(json!({"mode": "streaming"}));
    store_workload(&mut seen);
    let live = Arc::make_mut(&mut seen.live.deployments[0]).spec.as_mut().unwrap();
    live.template.metadata.as_mut().unwrap().annotations.as_mut().unwrap().insert("restartedAt".into(), "noon".into());
    let mut plain = Observed { live: seen.live, ..observed(json!({"mode": "streaming"}), package(json!({}))) };
    store_workload(&mut plain);
    let mut expected = created(&observed(json!({"mode": "streaming"}), package(json!({}))))["spec"].take();
    expected["template"]["metadata"]["annotations"]["restartedAt"] = "noon".into();
    assert_eq!(json!(plain.live.deployments[0].spec), expected);
}

#[test]
fn what_kubernetes_would_refuse_is_a_fault_of_its_field() {
    let from = |source: Value| json!([{"name": "A", "valueFrom": source}]);
    for (field, value, words) in [
        ("podLabels", json!({"a b": "c"}), "key \"a b\""),
        ("podLabels", json!({"a": "b/c"}), "value \"b/c\""),
        ("podLabels", json!({"datakit.infoblox.dev/owner": "x"}), "a controller sets"),
        ("podLabels", json!({"app.kubernetes.io/name": "x"}), "a controller sets"),
        ("podLabels", json!({"job-name": "x"}), "a controller sets"),
        ("podAnnotations", json!({"datakit.infoblox.dev/digest": "x"}), "a controller sets"),
        ("podAnnotations", json!({"a/b/c": "x"}), "key \"a/b/c\""),
        ("podAnnotations", json!({"a": "x".repeat(70_000)}), "64 KiB"),
        ("podAnnotations", json!({"container.apparmor.security.beta.kubernetes.io/app": ""}), "called \"pipeline\""),
        ("podAnnotations", json!({"container.apparmor.security.beta.kubernetes.io/pipeline": "a"}), "localhost/NAME"),
        ("podAnnotations", json!({"seccomp.security.alpha.kubernetes.io/pod": "unconfined"}), "remove it"),
        ("nodeSelector", json!({"pool": "-"}), "value \"-\""),
        ("tolerations", json!([{"value": "x"}]), "expected a key"),
        ("tolerations", json!([{"key": "a", "operator": "exists"}]), "Equal or Exists"),
        ("tolerations", json!([{"key": "a", "operator": "Exists", "value": "x"}]), "takes no value"),
        ("tolerations", json!([{"key": "a", "effect": "Never"}]), "effect \"Never\""),
        ("tolerations", json!([{"key": "a", "tolerationSeconds": 1}]), "NoExecute"),
        ("env", json!([{"name": "1A"}]), "not begin with a digit"),
        ("env", json!([{"name": "DK_STORE_DSN_A"}]), "DK_STORE_*"),
        ("env", json!([{"name": "A"}, {"name": "A"}]), "twice"),
        ("env", json!([{"name": "A", "value": "x", "valueFrom": {}}]), "not both"),
        ("env", from(json!({})), "exactly one"),
        ("env", from(json!({"secretKeyRef": {"name": "s"}})), "secretKeyRef needs"),
        ("env", from(json!({"fieldRef": {"fieldPath": "spec.image"}})), "fieldPath"),
        ("env", from(json!({"resourceFieldRef": {"resource": "limits.cpu", "divisor": "1Mi"}})), "divisor"),
    ] {
        let faults = validate::faults(&object(json!({field: value})));
        assert!(
            matches!(&faults[..], [one] if one.starts_with(&format!("spec.{field}: ")) && one.contains(words)),
            "{faults:?}"
        );
    }
    let good = json!({
        "podLabels": {"app.kubernetes.io/part-of": ""}, "podAnnotations": {"Example.com/Key": "any text"},
        "tolerations": [{"operator": "Exists"}, {"key": "a", "effect": "NoExecute", "tolerationSeconds": 0}],
        "env": from(json!({"fieldRef": {"fieldPath": "metadata.labels['team']"}})),
    });
    assert_eq!(validate::faults(&object(good)), [""; 0]);
}
