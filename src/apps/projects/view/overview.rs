//! An app at a glance. Pure.

use bko_apps_core::api::{
    Access, AppPhase, Autoscale, Git, InstanceExit, PathStatus, Process, PublicPortStatus, ScheduleStatus, VolumePhase,
    WAITING_FOR_ACCEPTANCE,
};
use bko_apps_core::attempt::{self, Attempt, Retry};
use bko_apps_core::reconcile::unshared_volume;
use bko_apps_core::settings_file::source::Following;
use bko_apps_core::validate::RELEASE;
use bko_apps_core::{image_copy, prediction, preview};
use bko_base::printable::printable;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::situation::Situation;
use crate::deploy::ops::cause::Cause;
use crate::deploy::view::builds::BuildSummary;
use crate::deploy::view::releases::{ReleaseSummary, command, rollback_target};
use crate::ops::{ready, version};
use crate::processes::ops::instances::Instance;
use crate::projects::ops::inspect::{scaling_warning, source_warning};
use crate::projects::ops::snapshot::Snapshot;
use crate::rehearsals::view::RehearsalSummary;

/// An app at a glance. What is not in the App itself may be 10 s old, or 2 s while something is under way.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AppOverview")]
pub(crate) struct Overview {
    /// For `If-Match`.
    version: String,
    phase: AppPhase,
    #[serde(flatten)]
    situation: Situation,
    /// Why it has failed.
    cause: Option<Cause>,
    url: Option<String>,
    access: Access,
    /// The hosts that it has beside the platform's own.
    domains: Vec<String>,
    /// The paths of its hosts that lead to other processes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    paths: Vec<PathStatus>,
    /// The public TCP and UDP ports that its processes ask for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    ports: Vec<PublicPortStatus>,
    maintenance: bool,
    /// The project whose pull request it shows, if it is a preview.
    preview_of: Option<String>,
    /// Whether it asks for an image, a repository, an archive, or the images of its processes.
    is_deployed: bool,
    /// Whether it has no image or source, because every process type has its own image.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_imageless: bool,
    /// The image that it asks for.
    image: Option<String>,
    /// The repository that it follows, without any credentials in its address.
    git: Option<Git>,
    /// The folder of the source that is built.
    sub_path: Option<String>,
    /// Whether the `shpyrd.yaml` of each new commit or build replaces its settings.
    settings_from_source: bool,
    live: Option<ReleaseSummary>,
    /// Whether there is a build or a release to cancel.
    is_under_way: bool,
    /// Whether a restart would run the live release, and no later one that has failed.
    can_restart: bool,
    /// The change that `retry` makes again. The app's settings do not have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    failed_change: Option<FailedChange>,
    /// The release that the next one starts from.
    base_release: Option<u32>,
    /// Whether the app's settings have returned to those of that release, after a failure or a rollback.
    has_returned: bool,
    /// What the rollout of the next release does, and what returns if it fails.
    rollout: String,
    /// Whether a new config var goes live ahead of the change that is held or has failed.
    config_goes_first: bool,
    /// Whether another try has to build or resolve the image again, since no release has failed.
    needs_rebuild: bool,
    /// The release that undoes the last change.
    rollback_to: Option<u32>,
    processes: Vec<ProcessSummary>,
    /// The process types that have kept the image of a release that did not go live, because they write to a volume.
    kept_images: Vec<KeptImage>,
    instances: Vec<Instance>,
    /// The last unexpected exits of instances, also of earlier releases, the newest first.
    exits: Vec<InstanceExit>,
    /// Whether an instance has exited, and the installation has a log store in which to look for the cause.
    has_exit_logs: bool,
    /// Whether the installation has a log store.
    has_log_store: bool,
    volumes: Vec<VolumeSummary>,
    /// All that are kept, the newest first.
    releases: Vec<ReleaseSummary>,
    /// All that are kept, the newest first.
    builds: Vec<BuildSummary>,
    /// All that are kept, the newest first.
    rehearsals: Vec<RehearsalSummary>,
    /// The last lines of the build or the release command that runs.
    output: Vec<String>,
    /// What its latest release would lose or ignore: files outside of a volume, variables of `env` that an add-on hides,
    /// and an `autoscale` that has no effect. During a rollout, also a port that its instances do not open.
    warnings: Vec<String>,
}

