//! Finds the collations whose sort order a new image may have changed. IO: the database, and a file for the last step.

use std::path::Path;

use bko_apps_data_core::collations::Findings;
use bko_apps_data_core::dump::job::Report;
use serde::Serialize;

use crate::database::Database;
use crate::program::listed;

const FILE: &str = "changed-collations";

/// Leaves the names of the changed collations in the Job's folder `work`.
pub(crate) fn inspect(database: &Database, work: &Path) -> anyhow::Result<()> {
    let names: Vec<String> = bko_base::json::from_slice(database.ask(include_str!("sql/collations.sql"))?.as_bytes())?;
    Ok(std::fs::write(work.join(FILE), listed(names.iter()))?)
}

/// A Job's termination message: its report, and what [`inspect`] has found.
pub(crate) fn with_findings(report: &Report, work: &Path) -> serde_json::Result<String> {
    #[derive(Serialize)]
    struct Message<'a> {
        #[serde(flatten)]
        report: &'a Report,
        #[serde(flatten)]
        findings: Findings,
    }
    let findings = Findings { changed_collations: std::fs::read_to_string(work.join(FILE)).ok() };
    serde_json::to_string(&Message { report, findings })
}
