use std::sync::Arc;

use bko_base::document;
use bko_base::object::{ObjectId, Runlevel};
use serde_json::{Value, json};

use super::*;

const OBJECTS: &str = r#"
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: web
  namespace: shop
  labels: {tier: front, rank: "2", app.kubernetes.io/managed-by: bko-install}
  annotations: {bko-install/keep: data, owner: ann}
spec:
  selector: {matchLabels: {app: web}}
  volumeClaimTemplates: [{metadata: {name: data}}]
  template:
    metadata: {labels: {app: web}}
    spec:
      tolerations: [{key: a}]
      volumes: [{name: config, configMap: {name: web}}]
      containers:
        - name: server
          image: server:1
          env: [{name: A, value: a}, {name: B, value: b}]
          ports: [{containerPort: 53, protocol: UDP}, {containerPort: 53, protocol: TCP}]
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: web, namespace: shop, labels: {tier: back}}, data: {a: b}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: web, namespace: blog}, data: {a: b}}
---
{apiVersion: v1, kind: Secret, metadata: {name: web-key, namespace: shop}, stringData: {key: hunter2}}
---
{apiVersion: x.io/v1, kind: Pod, metadata: {name: custom}, spec: {containers: [{name: a}, {name: b}]}}
---
{apiVersion: batch/v1, kind: Job, metadata: {name: once, namespace: shop}, spec: {template: {spec: {}}}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: nightly, namespace: shop}
spec: {jobTemplate: {spec: {template: {spec: {containers: [{name: a, image: "a:1"}]}}}}}
"#;

fn yaml(text: &str) -> Value {
    document::parse_value(text).unwrap()
}

fn objects() -> Vec<Object> {
    let (documents, faults) = document::parse("objects", OBJECTS);
    assert!(faults.is_empty(), "{faults:?}");
    let object = |body: Value| Object {
        id: ObjectId::of(&body).unwrap(),
        component: "shop".to_owned(),
        runlevel: Runlevel::Rc2,
        body: Arc::new(body),
        source: String::new(),
    };
    documents.into_iter().map(|document| object(document.value)).collect()
}

/// The bodies after a chain of profiles, or the first fault.
fn customized(profiles: &[Value]) -> Result<Vec<Value>, String> {
    let (mut customizations, mut faults, mut objects) = (Customizations::default(), Vec::new(), objects());
    for profile in profiles {
        customizations.add_profile("mine.yaml", profile.as_object().unwrap(), &mut faults);
    }
    faults.extend(customizations.apply(&mut objects));
    match faults.first() {
        Some(fault) => Err(fault.to_string()),
        None => Ok(objects.iter().map(|object| Value::clone(&object.body)).collect()),
    }
}

fn patched(kind: &str, patch: &str) -> Result<Vec<Value>, String> {
    customized(&[json!({"patches": [{"target": {"kind": kind}, "patch": patch}]})])
}

fn pod_patch(spec: &str) -> String {
    format!("spec: {{template: {{spec: {{{spec}}}}}}}")
}

#[track_caller]
fn assert_refused(outcome: Result<Vec<Value>, String>, expected: &str) {
    let fault = outcome.expect_err(expected);
    assert!(fault.contains(expected) && !fault.contains("hunter2"), "{expected:?} is not in: {fault}");
}

#[test]
fn targets_select_by_whole_names_and_by_selectors() {
    let cases: &[(&str, &[usize])] = &[
        ("{}", &[0, 1, 2, 3, 4, 5, 6]),
        ("{name: web}", &[0, 1, 2]),
        ("{name: 'web.*', namespace: shop}", &[0, 1, 3]),
        ("{kind: Job|Secret}", &[3, 5]),
        ("{group: batch, version: v1}", &[5, 6]),
        ("{labelSelector: tier}", &[0, 1]),
        ("{labelSelector: 'tier in (front, back), tier != back'}", &[0]),
        ("{name: web, labelSelector: 'tier notin (front)'}", &[1, 2]),
        ("{name: web, labelSelector: '!tier'}", &[2]),
        ("{labelSelector: 'rank>1,rank<3,tier==front'}", &[0]),
        ("{annotationSelector: owner=ann}", &[0]),
    ];
    for &(target, expected) in cases {
        let entry = json!({"target": yaml(target), "patch": "metadata: {name: any, labels: {hit: x}}"});
        let bodies = customized(&[json!({"patches": [entry]})]).unwrap();
        let hit: Vec<usize> = (0..bodies.len()).filter(|&at| bodies[at]["metadata"]["labels"]["hit"] == "x").collect();
        assert_eq!(hit, expected, "{target}");
    }
}

