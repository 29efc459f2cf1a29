//! The verbs that only read: `app list`, `info`, `builds`, `releases`, `ps` and `open`. Shell.

use std::io::IsTerminal as _;
use std::process::{Command, Stdio};

use bko_apps_core::api::{App, AppStatus, Build, Release, label};
use bko_apps_core::project;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use super::session::{Cli, Session, age, ask, cell, failed, not_installed, ready, table, unless};
use super::{Outcome, logs};

fn version(number: Option<u32>) -> String {
    cell(number.map(|number| format!("v{number}")))
}

fn short(revision: Option<&str>) -> String {
    cell(revision.map(|revision| revision.chars().take(12).collect::<String>()))
}

fn instances(status: &AppStatus) -> String {
    let each: Vec<_> =
        status.processes.iter().map(|(name, is)| format!("{name} {}/{}", is.ready, is.desired)).collect();
    cell((!each.is_empty()).then(|| each.join(", ")))
}

/// Labelled lines, without those that have no text.
fn fields<const N: usize>(lines: [(&str, Option<String>); N]) -> String {
    let lines = lines.into_iter().filter_map(|(label, text)| Some(format!("{label:10} {}", text?)));
    lines.collect::<Vec<_>>().join("\n")
}

/// What runs, for programs and for people.
pub(super) fn summary(session: &Session, status: &AppStatus, live: Option<&Release>) -> (Value, String) {
    let ((reason, message), phase) = (ready(&status.conditions), status.phase.unwrap_or_default());
    let image = live.map(|live| live.spec.image.reference.clone());
    let digest = image.as_ref().and_then(|image| image.split_once('@')).map(|(_, digest)| digest);
    let revision = live.and_then(|live| live.spec.revision.clone());
    let counts = status.processes.iter().map(|(name, is)| {
        (name, json!({"desired": is.desired, "ready": is.ready, "failing": is.failing, "reason": is.reason}))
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
        ("Reason", (!matches!(reason, "" | "Running")).then(|| format!("{reason}: {message}"))),
        ("Release", Some(version(status.live_release))),
        ("Revision", revision),
        ("Image", image),
        ("Processes", (!status.processes.is_empty()).then(|| format!("{} ready", instances(status)))),
        ("URL", status.url.clone()),
    ]);
    (json, text)
}

pub(super) async fn info(session: &Session) -> Outcome {
    let status = session.app().await?.status.unwrap_or_default();
    let (json, text) = summary(session, &status, session.release(status.live_release).await?.as_ref());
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
fn flat(spec: Value, status: Value, phase: Value, created: Value) -> Value {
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

pub(super) async fn releases(session: &Session) -> Outcome {
    session.app().await?;
    let mut releases = session.list::<Release>("").await?;
    releases.sort_by_key(|release| std::cmp::Reverse(release.spec.number));
    let json = |one: &Release| {
        flat(json!(one.spec), json!(one.status), json!(one.phase()), json!(one.metadata.creation_timestamp))
    };
    let rows = releases.iter().map(|release| {
        let spec = &release.spec;
        let to = spec.rollback_to.map_or(String::new(), |to| format!(" to v{to}"));
        [
            version(Some(spec.number)),
            format!("{:?}", release.phase()),
            format!("{:?}{to}", spec.reason).to_lowercase(),
            cell(spec.build),
            short(spec.revision.as_deref()),
            cell(spec.actor.as_ref()),
            age(release.metadata.creation_timestamp.as_ref()),
            spec.note.clone().unwrap_or_default(),
        ]
    });
    let head = ["RELEASE", "PHASE", "REASON", "BUILD", "REVISION", "ACTOR", "AGE", "NOTE"];
    session.cli.show(&releases.iter().map(json).collect(), &table(head, rows))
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
        let (ready, age) = (if first.ready { "yes" } else { "no" }, age(pod.metadata.creation_timestamp.as_ref()));
        rows.push([name, version(release), state, ready.into(), first.restart_count.to_string(), age, pod.name_any()]);
    }
    session.cli.show(&json.into(), &table(["INSTANCE", "RELEASE", "STATE", "READY", "RESTARTS", "AGE", "POD"], rows))
}

pub(super) async fn open(session: &Session) -> Outcome {
    let status = session.app().await?.status.unwrap_or_default();
    if !status.processes.contains_key("web") {
        return Err(failed("the app runs no process `web`").hint("see `bko-install app info`"));
    }
    // The URL comes from the cluster, and a program of this machine gets it.
    let routed = |url: &String| {
        let host =
            url.strip_prefix("https://").or(url.strip_prefix("http://")).and_then(|rest| rest.split([':', '/']).next());
        host.is_some_and(|host| !host.ends_with(".svc") && !host.ends_with(".svc.cluster.local"))
    };
    let Some(url) = status.url.filter(routed) else {
        let service = project::workload(&session.name, "web");
        let line = format!("kubectl -n {} port-forward service/{service} 8080:80", session.namespace);
        session.cli.say("No route leads to the app from outside. This serves it at http://localhost:8080:");
        return session.cli.show(&json!({"url": null, "portForward": line}), &line);
    };
    session.cli.show(&json!({"url": url}), &url)?;
    if std::io::stdout().is_terminal() && !session.cli.json {
        let mut opener = Command::new(if cfg!(target_os = "macos") { "open" } else { "xdg-open" });
        // Without a browser, the printed URL is the answer.
        drop(opener.arg(&url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn());
    }
    Ok(())
}
