//! `app rollback`. Shell.

use bko_apps_core::rollback::ConfigChoice;
use clap::Args;

use super::follow::ChangeArgs;
use super::prediction;
use crate::cli::session::Cli;
use crate::cli::verb::release_number;
use crate::data::cli::addons::shown;
use crate::deploy::ops::order::Order;
use crate::deploy::ops::rollback::Rollback;
use crate::deploy::view::releases::RollbackQuery;
use crate::ops::{Outcome, instant, refused};
use crate::projects::api::views::CHECK_ROLLBACK;

#[derive(Args)]
pub(crate) struct RollbackArgs {
    /// The release, such as 3 or v3 [default: the one that was live before]
    #[arg(value_name = "N", value_parser = release_number)]
    number: Option<u32>,
    /// Roll back code and data to just before this release's release command or new image
    #[arg(long, value_name = "N", value_parser = release_number, conflicts_with = "number")]
    data_before: Option<u32>,
    /// Also roll back the images of processes that have their own image and write to a volume
    #[arg(long, conflicts_with = "data_before")]
    images: bool,
    /// Keep today's config vars. If one has changed since that release, this or --restore-config is required
    #[arg(long, conflicts_with = "restore_config")]
    keep_config: bool,
    /// Return to the config vars of that release, which brings back any key that was replaced since
    #[arg(long)]
    restore_config: bool,
    /// Show what the rollback would keep, lose and not return, without changing anything
    #[arg(long, conflicts_with_all = ["message", "no_wait"])]
    dry_run: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(crate) async fn run(cli: &Cli, args: RollbackArgs) -> Outcome {
    let RollbackArgs { number, data_before, images, keep_config, restore_config, dry_run, change } = args;
    let config = keep_config.then_some(ConfigChoice::Keep).or(restore_config.then_some(ConfigChoice::Restore));
    if dry_run {
        return review(cli, RollbackQuery { release: number, images: images.then_some(true), data_before }, config)
            .await;
    }
    match data_before {
        Some(number) => with_data(cli, number, config, &change).await,
        None => change.run(cli, Order::Rollback(Rollback { release: number, images, config })).await,
    }
}

async fn review(cli: &Cli, query: RollbackQuery, config: Option<ConfigChoice>) -> Outcome {
    let app = cli.open().await?;
    let changes = app.call(CHECK_ROLLBACK, &[]).query(&query).send().await?;
    let (number, names) = (changes.to.number, changes.undone.join(", "));
    if changes.to.trimmed {
        return Err(refused(format!("the image of v{number} was deleted to free disk space")));
    }
    let predicted = changes.prediction.clone().unwrap_or_default();
    let mut lines = prediction::lines(&predicted);
    if !predicted.kept_images.is_empty() && query.data_before.is_none() {
        lines.push("To return to the older images anyway, add --images.".into());
    }
    lines.extend((!names.is_empty()).then(|| match config {
        Some(ConfigChoice::Keep) => format!("These config vars keep today's values: {names}"),
        Some(ConfigChoice::Restore) => format!("These config vars return to their state in v{number}: {names}"),
        None => format!("The rollback needs --keep-config or --restore-config, since these have changed: {names}"),
    }));
    cli.print(&changes, &lines.join("\n"))
}

async fn with_data(cli: &Cli, number: u32, config: Option<ConfigChoice>, change: &ChangeArgs) -> Outcome {
    let (start, app) = (instant(), cli.open().await?);
    change.carry_out(cli, &app, Box::pin(app.roll_back_data(number, config, change.note())), start, None).await?;
    // A copy may differ from what was asked for, such as after a gap in the log. The rollback stands without this.
    let all = app.addons().await.unwrap_or_default();
    let mark = format!("-before-v{number}");
    for copy in all.iter().filter(|one| one.kind.is_database() && one.attached && one.name.contains(&mark)) {
        shown::origin(copy).iter().for_each(|origin| cli.say(&format!("Restored {}: {origin}", copy.name)));
    }
    Ok(())
}
