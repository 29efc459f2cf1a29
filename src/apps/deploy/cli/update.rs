//! `app update`. Shell.

use std::collections::BTreeMap;
use std::time::Duration;

use bko_api_client::is_temporary;
use bko_base::error::not_ready;
use bko_base::table;
use clap::Args;
use serde_json::json;

use super::follow::ChangeArgs;
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::data::api::addons::BackupRequest;
use crate::data::ops::backups::update_backups::{Progress, WITHOUT_BACKUP};
use crate::deploy::api::updates::{BACK_UP_FOR_UPDATE, GET_UPDATE, LIST_UPDATE_BACKUPS, UPDATE_IMAGES};
use crate::deploy::ops::image_updates::{Plan, Update, new_digests};
use crate::ops::{Outcome, POLL_INTERVAL, failed, instant};
use crate::projects::cli::inspect::summary;

/// How long the command waits while no backup is running.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Args)]
pub(crate) struct UpdateArgs {
    /// Only show which image tags have moved, without changing anything
    #[arg(long, conflicts_with_all = ["message", "no_wait", "no_backup"])]
    check: bool,
    /// Do not back up the volumes and databases first. No rollback can then return the data
    #[arg(long)]
    no_backup: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(crate) async fn run(cli: &Cli, UpdateArgs { check, no_backup, change }: UpdateArgs) -> Outcome {
    let (start, app) = (instant(), cli.open().await?);
    let plan = app.call(GET_UPDATE, &[]).slow().send().await?;
    if check {
        cli.print(&plan, &describe(&plan))?;
        return require_answers(&plan);
    }
    cli.say(&describe(&plan));
    require_answers(&plan)?;
    let images = new_digests(&plan.images);
    if images.is_empty() {
        let (mut json, _) = summary(&app, &app.info().await?);
        (json["ok"], json["request"]) = (json!(true), json!(null));
        return cli.show(&json, "No tag has moved, so no release was created.");
    }
    plan.warnings.iter().for_each(|warning| cli.say(&format!("warning: {warning}")));
    let backups = if no_backup || plan.data.is_empty() { None } else { Some(back_up(cli, &app).await?) };

    let number = plan.release + 1;
    let undo = format!("`bko-install app rollback --data-before v{number} -a {}`", app.name());
    let undo = format!("to return to the images{} from before the update, run {undo}", covers(backups.is_some()));
    let update = Update { release: plan.release, images, backups, note: change.note() };
    let write = app.reported(app.call(UPDATE_IMAGES, &[]).json(&update));
    let written = format!("Updating as v{number}; {undo}");
    let Err(failure) = change.carry_out(cli, &app, Box::pin(write), start, Some(&written)).await else { return Ok(()) };
    // A request that was refused, or that has made no release, has changed no data. A failed one is printed already.
    if failure.error.is_some() || app.release(number).await.is_err() {
        return Err(failure);
    }
    let hint = failure.hint.as_ref().map(|hint| format!("{hint}; ")).unwrap_or_default();
    Err(failure.hint(format!("{hint}{undo}")))
}

fn covers(has_backups: bool) -> &'static str {
    if has_backups { " and the data" } else { "" }
}

/// The images of a stack may depend on each other, so none is updated while the state of one is unknown.
fn require_answers(plan: &Plan) -> Outcome {
    let unanswered = plan.images.iter().find_map(|state| Some((&state.image, state.error.as_ref()?)));
    let Some((image, why)) = unanswered else { return Ok(()) };
    let hint = "nothing was changed; a private image needs `bko-install app credentials set registry HOST`";
    Err(failed(format!("cannot check {image}: {why}")).hint(hint))
}

/// Backs up all data, and returns the request once every backup is verified.
async fn back_up(cli: &Cli, app: &Backend) -> Outcome<String> {
    let BackupRequest { request } = app.call(BACK_UP_FOR_UPDATE, &[]).send().await?;
    let (mut active, mut said) = (instant(), BTreeMap::new());
    loop {
        let all: Vec<Progress> = match app.call(LIST_UPDATE_BACKUPS, &[request.as_str()]).send().await {
            Ok(all) => all,
            // Minutes may pass, so a server that is away for a moment ends nothing.
            Err(failure) if is_temporary(&failure) && active.elapsed() < IDLE_TIMEOUT => {
                tokio::time::sleep(4 * POLL_INTERVAL).await;
                continue;
            }
            Err(failure) => return Err(failure),
        };
        let mut awaited = None;
        for one in &all {
            let (what, saved) = (format!("{} {}", one.data.kind, one.data.name), one.saved()?);
            let line = match &saved {
                Some(saved) => format!("Backed up {what} as {}", saved.backup),
                None => format!("Backing up {what}"),
            };
            if said.insert(what.clone(), line.clone()).as_ref() != Some(&line) {
                cli.say(&line);
            }
            awaited = awaited.or(saved.is_none().then_some(what));
        }
        let Some(awaited) = awaited else { return Ok(request) };
        if all.iter().any(|one| one.busy) {
            active = instant();
        } else if active.elapsed() > IDLE_TIMEOUT {
            let why = format!("the backup of {awaited} has not started after {} s", IDLE_TIMEOUT.as_secs());
            return Err(not_ready(why).hint(WITHOUT_BACKUP));
        }
        tokio::time::sleep(4 * POLL_INTERVAL).await;
    }
}

fn describe(plan: &Plan) -> String {
    if plan.images.is_empty() {
        return format!("v{} is built from source, and has no image tag to check.", plan.release);
    }
    let short = |digest: &str| String::from_iter(digest.trim_start_matches("sha256:").chars().take(12));
    let rows = plan.images.iter().map(|state| {
        let verdict = match (&state.skipped, &state.latest) {
            (Some(why), _) => format!("skipped: {why}"),
            (None, Some(latest)) if state.moved => format!("moved to {}", short(latest)),
            (None, Some(_)) => "up to date".into(),
            (None, None) => "unknown".into(),
        };
        [state.process.clone().unwrap_or_else(|| "(app)".into()), state.image.clone(), short(&state.current), verdict]
    });
    table::plain(["PROCESS", "IMAGE", "RUNNING", "TAG"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_moved_tags_are_released_and_an_unanswered_one_stops_the_update() {
        let images = json!([
            {"image": "web:1", "current": "sha256:aa", "latest": "sha256:aa", "moved": false},
            {"process": "db", "image": "db:1", "current": "sha256:bb", "latest": "sha256:cc", "moved": true},
            {"process": "mail", "image": "mail:1", "current": "sha256:dd", "moved": false, "error": "it is away"},
        ]);
        let plan = json!({"release": 3, "images": images, "data": [], "warnings": []});
        let mut plan: Plan = bko_base::json::from_value(&plan).unwrap();
        let text = describe(&plan);
        assert!(["(app)", "up to date", "moved to cc", "unknown"].iter().all(|part| text.contains(part)), "{text}");
        let released = new_digests(&plan.images);
        assert_eq!(json!(released), json!([{"process": "db", "image": "db:1", "digest": "sha256:cc"}]));
        assert_eq!(require_answers(&plan).unwrap_err().into_problem().error, "cannot check mail:1: it is away");
        plan.images.pop();
        assert!(require_answers(&plan).is_ok());
    }
}