/// A change that has failed, was refused or was cancelled.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct FailedChange {
    subject: Option<String>,
    actor: Option<String>,
    reason: String,
    message: String,
    /// Whether a retry builds or resolves its image again.
    is_deploy: bool,
    /// What the rollout of a retry does, and what returns if it fails.
    rollout: String,
}

impl FailedChange {
    fn of(now: &Snapshot) -> Option<Self> {
        let attempt = Attempt::of(&now.app)?;
        let settings = attempt.settings(&now.app).map_or_else(|| now.app.spec.clone(), |settings| settings.spec);
        let rollout = prediction::rollout(&now.status, &now.releases, &settings);
        let Attempt { subject, actor, reason, message, retry, .. } = attempt;
        Some(Self { subject, actor, reason, message, is_deploy: retry == Retry::Deploy, rollout })
    }
}

/// A process type of the release that runs or rolls out.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct ProcessSummary {
    name: String,
    command: String,
    /// Its own image, as it is written.
    #[serde(skip_serializing_if = "Option::is_none")]
    image: Option<String>,
    /// The folder that its own image is built from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    context: Option<String>,
    /// Whether it runs to its end once, instead of always.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    once: bool,
    size: Option<String>,
    /// Whether it names no size, and so reserves only a part of `size`.
    has_default_size: bool,
    /// The memory that one instance may use.
    memory_limit: Option<IntOrString>,
    desired: i32,
    ready: i32,
    /// How many of the release that rolls out are ready.
    updated: i32,
    /// Why instances cannot start.
    reason: Option<String>,
    schedule: Option<String>,
    /// What has become of the runs of that schedule.
    runs: Option<ScheduleStatus>,
    autoscale: Option<Autoscale>,
    /// Whether `scale` can set its instances.
    can_scale: bool,
    /// The volume that limits it to one instance.
    unshared_volume: Option<String>,
}

/// A process type that runs a newer image than the live release has.
#[derive(Debug, Serialize, JsonSchema)]
struct KeptImage {
    process: String,
    /// The image that it runs, as it is written.
    image: String,
    /// The release that has brought it.
    release: u32,
    /// The image of the live release.
    older: String,
}

/// A volume of an app.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct VolumeSummary {
    name: String,
    size: String,
    phase: Option<VolumePhase>,
    /// What it waits for, or what is wrong.
    message: String,
    mounted_by: Vec<String>,
}

impl From<&Snapshot> for Overview {
    fn from(now: &Snapshot) -> Self {
        let (spec, status) = (&now.app.spec, &now.status);
        let both = now.release(status.live_release).zip(now.release(status.base_release()));
        let is_pending = both.is_some_and(|(live, base)| attempt::is_pending(&live.spec, &base.spec));
        let is_stuck = status.phase == Some(AppPhase::Failed) || ready(&status.conditions).0 == WAITING_FOR_ACCEPTANCE;
        let has_failed_release = now.cause.is_some() && status.subject.as_ref().is_some_and(|it| it.release.is_some());
        let mut warnings = crate::deploy::ops::unsaved::of_app(&now.app, now.release(status.latest_release));
        warnings.extend(scaling_warning(status));
        warnings.extend(source_warning(status));
        warnings.extend(status.hint.clone().filter(|_| status.phase == Some(AppPhase::Deploying)));
        Self {
            version: version::of(&now.app),
            phase: status.phase.unwrap_or_default(),
            situation: Situation::of(&now.app),
            cause: now.cause.clone(),
            url: status.url.clone(),
            access: spec.access.unwrap_or_default(),
            domains: spec.domains.clone(),
            paths: status.paths.clone(),
            ports: status.ports.clone(),
            maintenance: spec.maintenance,
            preview_of: preview::parent(&now.app.metadata).map(str::to_owned),
            is_deployed: spec.image.is_some() || spec.source.is_some() || spec.is_imageless(),
            is_imageless: spec.is_imageless(),
            image: spec.image.clone(),
            git: spec.source.as_ref().and_then(|source| source.git.clone()).map(without_credentials),
            sub_path: spec.source.as_ref().and_then(|source| source.sub_path.clone()),
            settings_from_source: Following::of(&now.app).is_some(),
            live: now.release(status.live_release).map(|live| ReleaseSummary::of(live, now)),
            is_under_way: now.is_under_way(),
            can_restart: both.is_some() && !is_pending,
            failed_change: FailedChange::of(now),
            base_release: status.base_release(),
            has_returned: status.returned_to.is_some(),
            rollout: prediction::rollout(status, &now.releases, spec),
            config_goes_first: is_pending && is_stuck && status.target_release == status.live_release,
            needs_rebuild: !has_failed_release,
            rollback_to: rollback_target(now),
            processes: processes(now),
            kept_images: kept_images(now),
            instances: now.instances.iter().map(|one| with_release(one, now)).collect(),
            exits: status.exits.clone(),
            has_exit_logs: now.has_log_store
                && (!now.status.exits.is_empty() || now.instances.iter().any(|one| one.last_exit.is_some())),
            has_log_store: now.has_log_store,
            volumes: volumes(now),
            releases: now.releases.iter().map(|release| ReleaseSummary::of(release, now)).collect(),
            builds: now.builds.iter().map(|build| BuildSummary::of(build, now)).collect(),
            rehearsals: now.rehearsals.iter().map(|one| RehearsalSummary::of(one, now)).collect(),
            output: now.output.clone(),
            warnings,
        }
    }
}