#[test]
fn each_document_without_a_target_selects_its_own_object() {
    let secret = "{apiVersion: v1, kind: Secret, metadata: {name: web-key}, immutable: true}";
    let config = "{apiVersion: v1, kind: ConfigMap, metadata: {name: web, namespace: blog}, data: {a: c}}";
    let of = |patch: String| customized(&[json!({"patches": [{"patch": patch, "source": "p.yaml"}]})]);
    let bodies = of(format!("{secret}\n---\n{config}")).unwrap();
    assert_eq!(
        json!([bodies[1]["data"]["a"], bodies[2]["data"]["a"], bodies[3]["immutable"]]),
        json!(["b", "c", true])
    );
    assert_refused(of(config.replace(", namespace: blog", "")), "ConfigMap shop/web and ConfigMap blog/web");
    assert_refused(
        of(format!("{config}\n---\n{}", secret.replace("web-key", "web.key"))),
        "mine.yaml: patches[0] (p.yaml), document 2: the patch matches no object; the nearest are Secret \
         shop/web-key (v1, differs in name)",
    );
}

#[test]
fn lists_merge_by_their_keys() {
    for (field, patch, expected) in [
        ("env", "[{name: C}, {name: B, value: x}]", "[{name: C}, {name: B, value: x}, {name: A, value: a}]"),
        ("env", "[{name: A, $patch: delete}, {name: Z, $patch: delete}]", "[{name: B, value: b}]"),
        ("env", "[{name: B, $patch: replace}]", "[{name: B}, {name: A, value: a}]"),
        ("env", "[{name: A, value: null}]", "[{name: A}, {name: B, value: b}]"),
        ("env", "[{name: C}, {$patch: replace}]", "[{name: C}]"),
        ("env", "[{$patch: delete}]", "null"),
        ("env", "null", "null"),
        (
            "ports",
            "[{containerPort: 53, name: dns}, {containerPort: 80}]",
            "[{containerPort: 80}, {containerPort: 53, protocol: UDP}, {containerPort: 53, protocol: TCP, name: dns}]",
        ),
        ("resources", "{limits: {cpu: null, memory: 1Gi}}", "{limits: {memory: 1Gi}}"),
    ] {
        let bodies = patched("StatefulSet", &pod_patch(&format!("containers: [{{name: server, {field}: {patch}}}]")));
        assert_eq!(bodies.unwrap()[0]["spec"]["template"]["spec"]["containers"][0][field], yaml(expected), "{patch}");
    }
    let bodies = patched("CronJob", &format!("spec: {{jobTemplate: {{{}}}}}", pod_patch("containers: [{name: a}]")));
    assert_eq!(bodies.unwrap()[6], *objects()[6].body);
}

#[test]
fn lists_without_a_key_and_lists_of_custom_resources_are_replaced() {
    let bodies = patched("StatefulSet", &pod_patch("tolerations: [{$patch: replace}, {key: b}]")).unwrap();
    assert_eq!(bodies[0]["spec"]["template"]["spec"]["tolerations"], json!([{"key": "b"}]));
    let bodies = patched("Pod", "spec: {containers: [{name: b}]}").unwrap();
    assert_eq!(bodies[4]["spec"]["containers"], json!([{"name": "b"}]));
}

#[test]
fn a_json_patch_is_written_in_yaml_or_json() {
    let in_json = r#"[{"op": "add", "path": "/metadata/labels/a.io~1b", "value": "c"}]"#;
    for patch in [in_json, "- op: add\n  path: /metadata/labels/a.io~1b\n  value: c"] {
        assert_eq!(patched("StatefulSet", patch).unwrap()[0]["metadata"]["labels"]["a.io/b"], "c");
    }
}

