//! Apps that take too many temporary files or processes, by their exits and by the kubelets' figures. Pure.

use bko_apps_core::api::InstanceExit;
use bko_base::printable;
use bko_base::quantity::size;
use bko_workload::kubelet::Summary;
use jiff::{SignedDuration, Timestamp};

use crate::faults::{App, Seen, project_of};
use crate::sight::{Fault, Sight, Sights};

/// How the keys of the kubelets' figures begin.
pub(crate) const USAGE: &str = "usage/";
/// A new instance may fill its disk again, so the fault ends only after this long without a stop.
const QUIET_PERIOD: SignedDuration = SignedDuration::from_hours(1);
/// A pod with so many is close to the limit of `cluster prepare`, which also counts threads.
const MANY_PROCESSES: u64 = 3000;
/// The share of a node's disk, in percent, that one pod's temporary files take before they are reported.
const TEMPORARY_PERCENT: u64 = 30;

fn fault(kind: &'static str, app: &str, title: String, detail: String) -> Fault {
    let command = format!("bko-install app ps --app {app}");
    Fault { kind, app: Some(app.into()), title, detail, command, ..Fault::default() }
}

/// Whether an instance was lately stopped at its limit for temporary files.
pub(crate) fn stops(app: &App, now: Timestamp) -> Seen {
    let name = app.name()?;
    let newest = app.status.exits.iter().find(|exit| exit.temporary_size.is_some());
    let sight = newest.filter(|exit| now.duration_since(exit.at.0) < QUIET_PERIOD).map_or(Sight::Well, |exit| {
        let title = format!("An instance of the app {name} was stopped for too many temporary files");
        let detail =
            format!("{} {}: {}", exit.process, exit.message, InstanceExit::temporary_files_hint(&exit.process));
        Sight::Failing(fault("disk", name, title, detail))
    });
    Some((format!("temporary/{name}"), sight))
}

/// The pods of apps on one node. Temporary files get this far only with a large limit, or none.
pub(crate) fn judge(node: &str, summary: &Summary) -> Sights {
    let mut sights = Sights::new();
    let capacity = summary.root().capacity_bytes.filter(|bytes| *bytes > 0).unwrap_or(u64::MAX);
    for pod in summary.pod_usage() {
        let (Some(app), name) = (project_of(pod.namespace), printable::line(pod.name, 100)) else { continue };
        let processes = (pod.processes >= MANY_PROCESSES).then(|| {
            let detail =
                format!("the pod {name} has {} processes, and at its limit it can start no more", pod.processes);
            fault("app", app, format!("The app {app} runs too many processes"), detail)
        });
        let files = (pod.temporary_bytes >= capacity / 100 * TEMPORARY_PERCENT).then(|| {
            let detail = format!("the pod {name} has written {} outside its volumes", size(pod.temporary_bytes));
            fault("disk", app, format!("Temporary files of the app {app} are filling the node {node}"), detail)
        });
        for (what, found) in [("processes", processes), ("files", files)] {
            let sight = sights.entry(format!("{USAGE}{node}/{app}/{what}")).or_insert(Sight::Well);
            if let Some(fault) = found {
                *sight = Sight::Failing(fault);
            }
        }
    }
    sights
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_stop_for_temporary_files_names_the_app_for_an_hour() {
        let exit = json!({
            "process": "web", "pod": "a", "at": "1970-01-01T00:00:00Z", "reason": "Evicted", "exitCode": 137,
            "temporarySize": "2Gi", "message": "was stopped for too many temporary files (limit 2Gi)",
        });
        let app = json!({"metadata": {"namespace": "app-shop", "name": "shop"}, "status": {"exits": [exit]}});
        let app: App = bko_base::json::from_value(&app).unwrap();
        let at = |second: i64| stops(&app, Timestamp::from_second(second).unwrap()).unwrap().1;
        let Sight::Failing(fault) = at(60) else { panic!("no fault") };
        assert!(fault.title.contains("the app shop") && fault.detail.contains("web.temporarySize"), "{fault:?}");
        assert_eq!(at(3600), Sight::Well);
    }

    #[test]
    fn only_the_app_with_too_many_processes_or_files_is_named() {
        let pod = |namespace: &str, processes: u64, bytes: u64| {
            json!({
                "podRef": {"namespace": namespace, "name": "a"},
                "process_stats": {"process_count": processes}, "ephemeral-storage": {"usedBytes": bytes},
            })
        };
        let pods = [pod("app-a", 4000, 1), pod("app-a", 1, 1), pod("app-b", 9, 500), pod("other", 4000, 500)];
        let summary = json!({"node": {"fs": {"capacityBytes": 1000}}, "pods": pods});
        let mut sights = judge("one", &bko_base::json::from_value(&summary).unwrap());
        sights.retain(|_, sight| *sight != Sight::Well);
        assert_eq!(Vec::from_iter(sights.into_keys()), ["usage/one/a/processes", "usage/one/b/files"]);
    }
}
