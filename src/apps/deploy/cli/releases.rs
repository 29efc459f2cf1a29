//! `app releases`. Shell.

use bko_apps_core::api::{Binding, InstanceExit, Reason, Rehearsal, Release, ReleasePhase, ReleaseSpec, annotation};
use bko_apps_core::bindings::PUBLIC_VARS;
use bko_apps_data_core::rehearsal_report;
use bko_base::clock::Clock;
use bko_base::table;
use kube::ResourceExt as _;
use serde_json::Value;

use crate::api::Backend;
use crate::cli::session::{Cli, age, cell, list};
use crate::deploy::ops::cause::Cause;
use crate::ops::Outcome;
use crate::projects::api::projects::LIST_RELEASES;
use crate::projects::cli::inspect::{
    cause_fields, fields, flat, image_name, process_image_names, rehearsal_json, short, version,
};
use crate::projects::ops::inspect::Types;
use crate::projects::ops::kept::original_creation;
use crate::rehearsals::api::LIST_REHEARSALS;

fn describe(one: &Release) -> Value {
    let mut json = flat(&one.metadata, &one.spec, &one.status, one.phase());
    if let Some(commit) = one.commit() {
        json["commit"] = bko_base::json::to_value(&commit);
    }
    if one.is_trimmed() {
        json["trimmed"] = true.into();
    }
    json
}

fn reason(spec: &ReleaseSpec) -> String {
    let to = spec.rollback_to.map_or(String::new(), |to| format!(" to v{to}"));
    format!("{:?}{to}", spec.reason).to_lowercase()
}

/// What the release changes. A rollback and a promotion name the commit that they bring, and a plain image its tag.
fn subject(release: &Release) -> Option<String> {
    let spec = &release.spec;
    let is_promotion = spec.reason == Reason::Deploy && spec.build.is_none();
    let brought = release.commit().filter(|_| is_promotion || spec.reason == Reason::Rollback);
    let parts = Vec::from_iter(spec.subject.clone().into_iter().chain(brought.map(|commit| commit.subject)));
    let brings_image = matches!(spec.reason, Reason::Deploy | Reason::Rollback);
    let tag = release.annotations().get(annotation::IMAGE_NAME).filter(|_| brings_image).cloned();
    (!parts.is_empty()).then(|| parts.join(": ")).or(tag)
}

/// The phase `Phase` says nothing beside its label.
fn phase(release: &Release) -> String {
    match release.phase() {
        ReleasePhase::Phase => "Running the release command".into(),
        other => format!("{other:?}"),
    }
}

/// They are asked for only if a release has the mark of one. An earlier Role knows none, and that must not fail this verb.
async fn rehearsals(app: &Backend, releases: &[Release]) -> Outcome<Vec<Rehearsal>> {
    if !releases.iter().any(|release| release.annotations().contains_key(annotation::REHEARSE)) {
        return Ok(Vec::new());
    }
    Ok(app.call(LIST_REHEARSALS, &[]).send().await.unwrap_or_default())
}

fn rehearsal<'a>(all: &'a [Rehearsal], release: &Release) -> Option<&'a Rehearsal> {
    all.iter().find(|one| one.spec.release == Some(release.spec.number))
}

pub(crate) async fn run(cli: &Cli, number: Option<u32>) -> Outcome {
    let app = &cli.open().await?;
    if let Some(number) = number {
        let (release, types) = app.release(number).await?;
        let all = rehearsals(app, std::slice::from_ref(&release)).await?;
        let mut exits = app.info().await?.status.exits;
        exits.retain(|exit| exit.release == Some(number));
        return show(cli, &release, &types, rehearsal(&all, &release), &exits);
    }
    let releases = app.call(LIST_RELEASES, &[]).send().await?;
    let all = rehearsals(app, &releases).await?;
    let rows = releases.iter().map(|release| {
        let spec = &release.spec;
        let awaited = rehearsal(&all, release).filter(|_| release.phase() == ReleasePhase::Pending);
        let awaited = awaited.map(|one| format!(" (r{}: {:?})", one.spec.number, one.phase())).unwrap_or_default();
        [
            version(Some(spec.number)),
            format!("{:?}{awaited}{}", release.phase(), if release.is_trimmed() { " (trimmed)" } else { "" }),
            reason(spec),
            cell(spec.build),
            short(spec.revision.as_deref()),
            cell(release.commit().map(|commit| bko_base::printable::clip(&commit.author, 20))),
            cell(spec.actor.as_ref()),
            age(original_creation(&release.metadata).as_ref()),
            cell(subject(release).map(|subject| bko_base::printable::clip(&subject, 50))),
            spec.note.clone().unwrap_or_default(),
        ]
    });
    let head = ["RELEASE", "PHASE", "REASON", "BUILD", "REVISION", "AUTHOR", "ACTOR", "AGE", "SUBJECT", "NOTE"];
    cli.show(&releases.iter().map(describe).collect(), &table::plain(head, rows))
}

/// Those that its add-ons give.
fn variables(release: &Release) -> Vec<String> {
    let public = release.metadata.annotations.as_ref().and_then(|all| all.get(PUBLIC_VARS));
    let public = public.into_iter().flat_map(|names| names.split(',')).map(str::to_owned);
    release.spec.bindings.iter().flat_map(Binding::variables).chain(public).collect()
}

