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
        (_, Some(1), ..) => {
            "The daemon is next in the queue, and starts as soon as another daemon has finished starting.".into()
        }
        (_, Some(place), ..) => format!("The daemon is number {place} in the queue, since only a few start at once."),
        (_, _, Some("Queued"), _) => "The daemon is in the queue, since only a few start at once.".into(),
        (Phase::Pending, ..) => "The builder is new, and its daemon is about to start.".into(),
        (Phase::Idle, ..) if project.in_flight > 0 => "The daemon is about to be woken.".into(),
        (Phase::Idle, ..) => "The daemon is scaled to zero. The next build wakes it.".into(),
        (Phase::Scaling, _, Some("DaemonStarting") | None, _) | (.., None) => "The daemon is starting.".into(),
        (Phase::Scaling, .., Some(fault)) => format!("The daemon is waiting: {fault}."),
    }
}

fn warm(in_flight: u32, kept_by: Option<KeptBy>) -> String {
    match (kept_by, in_flight) {
        (Some(KeptBy::Hot), _) => "The daemon is warm because its tier is hot. It is never scaled to zero.".into(),
        (_, 1) => "The daemon is warm because a build is running.".into(),
        (_, 2..) => format!("The daemon is warm because {in_flight} builds are running."),
        (Some(KeptBy::RecentUse), _) => "The daemon is warm because it was used a short time ago.".into(),
        (Some(KeptBy::Dial), _) => "The daemon is warm because a client has just connected to it.".into(),
        (Some(KeptBy::InFlight) | None, _) => "The daemon is warm but idle, and will be scaled to zero.".into(),
    }
}

/// What mends the fault of a daemon, if its reason is one.
pub(crate) fn cure(project: &Project) -> Option<String> {
    let cure = match project.reason.as_deref()? {
        "DaemonNotStarted" => return Some(format!("Read its log with `bko-install logs {}`.", project.key)),
        "Unschedulable" => {
            "Add a node of the daemon's architecture with enough free capacity, or lower the daemon's resource \
             requests."
        }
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
        "PodFailed" => "The pod is replaced automatically. If this happens again, check its node.",
        "NodeLost" => "Bring the node back. If it is permanently down, taint it as the message says.",
        "NodeCordoned" => "Uncordon the node, or give up the cache's volume as the message says.",
        "InvalidSpec" => "Correct the field that the message names.",
        _ => return None,
    };
    Some(cure.into())
}

/// What to do about a project that needs a person for this reason.
pub(crate) fn attend(reason: &str, project: &Project) -> String {
    match reason {
        "CacheFull" => "Increase the size of the cache, or steps will be evicted and run again.".into(),
        "Failing" => "Open its last build, which begins with the error.".into(),
        _ => cure(project).unwrap_or_else(|| "Open the builder, and check its conditions.".into()),
    }
}

/// Why the step of this name missed the cache. What is not proved is not worded as a fact.
pub(crate) fn miss(name: &str, reason: &str, input: Option<&str>) -> String {
    match (reason, input) {
        ("NoCache", _) => "The client asked for no cache".into(),
        ("FirstBuild", _) => "First build on this cache".into(),
        ("NewStep", Some(_)) => "The step's heredoc changed".into(),
        ("NewStep", None) => "This step has not been cached with this command, base image and earlier steps".into(),
        ("BaseImage", _) => "The base image changed".into(),
        ("Variable", Some(names)) => format!("An argument or a variable changed: {names}"),
        ("Variable", None) => "An argument or a variable was removed".into(),
        ("Content", _) if is_run(name) => "The mounted files changed, or the step was evicted from the cache".into(),
        ("Content", _) => "The copied files changed, or the step was evicted from the cache".into(),
        ("Input", Some(input)) => format!("An earlier step missed: {input}"),
        ("Input", None) => "An earlier step missed".into(),
        ("Unknown" | "Evicted", _) => "The cause of the cache miss is unknown".into(),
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
        "Input" if is_run(name) => "Move this step above the step that changes, or give it a `--mount=type=cache`.",
        "Input" => "Move this step above the step that changes, unless it depends on that step.",
        "BaseImage" => "Pin the base image by its digest, and update it when you choose to.",
        "Variable" => "Declare each `ARG` that changes as late as you can.",
        "Unknown" | "Evicted" => "If the cache is full, increase its size.",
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
            (1, Some(KeptBy::InFlight), "a build is running"),
            (3, Some(KeptBy::InFlight), "3 builds are running"),
            (0, Some(KeptBy::RecentUse), "used a short time ago"),
            (0, Some(KeptBy::Dial), "just connected"),
            (0, None, "warm but idle"),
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
            (troubled(Phase::Scaling), "is waiting: no node has room."),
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
        assert!(attend("CacheFull", &project(Phase::Scaling, "Unschedulable")).contains("size of the cache"));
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
            ("[2/3] RUN --mount=target=. make", "Content", None, "mounted files"),
            ("[2/3] COPY . .", "Content", None, "copied files"),
            ("[2/3] RUN <<EOT (make...)", "NewStep", Some("heredoc"), "heredoc changed"),
            ("[2/3] RUN make", "Variable", Some("SHA"), "changed: SHA"),
            ("[2/3] RUN make", "BaseImage", Some("[1/3] FROM"), "base image changed"),
            ("[2/3] RUN make", "Unknown", None, "is unknown"),
            ("[2/3] RUN make", "Evicted", None, "is unknown"),
        ] {
            assert!(miss(name, reason, input).contains(want), "{reason} of {name}");
        }
    }
}
