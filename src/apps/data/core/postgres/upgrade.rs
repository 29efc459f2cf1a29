//! Upgrades a built-in database to another major version, under its own name and on its own disk.
//!
//! In: the database's [`Request`], and the record on its claim. Out: writes, and the condition `Upgrade`. IO: none.
//!
//! A Job first checks the new image and the disk. Then the server's pod is replaced by one that has no TCP listener,
//! and that dumps the data into a second folder and verifies it. One write of the claim commits the new version, and the
//! next pod swaps the folders. Until that write, any failure brings back the old pod.
//!
//! A pass acts only on the record that it has read, so nothing follows from a decision before it is stored.

mod pods;
mod record;

use std::time::Duration;

use bko_apps_core::api::{DatabaseBackup, DatabaseLog, Postgres, PostgresStatus};
use bko_base::json;
use bko_base::object::Live;
use bko_base::write::Write;
use bko_workload::live;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::PodSpec;
use serde_json::Value;

pub use self::pods::JOB_LABEL;
pub use self::record::{Action, CONDITION, FORMAT, REQUEST, Request, Stage, progress};
use self::record::{RECORD, Record};
use super::spec::VERSION;
use crate::backups::history;
use crate::pass::{Pass, Phase, State};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const PINNED: &str = "spec.version was set during the request: pause the tool that manages this object";

fn claim<'a>(pass: &Pass<'a>) -> Option<&'a Value> {
    pass.own("PersistentVolumeClaim", &pass.kind.claim(pass.name)).ok().flatten()
}

fn stored(pass: &Pass<'_>) -> Option<Record> {
    json::from_slice(Live(claim(pass)?).annotation(RECORD)?.as_bytes()).ok()
}

/// Takes the next step of the database's request, and shows the stored record in the status.
pub(super) fn advance(pass: &mut Pass<'_>, database: &Postgres, status: &mut PostgresStatus) {
    let Some(claim) = claim(pass) else { return };
    let version = Live(claim).annotation(VERSION).or(status.version.as_deref());
    let Some(version) = version.and_then(|text| text.parse().ok()) else { return };
    let record = stored(pass);
    if let Some(record) = &record {
        record.show(&mut status.addon, pass.name);
        pods::delete_unused_jobs(pass, record);
        if status.log.is_some() && status.version != Some(record.version.to_string()) {
            // No base backup of the other version leads to this server's log.
            status.log = Some(DatabaseLog::default());
        }
    }
    let record = Record { format: FORMAT, version, ..record.unwrap_or_default() };
    let request = Request::of(pass.metadata).filter(|_| !pass.is_deleted());
    let next = if record.stage.has_ended() {
        request.filter(|request| request.id != record.id).map(|request| begin(pass, database, &record, request))
    } else {
        pass.again(POLL_INTERVAL);
        let is_wanted = request.is_some_and(|request| request.id == record.id);
        let failed = |why: String| record.at(Stage::Failed, format!("the database stays on version {version}: {why}"));
        proceed(pass, database, &record, is_wanted).unwrap_or_else(|why| Some(failed(why)))
    };
    let Some(mut next) = next else { return };
    // The times of backups have whole seconds.
    next.since = Timestamp::from_second(pass.now.as_second()).unwrap_or(pass.now);
    if next.version != version {
        next.switched_at = Some(next.since);
    }
    let mut claim = claim.clone();
    live::annotate(&mut claim, RECORD, Some(json::to_value(&next).to_string()));
    live::annotate(&mut claim, VERSION, Some(next.version.to_string()));
    pass.write(Write::Update(claim));
}

/// Whether the server accepts connections with the data of this version.
fn is_serving(database: &Postgres, version: u32) -> bool {
    let Some(status) = &database.status else { return false };
    status.addon.phase.as_deref() == Some("Ready") && status.version == Some(version.to_string())
}

