//! The verbs that only read: `app list`, `info`, `builds` and `ps`. Shell.

use bko_apps_core::api::{App, AppPhase, AppStatus, Build, Release, ReleaseSpec, label};
use bko_apps_core::{project, validate};
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use super::cause::Cause;
use super::follow::progress;
use super::session::{Cli, Session, age, ask, cell, not_installed, ready, table, unless};
use super::{Outcome, logs};

pub(super) fn version(number: Option<u32>) -> String {
    cell(number.map(|number| format!("v{number}")))
}

pub(super) fn short(revision: Option<&str>) -> String {
    cell(revision.map(|revision| revision.chars().take(12).collect::<String>()))
}

fn instances(status: &AppStatus) -> String {
    let each: Vec<_> =
        status.processes.iter().map(|(name, is)| format!("{name} {}/{}", is.ready, is.desired)).collect();
    cell((!each.is_empty()).then(|| each.join(", ")))
}

/// Labelled lines, without those that have no text.
pub(super) fn fields<const N: usize>(lines: [(&str, Option<String>); N]) -> String {
    let lines = lines.into_iter().filter_map(|(label, text)| Some(format!("{label:10} {}", text?)));
    lines.collect::<Vec<_>>().join("\n")
}

/// A release's image in a few characters. The repository of a build is the platform's business.
pub(super) fn image_name(release: &ReleaseSpec) -> String {
    let reference = &release.image.reference;
    let Some((name, digest)) = reference.split_once("@sha256:") else { return reference.clone() };
    match release.build {
        Some(number) => format!("build {number} (sha256:{})", short(Some(digest))),
        None => format!("{name} (sha256:{})", short(Some(digest))),
    }
}

/// What runs, for programs and for people.
pub(super) fn summary(session: &Session, status: &AppStatus, live: Option<&Release>) -> (Value, String) {
    let ((reason, message), phase) = (ready(&status.conditions), status.phase.unwrap_or_default());
    let image = live.map(|live| live.spec.image.reference.clone());
    let digest = image.as_ref().and_then(|image| image.split_once('@')).map(|(_, digest)| digest);
    let revision = live.and_then(|live| live.spec.revision.clone());
    let counts = status.processes.iter().map(|(name, is)| {
        let json = json!({
            "desired": is.desired, "ready": is.ready, "updated": is.updated, "failing": is.failing, "reason": is.reason,
        });
        (name, json)
    });
    let json = json!({
        "app": session.name, "namespace": session.namespace, "phase": phase, "reason": reason, "message": message,
        "release": status.live_release, "latestRelease": status.latest_release, "latestBuild": status.latest_build,
        "build": live.and_then(|live| live.spec.build), "revision": revision, "image": image, "digest": digest,
        "processes": counts.collect::<Value>(), "url": status.url,
    });
    let text = fields([
        ("App", Some(session.name.clone())),
        ("Phase", Some(format!("{phase:?}"))),
        ("Now", progress::now(status)),
        ("Release", Some(version(status.live_release))),
        ("Revision", revision),
        ("Image", live.map(|live| image_name(&live.spec))),
        ("Processes", (!status.processes.is_empty()).then(|| format!("{} ready", instances(status)))),
        ("URL", status.url.clone()),
    ]);
    (json, text)
}

pub(super) async fn info(session: &Session) -> Outcome {
    let status = session.app().await?.status.unwrap_or_default();
    let (mut json, mut text) = summary(session, &status, session.release(status.live_release).await?.as_ref());
    if status.phase == Some(AppPhase::Failed) {
        let (reason, message) = ready(&status.conditions);
        let cause = Cause::of(session, &status, reason, message).await;
        (json["logTail"], json["hint"]) = (json!(cause.tail), json!(cause.hint));
        text = format!("{text}\n{}", cause.fields());
    }
    session.cli.show(&json, &text)
}

pub(super) async fn list(cli: &Cli) -> Outcome {
    let apps = Api::<App>::all(cli.connect().await?);
    let apps = ask("list apps", unless(404, apps.list(&ListParams::default()))).await?.ok_or_else(not_installed)?;
    let (json, rows): (Vec<_>, Vec<_>) = (apps.iter())
        .map(|app| {
            let (name, status) = (app.name_any(), app.status.clone().unwrap_or_default());
            let (phase, live, url) = (status.phase.unwrap_or_default(), status.live_release, status.url.as_ref());
            let json = json!({"app": name, "namespace": app.namespace(), "phase": phase, "release": live, "url": url});
            let age = age(app.metadata.creation_timestamp.as_ref());
            (json, [name, format!("{phase:?}"), version(live), instances(&status), cell(url), age])
        })
        .unzip();
    cli.show(&json.into(), &table(["NAME", "PHASE", "RELEASE", "PROCESSES", "URL", "AGE"], rows))
}

