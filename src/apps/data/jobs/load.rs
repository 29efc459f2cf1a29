//! Loads a dump with `pg_restore`. The proof and a restore do that in the same way. IO: the database.

pub(crate) mod roles;

use std::io::{Cursor, Read};
use std::process::Command;

use anyhow::Context as _;
use serde_json::Value;

use crate::database::Database;
use crate::job::Job;
use crate::program::{Errors, Program, listed};

/// All becomes the owner's. What belongs to the server that the dump came from is left out.
const FLAGS: [&str; 5] =
    ["--no-owner", "--no-privileges", "--no-tablespaces", "--no-publications", "--no-security-labels"];
/// The third entry of an archive. After it, no function finds what it names without a schema.
const EMPTY_SEARCH_PATH: &[u8] = b"SELECT pg_catalog.set_config('search_path', '', false);";
/// That entry lies within so many bytes.
const HEAD: u64 = 4096;

/// Loads all of it in one transaction, or nothing.
pub(crate) fn whole(job: &Job<'_>, database: &Database) -> anyhow::Result<()> {
    write_list(job, database)?;
    restore(job, database, &["--single-transaction"])
}

/// Loads what can be loaded, and says what could not. Checks come after the rows, since one row that fails a check
/// would keep all rows of its table out.
pub(crate) fn skipping_errors(job: &Job<'_>, database: &Database) -> anyhow::Result<Vec<String>> {
    write_list(job, database)?;
    let section = |name: &str| match restore(job, database, &["--verbose", "--section", name]) {
        Err(error) if error.downcast_ref::<Errors>().is_some_and(|errors| errors.were_skipped) => {
            Ok(Some(error.to_string()))
        }
        other => other.map(|()| None),
    };
    let schema = section("pre-data")?;
    let checks: Value = database.run(include_str!("sql/drop_checks.sql"), &())?;
    let rows = section("data")?;
    let invalid: Vec<String> = database.run(include_str!("sql/add_checks.sql"), &checks)?;
    let invalid = (!invalid.is_empty()).then(|| format!("the checks {} are NOT VALID", listed(invalid.iter())));
    Ok([schema, rows, invalid, section("post-data")?].into_iter().flatten().collect())
}

/// What `pg_restore --list` prints.
pub(crate) fn contents(job: &Job<'_>) -> anyhow::Result<String> {
    Program::output(Command::new("pg_restore").arg("--list"), job.archive()?)
}

fn write_list(job: &Job<'_>, database: &Database) -> anyhow::Result<()> {
    let schemas: Vec<String> = serde_json::from_str(&database.ask("SELECT jsonb_agg(nspname) FROM pg_namespace;")?)?;
    let contents = contents(job)?;
    let wanted: Vec<&str> = contents.lines().filter(|entry| !is_there(entry, &schemas)).collect();
    std::fs::write(job.scratch.join("list"), wanted.join("\n") + "\n").context("cannot write to the Job's disk")
}

fn restore(job: &Job<'_>, database: &Database, flags: &[&str]) -> anyhow::Result<()> {
    let mut restore = database.command("pg_restore");
    restore.args(FLAGS).args(flags).arg("--use-list").arg(job.scratch.join("list"));
    restore.args(database.owner.iter().map(|role| format!("--role={role}")));
    Program::output(&mut restore, keeping_the_search_path(job.archive()?)?).map(drop)
}

/// The archive with a statement of the same length in place of [`EMPTY_SEARCH_PATH`], for which `pg_restore` has no
/// flag. The empty path protects a superuser from the owner's functions, and no superuser restores here.
fn keeping_the_search_path(mut archive: impl Read) -> anyhow::Result<impl Read> {
    let (mut head, length) = (Vec::new(), EMPTY_SEARCH_PATH.len());
    archive.by_ref().take(HEAD).read_to_end(&mut head).context("cannot read the dump")?;
    if let Some(at) = head.windows(length).position(|bytes| bytes == EMPTY_SEARCH_PATH) {
        head[at..at + length].copy_from_slice(format!("{:length$}", "RESET search_path;").as_bytes());
    }
    Ok(Cursor::new(head).chain(archive))
}

/// Whether an entry of `pg_restore --list` is of something that a superuser may have made ahead: a schema that exists,
/// or the comment that an extension brings, or an event trigger. The owner could not make it again.
fn is_there(entry: &str, schemas: &[String]) -> bool {
    let what = entry.splitn(4, ' ').nth(3).unwrap_or_default();
    let schema = what.strip_prefix("SCHEMA - ").or_else(|| what.strip_prefix("COMMENT - SCHEMA "));
    let exists = |(name, _owner): (&str, &str)| schemas.iter().any(|schema| schema == name);
    let starts = ["COMMENT - EXTENSION ", "EVENT TRIGGER - ", "COMMENT - EVENT TRIGGER "];
    starts.iter().any(|start| what.starts_with(start))
        || schema.and_then(|rest| rest.rsplit_once(' ')).is_some_and(exists)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_there_is_left_out() {
        let is_left_out = |what: &str| is_there(&format!("8; 2615 16390 {what}"), &["my".into(), "public".into()]);
        for what in ["SCHEMA - my app", "COMMENT - SCHEMA public postgres", "COMMENT - EXTENSION pg_trgm "] {
            assert!(is_left_out(what), "{what}");
        }
        for what in ["SCHEMA - my ext app", "EXTENSION - pg_trgm ", "TABLE DATA public SCHEMA - my app"] {
            assert!(!is_left_out(what), "{what}");
        }
    }
}
