//! Loads the dump of another app into a scratch server, runs the SQL that scrubs it, and dumps what is left for the key
//! of the preview. The preview's developers read the errors of this step, so none has a message of the server.

use std::io;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use bko_apps_data_core::dump::job::{Report, SCRUB, SOURCE, Scrub};
use bko_apps_data_core::job_failure::{Failure, Reason};
use bko_base::printable;

use crate::database::Database;
use crate::fetch::{self, Chosen, Fetched};
use crate::job::Job;
use crate::program::Program;
use crate::settings::Settings;
use crate::take::{Purpose, take};
use crate::{load, prove, scratch};

/// The owner of the scratch database and its name, as in the preview.
const OWNER: &str = "app";
const MEND: &str = "ask an admin of the source app to fix the SQL and pass it to `bko-install app previews data allow`";

/// Where the scrubbed dump is left.
pub(crate) fn folder(job: &Job<'_>) -> PathBuf {
    job.scratch.join("scrubbed")
}

pub(crate) fn run(job: &Job<'_>) -> anyhow::Result<()> {
    let order = job.order.scrub.as_ref().context("the Job's instructions specify no scrub")?;
    let sql = std::fs::read_to_string(job.secrets.join(SCRUB)).context("cannot read the scrub SQL")?;
    // The Secret of an earlier Job of this name outlives it for a moment.
    ensure!(Scrub::new(order.extensions.clone(), &sql) == *order, "the scrub SQL was replaced in the meantime");
    let (secrets, folder) = (job.secrets.join(SOURCE), folder(job));
    let source = Job { order: job.order.clone(), secrets: &secrets, ..*job };
    let output = Job { order: job.order.clone(), work: &folder, ..*job };
    let fetched = job.note::<Fetched>()??;
    std::fs::create_dir_all(&folder).context("cannot write to the Job's disk")?;
    let recipients = [output.identity()?.recipient()];
    let taken = prove::in_a_new_server(job, None, |admin| {
        let database = prepare(job, admin, order)?;
        fill(&source, &database, &fetched)?;
        scrub(&database, &sql)?;
        take(&output, &database, &recipients, Purpose::Handover).ok().context("the scrubbed data cannot be dumped")
    });
    // The next step has this folder too.
    let removed = std::fs::remove_dir_all(scratch::data(job)).context("cannot remove the temporary server");
    let taken = taken.and_then(|taken| removed.map(|()| taken))?;
    let (name, proof) = (fetched.report.name, taken.counts.proof(taken.version));
    let report = Report { name, bytes: taken.digest.size, proof, ..Report::default() };
    fetch::leave(&output, Ok(Chosen { report, settings: Some(taken.settings), hint: None }))
}

fn prepare(job: &Job<'_>, admin: &Database, order: &Scrub) -> anyhow::Result<Database> {
    let mut psql = admin.psql();
    psql.arg(format!("--set=extensions={}", serde_json::json!(order.extensions)));
    let prepared = Program::output(&mut psql, io::Cursor::new(include_str!("sql/scrub_server.sql")));
    prepared.context("the PostgreSQL image does not support this database")?;
    // The source's settings may say otherwise.
    Ok(scratch::database(job, OWNER, OWNER, None)?.with([("default_transaction_read_only", "off")]))
}

/// Loads the dump with its settings, so that the SQL finds what the app finds.
fn fill(source: &Job<'_>, database: &Database, fetched: &Chosen) -> anyhow::Result<()> {
    let settings = match &fetched.settings {
        Some(sealed) => Settings::open(sealed, source.identity()?),
        None => Settings::of_archive(source),
    };
    let settings = settings?.moved_to(&Settings::read(database)?);
    let loaded = settings.for_loading(database).and_then(|loading| load::whole(source, &loading));
    loaded.and_then(|()| settings.apply(database)).map(drop).map_err(|error| {
        let said = format!("{error:#}");
        let reason = if said.contains("extension \"") { Reason::MissingExtension } else { Reason::Other };
        let cause = lacking(&said).map(|what| format!(", since it needs the {what}"));
        let hint = "run `bko-install app pg restore` in the source app for details";
        let message = format!("the backup {} cannot be loaded{}", fetched.report.name, cause.unwrap_or_default());
        Failure::new(reason, message).hint(hint).into()
    })
}

/// The extension or the role that `pg_restore` has missed.
fn lacking(said: &str) -> Option<String> {
    let (_, error) = said.strip_prefix("pg_restore: error: could not execute query: ")?.split_once("ERROR: ")?;
    let error = error.strip_prefix("permission denied to create ").unwrap_or(error);
    let (kind, rest) = error.split_once(" \"").filter(|(kind, _)| ["extension", "role"].contains(kind))?;
    Some(format!("{kind} \"{}\"", printable::line(rest.split_once('"')?.0, 63)))
}

fn scrub(database: &Database, sql: &str) -> anyhow::Result<()> {
    match database.run::<Option<(String, String)>>(include_str!("sql/scrub.sql"), &sql) {
        Ok(None) => Ok(()),
        Ok(Some((code, message))) => {
            bail!(Failure::other(format!("the scrub SQL failed with {}", told(&code, &message, sql))).hint(MEND))
        }
        Err(_) => bail!(Failure::other("the scrub SQL did not finish").hint(MEND)),
    }
}

/// An error by its code. Where that is about the text of a statement, what the message quotes of `sql` is named too.
fn told(code: &str, message: &str, sql: &str) -> String {
    let meaning = match code {
        "42601" => "a syntax error",
        "42P01" => "no such table",
        "42703" => "no such column",
        "42883" => "no such function or operator",
        "42501" => "permission denied for the database's owner",
        "23502" => "a NULL in a NOT NULL column",
        "23503" => "a violated foreign key",
        "23505" => "a duplicate key",
        "23514" => "a violated check",
        "0A000" => "not possible here, such as BEGIN, COMMIT or COPY",
        "P0001" | "P0004" => "an exception raised by the SQL",
        _ if code.starts_with("22") => "an invalid value",
        _ => "see PostgreSQL's list of error codes",
    };
    let sql = sql.to_lowercase();
    let is_ours = |word: &&str| code.starts_with("42") && sql.contains(&word.to_lowercase());
    let name = message.split('"').nth(1).filter(is_ours).map(|name| format!(" at \"{}\"", printable::line(name, 63)));
    format!("SQLSTATE {code} ({meaning}){}", name.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_nothing_but_what_the_sql_itself_says() {
        let sql = "UPDATE users SET Emial = name::regclass WHERE name = 'ada'";
        let said = told("42703", "column \"emial\" of relation \"users\" does not exist", sql);
        assert_eq!(said, "SQLSTATE 42703 (no such column) at \"emial\"");
        assert_eq!(told("42P01", "relation \"grace\" does not exist", sql), "SQLSTATE 42P01 (no such table)");
        let said = told("22P02", "invalid input syntax for type integer: \"ada\"", sql);
        assert_eq!(said, "SQLSTATE 22P02 (an invalid value)");
    }

    #[test]
    fn a_load_that_fails_names_only_an_extension_or_a_role() {
        let of = |error: &str| lacking(&format!("pg_restore: error: could not execute query: ERROR: {error}"));
        assert_eq!(of("permission denied to create extension \"vector\"").unwrap(), "extension \"vector\"");
        assert_eq!(of("role \"clerk\" does not exist").unwrap(), "role \"clerk\"");
        assert_eq!(of("invalid input syntax for type integer: \"ada\""), None);
        assert_eq!(lacking("pg_restore: error: COPY failed for table \"t\": ERROR: role \"ada\" does not exist"), None);
    }
}
