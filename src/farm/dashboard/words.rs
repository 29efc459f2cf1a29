//! Why a daemon is warm or waits, why a step missed the cache, and what to do about either. Pure.

use bko_farm_core::insight;
use bko_farm_core::provisioner::project::{KeptBy, Phase};
use bko_farm_history_core::mirror::Project;

/// How a daemon stands, and why.
pub(crate) fn standing(project: &Project, kept_by: Option<KeptBy>) -> String {
    let fault = project.message.as_ref().or(project.reason.as_ref()).map(|fault| fault.trim_end_matches('.'));
    match (project.phase, project.position, project.reason.as_deref(), fault) {
        (Phase::Warm, ..) => warm(project.in_flight, kept_by),
        (Phase::Failed, .., fault) => format!("The daemon cannot start: {}.", fault.unwrap_or("no reason is known")),
        (_, Some(1), ..) => "The daemon is next in the queue, and starts when another has started.".into(),
        (_, Some(place), ..) => format!("The daemon is number {place} in the queue, since only a few start at once."),
        (_, _, Some("Queued"), _) => "The daemon is in the queue, since only a few start at once.".into(),
        (Phase::Pending, ..) => "The builder is new, and its daemon is about to start.".into(),
        (Phase::Idle, ..) if project.in_flight > 0 => "The daemon is about to be woken.".into(),
        (Phase::Idle, ..) => "The daemon is at zero, and its cache is kept. The next build wakes it.".into(),
        (Phase::Scaling, _, Some("DaemonStarting") | None, _) | (.., None) => "The daemon is starting.".into(),
        (Phase::Scaling, .., Some(fault)) => format!("The daemon waits: {fault}."),
    }
}

fn warm(in_flight: u32, kept_by: Option<KeptBy>) -> String {
    match (kept_by, in_flight) {
        (Some(KeptBy::Hot), _) => "The daemon is warm because its tier is hot. It never goes to zero.".into(),
        (_, 1) => "The daemon is warm because a build is in flight.".into(),
        (_, 2..) => format!("The daemon is warm because {in_flight} builds are in flight."),
        (Some(KeptBy::RecentUse), _) => "The daemon is warm because it was used a short time ago.".into(),
        (Some(KeptBy::Dial), _) => "The daemon is warm because a client has just dialled it.".into(),
        (Some(KeptBy::InFlight) | None, _) => "The daemon is warm, but nothing keeps it. It will go to zero.".into(),
    }
}

/// What mends the fault of a daemon, if its reason is one.
pub(crate) fn cure(project: &Project) -> Option<String> {
    let cure = match project.reason.as_deref()? {
        "DaemonNotStarted" => return Some(format!("Read its log with `bko-install logs {}`.", project.key)),
        "Unschedulable" => "Add a node of its architecture that has room, or lower what the daemon asks for.",
        "QuotaExceeded" => "Raise the ResourceQuota of the daemons' namespace, or delete unused builders.",
        "PodNotCreated" => "Let the admission policy that the message names accept the daemons' pods.",
        "SafeguardDropped" => "Upgrade the cluster, or choose a security profile that it supports.",
        "VolumeNotBound" => "Check the StorageClass and its provisioner with `bko-install cluster check`.",
        "VolumeNotAttached" | "VolumeNotMounted" => "Read the log of the storage driver on the daemon's node.",
        "WaitingForDetach" => "The volume is still on another node. If that node is gone, delete its Node object.",
        "ImageNotFound" => "Correct the daemon's image, or give its namespace a pull secret.",
        "ImagePullFailed" => "Check that the nodes can reach the registry.",
        "ConfigurationMissing" => "Create what the message names, or run `bko-install cluster init` again.",
        "ContainerNotStarted" | "CrashLooping" => "Read the events and the log of the daemon's pod.",
        "PodFailed" => "The pod is replaced by itself. If this comes again, look at its node.",
        "NodeLost" => "Bring the node back. If it is down for good, taint it as the message says.",
        "NodeCordoned" => "Uncordon the node, or give up the cache's volume as the message says.",
        "InvalidSpec" => "Correct the field that the message names.",
        _ => return None,
    };
    Some(cure.into())
}

/// What to do about a project that needs a person for this reason.
pub(crate) fn attend(reason: &str, project: &Project) -> String {
    match reason {
        "CacheFull" => "Give its cache more room, or steps will be evicted and run again.".into(),
        "Failing" => "Open its last build, which begins with the error.".into(),
        _ => cure(project).unwrap_or_else(|| "Open the builder, whose conditions say more.".into()),
    }
}

/// Why the step of this name missed the cache. What is not proved is not worded as a fact.
pub(crate) fn miss(name: &str, reason: &str, input: Option<&str>) -> String {
    match (reason, input) {
        ("NoCache", _) => "The client asked for no cache".into(),
        ("FirstBuild", _) => "First build on this cache".into(),
        ("NewStep", Some(_)) => "Its heredoc changed".into(),
        ("NewStep", None) => {
            "It has not succeeded on this cache with this command, base image and earlier steps".into()
        }
        ("Variable", Some(names)) => format!("An argument or a variable changed: {names}"),
        ("Variable", None) => "An argument or a variable was removed".into(),
        ("Content", _) if is_run(name) => "The files that it mounts changed, or the cache dropped it".into(),
        ("Content", _) => "The files that it copies changed, or the cache dropped it".into(),
        ("Input", Some(input)) => format!("An earlier step missed: {input}"),
        ("Input", None) => "An earlier step missed".into(),
        ("Unknown" | "Evicted", _) => "The cause of its miss is unknown".into(),
        (other, _) => other.into(),
    }
}

