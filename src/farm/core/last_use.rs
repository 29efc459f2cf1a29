//! When a project was last used, and how `stop` ends its idle time without forgetting that. Pure.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::api::BuildProject;

/// The latest route, prewarm or end of a build. For a project without any, it is the time of its creation.
pub fn last_use(project: &BuildProject) -> Option<Timestamp> {
    let used = project.status.iter().flat_map(|status| {
        let routed = status.last_build_time.iter().chain(&status.recent_build_times).map(|time| time.0);
        routed.chain(status.last_builds.iter().map(|build| build.completed.0))
    });
    used.max().or(project.metadata.creation_timestamp.as_ref().map(|time| time.0))
}

/// The merge patch of the status that lets a daemon go to zero as soon as its builds have finished. The API server
/// refuses it if the project has changed since it was read. It has no effect on the tier `hot`.
pub fn stop_patch(project: &BuildProject) -> Value {
    let last = project.status.as_ref().and_then(|status| status.last_build_time.as_ref());
    json!({
        "metadata": {"resourceVersion": project.metadata.resource_version},
        "status": {"stoppedAfter": last, "wakeUntil": null},
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lifecycle::tests::{at, project};
    use crate::lifecycle::{Want, want};
    use crate::settings::Settings;
    use crate::status_ops::{Operation, apply};

    #[test]
    fn a_stopped_project_keeps_its_last_use_and_the_next_use_starts_it() {
        let (running, settings) = (project("p1", &[], Some(50)), Settings::default());
        let mut object = json!(running);
        object["status"]["stoppedAfter"] = stop_patch(&running)["status"]["stoppedAfter"].clone();
        let mut stopped: BuildProject = bko_base::json::from_value(&object).unwrap();
        assert_eq!((want(&stopped, &settings, at(50)), last_use(&stopped)), (Want::Zero, Some(at(50))));
        apply(&mut stopped, &Operation::Touch, &settings, at(50));
        assert_eq!(want(&stopped, &settings, at(51)), Want::Recent, "even within the same second");
        assert_eq!(last_use(&project("p1", &[], None)), Some(at(0)), "never used");
    }
}
