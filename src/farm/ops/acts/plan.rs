//! Which acts a project in a cluster allows, and what each writes into its status. Pure.

use bko_base::error::{Problem, Reason};
use bko_farm_core::api::{BuildProject, Discard, DiscardScope, Tier};
use bko_farm_core::provisioner::project::{KeptBy, Phase, Summary};
use bko_farm_core::settings::Settings;
use bko_farm_core::{clones, discard, last_use, volume};
use bko_farm_dashboard::Act;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, json};

/// The acts that would change something, for the buttons of a page.
pub(crate) fn offered(project: &Summary) -> Vec<Act> {
    if let Some(discard) = project.discard.as_ref().filter(|discard| discard.is_requested()) {
        return if discard.removes_project() { vec![] } else { vec![Act::Remove] };
    }
    match project.phase {
        // A fork or a clone has no life without its daemon and its cache.
        _ if project.fork || project.clone_of.is_some() => vec![Act::Remove],
        _ if project.kept_by == Some(KeptBy::Hot) => vec![Act::Prune, Act::Remove],
        Phase::Idle | Phase::Pending => vec![Act::Prewarm, Act::Prune, Act::Remove],
        Phase::Scaling | Phase::Warm | Phase::Failed => vec![Act::Prewarm, Act::Stop, Act::Prune, Act::Remove],
    }
}

/// One write of a project's status.
#[derive(Debug)]
pub(super) struct Plan {
    /// A merge patch. If it has a resource version, a build that is routed meanwhile makes it fail.
    pub(super) patch: Value,
    /// The discard that the patch requests.
    pub(super) discard: Option<Discard>,
    /// What follows from the write.
    pub(super) message: &'static str,
}

/// As on one host, `stop` and `rm` are refused while builds run, and `prune` is not.
pub(super) fn plan(project: &BuildProject, act: Act, settings: &Settings, now: Timestamp) -> Result<Plan, Problem> {
    let builds = clones::inflight(project, settings, now);
    if builds > 0 && matches!(act, Act::Stop | Act::Remove) {
        let running =
            if builds == 1 { "1 build is running".to_owned() } else { format!("{builds} builds are running") };
        return Err(Problem::new(Reason::Refused, running).hint("wait until the builds have finished, or cancel them"));
    }
    let request = |scope, message| {
        let (discard, patch) = discard::request_patch(project, scope, now);
        Plan { patch, discard: Some(discard), message }
    };
    Ok(match act {
        Act::Prewarm => Plan {
            patch: json!({"status": {"lastBuildTime": Time(now), "stoppedAfter": null}}),
            discard: None,
            message: "The daemon is starting, and stays up for one idle period.",
        },
        Act::Stop if project.spec.tier == Tier::Hot => {
            return Err(Problem::new(Reason::Refused, "the project's tier is hot, so its daemon never stops")
                .hint("set spec.tier of its BuildProject to warm first"));
        }
        Act::Stop => Plan {
            patch: last_use::stop_patch(project),
            discard: None,
            message: match volume::is_copy(&project.spec.key) {
                true => "The daemon scales to zero as soon as its builds have finished. A fork is then deleted.",
                false => "The daemon scales to zero as soon as its builds have finished. The cache is kept.",
            },
        },
        Act::Prune => request(DiscardScope::Cache, "The cache is deleted as soon as its builds have finished."),
        Act::Remove => {
            request(DiscardScope::Project, "The builder and its cache are deleted as soon as the daemon has stopped.")
        }
    })
}

#[cfg(test)]
mod tests {
    use bko_farm_core::lifecycle::{Want, want};

    use super::*;
    use crate::fixture::project;
    use crate::ops::projects::summaries;

    fn now() -> Timestamp {
        Timestamp::from_second(1_800_000_010).unwrap()
    }

    fn after(before: &BuildProject, act: Act) -> Result<BuildProject, Problem> {
        let (mut object, plan) = (json!(before), plan(before, act, &Settings::default(), now())?);
        for (field, value) in plan.patch["status"].as_object().unwrap() {
            object["status"][field] = value.clone();
        }
        Ok(bko_base::json::from_value(&object).unwrap())
    }

    #[test]
    fn an_act_changes_whether_the_daemon_is_wanted_unless_it_builds() {
        let wanted = |before, act| want(&after(&before, act).unwrap(), &Settings::default(), now());
        assert_eq!(wanted(project("p1", &[], None), Act::Prewarm), Want::Recent);
        assert_eq!(wanted(project("p1", &[], Some(5)), Act::Stop), Want::Zero);
        assert_eq!(wanted(project("p1", &[5], Some(5)), Act::Prune), Want::Inflight);
        for act in [Act::Stop, Act::Remove] {
            assert_eq!(after(&project("p1", &[5], Some(5)), act).unwrap_err().reason, Reason::Refused);
        }
        let mut hot = project("p1", &[], None);
        hot.spec.tier = Tier::Hot;
        assert!(after(&hot, Act::Stop).unwrap_err().error.contains("hot"));
    }

    #[test]
    fn a_discard_under_way_can_only_become_a_removal() {
        let acts = |project: &BuildProject| offered(&summaries([project].into_iter(), &Settings::default())[0]);
        let idle = project("p1", &[], None);
        assert_eq!(acts(&idle), [Act::Prewarm, Act::Prune, Act::Remove]);
        let pruned = after(&idle, Act::Prune).unwrap();
        assert_eq!(acts(&pruned), [Act::Remove]);
        assert!(acts(&after(&pruned, Act::Remove).unwrap()).is_empty());
    }
}
