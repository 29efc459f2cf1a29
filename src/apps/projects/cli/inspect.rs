//! The verbs that only read: `app list`, `info`, `builds` and `ps`. Shell.

use std::collections::BTreeMap;

use bko_apps_core::api::{
    AppPhase, AppStatus, Build, ConnectionStatus, DRILL, HeadState, ProcessStatus, Rehearsal, ReleaseSpec,
    WAITING_FOR_ACCEPTANCE,
};
use bko_apps_core::claims::STOPPED_FOR_DISK;
use bko_apps_core::history::History;
use bko_apps_core::rehearsal_request::is_rehearsal_build;
use bko_apps_core::validate;
use bko_apps_data_core::rehearsal_report::verdict;
use bko_base::clock::Clock;
use bko_base::json::to_value;
use bko_base::{condition, table};
use kube::core::ObjectMeta;
use serde::Serialize;
use serde_json::{Value, json};

use super::health::{Health, warn_if_stale};
use crate::api::Backend;
use crate::cli::session::{Cli, age, cell};
use crate::deploy::ops::cause::Cause;
use crate::deploy::ops::follow::progress::{activity, capitalised};
use crate::ops::{Outcome, ready};
use crate::processes::cli::exits;
use crate::projects::api::kept::LIST_KEPT_PROJECTS;
use crate::projects::api::projects::{GET_BUILD, LIST_BUILDS, LIST_INSTANCES, LIST_PROJECTS, LIST_RELEASES};
use crate::projects::ops::inspect::{Info, scaling_warning, source_warning};
use crate::projects::ops::kept::original_creation;
use crate::rehearsals::api::GET_REHEARSAL;
use crate::routing::cli::domains::describe;
use crate::routing::ops::domains;
use crate::settings::api::GET_APP_SETTINGS;
use crate::settings::ops::process::ProcessSettings;

pub(crate) fn version(number: Option<u32>) -> String {
    cell(number.map(|number| format!("v{number}")))
}

pub(crate) fn short(revision: Option<&str>) -> String {
    cell(revision.map(|revision| revision.chars().take(12).collect::<String>()))
}

/// What has become of the newest commit of a connected branch.
pub(crate) fn newest_commit(status: &ConnectionStatus) -> Option<String> {
    match (status.head.as_deref().filter(|_| status.state != HeadState::Unknown), &status.message) {
        (None, message) => message.clone(),
        (head, None) => Some(short(head)),
        (head, Some(message)) => Some(format!("{} was not built: {message}", short(head))),
    }
}

fn ready_counts(processes: &BTreeMap<String, ProcessStatus>) -> String {
    let lasting = processes.iter().filter(|(_, is)| is.schedule.is_none());
    let each = Vec::from_iter(lasting.map(|(name, is)| format!("{name} {}/{}", is.ready, is.desired)));
    cell((!each.is_empty()).then(|| each.join(", ")))
}

/// Labelled lines, without those that have no text.
pub(crate) fn fields<const N: usize>(lines: [(&str, Option<String>); N]) -> String {
    let lines = lines.into_iter().filter_map(|(label, text)| Some(format!("{label:10} {}", text?)));
    lines.collect::<Vec<_>>().join("\n")
}

pub(crate) fn cause_fields(cause: &Cause) -> String {
    fields([("Reason", Some(cause.to_string())), ("Hint", cause.hint.clone())])
}

/// An image by its name and the start of its digest.
fn with_short_digest(name: &str, reference: &str) -> String {
    let name = name.split('@').next().unwrap_or(name);
    match reference.split_once("@sha256:") {
        Some((_, digest)) => format!("{name} (sha256:{})", short(Some(digest))),
        None => name.to_owned(),
    }
}

/// The process types that have their own image, with that image as it is written and as it is pinned. A built one is
/// called by its context.
fn process_images(release: &ReleaseSpec) -> impl Iterator<Item = (&str, String, &str)> {
    release.processes.iter().filter_map(move |(name, process)| {
        let built =
            process.build.as_ref().map(|build| format!("built from {}", build.context.as_deref().unwrap_or(".")));
        Some((name.as_str(), process.image.clone().or(built)?, release.image_of(name).reference.as_str()))
    })
}

/// The same as the text of a field, one on each line.
pub(crate) fn process_image_names(release: &ReleaseSpec) -> Option<String> {
    let line =
        |(name, written, pinned): (&str, String, &str)| format!("{name}: {}", with_short_digest(&written, pinned));
    let lines = Vec::from_iter(process_images(release).map(line));
    (!lines.is_empty()).then(|| lines.join(&format!("\n{:11}", "")))
}