#[test]
fn a_json_patch_may_do_what_kustomize_allows_beyond_the_standard() {
    for (operation, pointer, expected) in [
        ("op: add, path: /metadata/annotations/team, value: x", "/metadata/annotations", "{team: x}"),
        ("op: replace, path: /spec/size, value: 1", "/spec/size", "1"),
        ("op: test, path: /spec/size, value: null", "/spec", "{containers: [{name: a}, {name: b}]}"),
        ("op: add, path: /spec/containers/-1, value: c", "/spec/containers", "[{name: a}, {name: b}, c]"),
        ("op: add, path: /spec/containers/-3, value: c", "/spec/containers", "[c, {name: a}, {name: b}]"),
        ("op: replace, path: /spec/containers/-1/name, value: c", "/spec/containers", "[{name: a}, {name: c}]"),
        ("op: remove, path: /spec/containers/-2", "/spec/containers", "[{name: b}]"),
        ("op: copy, from: /spec/containers/-1, path: /spec/last", "/spec/last", "{name: b}"),
        ("op: move, from: /spec/containers/0, path: /spec/containers/-1", "/spec/containers", "[{name: b}, {name: a}]"),
        ("op: add, path: /spec/-1, value: 1", "/spec/-1", "1"),
    ] {
        let bodies = patched("Pod", &format!("- {{{operation}}}")).unwrap();
        assert_eq!(bodies[4].pointer(pointer), Some(&yaml(expected)), "{operation}");
    }
    assert_refused(patched("Pod", "- {op: remove, path: /spec/containers/-3}"), "the list has 2 items");
    assert_refused(patched("Pod", "- {op: replace, path: /spec/a/b, value: 1}"), "/spec/a does not exist");
}

#[test]
fn a_wrong_or_forbidden_patch_is_refused_with_its_reason() {
    for (patch, expected) in [
        ("# nothing", "the patch is empty"),
        ("a: 1\nb: [", "of the patch: "),
        ("replicas.yaml", "a file is named with \"path\""),
        ("a: 1\n---\nb: 2", "must be one document"),
        ("$patch: delete", "cannot delete a whole object"),
        ("$patch: replace", "cannot replace a whole object"),
        ("spec: {$patch: remove}", "expected delete, replace or merge"),
        ("spec: {$retainKeys: [a]}", "\"$retainKeys\" is not supported"),
        ("spec: [a]", "/spec is a mapping in the object, but a list in the patch"),
        ("metadata: null", "cannot change /metadata/name"),
        ("metadata: {labels: {$patch: replace}}", "the label \"app.kubernetes.io/managed-by\""),
        ("metadata: {labels: {bko-install/record: x}}", "the label \"bko-install/record\""),
        ("metadata: {annotations: null}", "annotation \"bko-install/keep\""),
        ("metadata: {labels: {a: 1.10}}", "expected a string in quotes"),
        ("spec: {template: {metadata: {labels: {app: x}}}}", "would differ in the label \"app\""),
        ("{op: remove, path: /spec}", "a JSON patch is a list"),
        ("[{op: replace, path: /kind, value: Deployment}]", "cannot change /kind"),
        ("[{op: add, path: /spec/a/b, value: 1}]", "operation 1: /spec/a does not exist"),
        ("[{op: remove, path: /spec/volumeClaimTemplates/1}]", "the list has 1 items"),
        ("[{op: test, path: /kind, value: Job}]", "the test of /kind failed"),
        ("[{op: add, path: spec, value: 1}]", "expected a path such as"),
        ("[{op: add, path: /a~b, value: 1}]", "write ~ as ~0"),
        ("[{op: add, path: /a}]", "add needs \"value\""),
    ] {
        assert_refused(patched("StatefulSet", patch), expected);
    }
}

#[test]
fn a_mistake_in_a_pod_is_refused_with_its_reason() {
    for (spec, expected) in [
        ("containers: [{name: sever}]", "did you mean \"server\"?"),
        ("containers: [{image: x}]", "needs \"name\""),
        ("containers: [{name: server}, {name: server}]", "twice"),
        ("tolerations: [{key: a, $patch: delete}]", "has no merge key"),
        ("volumes: [{name: config, configMap: {defaultMode: 0644}}]", "write 420"),
    ] {
        assert_refused(patched("StatefulSet", &pod_patch(spec)), expected);
    }
}

#[test]
fn a_wrong_or_unsupported_entry_is_refused_with_its_reason() {
    for (profile, expected) in [
        ("patches: {a: b}", "patches: expected a list"),
        ("patches: [{}]", "exactly one of"),
        ("patches: [{patch: 'a: b', path: c}]", "exactly one of"),
        ("patches: [{patch: {a: b}}]", "write \"patch: |\""),
        ("patches: [{patch: 'a: b'}]", "needs apiVersion"),
        ("patches: [{patch: '[{op: remove, path: /a}]'}]", "needs a target"),
        ("patches: [{patch: 'a: b', targets: {}}]", "did you mean \"target\"?"),
        ("patches: [{patch: 'a: b', target: {name: '*'}}]", "target: name: expected a regular expression"),
        ("patches: [{patch: 'a: b', target: {name: 'a)|(b'}}]", "expected a regular expression"),
        ("patches: [{patch: 'a: b', target: {labelSelector: 'a b'}}]", "expected a term"),
        ("patches: [{patch: 'a: b', target: {labelSelector: 'a=b,'}}]", "expected a key"),
        ("patches: [{patch: 'a: b', options: {allowNameChange: true}}]", "allowNameChange is not supported"),
        ("labels: [{pairs: {a: b}, includeSelectors: true}]", "includeSelectors is not supported"),
        ("labels: [{pairs: {a: b}, fields: [{path: spec}]}]", "fields is not supported"),
        ("labels: [{team: b}]", "unknown key \"team\""),
        ("commonLabels: {a: two words}", "expected a label's value"),
        ("commonLabels: {a: true}", "expected a string in quotes"),
        ("commonLabels: {app.kubernetes.io/instance: b}", "is reserved"),
        ("commonLabels: {app: b}", "StatefulSet shop/web: its pods are selected by the label \"app\""),
    ] {
        assert_refused(customized(&[yaml(profile)]), expected);
    }
}

