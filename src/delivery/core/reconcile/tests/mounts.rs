//! A semantic model in the pods of its followers.

use k8s_openapi::api::apps::v1::Deployment;

use super::super::{mount, semantic};
use super::*;

const MODEL: &str = "datakit-semantic-model";

/// A package whose ConfigMap exists, and a follower that has not been told of it.
fn followed(path: Option<&str>) -> Observed {
    let files = [("cubes/orders.yml".to_owned(), Vec::new())].into();
    let mut seen = observed(json!({"mode": "semantic"}), Package { semantic: files, ..package(json!({})) });
    seen.live.config_maps = vec![parsed(pass(&mut seen).writes[0].object()["metadata"].clone())];
    let containers = json!([{"name": "cube", "volumeMounts": [{"name": "conf", "mountPath": "/cube/conf"}]}]);
    let template = json!({"spec": {"containers": containers, "volumes": [{"name": "conf", "emptyDir": {}}]}});
    let metadata = json!({"name": "cube", "namespace": "c0"});
    seen.live.cubes = vec![parsed(json!({"metadata": metadata, "spec": {"selector": {}, "template": template}}))];
    ask_for(&mut seen, path);
    seen
}

fn cube(seen: &mut Observed) -> &mut Deployment {
    Arc::make_mut(&mut seen.live.cubes[0])
}

fn ask_for(seen: &mut Observed, path: Option<&str>) {
    cube(seen).metadata.annotations = path.map(|path| [(mount::PATH.to_owned(), path.to_owned())].into());
}

/// Makes the one write of a pass, and returns the spec of the follower's pods.
fn store(seen: &mut Observed) -> Value {
    let plan = pass(seen);
    let [Write::Edit(_, editor)] = &plan.writes[..] else { panic!("{:?}", writes(&plan)) };
    let mut next = json!(cube(seen));
    (editor.0)(&mut next);
    *cube(seen) = parsed(next.clone());
    next["spec"]["template"]["spec"].take()
}

#[test]
fn a_follower_that_names_no_folder_is_only_annotated() {
    let mut seen = followed(None);
    let plan = pass(&mut seen);
    let [Write::Patch(patch)] = &plan.writes[..] else { panic!("{:?}", writes(&plan)) };
    let revision = &patch["spec"]["template"]["metadata"]["annotations"][semantic::ANNOUNCEMENT];
    cube(&mut seen).spec.as_mut().unwrap().template.metadata =
        parsed(json!({"annotations": {semantic::ANNOUNCEMENT: revision}}));
    let plan = pass(&mut seen);
    assert_eq!((ready(&plan).0, plan.writes.len()), ("Published", 0));
}

#[test]
fn the_model_keeps_its_folders_and_follows_the_annotation() {
    let mut seen = followed(Some("/cube/conf/model/"));
    let (volume, mount) = (json!({"name": "conf", "emptyDir": {}}), json!({"name": "conf", "mountPath": "/cube/conf"}));
    let at = |path: &str| json!([mount, {"name": MODEL, "mountPath": path, "subPath": "model", "readOnly": true}]);
    let pod = store(&mut seen);
    let items = json!([{"key": "cubes__orders.yml", "path": "model/cubes/orders.yml"}]);
    let source = json!({"name": seen.live.config_maps[0].name, "items": items});
    assert_eq!(pod["volumes"], json!([volume, {"name": MODEL, "configMap": source}]));
    assert_eq!(pod["containers"][0]["volumeMounts"], at("/cube/conf/model"));
    assert!(pass(&mut seen).writes.is_empty());

    ask_for(&mut seen, Some("/model"));
    assert_eq!(store(&mut seen)["containers"][0]["volumeMounts"], at("/model"));
    ask_for(&mut seen, None);
    let pod = store(&mut seen);
    assert_eq!((&pod["volumes"], &pod["containers"][0]["volumeMounts"]), (&json!([volume]), &json!([mount])));
    assert_eq!(ready(&pass(&mut seen)).0, "Published");
}

#[test]
fn a_model_is_evidence_only_when_its_followers_run_with_it() {
    let mut seen = followed(Some("/model"));
    store(&mut seen);
    for (pods, why, reason, runs) in [
        (2, "ReplicaSetUpdated", "Progressing", 0),
        (2, "ProgressDeadlineExceeded", "RolloutFailed", 0),
        (1, "NewReplicaSetAvailable", "Published", 1),
    ] {
        let conditions = json!([{"type": "Progressing", "status": "True", "reason": why}]);
        cube(&mut seen).status =
            parsed(json!({"replicas": pods, "updatedReplicas": 1, "availableReplicas": 1, "conditions": conditions}));
        let plan = pass(&mut seen);
        assert_eq!((ready(&plan).0, plan.status.history.len(), plan.proven), (reason, runs, runs == 1));
    }
}

#[test]
fn a_folder_that_cannot_hold_the_model_is_refused() {
    let (malformed, taken) = ("expected the absolute path", "mounts the volume \"conf\" at \"/cube/conf\"");
    let bad = ["", "/", "model", "true", "/a/../b", "/a//b", "/model "].map(|path| (path, malformed));
    for (path, words) in bad.into_iter().chain([("/cube/conf", taken), ("/cube", taken)]) {
        let plan = pass(&mut followed(Some(path)));
        let (reason, message) = ready(&plan);
        assert!(reason == "ValidationFailed" && message.contains(words) && plan.writes.is_empty(), "{path}: {message}");
    }
}