/// The process types that run the image of a later release than the target.
fn kept_images(status: &AppStatus) -> Option<String> {
    let kept = status.processes.iter().filter_map(|(name, process)| {
        Some(format!("{name} runs the image of v{}, because it writes to a volume", process.kept_release?))
    });
    Some(Vec::from_iter(kept).join(&format!("\n{:11}", ""))).filter(|text| !text.is_empty())
}

/// A release's image in a few characters. The repository of a build is the platform's business.
pub(crate) fn image_name(release: &ReleaseSpec) -> String {
    let reference = &release.app_image().reference;
    let Some((name, digest)) = reference.split_once("@sha256:") else { return reference.clone() };
    match release.build {
        Some(number) => format!("build {number} (sha256:{})", short(Some(digest))),
        None => format!("{name} (sha256:{})", short(Some(digest))),
    }
}

/// The phase, in the dashboard's words: a change may fail while the live release serves.
fn state(status: &AppStatus) -> String {
    let (phase, processes) = (status.phase.unwrap_or_default(), || status.processes.values());
    let serves = processes().any(|one| one.ready > 0) && processes().all(|one| one.reason.is_none());
    if ready(&status.conditions).0 == WAITING_FOR_ACCEPTANCE && status.live_release.is_some() && serves {
        return "Running, last change on hold".into();
    }
    if phase == AppPhase::Failed && status.live_release.is_some() && serves {
        return "Running, last change failed".into();
    }
    if ready(&status.conditions).0 == STOPPED_FOR_DISK {
        return "Failed, stopped because the disk is full".into();
    }
    if condition::is_true(&status.conditions, DRILL) {
        return format!("{phase:?}, restore drill");
    }
    format!("{phase:?}")
}

/// What runs, for programs and for people.
pub(crate) fn summary(app: &Backend, info: &Info) -> (Value, String) {
    let (status, live) = (&info.status, info.live.as_ref());
    // The status still describes the request before, and a script that polls must not take that for the result.
    let is_unseen = info.request.as_ref().is_some_and(|request| !request.has_started);
    let ((reason, message), phase) = if is_unseen {
        (("Requested", "waiting for the last change to start"), AppPhase::Pending)
    } else {
        (ready(&status.conditions), status.phase.unwrap_or_default())
    };
    let image = live.map(|live| live.spec.app_image().reference.clone());
    let digest = image.as_ref().and_then(|image| image.split_once('@')).map(|(_, digest)| digest);
    let revision = live.and_then(|live| live.spec.revision.clone());
    let counts = status.processes.iter().map(|(name, is)| {
        let mut json = json!({
            "desired": is.desired, "ready": is.ready, "updated": is.updated, "failing": is.failing, "reason": is.reason,
        });
        if let Some(release) = is.kept_release {
            json["keptRelease"] = json!(release);
        }
        if let Some(schedule) = &is.schedule {
            (json["schedule"], json["failing"]) = (json!(schedule), json!(i32::from(schedule.failure().is_some())));
        }
        (name, json)
    });
    let mut json = json!({
        "app": app.name(), "namespace": app.namespace(), "phase": phase, "reason": reason, "message": message,
        "release": status.live_release, "latestRelease": status.latest_release, "latestBuild": status.latest_build,
        "build": live.and_then(|live| live.spec.build), "revision": revision, "image": image, "digest": digest,
        "processes": counts.collect::<Value>(), "url": status.url, "maintenance": info.maintenance,
        "domains": status.domains.iter().map(describe).collect::<Value>(),
        "sites": status.sites, "ports": status.ports,
    });
    if !status.paths.is_empty() {
        json["paths"] = json!(status.paths);
    }
    for (name, written, pinned) in live.into_iter().flat_map(|live| process_images(&live.spec)) {
        json["images"][name] = json!({"image": written, "pinned": pinned});
    }
    let troubles = status.domains.iter().filter_map(|one| Some(format!("{}: {}", one.host, domains::trouble(one)?)));
    let troubles = Vec::from_iter(troubles).join(&format!("\n{:11}", ""));
    let schedules = crate::processes::cli::schedules::lines(status).join(&format!("\n{:11}", ""));
    let has_instances = status.processes.values().any(|one| one.schedule.is_none());
    let text = fields([
        ("App", Some(app.name().into())),
        ("Phase", Some(if is_unseen { format!("{phase:?}") } else { state(status) })),
        ("Now", if is_unseen { Some(capitalised(message)) } else { activity(status) }),
        ("Release", Some(version(status.live_release))),
        ("Revision", revision),
        ("Branch", status.connection.as_ref().filter(|it| it.message.is_some()).and_then(newest_commit)),
        ("Image", live.filter(|live| !live.spec.has_only_process_images()).map(|live| image_name(&live.spec))),
        ("Images", live.and_then(|live| process_image_names(&live.spec))),
        ("Kept", kept_images(status)),
        ("Processes", has_instances.then(|| format!("{} ready", ready_counts(&status.processes)))),
        ("Schedules", (!schedules.is_empty()).then_some(schedules)),
        ("Hosts", (!troubles.is_empty()).then_some(troubles)),
        ("Visitors", info.maintenance.then(|| "see the maintenance page until you run `app maintenance off`".into())),
        ("Sites", crate::routing::cli::entrances::sites(status)),
        ("Paths", crate::routing::cli::entrances::paths(status)),
        ("Ports", crate::routing::cli::entrances::ports(status)),
        ("URL", status.url.clone()),
    ]);
    (json, text)
}

