//! `app update`. Shell.

use bko_base::table;
use clap::Args;
use serde_json::json;

use super::follow::ChangeArgs;
use crate::cli::session::Cli;
use crate::deploy::api::updates::{GET_UPDATE, UPDATE_IMAGES};
use crate::deploy::ops::image_updates::{Plan, Update, new_digests};
use crate::ops::{Outcome, failed, instant};
use crate::projects::cli::inspect::summary;

#[derive(Args)]
pub(crate) struct UpdateArgs {
    /// Only show which image tags have moved, without changing anything
    #[arg(long, conflicts_with_all = ["message", "no_wait", "no_backup", "no_rehearsal"])]
    check: bool,
    /// Do not back up the volumes and databases first, which also skips the rehearsal. No rollback can then return the data
    #[arg(long)]
    no_backup: bool,
    /// Do not try the new images on a copy of the data first
    #[arg(long)]
    no_rehearsal: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(crate) async fn run(cli: &Cli, UpdateArgs { check, no_backup, no_rehearsal, change }: UpdateArgs) -> Outcome {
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

    let (number, data) = (plan.release + 1, if no_backup || plan.data.is_empty() { "" } else { " and the data" });
    let undo = format!("`bko-install app rollback --data-before v{number} -a {}`", app.name());
    let written = format!("Updating as v{number}; once it is live, {undo} returns to the images{data} from before it");
    let update = Update { release: plan.release, images, no_backup, no_rehearsal, note: change.note() };
    let write = app.reported(app.call(UPDATE_IMAGES, &[]).json(&update));
    change.carry_out(cli, &app, Box::pin(write), start, Some(&written)).await
}

/// The images of a stack may depend on each other, so none is updated while the state of one is unknown.
fn require_answers(plan: &Plan) -> Outcome {
    let unanswered = plan.images.iter().find_map(|state| Some((&state.image, state.error.as_ref()?)));
    let Some((image, why)) = unanswered else { return Ok(()) };
    let hint = "nothing was changed; a private image needs `bko-install app credentials set registry HOST`";
    Err(failed(format!("cannot check {image}: {why}")).hint(hint))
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
