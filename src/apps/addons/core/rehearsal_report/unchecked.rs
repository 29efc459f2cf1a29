//! Lists what a rehearsal did not check, so that nobody reads more into its verdict than was measured.
//!
//! In: a Rehearsal. Out: phrases that follow the heading "Not checked". IO: none.

use bko_apps_core::api::{DatabaseFindings, Rehearsal, RehearsalPhase, RehearsalReport};

use super::{format_count, line};

/// How many tables of a database are named as not fully compared.
const MAX_TABLES: usize = 5;

/// The gaps in a rehearsal that has passed or is held. Any other rehearsal makes no claim.
pub(super) fn list(rehearsal: &Rehearsal, report: &RehearsalReport) -> Vec<String> {
    if !matches!(rehearsal.phase(), RehearsalPhase::Passed | RehearsalPhase::Held) {
        return Vec::new();
    }
    let mut gaps = Vec::new();
    if report.migration.is_none() {
        gaps.push("Changes to the data, because the release has no release command.".to_owned());
    }
    for database in &report.databases {
        gaps.extend(database.findings.iter().flat_map(|found| uncompared(&database.name, found)));
    }
    let has_command = report.checks.iter().any(|check| check.process.is_none());
    let live = rehearsal.spec.live.filter(|_| report.checks.iter().any(|check| check.live));
    let releases =
        live.map_or("the new release".into(), |live| format!("the new release and the live release v{live}"));
    gaps.push(match has_command {
        true => format!("Queries of {releases} that neither a health check nor rehearsal.command runs."),
        false => format!(
            "Queries of {releases}. A health check may only open a port, so set rehearsal.command to test them."
        ),
    });
    if report.migration.is_some() {
        gaps.push(
            "Whether new values are correct, and changes to indexes, constraints, defaults, sequences, \
                   functions, triggers and the queries of views."
                .to_owned(),
        );
    }
    gaps.push("Rows written after the backup, and waits for locks under real traffic.".to_owned());
    gaps.iter().map(|gap| line(gap)).collect()
}

/// The values of a database that the release command may have changed unnoticed.
fn uncompared(database: &str, found: &DatabaseFindings) -> Vec<String> {
    if !found.values_compared {
        return vec![format!(
            "Values, column types, views and row locks in {database}, because an earlier version of the platform ran \
             this rehearsal."
        )];
    }
    let mut partial = found.tables.iter().filter_map(|table| Some((table, table.rows_compared?)));
    let mut gaps = Vec::from_iter(partial.by_ref().take(MAX_TABLES).map(|(table, compared)| {
        let (name, rows) = (&table.name, format_count(table.rows_before.unwrap_or(0)));
        match compared {
            0 => format!("The values of the table {name} in {database}, which could not be compared."),
            _ => format!(
                "Values of the table {name} in {database} outside a sample of {} of its {rows} rows.",
                format_count(compared)
            ),
        }
    }));
    match partial.count() {
        0 => {}
        others => gaps.push(format!("Some values of other large tables in {database} ({others} more).")),
    }
    if found.omitted > 0 {
        gaps.push(format!("Values outside the samples of any large tables in {database} that are not listed."));
    }
    gaps
}