/// A spec and a status as one object.
pub(super) fn flat(spec: Value, status: Value, phase: Value, created: Value) -> Value {
    let parts = [spec, status, json!({"phase": phase, "createdAt": created})];
    let fields = parts.iter().filter_map(Value::as_object).flatten();
    let fields = fields.filter(|(key, _)| !matches!(key.as_str(), "basis" | "envHash" | "observedGeneration"));
    fields.map(|(key, value)| (key, value.clone())).collect()
}

fn build_json(build: &Build) -> Value {
    flat(json!(build.spec), json!(build.status), json!(build.phase()), json!(build.metadata.creation_timestamp))
}

fn build_row(build: &Build) -> [String; 7] {
    let status = build.status.clone().unwrap_or_default();
    let took = status.started_at.zip(status.ended_at).map(|(from, to)| to.0.duration_since(from.0).as_secs());
    [
        build.spec.number.to_string(),
        format!("{:?}", build.phase()),
        short(build.spec.revision.as_deref()),
        format!("{}/{}", status.cached_steps, status.total_steps),
        cell(took.map(|seconds| format!("{seconds}s"))),
        age(build.metadata.creation_timestamp.as_ref()),
        cell(status.failure.map(|failure| failure.reason).or(status.digest)),
    ]
}

pub(super) async fn builds(session: &Session, number: Option<u32>) -> Outcome {
    const HEAD: [&str; 7] = ["BUILD", "PHASE", "REVISION", "CACHED", "TIME", "AGE", "RESULT"];
    session.app().await?;
    let Some(number) = number else {
        let mut builds = session.list::<Build>("").await?;
        builds.sort_by_key(|build| std::cmp::Reverse(build.spec.number));
        return session.cli.show(&builds.iter().map(build_json).collect(), &table(HEAD, builds.iter().map(build_row)));
    };
    let build = session.get::<Build>(&project::build(&session.name, number)).await?;
    let build = build.ok_or_else(|| logs::no_build(number))?;
    let status = build.status.clone().unwrap_or_default();
    let mut parts = vec![table(HEAD, [build_row(&build)])];
    if !status.steps.is_empty() {
        let steps = status.steps.into_iter().map(|step| {
            let cached = if step.cached { "yes" } else { "no" };
            [format!("{:.1}s", f64::from(step.millis) / 1000.0), cached.into(), step.name]
        });
        parts.push(table(["TIME", "CACHED", "STEP"], steps));
    }
    parts.extend(status.failure.map(|failure| {
        let line = failure.line.map(|line| line.to_string());
        fields([("Cause", Some(failure.cause)), ("Step", failure.step), ("Line", line)])
    }));
    session.cli.show(&build_json(&build), &parts.join("\n\n"))
}

pub(super) async fn ps(session: &Session) -> Outcome {
    session.app().await?;
    let (mut json, mut rows) = (Vec::new(), Vec::new());
    for (name, pod) in logs::instances(session, None).await? {
        let status = pod.status.clone().unwrap_or_default();
        let first = status.container_statuses.into_iter().flatten().next().unwrap_or_default();
        let leaving = pod.metadata.deletion_timestamp.as_ref().map(|_| "Terminating".to_owned());
        let state = cell(leaving.or(first.state.and_then(|state| state.waiting?.reason)).or(status.phase));
        let release = pod.labels().get(label::RELEASE).and_then(|number| number.parse::<u32>().ok());
        json.push(json!({
            "instance": name, "process": logs::process(&pod), "release": release, "state": state,
            "ready": first.ready, "restarts": first.restart_count, "pod": pod.name_any(),
        }));
        // Programs get it, but for people a release command that has ended is no instance.
        if logs::process(&pod) == validate::RELEASE && logs::has_ended(&pod) {
            continue;
        }
        let (ready, age) = (if first.ready { "yes" } else { "no" }, age(pod.metadata.creation_timestamp.as_ref()));
        rows.push([name, version(release), state, ready.into(), first.restart_count.to_string(), age, pod.name_any()]);
    }
    session.cli.show(&json.into(), &table(["INSTANCE", "RELEASE", "STATE", "READY", "RESTARTS", "AGE", "POD"], rows))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_has_a_short_name() {
        let mut release = ReleaseSpec::default();
        release.image.reference = format!("example.org/shop@sha256:{}", "ab".repeat(32));
        assert_eq!(image_name(&release), "example.org/shop (sha256:abababababab)");
        release.build = Some(3);
        assert_eq!(image_name(&release), "build 3 (sha256:abababababab)");
    }
}
