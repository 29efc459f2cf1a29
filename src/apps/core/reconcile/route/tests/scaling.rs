//! What an app with `autoscale` says of its autoscaler, and how it rolls out.

use std::sync::Arc;

use serde_json::json;

use super::World;
use crate::api::AppPhase;

const FETCH: &str = "failed to get cpu utilization: unable to fetch metrics from resource metrics API";

fn scaled() -> World {
    World::running(json!({"processes": {"web": {"autoscale": {"min": 1, "max": 4}}}}))
}

/// The condition of the App, once the autoscaler has said this of its measurements.
fn after(world: &mut World, fault: Option<&str>) -> String {
    let mut autoscaler = world.object("HorizontalPodAutoscaler", "shop-web");
    let status = if fault.is_some() { "False" } else { "True" };
    autoscaler["status"] = json!({"conditions": [{"type": "ScalingActive", "status": status, "message": fault}]});
    world.put(autoscaler);
    world.settle();
    world
        .conditions()
        .into_iter()
        .find_map(|one| one.strip_prefix("Autoscaling ").map(String::from))
        .unwrap_or_default()
}

#[test]
fn an_app_that_cannot_scale_runs_on_and_says_why_once() {
    let absent = format!("{FETCH}: the server could not find the requested resource (get pods.metrics.k8s.io)");
    let bare = "failed to get cpu utilization: missing request for cpu in container web of Pod shop-web-1";
    for (fault, reason) in [(&*absent, "NoMetricsServer"), (bare, "NoCpuRequest")] {
        let mut world = scaled();
        for _ in 0..2 {
            assert_eq!(after(&mut world, Some(fault)), format!("False {reason}"));
        }
        assert_eq!(world.status().phase, Some(AppPhase::Running));
        assert_eq!(after(&mut world, None), "True Measured");
        assert_eq!(world.warnings, [reason]);
        world.edit(json!({"processes": {"web": {"autoscale": null}}}));
        world.run();
        assert!(world.conditions().iter().all(|one| !one.starts_with("Autoscaling")));
    }
}

#[test]
fn a_gap_in_the_measurements_is_told_only_when_it_lasts() {
    let (mut world, away) = (scaled(), format!("{FETCH}: the server is currently unable to handle the request"));
    assert_eq!(after(&mut world, None), "True Measured");
    for (second, want) in [(1000, "Unknown Measuring"), (1179, "Unknown Measuring"), (1180, "False NotMeasured")] {
        world.second = second;
        assert_eq!(after(&mut world, Some(&away)), want);
        assert!(second != 1179 || world.plan().again.is_some_and(|pause| pause.as_secs() <= 1));
    }
    let said = &world.status().conditions.last().unwrap().message;
    assert!(
        said.starts_with("web cannot autoscale: the autoscaler reports \"the server is currently unable"),
        "{said}"
    );
    assert_eq!(world.warnings, ["NotMeasured"]);
}

#[test]
fn all_instances_start_at_once_only_if_the_most_fit_twice() {
    let mut world = scaled();
    for (pods, surge) in [("8", json!("100%")), ("7", json!(1))] {
        let quota = json!({"metadata": {"name": "all"}, "spec": {"hard": {"count/pods": pods}}});
        world.observed.quotas = vec![Arc::new(bko_base::json::from_value(&quota).unwrap())];
        world.run();
        let strategy = &world.object("Deployment", "shop-web")["spec"]["strategy"];
        assert_eq!(strategy["rollingUpdate"]["maxSurge"], surge, "{pods}");
    }
}
