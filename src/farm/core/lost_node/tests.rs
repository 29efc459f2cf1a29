use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;

const CONFINED: &str =
    "0/2 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity. preemption: 0/2";

fn read<T: DeserializeOwned>(value: Value) -> T {
    bko_base::json::from_value(&value).unwrap()
}

fn project(annotations: Value) -> BuildProject {
    let mut project = BuildProject::new("p1", read(json!({"key": "p1", "arch": "amd64"})));
    project.metadata = read(json!({"name": "p1", "namespace": "builds", "annotations": annotations}));
    project
}

fn claim(uid: &str) -> CachedClaim {
    let annotations = json!({"volume.kubernetes.io/selected-node": "n1"});
    read(json!({"metadata": {"uid": uid, "annotations": annotations}, "status": {"phase": "Bound"}}))
}

fn pod_on_a_node(conditions: Value) -> CachedPod {
    read(json!({"spec": {"nodeName": "n1"}, "status": {"conditions": conditions}}))
}

fn said(verdict: Verdict) -> String {
    match verdict {
        Verdict::Unrelated => "unrelated".to_owned(),
        Verdict::Wait(condition) => format!("{}: {}", condition.reason, condition.message),
        Verdict::GiveUp(why) => format!("give up: {why}"),
    }
}

#[test]
fn only_a_volume_that_one_node_alone_can_mount_has_a_home() {
    let term = |key, operator, values: &[&str]| json!({"matchExpressions": [{"key": key, "operator": operator, "values": values}]});
    let host = |operator, values: &[&str]| term("kubernetes.io/hostname", operator, values);
    for (terms, home) in [
        (vec![host("In", &["host-1"])], Some("host-1")),
        (vec![term("topology.topolvm.io/node", "In", &["n1"])], Some("n1")),
        (vec![term("topology.kubernetes.io/zone", "In", &["eu-1a"])], None),
        (vec![host("In", &["n1", "n2"])], None),
        (vec![host("NotIn", &["n1"])], None),
        (vec![host("In", &["n1"]), host("In", &["n2"])], None),
        (vec![], None),
    ] {
        let volume = read(json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}}));
        assert_eq!(Home::of(&volume, &claim("u1")).map(|home| home.name).as_deref(), home, "{terms:?}");
    }
}

#[test]
fn a_volume_is_given_up_only_with_a_node_that_is_declared_gone() {
    let node = |ready: &str, spec: Value| -> Node {
        let status = json!({"conditions": [{"type": "Ready", "status": ready}]});
        read(json!({"metadata": {"name": "n1"}, "spec": spec, "status": status}))
    };
    let out = || json!({"taints": [{"key": OUT_OF_SERVICE, "effect": "NoExecute"}]});
    let (project, claim) = (project(json!({})), claim("u1"));
    let stranded = Stranded { project: &project, claim: &claim, refusal: CONFINED };
    let home = Home { label: "node".to_owned(), name: "n1".to_owned() };
    for (nodes, begins) in [
        (vec![], "give up: node n1 was deleted"),
        (vec![node("Unknown", out())], "give up: node n1 is out of service"),
        (vec![node("Unknown", out()), node("Unknown", json!({}))], "NodeLost: node n1"),
        (vec![node("False", json!({"unschedulable": true}))], "NodeLost: node n1"),
        (vec![node("True", json!({"unschedulable": true}))], "NodeCordoned: node n1"),
        (vec![node("True", out())], "Unschedulable: the cache's volume was created on node n1"),
    ] {
        let verdict = said(stranded.judge(&home, &nodes));
        assert!(verdict.starts_with(begins), "{verdict}");
    }
    let command = format!("kubectl -n builds annotate --overwrite buildproject p1 {LOST_CLAIM}=u1");
    assert!(said(stranded.guess()).ends_with(&command));
    for refusal in ["1 Insufficient cpu, 1 node(s) had volume node affinity conflict", "2 node(s) were unschedulable"] {
        assert_eq!(Stranded { refusal, ..stranded }.guess(), Verdict::Unrelated);
    }
}

#[test]
fn a_claim_is_replaced_only_at_zero_and_only_once() {
    let (lost, old, new) = (project(json!({LOST_CLAIM: "old"})), claim("old"), claim("new"));
    let ready = |status| pod_on_a_node(json!([{"type": "Ready", "status": status}]));
    assert_eq!(next(&project(json!({})), false, None, None), None);
    assert_eq!(next(&lost, false, Some(&ready("False")), Some(&old)), None, "it may still run there");
    assert_eq!(next(&lost, true, Some(&ready("True")), Some(&old)), Some(Step::Forget));
    assert_eq!(next(&lost, true, Some(&CachedPod::default()), Some(&old)), Some(Step::TakeDown));
    assert_eq!(next(&lost, false, None, Some(&old)), Some(Step::Delete(&old)));
    assert_eq!(next(&lost, false, None, None), Some(Step::Replace));
    assert_eq!(next(&lost, false, None, Some(&new)), Some(Step::Forget));
}
