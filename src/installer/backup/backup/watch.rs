//! The loop of the Deployment `bko-backup-changes`, which saves changes and records how that went. IO: the API server
//! and the backup location.

use std::path::Path;
use std::time::Duration;

use bko_backup::local::{Coverage, FOLDER, used_bytes};
use bko_backup::{Place, is_unmounted};
use bko_base::error::{Failure, failed, one_line};
use bko_base::printable;
use bko_engine::cli::{connect, report};
use jiff::{SignedDuration, Timestamp};
use kube::Client;
use serde_json::Value;
use tokio::time::{MissedTickBehavior, timeout};

use super::{Backup, trim};
use crate::failpoint::Countdown;
use crate::note::{JOURNAL, PLACE};
use crate::outcome::Changes;
use crate::{api, installation, local, ownership, shelf};

const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The next attempt does not upload the same parts of images again.
const SAVE_TIMEOUT: Duration = Duration::from_secs(3600);
const API_TIMEOUT: Duration = Duration::from_secs(30);
/// How often an unchanged result is recorded, which shows that this loop is alive.
const RECORD_INTERVAL: SignedDuration = SignedDuration::from_mins(4);
/// An upgrade or a project that is being created can fail a pass or two, which should alert nobody.
const FAILURES_BEFORE_REPORT: u32 = 3;

/// The result of a pass that did not fail.
#[derive(PartialEq, Eq)]
enum Pass {
    /// A change was saved.
    Saved,
    /// The location held the present state already.
    Current,
    /// Saves are switched off, or a restore is running.
    Skipped,
}

impl Backup<'_> {
    pub(super) async fn watch(&self) -> Result<(), Failure> {
        let client = connect::connect(self.global).await?;
        let mut ticks = tokio::time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut failures = 0;
        loop {
            ticks.tick().await;
            let run = Backup { started: Timestamp::now(), countdown: Countdown::new(self.args.stop_at), ..*self };
            let result = match timeout(SAVE_TIMEOUT, Box::pin(run.pass(&client))).await {
                Ok(result) => result.map_err(api::explained),
                Err(_) => Err(failed("saving the changes did not finish within an hour")),
            };
            let cause = result.as_ref().err().and_then(|failure| failure.error.as_ref());
            let error =
                cause.map(|cause| printable::line(&format!("changes are not saved: {}", one_line(cause)), 1000));
            failures = if result.is_err() { failures + 1 } else { 0 };
            if let Some(error) = &error {
                report::complain(&format!("warning: {error}"));
            }
            if (1..FAILURES_BEFORE_REPORT).contains(&failures) && !self.args.once {
                continue;
            }
            let recorded = timeout(API_TIMEOUT, run.record(&client, result.as_ref().ok(), error)).await;
            if let Err(failure) = recorded.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                report::complain(&format!("warning: cannot record the result: {}", failure.into_problem().line()));
            }
            // Only a new container sees a folder that was mounted again.
            if self.args.once || cause.is_some_and(is_unmounted) {
                return result.map(drop);
            }
        }
    }

    /// Reads the installation anew, since its values and the location's key can change at any time.
    async fn pass(&self, client: &Client) -> Result<Pass, Failure> {
        let found = installation::expect(client, self.global, self.args.installation.namespace.as_deref()).await?;
        let installation = self.render(client, &found)?;
        let place = installation.place().await?.ok_or_else(|| shelf::no_place("--to"))?;
        // The next pass is the retry, and waiting here would delay the report of an outage.
        let place = place.with_patience(Duration::ZERO);
        ownership::heartbeat(client, &found.id, &place, CHECK_INTERVAL).await?;
        let is_on = installation.values.get("backup.changes") == Some(&Value::Bool(true));
        if JOURNAL.read::<Value>(client, &found.namespace).await?.is_some() {
            return Ok(Pass::Skipped);
        }
        match trim::all(&place, &shelf::of(&place, &found.id)?, self.contributors).await {
            Ok(0) => {}
            Ok(count) => report::message(self.global, &format!("the disk is filling: deleted {count} older backups")),
            Err(error) => report::complain(&format!("warning: cannot delete older backups: {}", one_line(&error))),
        }
        if !is_on {
            return Ok(Pass::Skipped);
        }
        tokio::select! {
            saved = self.save_changes(&installation, &found, &place) => {
                Ok(if saved? { Pass::Saved } else { Pass::Current })
            }
            error = keep_heartbeat(client, &found.id, &place) => Err(error.into()),
        }
    }

    async fn record(&self, client: &Client, pass: Option<&Pass>, error: Option<String>) -> Result<(), Failure> {
        let namespace = self.args.installation.namespace.as_deref().unwrap_or_default();
        let (old, now) = (Changes::read(client, namespace).await?, Timestamp::now());
        let is_recent = old.checked.is_some_and(|time| now.duration_since(time).abs() < RECORD_INTERVAL);
        if is_recent && old.error == error && pass != Some(&Pass::Saved) {
            return Ok(());
        }
        let is_current = matches!(pass, Some(Pass::Saved | Pass::Current));
        let saved_until = if is_current { Some(self.started) } else { old.saved_until };
        let place = PLACE.read::<Value>(client, namespace).await?.unwrap_or_default();
        let url = place["url"].as_str().unwrap_or_default();
        let is_beside_data = url.starts_with('/') && local::is_on_disk_of_node(Path::new(installation::MOUNT));
        let own_disk_folder = is_beside_data.then(|| url.to_owned());
        let is_local = Coverage::of(url) == Coverage::OwnDisk;
        let folder = if self.args.nightly { installation::MOUNT } else { FOLDER };
        let measure = move || is_local.then(|| used_bytes(Path::new(folder)));
        let local_bytes = tokio::task::spawn_blocking(measure).await?;
        Ok(Changes { checked: Some(now), saved_until, error, local_bytes, own_disk_folder }
            .write(client, namespace)
            .await?)
    }
}

/// Continues the heartbeat during a long upload, until it fails.
async fn keep_heartbeat(client: &Client, id: &str, place: &Place) -> anyhow::Error {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if let Err(error) = ownership::heartbeat(client, id, place, CHECK_INTERVAL).await {
            return error;
        }
    }
}