/// That of the latest release, if it has one. An earlier Role knows no rehearsals, and that must fail no other verb.
pub(crate) async fn latest_rehearsal(app: &Backend, status: &AppStatus) -> Option<Rehearsal> {
    let seen = status.rehearsal.as_ref().filter(|seen| Some(seen.release) == status.latest_release)?;
    app.call(GET_REHEARSAL, &[&seen.number.to_string()]).send().await.ok()
}

/// The least and the most instances of each process type with `autoscale`.
fn autoscaled(processes: &[ProcessSettings]) -> Option<String> {
    let ranges = processes.iter().filter_map(|process| {
        let scale = process.autoscale.as_ref()?;
        Some(format!("{} {} to {} instances", process.name, scale.min, scale.max))
    });
    crate::cli::session::list(&Vec::from_iter(ranges))
}

pub(crate) async fn info(cli: &Cli) -> Outcome {
    let app = &cli.open().await?;
    let mut info = app.info().await?;
    if kept_images(&info.status).is_some()
        && let Some(live) = &mut info.live
    {
        let releases = app.call(LIST_RELEASES, &[]).send().await?;
        live.spec = History::of(&info.status, &releases).running(live);
    }
    let (mut json, mut text) = summary(app, &info);
    json["request"] = json!(info.request);
    if info.request.as_ref().is_some_and(|request| request.under_way) {
        text += &format!("\nRequest    under way; follow it with `bko-install app wait -a {}`", app.name());
        // It is that of the request before.
        info.cause = None;
    }
    if warn_if_stale(app).await {
        json["stale"] = true.into();
    }
    let settings = app.call(GET_APP_SETTINGS, &[]).send().await.ok();
    if let Some(ranges) = settings.and_then(|settings| autoscaled(&settings.processes)) {
        text += &format!("\nAutoscale  {ranges}");
    }
    // A kubeconfig's Role may not allow reading add-ons, and that must not fail this verb.
    let addons = app.addons().await.unwrap_or_default();
    for (at, one) in addons.iter().enumerate() {
        let (label, attached) =
            (if at == 0 { "Add-ons" } else { "" }, if one.attached { "" } else { ", not attached" });
        text += &format!("\n{label:10} {} {}: {}{attached}", one.kind, one.name, one.phase);
    }
    if let Some(lines) = exits::field(info.status.exits.iter().take(exits::SHOWN_IN_INFO), Clock::default().now()) {
        text += &format!("\nExits      {lines}");
    }
    json["exits"] = json!(info.status.exits);
    let mut warnings =
        info.live.as_ref().map(|live| crate::deploy::ops::unsaved::warnings(&live.spec)).unwrap_or_default();
    warnings.extend(scaling_warning(&info.status));
    warnings.extend(source_warning(&info.status));
    warnings.iter().for_each(|warning| cli.say(&format!("warning: {warning}")));
    json["warnings"] = json!(warnings);
    json["addons"] = json!(addons);
    if let Some(rehearsal) = latest_rehearsal(app, &info.status).await {
        let report = format!("see the report with `bko-install app rehearsals r{}`", rehearsal.spec.number);
        text += &format!("\nRehearsal  {}; {report}", verdict(&rehearsal));
        json["rehearsal"] = rehearsal_json(&rehearsal);
    }
    let is_waiting = matches!(ready(&info.status.conditions).0, WAITING_FOR_ACCEPTANCE | "Deploying");
    if let Some(hint) = info.status.hint.as_ref().filter(|_| is_waiting) {
        text += &format!("\nHint       {hint}");
        json["hint"] = json!(hint);
    }
    if let Some(cause) = &info.cause {
        (json["logTail"], json["hint"]) = (json!(cause.tail), json!(cause.hint));
        text = format!("{text}\n{}", cause_fields(cause));
    }
    cli.show(&json, &text)
}

