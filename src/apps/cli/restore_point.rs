//! `app rollback --data-before` and `app rollback --images`. Shell.

use super::addons::shown;
use super::follow::ChangeArgs;
use super::session::Cli;
use crate::ops::{Outcome, instant};

pub(super) async fn with_images(cli: &Cli, number: Option<u32>, change: &ChangeArgs) -> Outcome {
    let (start, app) = (instant(), cli.open().await?);
    change.carry_out(cli, &app, Box::pin(app.roll_back_images(number, change.note())), start, None).await
}

pub(super) async fn run(cli: &Cli, number: u32, change: &ChangeArgs) -> Outcome {
    let (start, app) = (instant(), cli.open().await?);
    change.carry_out(cli, &app, Box::pin(app.roll_back_data(number, change.note())), start, None).await?;
    // A copy may differ from what was asked for, such as after a gap in the log. The rollback stands without this.
    let all = app.addons().await.unwrap_or_default();
    let mark = format!("-before-v{number}");
    for copy in all.iter().filter(|one| one.kind.is_database() && one.attached && one.name.contains(&mark)) {
        shown::origin(copy).iter().for_each(|origin| cli.say(&format!("Restored {}: {origin}", copy.name)));
    }
    Ok(())
}
