//! Lists what a rehearsal did not check, so that nobody reads more into its verdict than was measured.
//!
//! In: a Rehearsal. Out: phrases that follow the heading "Not checked". IO: none.

use std::collections::BTreeSet;

use bko_apps_core::api::{DatabaseFindings, Rehearsal, RehearsalPhase, RehearsalReport, ReleaseSpec};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::render::rehearsal::{left_out, mounted_volumes};

use super::{format_count, line};
use crate::rehearsal::report_name;

/// How many tables of a database are named as not fully compared.
const MAX_TABLES: usize = 5;

/// The gaps in a rehearsal that has passed or is held. Any other rehearsal makes no claim, but what it lacks of a stack,
/// or an add-on, may explain its failure.
pub(super) fn list(rehearsal: &Rehearsal, report: &RehearsalReport) -> Vec<String> {
    let has_run = report.migration.is_some() || !report.checks.is_empty();
    if rehearsal.spec.limited && rehearsal.phase() == RehearsalPhase::Held && !has_run {
        return vec!["What the release does to the data, because it was not tried on a copy.".to_owned()];
    } else if rehearsal.spec.update {
        return of_update(&rehearsal.spec.candidate, report);
    }
    let mut gaps = of_stack(&rehearsal.spec.candidate);
    gaps.extend(of_addons(&rehearsal.spec.candidate));
    if !matches!(rehearsal.phase(), RehearsalPhase::Passed | RehearsalPhase::Held) {
        return if rehearsal.phase() == RehearsalPhase::Failed { gaps } else { Vec::new() };
    }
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

/// The gaps in the rehearsal of an update whose processes have run.
fn of_update(release: &ReleaseSpec, report: &RehearsalReport) -> Vec<String> {
    if report.checks.is_empty() {
        return Vec::new();
    }
    let volumes = mounted_volumes(release).into_iter().filter(|name| report.volumes.iter().all(|it| it.name != *name));
    let bound = release.bindings.iter().filter_map(|binding| Some((binding.addon_kind()?, binding.name.as_str())));
    let addons = bound.filter(|(kind, name)| report.databases.iter().all(|it| it.name != report_name(*kind, name)));
    let empty = Vec::from_iter(volumes.chain(addons.map(|(_, name)| name))).join(", ");
    let mut gaps =
        Vec::from_iter((!empty.is_empty()).then(|| line(&format!("The data of {empty}, which started empty."))));
    gaps.push("The contents of files, and what the processes did to the rows of databases.".to_owned());
    gaps.push("Cron jobs, real requests, and anything that needs the network.".to_owned());
    gaps
}

/// What a rehearsal neither starts nor copies of a stack.
fn of_stack(release: &ReleaseSpec) -> Vec<String> {
    let processes = left_out(release);
    if processes.is_empty() {
        return Vec::new();
    }
    let names = processes.join(", ");
    let mut gaps = vec![format!("The processes {names}, which were not started. Their host names led nowhere.")];
    let volumes = mounted_volumes(release);
    if !volumes.is_empty() {
        let names = Vec::from_iter(volumes).join(", ");
        gaps.push(format!("The volumes {names}, and any database that a process keeps there. They were not copied."));
    }
    gaps.iter().map(|gap| line(gap)).collect()
}

/// The add-ons of a release for which a rehearsal has no servers.
fn of_addons(release: &ReleaseSpec) -> Vec<String> {
    let bound = release.bindings.iter().filter_map(|binding| Some((binding.addon_kind()?, binding.name.as_str())));
    let gap = |(kind, name): (AddonKind, &str)| {
        let noun = DataKind::from(kind).row().noun;
        line(&format!("The {noun} {name}, which was not copied. Its variables led nowhere."))
    };
    BTreeSet::from_iter(bound.filter(|(kind, _)| !kind.is_rehearsed())).into_iter().map(gap).collect()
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_stack_is_told_what_was_neither_started_nor_copied() {
        let gaps = |processes: Value| {
            of_stack(&ReleaseSpec { processes: bko_base::json::from_value(&processes).unwrap(), ..Default::default() })
        };
        let volumes = json!([{"name": "rows", "path": "/rows"}]);
        assert!(gaps(json!({"web": {"volumes": volumes}})).is_empty());
        let said = gaps(json!({"web": {}, "db": {"image": "db:1", "volumes": volumes}, "worker": {"after": ["db"]}}));
        assert!(
            said[0].starts_with("The processes db, worker,") && said[1].starts_with("The volumes rows,"),
            "{said:?}"
        );
    }
}