pub(crate) async fn list(cli: &Cli) -> Outcome {
    let connection = cli.connect().await?;
    let apps = connection.call(LIST_PROJECTS).send().await?;
    let health = Health::read(&connection).await;
    let (mut described, mut rows) = (Vec::new(), Vec::new());
    for app in apps {
        let (name, phase, live, url) = (app.name, app.phase, app.release, app.url);
        let mut json = json!({"app": name, "namespace": app.namespace, "phase": phase, "release": live, "url": url});
        if let Some(parent) = app.preview_of {
            json["previewOf"] = parent.into();
        }
        let is_down = phase == AppPhase::Failed && app.processes.values().all(|process| process.ready == 0);
        if let Some(why) = app.trouble.filter(|_| is_down && live.is_some()) {
            cli.say(&format!("Note: {name}: {why}"));
            json["trouble"] = why.into();
        }
        let (ready, age) = (ready_counts(&app.processes), age(app.created_at.as_ref()));
        let faults = health.mark(&name, &mut json);
        described.push(json);
        rows.push([name, format!("{phase:?}{faults}"), version(live), ready, cell(url), age]);
    }
    let mut text = table::plain(["NAME", "PHASE", "RELEASE", "PROCESSES", "URL", "AGE"], rows);
    // A kubeconfig may lack the right to list namespaces.
    let kept = if cli.json { Vec::new() } else { connection.call(LIST_KEPT_PROJECTS).send().await.unwrap_or_default() };
    if !kept.is_empty() {
        text = format!("{}\n\n{}", text.trim_end(), super::kept::listing(&kept));
    }
    cli.show(&described.into(), &text)
}

/// The spec, status, phase and creation time of a resource as one JSON object, without the controller's own fields.
pub(crate) fn flat(meta: &ObjectMeta, spec: &impl Serialize, status: &impl Serialize, phase: impl Serialize) -> Value {
    let parts = [to_value(spec), to_value(status), json!({"phase": phase, "createdAt": original_creation(meta)})];
    let fields = parts.iter().filter_map(Value::as_object).flatten();
    let fields =
        fields.filter(|(key, _)| !matches!(key.as_str(), "basis" | "envHash" | "sourceFile" | "observedGeneration"));
    fields.map(|(key, value)| (key, value.clone())).collect()
}

pub(crate) fn rehearsal_json(one: &Rehearsal) -> Value {
    let mut json = flat(&one.metadata, &one.spec, &one.status, one.phase());
    let candidate @ ReleaseSpec { build, revision, .. } = &one.spec.candidate;
    json["candidate"] = json!({"image": candidate.app_image().reference, "build": build, "revision": revision});
    json["message"] = json!(one.message());
    json
}

fn build_json(build: &Build) -> Value {
    flat(&build.metadata, &build.spec, &build.status, build.phase())
}

fn build_row(build: &Build) -> [String; 7] {
    let status = build.status.clone().unwrap_or_default();
    let count = status.images.len() + usize::from(!build.spec.processes.skips_app_image);
    let several = (count > 1).then(|| format!("{count} images"));
    let took = status.started_at.zip(status.ended_at).map(|(from, to)| to.0.duration_since(from.0).as_secs());
    [
        build.spec.number.to_string(),
        format!("{:?}{}", build.phase(), if is_rehearsal_build(build) { ", for a rehearsal" } else { "" }),
        short(build.spec.revision.as_deref()),
        format!("{}/{}", status.cached_steps, status.total_steps),
        cell(took.map(|seconds| format!("{seconds}s"))),
        age(original_creation(&build.metadata).as_ref()),
        cell(status.failure.map(|failure| failure.reason).or(several).or(status.digest)),
    ]
}