/// The controller refuses an address with a password or a query, but one that `kubectl` wrote stays in the App.
fn without_credentials(git: Git) -> Git {
    let url = printable(&git.url);
    Git { url: url.split(['?', '#']).next().unwrap_or_default().into(), ..git }
}

/// A release stores the name of the installation's default size, so only the App says that none was named.
fn has_default_size(now: &Snapshot, release: &bko_apps_core::api::Release, name: &str) -> bool {
    let asked = now.app.spec.processes.get(name).and_then(|process| process.size.as_deref());
    let released = release.spec.processes.get(name).filter(|process| process.size.is_some());
    let resources = released.and_then(|process| process.resources.as_ref());
    asked.is_none_or(|size| size == bko_apps_core::config::DEFAULT_SIZE)
        && resources.is_some_and(|resources| resources.requests != resources.limits)
}

/// An instance with its own image outlasts releases, so its pod names none. It belongs to the release that rolls out if
/// it was created for that one, else to the live release, and else to the failed release whose image it has kept. That
/// release must have its image.
fn with_release(instance: &Instance, now: &Snapshot) -> Instance {
    let digest = instance.image.as_deref().and_then(image_copy::digest);
    let target =
        now.release(now.status.target_release).filter(|target| target.creation_timestamp() <= instance.created_at);
    let kept = now.release(now.status.processes.get(&instance.process).and_then(|process| process.kept_release));
    let running = [target, now.release(now.status.live_release), kept].into_iter().flatten().find(|release| {
        digest.is_some() && image_copy::digest(&release.spec.image_of(&instance.process).reference) == digest
    });
    Instance { release: instance.release.or(running.map(|release| release.spec.number)), ..instance.clone() }
}

fn kept_images(now: &Snapshot) -> Vec<KeptImage> {
    let kept = now.status.processes.iter().filter_map(|(name, process)| {
        let newer = now.release(process.kept_release).filter(|newer| !newer.phase().is_under_way())?;
        let (image, older) = (newer.image_name(name), now.release(now.status.live_release)?.image_name(name));
        Some(KeptImage { process: name.clone(), image, release: newer.spec.number, older })
    });
    kept.collect()
}

fn processes(now: &Snapshot) -> Vec<ProcessSummary> {
    let status = &now.status;
    let Some(release) = now.release(status.target_release.or(status.live_release)) else { return Vec::new() };
    let one = |(name, process): (&String, &Process)| {
        let counts = status.processes.get(name).cloned().unwrap_or_default();
        let process = now.release(counts.kept_release).and_then(|it| it.spec.processes.get(name)).unwrap_or(process);
        let autoscale = now.app.spec.processes.get(name).and_then(|asked| asked.autoscale.clone());
        ProcessSummary {
            name: name.clone(),
            command: command(process),
            image: process.image.clone(),
            context: process.build.as_ref().map(|build| build.context.clone().unwrap_or_else(|| ".".into())),
            once: process.once,
            size: process.size.clone(),
            has_default_size: has_default_size(now, release, name),
            memory_limit: process.resources.as_ref().and_then(|resources| resources.limits.get("memory")).cloned(),
            unshared_volume: unshared_volume(process, &now.volumes).map(str::to_owned),
            desired: counts.desired,
            ready: counts.ready,
            updated: counts.updated,
            reason: counts.reason,
            schedule: process.schedule.clone(),
            runs: counts.schedule,
            can_scale: autoscale.is_none() && process.schedule.is_none() && !process.once,
            autoscale,
        }
    };
    release.spec.processes.iter().filter(|(name, _)| *name != RELEASE).map(one).collect()
}

