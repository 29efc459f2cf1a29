//! What an administrator does to a project in a cluster. Pure.
//!
//! Each act only says in the project's status whether its daemon is wanted. The controller does the rest through its
//! gate, so no build is cut. The console may not write a specification, which could make a daemon privileged.

use bko_api::{Outcome, Problem, Reason};
use bko_farm_core::api::BuildProject;
use bko_farm_core::clones;
use bko_farm_core::provisioner::project::{KeptBy, Phase, Summary};
use bko_farm_core::settings::Settings;
use bko_farm_dashboard::Act;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};

pub(super) fn offered(project: &Summary) -> Vec<Act> {
    match project.phase {
        _ if project.clone_of.is_some() || project.kept_by == Some(KeptBy::Hot) => vec![],
        // The controller deletes a fork that nothing wants, with its cache.
        _ if project.fork => vec![Act::Remove],
        Phase::Idle | Phase::Pending => vec![Act::Prewarm],
        Phase::Scaling | Phase::Warm | Phase::Failed => vec![Act::Prewarm, Act::Stop],
    }
}

/// The patch of the status, and what follows from it.
pub(super) fn plan(
    project: &BuildProject,
    act: Act,
    settings: &Settings,
    now: Timestamp,
) -> Outcome<(Value, &'static str)> {
    let told = match act {
        Act::Prewarm => {
            let patch = json!({"status": {"lastBuildTime": Time(now)}});
            return Ok((patch, "The daemon is starting, and stays up for one idle period."));
        }
        Act::Stop => "The daemon scales to zero as soon as its builds have finished. The cache is kept.",
        Act::Remove => "The fork and its cache are deleted as soon as its builds have finished.",
        Act::Prune => {
            return Err(Problem::new(
                Reason::Refused,
                "the console does not support this action for a farm in a cluster",
            ));
        }
    };
    if clones::inflight(project, settings, now) > 0 {
        return Err(
            Problem::new(Reason::Refused, "the project has running builds").hint("wait until the builds have finished")
        );
    }
    // A build that is routed meanwhile makes this write fail.
    let version = json!({"resourceVersion": project.metadata.resource_version});
    Ok((json!({"metadata": version, "status": {"lastBuildTime": null, "wakeUntil": null}}), told))
}

#[cfg(test)]
mod tests {
    use bko_farm_core::lifecycle::{Want, want};

    use super::*;
    use crate::fixture::project;

    fn after(before: &BuildProject, act: Act) -> Outcome<Want> {
        let (settings, now) = (Settings::default(), Timestamp::from_second(1_800_000_010).unwrap());
        let (mut object, (patch, _)) = (json!(before), plan(before, act, &settings, now)?);
        for (field, value) in patch["status"].as_object().unwrap() {
            object["status"][field] = value.clone();
        }
        Ok(want(&bko_base::json::from_value(&object).unwrap(), &settings, now))
    }

    #[test]
    fn an_act_changes_whether_the_daemon_is_wanted_unless_it_builds() {
        assert_eq!(after(&project("p1", &[], None), Act::Prewarm), Ok(Want::Recent));
        assert_eq!(after(&project("p1", &[], Some(5)), Act::Stop), Ok(Want::Zero));
        assert_eq!(after(&project("p1", &[5], Some(5)), Act::Stop).unwrap_err().reason, Reason::Refused);
    }
}