/// The names in each process's own `env`, a line for each process.
fn process_variables(spec: &ReleaseSpec) -> Option<String> {
    let lines = spec.processes.iter().filter_map(|(name, process)| {
        let names = list(&Vec::from_iter(process.env.keys().cloned()))?;
        Some(format!("{name}: {names}"))
    });
    let lines = Vec::from_iter(lines);
    (!lines.is_empty()).then(|| lines.join(&format!("\n{:11}", "")))
}

fn show(cli: &Cli, release: &Release, types: &Types, rehearsal: Option<&Rehearsal>, exits: &[InstanceExit]) -> Outcome {
    let spec = &release.spec;
    let text = fields([
        ("Release", Some(version(Some(spec.number)))),
        ("Phase", Some(phase(release))),
        ("Change", Some(reason(spec))),
        ("Subject", spec.subject.clone()),
        ("Note", spec.note.clone()),
        ("Actor", spec.actor.clone()),
        ("Age", Some(age(original_creation(&release.metadata).as_ref()))),
        ("Revision", spec.revision.clone()),
        ("Commit", release.commit().map(|commit| commit.subject)),
        ("Author", release.commit().map(|commit| commit.author)),
        ("Image", (!spec.has_only_process_images()).then(|| image_name(spec))),
        ("Tag", release.annotations().get(annotation::IMAGE_NAME).cloned()),
        ("Images", process_image_names(spec)),
        ("Trimmed", release.is_trimmed().then(|| "its image was deleted to free disk space".to_owned())),
        ("Processes", list(&Vec::from_iter(spec.processes.keys().cloned()))),
        ("Add-ons", list(&Vec::from_iter(spec.bindings.iter().map(Binding::to_string)))),
        ("Restore", list(&Vec::from_iter(release.restore_points().iter().map(ToString::to_string)))),
        ("Undo", release.undo_command().filter(|_| spec.number > 1)),
        ("Variables", list(&variables(release))),
        ("Env", process_variables(spec)),
        ("Added", list(&types.added)),
        ("Removed", list(&types.removed)),
        ("Exits", crate::processes::cli::exits::field(exits, Clock::default().now())),
    ]);
    let cause = Cause::of_release(release).map(|cause| cause_fields(&cause)).unwrap_or_default();
    let (mut json, mut text) = (describe(release), format!("{text}\n{cause}"));
    json["exits"] = bko_base::json::to_value(exits);
    if let Some(rehearsal) = rehearsal {
        json["rehearsal"] = rehearsal_json(rehearsal);
        text = format!("{}\n\n{}", text.trim_end(), rehearsal_report::text(rehearsal));
    }
    cli.show(&json, &text)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::ops::not_ready_for;

    #[test]
    fn a_failed_release_keeps_the_words_of_the_app() {
        let ready = not_ready_for("CrashLoop", "");
        let tail = "\u{fffd}[31mfatal\u{fffd}[0m: DATABASE_URL is not set\n";
        let status = json!({"conditions": [ready], "cause": "web ends", "logTail": tail, "hint": "set it"});
        let release = Release { status: bko_base::json::from_value(&status).unwrap(), ..Release::default() };
        let want = "Reason     CrashLoop: web ends\n  | fatal: DATABASE_URL is not set\nHint       set it";
        assert_eq!(cause_fields(&Cause::of_release(&release).unwrap()), want);
    }

    #[test]
    fn a_rollback_and_a_promotion_name_the_commit_that_they_bring() {
        let shown = |reason, build, own: Option<&str>| {
            let mut release = Release::default();
            (release.spec.reason, release.spec.build, release.spec.subject) = (reason, build, own.map(Into::into));
            let commit = bko_apps_core::api::Commit::new("a", "Add a cart", "author");
            bko_apps_core::api::Commit::write(Some(&commit), &mut release.metadata);
            assert_eq!(describe(&release)["commit"], json!({"id": "a", "subject": "Add a cart", "author": "author"}));
            subject(&release).unwrap()
        };
        assert_eq!(shown(Reason::Rollback, Some(1), None), "Add a cart");
        assert_eq!(shown(Reason::Deploy, None, Some("Promote staging v2")), "Promote staging v2: Add a cart");
        assert_eq!(shown(Reason::Deploy, Some(1), Some("Add a cart")), "Add a cart");
        assert_eq!(shown(Reason::Config, Some(1), Some("Set A")), "Set A");
    }

    #[test]
    fn a_release_lists_the_names_of_the_variables_of_each_process_and_no_value() {
        let processes = json!({
            "php": {"env": {"DB_HOST": "canary", "DB_PASSWORD": "${CANARY}"}},
            "queue": {},
            "web": {"env": {"TZ": "canary"}},
        });
        let processes = bko_base::json::from_value(&processes).unwrap();
        let spec = ReleaseSpec { processes, ..ReleaseSpec::default() };
        assert_eq!(
            fields([("Env", process_variables(&spec))]),
            "Env        php: DB_HOST, DB_PASSWORD\n           web: TZ"
        );
        assert_eq!(process_variables(&ReleaseSpec::default()), None);
    }

    #[test]
    fn a_release_lists_the_address_for_browsers_if_it_has_one() {
        let (mut release, name) = (Release::default(), "AWS_PUBLIC_ENDPOINT".to_owned());
        release.spec.bindings.push(Binding {
            kind: "ObjectBucket".into(),
            name: "a".into(),
            prefix: Some("AWS".into()),
            version: None,
        });
        let always = variables(&release);
        assert!(!always.is_empty() && !always.contains(&name));
        release.metadata.annotations = Some([(PUBLIC_VARS.to_owned(), name.clone())].into());
        assert_eq!(variables(&release), [always, vec![name]].concat());
    }
}