fn volumes(now: &Snapshot) -> Vec<VolumeSummary> {
    Vec::from_iter(now.volumes.iter().map(|volume| {
        let status = volume.status.clone().unwrap_or_default();
        let (size, message) = (volume.spec.size.clone(), ready(&status.conditions).1.into());
        VolumeSummary { name: volume.name_any(), size, phase: status.phase, message, mounted_by: status.mounted_by }
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::view::snapshot;

    #[test]
    fn only_what_runs_all_the_time_and_by_a_fixed_number_can_be_scaled() {
        let processes = json!({"web": {}, "worker": {}, "nightly": {"schedule": "0 3 * * *"}, "release": {}});
        let now = snapshot(json!({
            "spec": {"processes": {"web": {"autoscale": {"min": 1, "max": 4}}}},
            "status": {"liveRelease": 1, "processes": {"worker": {"desired": 2, "ready": 1}}},
            "releases": [{"spec": {"number": 1, "processes": processes}}],
        }));
        let found = Overview::from(&now).processes;
        let found = Vec::from_iter(found.iter().map(|one| (&*one.name, one.can_scale, one.ready, one.desired)));
        assert_eq!(found, [("nightly", false, 0, 0), ("web", false, 0, 0), ("worker", true, 1, 2)]);
    }

    #[test]
    fn a_failed_release_is_tried_again_as_it_is_and_a_failed_build_is_built_again() {
        let after = |latest: u32, subject: serde_json::Value| {
            let releases = json!([{"spec": {"number": 2, "processes": {"worker": {}}}}, {"spec": {"number": 1}}]);
            let mut now = snapshot(
                json!({"status": {"liveRelease": 1, "latestRelease": latest, "subject": subject}, "releases": releases}),
            );
            now.cause = Some(Cause::default());
            let app = Overview::from(&now);
            (app.needs_rebuild, app.can_restart, app.rollback_to)
        };
        assert_eq!(after(2, json!({"release": 2})), (false, false, Some(1)));
        assert_eq!(after(1, json!({"build": 2})), (true, true, Some(1)));
    }

    #[test]
    fn it_warns_of_an_autoscaler_that_cannot_work_and_not_of_one_that_begins() {
        for (status, want) in [("False", json!(["why"])), ("Unknown", json!([])), ("True", json!([]))] {
            let at = "2026-01-01T00:00:00Z";
            let one = json!({"type": "Autoscaling", "status": status, "reason": "R", "message": "why", "lastTransitionTime": at});
            assert_eq!(json!(Overview::from(&snapshot(json!({"status": {"conditions": [one]}}))).warnings), want);
        }
    }

    #[test]
    fn a_process_with_its_own_image_has_a_release_a_size_and_the_limit_of_its_volume() {
        let image = |digit: &str| format!("hub.example/db@sha256:{}", digit.repeat(64));
        let (resources, volumes) = (json!({"limits": {"memory": "2Gi"}}), json!([{"name": "data", "path": "/data"}]));
        let processes = json!({"db": {"image": "hub.example/db:1", "resources": resources, "volumes": volumes}});
        let resolved = json!({"db": {"pinned": {"image": {"reference": image("1")}}}});
        let mut now = snapshot(json!({
            "status": {"liveRelease": 2},
            "releases": [{"spec": {"number": 2, "processes": processes, "resolved": resolved}}],
        }));
        let instance = |digit: &str| {
            let fields = json!({
                "instance": "db.1", "process": "db", "image": image(digit), "state": "Running", "ready": true,
                "restarts": 0, "pod": "shop-db", "hasEnded": false,
            });
            bko_base::json::from_value::<Instance>(&fields).unwrap()
        };
        now.instances = vec![instance("1"), instance("2")];
        let app = Overview::from(&now);
        assert_eq!(Vec::from_iter(app.instances.iter().map(|one| one.release)), [Some(2), None]);
        let db = json!(app.processes[0]);
        assert_eq!([&db["memoryLimit"], &db["unsharedVolume"]], ["2Gi", "data"]);
    }

    #[test]
    fn a_process_shows_the_image_that_it_has_kept_from_a_failed_release() {
        let release = |number: u32, phase: &str| {
            let processes = json!({"db": {"image": format!("db:{number}")}});
            json!({"spec": {"number": number, "processes": processes}, "status": {"phase": phase}})
        };
        let app = json!(Overview::from(&snapshot(json!({
            "status": {"liveRelease": 1, "targetRelease": 1, "processes": {"db": {"keptRelease": 2}}},
            "releases": [release(2, "RolledBack"), release(1, "Live")],
        }))));
        assert_eq!(app["processes"][0]["image"], "db:2");
        assert_eq!(app["keptImages"], json!([{"process": "db", "image": "db:2", "release": 2, "older": "db:1"}]));
    }

    #[test]
    fn an_instance_with_a_kept_image_belongs_to_the_release_that_brought_it() {
        let image = |number: u32| format!("hub.example/db@sha256:{}", number.to_string().repeat(64));
        let releases = [2, 1].map(|number| {
            let resolved = json!({"db": {"pinned": {"image": {"reference": image(number)}}}});
            json!({"spec": {"number": number, "processes": {"db": {"image": "db"}}, "resolved": resolved}})
        });
        let status = json!({"liveRelease": 1, "targetRelease": 1, "processes": {"db": {"keptRelease": 2}}});
        let now = snapshot(json!({"status": status, "releases": releases}));
        let fields = json!({
            "instance": "db.1", "process": "db", "image": image(2), "state": "Running", "ready": true,
            "restarts": 0, "pod": "shop-db", "hasEnded": false,
        });
        assert_eq!(with_release(&bko_base::json::from_value(&fields).unwrap(), &now).release, Some(2));
    }

    #[test]
    fn it_says_what_a_failed_rollout_would_leave() {
        let told = |rollout: serde_json::Value| {
            let releases = json!([{"spec": {"number": 1}}]);
            let now =
                snapshot(json!({"spec": {"rollout": rollout}, "status": {"liveRelease": 1}, "releases": releases}));
            Overview::from(&now).rollout
        };
        assert!(told(json!({})).ends_with("the app returns to v1."));
        assert!(told(json!({"onFailure": "hold"})).contains("they stay as they are"));
    }

    #[test]
    fn it_has_the_last_lines_of_what_is_under_way() {
        let now = Snapshot { output: vec!["#4 RUN make".into()], ..snapshot(json!({})) };
        assert_eq!(json!(Overview::from(&now))["output"], json!(["#4 RUN make"]));
    }

    #[test]
    fn an_address_that_the_controller_refuses_shows_no_credentials() {
        let shown = |url: &str| {
            let now = snapshot(json!({"spec": {"source": {"git": {"url": url}}}}));
            Overview::from(&now).git.unwrap().url
        };
        assert_eq!(shown("https://me:canary@git.test/shop"), "https://…@git.test/shop");
        assert_eq!(shown("https://git.test/shop?token=canary"), "https://git.test/shop");
        assert_eq!(shown("https://git.test/shop.git"), "https://git.test/shop.git");
    }

    #[test]
    fn an_app_of_only_process_images_is_deployed_and_shows_them() {
        let processes = json!({"db": {"image": "mongo:8"}, "seed": {"image": "mongo:8", "once": true}});
        let app = Overview::from(&snapshot(json!({
            "spec": {"processes": processes}, "status": {"liveRelease": 1},
            "releases": [{"spec": {"number": 1, "processes": processes}}],
        })));
        assert!(app.is_deployed && app.is_imageless);
        let found = Vec::from_iter(app.processes.iter().map(|one| (one.image.as_deref(), one.can_scale)));
        assert_eq!(found, [(Some("mongo:8"), true), (Some("mongo:8"), false)]);
    }
}