fn is_run(name: &str) -> bool {
    insight::label(name).is_some_and(|label| label.ends_with("] RUN"))
}

/// How the step of this name would miss less, if it misses often for this reason.
pub(crate) fn advice(name: &str, reason: &str, input: Option<&str>) -> Option<&'static str> {
    Some(match reason {
        "NoCache" => "Drop `--no-cache`, or limit it to one stage with `--no-cache-filter`.",
        "NewStep" if input.is_some() => "Put a heredoc that changes often as late as you can.",
        "NewStep" => "Keep values that change with each build out of early commands, and pin base images.",
        // `.dockerignore` has no say in what is copied or mounted from another stage.
        "Content" if name.contains("from=") => return None,
        "Content" => "Copy or mount only what the next step needs, and list the rest in `.dockerignore`.",
        "Input" if is_run(name) => "Move it above the step that changes, or give it a `--mount=type=cache`.",
        "Input" => "Move it above the step that changes, unless it needs that one.",
        "Variable" => "Declare each `ARG` that changes as late as you can.",
        "Unknown" | "Evicted" => "If the cache is full, give it more room.",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn project(phase: Phase, reason: &str) -> Project {
        Project { key: "p1".into(), phase, reason: Some(reason.into()), ..Project::default() }
    }

    #[test]
    fn a_warm_daemon_names_what_keeps_it() {
        for (in_flight, kept_by, want) in [
            (3, Some(KeptBy::Hot), "tier is hot"),
            (1, Some(KeptBy::InFlight), "a build is in flight"),
            (3, Some(KeptBy::InFlight), "3 builds are in flight"),
            (0, Some(KeptBy::RecentUse), "used a short time ago"),
            (0, Some(KeptBy::Dial), "dialled"),
            (0, None, "nothing keeps it"),
        ] {
            let said = standing(&Project { in_flight, ..project(Phase::Warm, "DaemonReady") }, kept_by);
            assert!(said.contains(want), "{said}");
        }
    }

    #[test]
    fn a_daemon_that_waits_names_its_place_or_its_fault() {
        let troubled = |phase| Project { message: Some("no node has room.".into()), ..project(phase, "Unschedulable") };
        for (project, want) in [
            (Project { position: Some(1), ..project(Phase::Scaling, "Queued") }, "next in the queue"),
            (Project { position: Some(4), ..project(Phase::Scaling, "Queued") }, "number 4 in the queue"),
            (project(Phase::Scaling, "Queued"), "is in the queue"),
            (project(Phase::Scaling, "DaemonStarting"), "is starting"),
            (project(Phase::Idle, "ScaledToZero"), "next build wakes it"),
            (project(Phase::Failed, "CrashLooping"), "cannot start: CrashLooping."),
            (troubled(Phase::Scaling), "waits: no node has room."),
            (troubled(Phase::Failed), "cannot start: no node has room."),
        ] {
            let said = standing(&project, None);
            assert!(said.contains(want) && !said.ends_with(".."), "{said}");
        }
    }

    #[test]
    fn only_a_fault_has_a_cure() {
        assert_eq!(cure(&project(Phase::Scaling, "DaemonStarting")), None);
        assert!(attend("Failed", &project(Phase::Failed, "DaemonNotStarted")).contains("`bko-install logs p1`"));
        assert!(attend("CacheFull", &project(Phase::Scaling, "Unschedulable")).contains("cache more room"));
    }

    #[test]
    fn a_miss_names_its_input_and_an_unknown_reason_is_shown_as_it_is() {
        assert!(miss("", "Input", Some("[build 2/5] COPY")).ends_with(": [build 2/5] COPY"));
        assert_eq!(miss("", "Later", None), "Later");
        assert_eq!([advice("", "Later", None), advice("", "FirstBuild", None)], [None, None]);
    }

    #[test]
    fn advice_fits_the_instruction_and_what_has_changed() {
        let names = ["[2/3] RUN make", "[2/3] COPY a /", "[2/3] WORKDIR /a"];
        assert_eq!(names.map(|name| advice(name, "Input", None).unwrap().contains("--mount")), [true, false, false]);
        let pins = |input| advice("[2/3] RUN <<EOT", "NewStep", input).unwrap().contains("pin base images");
        assert_eq!([pins(None), pins(Some("heredoc"))], [true, false]);
        assert_eq!(advice("[2/3] RUN --mount=from=base,target=/b make", "Content", None), None);
    }

    #[test]
    fn a_miss_names_what_has_changed_or_is_called_unknown() {
        for (name, reason, input, want) in [
            ("[2/3] RUN --mount=target=. make", "Content", None, "files that it mounts"),
            ("[2/3] COPY . .", "Content", None, "files that it copies"),
            ("[2/3] RUN <<EOT (make...)", "NewStep", Some("heredoc"), "heredoc changed"),
            ("[2/3] RUN make", "Variable", Some("SHA"), "changed: SHA"),
            ("[2/3] RUN make", "Unknown", None, "is unknown"),
            ("[2/3] RUN make", "Evicted", None, "is unknown"),
        ] {
            assert!(miss(name, reason, input).contains(want), "{reason} of {name}");
        }
    }
}
