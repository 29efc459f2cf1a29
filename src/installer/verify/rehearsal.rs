//! Rehearses a release command of the scratch app on a copy of its database, as `app rehearse` does. Shell.

use std::time::Duration;

use bko_apps::deploy::ops::cause::Cause;
use bko_apps::rehearsals::GET_REHEARSAL;
use bko_apps_core::api::{READY, Rehearsal, RehearsalPhase, label};
use bko_base::condition;
use bko_base::error::failed;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::app::App;
use super::database::{self, DATABASE};
use super::obstacles::Watched;
use super::trial::persist;
use super::{Outcome, sources, unavailable};

const STEP: &str = "rehearsal";
/// Doubles the table's one row, so the row counts show which database the command has reached.
const COMMAND: &str = r#"psql "$DATABASE_URL" -v ON_ERROR_STOP=1 -c 'INSERT INTO verify SELECT word FROM verify'"#;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a read is repeated while the API server fails.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) async fn verify(app: &App<'_>) {
    let trial = app.trial;
    if let Some((why, hint)) = unavailable::rehearsals(&app.config) {
        trial.skip(STEP, why, hint);
    } else if trial.needs(STEP, &["policies", "backup"]) {
        let pods = Watched::Labelled(app.scratch.project(), label::REHEARSAL.into());
        trial.step(STEP, &[pods, app.scratch.dump_jobs()], rehearse(app)).await;
    }
}

fn settings() -> Value {
    let mut settings = sources::settings();
    settings["processes"]["release"] = json!({"command": COMMAND});
    settings
}

async fn rehearse(app: &App<'_>) -> Outcome<String> {
    let request = app.backend.rehearse(&app.same_image_with(&settings()).await?).await?;
    let number = until_created(app, &request).await?;
    judge(until_ended(app, number).await?)?;
    database::expect_row(app, DATABASE).await?;
    Ok("a release command ran on an isolated copy, and left the database unchanged".into())
}

/// Returns the number of the request's rehearsal.
async fn until_created(app: &App<'_>, request: &str) -> Outcome<u32> {
    loop {
        let status = persist(READ_TIMEOUT, async || app.context.app().await).await?.status.unwrap_or_default();
        let answer = status.dry_run.filter(|answer| answer.request == request).unwrap_or_default();
        if let Some(number) = answer.rehearsal {
            return Ok(number);
        }
        if answer.failed {
            return Err(failed(format!("{}: {}", answer.reason, answer.message)));
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn until_ended(app: &App<'_>, number: u32) -> Outcome<Rehearsal> {
    let number = number.to_string();
    let mut shown = String::new();
    loop {
        let read = async || app.backend.call(GET_REHEARSAL, &[&number]).send().await;
        let rehearsal = persist(READ_TIMEOUT, read).await?;
        if rehearsal.phase().has_ended() {
            return Ok(rehearsal);
        }
        if app.trial.global.verbose > 0 && shown != rehearsal.message() {
            rehearsal.message().clone_into(&mut shown);
            bko_engine::cli::report::message(app.trial.global, &format!("Rehearsal: {shown}"));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The rehearsal must have passed, and must have seen the command's effect on the copy.
fn judge(rehearsal: Rehearsal) -> Outcome {
    let message = rehearsal.message().to_owned();
    let status = rehearsal.status.unwrap_or_default();
    if status.phase != Some(RehearsalPhase::Passed) {
        let reason = condition::find(&status.conditions, READY).map(|ready| ready.reason.clone()).unwrap_or_default();
        let mut failure = failed(Cause { reason, message, tail: status.log_tail, ..Cause::default() });
        failure.hint = status.hint;
        return Err(failure);
    }
    let findings = status.report.databases.iter().filter_map(|database| database.findings.as_ref());
    let mut tables = findings.flat_map(|findings| &findings.tables);
    if !tables.any(|table| table.rows_before == Some(1) && table.rows_after == Some(2)) {
        return Err(failed("the rehearsal passed, but its report lacks the row that the release command added"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bko_apps_core::settings_file;

    use super::*;

    fn with_status(status: Value) -> Rehearsal {
        Rehearsal { status: bko_base::json::from_value(&status).unwrap(), ..Rehearsal::default() }
    }

    #[test]
    fn the_settings_have_a_release_command() {
        let file = settings_file::parse("shpyrd.yaml", &settings().to_string()).unwrap();
        assert!(file.settings.processes["release"].command.concat().contains("INSERT INTO verify"));
    }

    #[test]
    fn a_passed_rehearsal_counts_only_if_the_command_changed_the_copy() {
        let passed = |tables: Value| {
            let database = json!({"name": "db", "findings": {"tables": tables}});
            judge(with_status(json!({"phase": "Passed", "report": {"databases": [database]}})))
        };
        assert!(passed(json!([{"name": "verify", "rowsBefore": 1, "rowsAfter": 2}])).is_ok());
        assert!(passed(json!([])).is_err());
    }

    #[test]
    fn a_failed_rehearsal_is_reported_with_its_cause_and_hint() {
        let ready = condition::new(READY, false, "NotIsolated", "a port is open", None, jiff::Timestamp::UNIX_EPOCH);
        let status = json!({"phase": "Failed", "conditions": [ready], "hint": "enforce policies"});
        let problem = judge(with_status(status)).unwrap_err().into_problem();
        assert_eq!(problem.error, "NotIsolated: a port is open");
        assert_eq!(problem.hint.as_deref(), Some("enforce policies"));
    }
}