/// The first record of a new request.
fn begin(pass: &Pass<'_>, database: &Postgres, last: &Record, request: Request) -> Record {
    let (version, kept) = (last.version, last.kept);
    let target = match request.action {
        Action::Upgrade(target) | Action::Revert(target) => target,
        Action::DeleteKept => kept.unwrap_or(version),
        Action::Cancel => version,
    };
    let record = Record { id: request.id, target, ..last.clone() };
    let refused = |why: &str| record.at(Stage::Failed, format!("nothing was changed: {why}"));
    if target == version {
        return record.at(Stage::Done, format!("the database is running PostgreSQL {version}"));
    }
    if let Some(why) = pods::image(pass, target).err().filter(|_| request.action != Action::DeleteKept) {
        return refused(&why);
    }
    match request.action {
        Action::Revert(_) if kept != Some(target) => refused(&format!("no data of version {target} is kept")),
        Action::Revert(_) if database.spec.version.is_some() => refused(PINNED),
        Action::Revert(_) => record.switched(format!("the database was reverted to its PostgreSQL {target} data")),
        _ if !is_serving(database, version) => refused("the database is not ready"),
        Action::DeleteKept => record.at(Stage::Deleting, format!("deleting the kept data of version {target}")),
        _ if pass.project.is_preview => refused("a preview's database cannot be upgraded"),
        _ if target < version => refused(&format!("version {target} is older than the database's {version}")),
        _ if kept.is_some() => refused("the kept data of the last upgrade must be deleted first"),
        _ => record.at(Stage::Checking, format!("checking the disk and the image of PostgreSQL {target}")),
    }
}

/// The next record of a request that is under way, `None` while it waits, or why it has failed.
fn proceed(
    pass: &mut Pass<'_>,
    database: &Postgres,
    record: &Record,
    is_wanted: bool,
) -> Result<Option<Record>, String> {
    let (version, target) = (record.version, record.target);
    if record.stage == Stage::Deleting {
        let deleted =
            Record { kept: None, ..record.at(Stage::Done, format!("the data of version {target} is deleted")) };
        return Ok(pods::run_job(pass, record, &[])?.then_some(deleted));
    }
    if !is_wanted {
        return Err("the upgrade was cancelled".into());
    } else if database.spec.version.is_some() {
        return Err(PINNED.into());
    }
    pods::image(pass, target)?;
    if record.stage == Stage::Copying {
        let done = |summary: String| record.switched(format!("upgraded from {version} to {target} ({summary})"));
        return Ok(pods::copy_outcome(pass, record)?.map(done));
    }
    if !pods::run_job(pass, record, &database.spec.extensions)? {
        return Ok(None);
    } else if !is_serving(database, version) {
        return Err("the database is not ready".into());
    }
    // Closing the server would fail a running backup.
    let is_backing_up = database.status.as_ref().is_some_and(|status| {
        history::running(&status.backups).is_some()
            || status.log.as_ref().is_some_and(|log| history::running(&log.bases).is_some())
    });
    let message = format!("the database is offline while its data is copied to PostgreSQL {target}");
    Ok((!is_backing_up).then(|| Record { selects_data: true, ..record.at(Stage::Copying, message) }))
}

/// The write that removes an ended request, and sets `spec.version` again. That field must equal `status.version`, so a
/// request removes it.
pub(super) fn conclude(database: &Postgres) -> Option<Write> {
    let (request, status) = (Request::of(&database.metadata)?, database.status.as_ref()?);
    progress(&status.addon, &request.id).filter(|(stage, _)| stage.has_ended())?;
    // A pass that has failed early may not have updated the version.
    status.addon.phase.as_deref().filter(|phase| *phase != "Failed")?;
    let mut concluded = database.clone();
    concluded.spec.version.clone_from(&status.version);
    concluded.metadata.annotations.get_or_insert_default().remove(REQUEST);
    Some(Write::update(&concluded))
}

/// Changes the server's pod as the record demands. The pod of a database that was never copied stays as it is.
pub(super) fn adapt_pod(pass: &Pass<'_>, pod: &mut PodSpec) {
    let Some(record) = stored(pass).filter(|record| record.selects_data) else { return };
    match pods::image(pass, record.target) {
        Ok(image) if record.stage == Stage::Copying => pods::copy_data(pod, &record, image),
        _ => pods::select_data(pod, record.version),
    }
}

/// The state of a database that is closed for the copy.
pub(super) fn closed(pass: &Pass<'_>) -> Option<State> {
    let record = stored(pass).filter(|record| record.stage == Stage::Copying)?;
    Some(State::new(Phase::Pending, "Upgrading", record.message))
}

/// Whether no dump has begun since the database changed its version.
pub(crate) fn needs_dump(pass: &Pass<'_>, dumps: &[DatabaseBackup]) -> bool {
    let last_dump = dumps.first().and_then(|dump| dump.started_at.as_ref()).map(|time| time.0);
    stored(pass).and_then(|record| record.switched_at) > last_dump
}