#[test]
fn a_patch_neither_reads_nor_writes_the_data_of_a_secret() {
    for patch in [
        "stringData: {key: hunter2}",
        "data: {other: eA==}",
        "[{op: copy, from: /stringData, path: /metadata/annotations}]",
        "[{op: remove, path: /stringData/key}]",
    ] {
        assert_refused(patched("Secret", patch), "the data of a Secret");
    }
    assert_refused(patched("Secret", "[{op: copy, from: '', path: /all}]"), "expected a path such as");
}

#[test]
fn patches_have_limits() {
    let copies: String = (0..40).map(|n| format!("- {{op: copy, from: /spec, path: /spec/copy{n}}}\n")).collect();
    assert_refused(patched("StatefulSet", &copies), "exceeds the limit");
    assert_refused(patched("Job", &"- {op: remove, path: /a}\n".repeat(1001)), "1 to 1000 operations");
    assert_refused(patched("Job", &"#".repeat((1 << 20) + 1)), "more than the limit");
    let volumes = format!("volumes: [{}]", "{name: a}, ".repeat(1001));
    assert_refused(patched("Job", &pod_patch(&volumes)), "limit of 1000 items");
    let entries = vec![json!({"pairs": {}}); MAX_STEPS + 1];
    assert_refused(customized(&[json!({"labels": entries})]), "labels[500]: the profiles have more than the limit");
}

#[test]
fn labels_reach_pod_templates_on_request_and_nothing_that_is_immutable() {
    let bodies = customized(&[yaml("{labels: [{pairs: {a: b}}], commonLabels: {team: x}}")]).unwrap();
    for body in &bodies {
        assert!(body["metadata"]["labels"]["a"] == "b" && body["metadata"]["labels"]["team"] == "x", "{body}");
    }
    let mut expected = objects()[0].body["spec"].clone();
    expected["template"]["metadata"]["labels"]["team"] = "x".into();
    assert_eq!(bodies[0]["spec"], expected);
    assert_eq!(bodies[5]["spec"], objects()[5].body["spec"]);
    for template in ["/spec/jobTemplate", "/spec/jobTemplate/spec/template"] {
        assert_eq!(bodies[6].pointer(template).unwrap()["metadata"]["labels"], json!({"team": "x"}));
    }
}

#[test]
fn a_later_profile_sees_and_overrides_the_labels_of_an_earlier_one() {
    let entry = json!({"target": {"kind": "Job", "labelSelector": "team=a"}, "patch": "metadata: {labels: {team: b}}"});
    let bodies = customized(&[json!({"commonLabels": {"team": "a"}}), json!({"patches": [entry]})]).unwrap();
    assert!(bodies[5]["metadata"]["labels"]["team"] == "b" && bodies[6]["metadata"]["labels"]["team"] == "a");
    assert_refused(customized(&[json!({"commonLabels": {"team": "a"}, "patches": [entry]})]), "matches no object");
}

#[test]
fn a_patch_of_a_config_map_restarts_only_the_pods_that_read_it() {
    let checksum = |namespace: &str, patch: &str| {
        let entry = json!({"target": {"kind": "ConfigMap", "namespace": namespace}, "patch": patch});
        let bodies = customized(&[json!({"patches": [entry]})]).unwrap();
        bodies[0]["spec"]["template"]["metadata"]["annotations"][restart::CHECKSUM].clone()
    };
    assert!(checksum("shop", "data: {a: c}").is_string());
    assert_ne!(checksum("shop", "data: {a: c}"), checksum("shop", "data: {a: d}"));
    assert!(checksum("blog", "data: {a: c}").is_null());
    assert!(checksum("shop", "metadata: {labels: {a: c}}").is_null());
}