pub(crate) async fn builds(cli: &Cli, number: Option<u32>) -> Outcome {
    const HEAD: [&str; 7] = ["BUILD", "PHASE", "REVISION", "CACHED", "TIME", "AGE", "RESULT"];
    let app = &cli.open().await?;
    let Some(number) = number else {
        let builds = app.call(LIST_BUILDS, &[]).send().await?;
        return cli.show(&builds.iter().map(build_json).collect(), &table::plain(HEAD, builds.iter().map(build_row)));
    };
    let build = app.call(GET_BUILD, &[&number.to_string()]).send().await?;
    let status = build.status.clone().unwrap_or_default();
    let mut parts = vec![table::plain(HEAD, [build_row(&build)])];
    if !status.images.is_empty() {
        let of_app = status.digest.filter(|_| !build.spec.processes.skips_app_image);
        let images = status.images.iter().map(|built| {
            let digest = bko_apps_core::image_copy::digest(&built.image.reference);
            [built.processes.join(", "), if built.reused { "no" } else { "yes" }.into(), cell(digest)]
        });
        let of_app = of_app.map(|digest| [bko_apps_core::job::APP_IMAGE.into(), "yes".into(), digest]);
        parts.push(table::plain(["PROCESSES", "BUILT", "IMAGE"], images.chain(of_app)));
    }
    if !status.steps.is_empty() {
        let steps = status.steps.into_iter().map(|step| {
            let cached = if step.cached { "yes" } else { "no" };
            [format!("{:.1}s", f64::from(step.millis) / 1000.0), cached.into(), step.name]
        });
        parts.push(table::plain(["TIME", "CACHED", "STEP"], steps));
    }
    parts.extend(status.failure.map(|failure| {
        let line = failure.line.map(|line| line.to_string());
        fields([("Cause", Some(failure.cause)), ("Step", failure.step), ("Line", line)])
    }));
    cli.show(&build_json(&build), &parts.join("\n\n"))
}

pub(crate) async fn ps(cli: &Cli) -> Outcome {
    let all = cli.open().await?.call(LIST_INSTANCES, &[]).send().await?;
    all.asleep.iter().for_each(|notice| cli.say(&format!("Note: {notice}")));
    let has_own_images = all.instances.iter().any(|one| one.image.is_some());
    let (mut json, mut rows) = (Vec::new(), Vec::new());
    for one in all.instances {
        let mut described = json!({
            "instance": one.instance, "process": one.process, "release": one.release, "state": one.state,
            "ready": one.ready, "restarts": one.restarts, "pod": one.pod, "lastExit": one.last_exit,
        });
        if let Some(image) = &one.image {
            described["image"] = json!(image);
        }
        json.push(described);
        // Programs get it, but for people a release command that has ended is no instance.
        if one.process == validate::RELEASE && one.has_ended {
            continue;
        }
        let (ready, age) = (if one.ready { "yes" } else { "no" }, age(one.created_at.as_ref()));
        let (release, restarts) = (version(one.release), one.restarts.to_string());
        let last_exit = cell(one.last_exit.map(|exit| exits::brief(&exit, Clock::default().now())));
        // An instance with its own image belongs to no one release.
        let runs =
            one.image.map_or(release, |image| with_short_digest(image.rsplit('/').next().unwrap_or(&image), &image));
        rows.push([one.instance, runs, one.state, ready.into(), restarts, age, one.pod, last_exit]);
    }
    let runs = if has_own_images { "RELEASE OR IMAGE" } else { "RELEASE" };
    let head = ["INSTANCE", runs, "STATE", "READY", "RESTARTS", "AGE", "POD", "LAST EXIT"];
    cli.show(&json.into(), &table::plain(head, rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
    fn an_image_has_a_short_name() {
        let mut release = ReleaseSpec::default();
        release.image.reference = format!("example.org/shop@sha256:{}", "ab".repeat(32));
        assert_eq!(image_name(&release), "example.org/shop (sha256:abababababab)");
        release.build = Some(3);
        assert_eq!(image_name(&release), "build 3 (sha256:abababababab)");
    }

    #[test]
    fn the_range_of_autoscale_is_shown() {
        let process = |name, spec| ProcessSettings::of(name, &bko_base::json::from_value(&spec).unwrap());
        let both = [process("web", json!({"autoscale": {"min": 2, "max": 8}})), process("worker", json!({}))];
        assert_eq!(autoscaled(&both).as_deref(), Some("web 2 to 8 instances"));
        assert_eq!(autoscaled(&both[1..]), None);
    }

    #[test]
    fn each_own_image_is_shown_as_it_is_written_with_its_digest() {
        let mut release = ReleaseSpec::default();
        assert_eq!(process_image_names(&release), None);
        let pinned = json!({"image": {"reference": format!("example.org/mongo@sha256:{}", "ab".repeat(32))}});
        release.processes = bko_base::json::from_value(&json!({"db": {"image": "mongo:8"}, "web": {}})).unwrap();
        release.resolved = bko_base::json::from_value(&json!({"db": {"pinned": pinned}})).unwrap();
        assert_eq!(process_image_names(&release).unwrap(), "db: mongo:8 (sha256:abababababab)");
    }
}
