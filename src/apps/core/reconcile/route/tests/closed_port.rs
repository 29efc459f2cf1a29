//! A rollout whose instance listens on another port.

use bko_base::json::from_value;
use serde_json::json;

use super::World;
use crate::api::AppPhase;

#[test]
fn the_real_port_is_named_after_half_a_minute_and_the_rollout_keeps_waiting() {
    let mut world = World::new("edge", json!({}));
    world.settle();
    let template = world.object("Deployment", "shop-web")["spec"]["template"].take();
    let start = "1970-01-01T00:00:00Z";
    let container = json!({
        "name": "web", "image": "", "imageID": "", "ready": false, "restartCount": 0,
        "state": {"running": {"startedAt": start}},
    });
    let pod = json!({
        "metadata": {"name": "a", "labels": template["metadata"]["labels"], "creationTimestamp": start},
        "spec": template["spec"], "status": {"phase": "Running", "containerStatuses": [container]},
    });
    let refused = "Startup probe failed: dial tcp 10.0.0.7:8080: connect: connection refused";
    let event = json!({"metadata": {}, "involvedObject": {"name": "a"}, "reason": "Unhealthy", "message": refused});
    let answers = &mut world.observed.answers;
    (answers.pods, answers.events) = (Some(vec![from_value(&pod).unwrap()]), Some(vec![from_value(&event).unwrap()]));
    answers.logs.insert("a".into(), "INFO: Uvicorn running on http://0.0.0.0:8000\n".into());

    world.second = 29;
    world.settle();
    let waits = &world.status().conditions[0].message;
    assert!(waits.ends_with("nothing listens on port 8080") && world.status().hint.is_none(), "{waits}");
    let subject =
        json!({"process": "web", "probe": "ClosedPort", "detail": "web: waiting for it to listen on port 8080"});
    assert_eq!(json!(world.status().subject), subject);
    world.second = 30;
    world.settle();
    let hint = world.status().hint.as_deref().unwrap();
    assert!(hint.contains("Uvicorn running on") && hint.contains("processes.web.port to 8000"), "{hint}");
    assert_eq!(world.status().phase, Some(AppPhase::Deploying));
    world.second = 60;
    assert_eq!(world.settle(), [""; 0]);
}
