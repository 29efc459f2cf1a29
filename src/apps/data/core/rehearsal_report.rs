//! Formats the report of a rehearsal for people.
//!
//! In: a Rehearsal. Out: plain text for a terminal, Markdown for a pull request, or an [`Outline`] for the dashboard.
//! IO: none.
//!
//! The report never includes the app's log. Names of tables and columns come from the app, so they are stripped of line
//! breaks and control characters.

mod tables;
mod unchecked;

use std::time::Duration;

use bko_apps_core::api::{
    CheckReport, DatabaseReport, MigrationReport, Rehearsal, RehearsalPhase, RehearsalStatus, ServerError, VolumeReport,
};
use bko_apps_core::validate::RELEASE;
use bko_base::table::{self, Cell, Shrink};
use bko_base::{elapsed, printable, quantity};

pub(crate) use self::tables::estimate;

/// The column headings of [`Outline::tables`].
const COLUMNS: [&str; 5] = ["TABLE", "ROWS", "READS BLOCKED", "WRITES BLOCKED", "CHANGES"];
/// The maximum length of a sentence, in characters.
const LONGEST_LINE: usize = 1000;
/// The maximum size of the report in a pull request's comment, in bytes. Forges allow about 65,000 in all.
const LONGEST_COMMENT: usize = 20_000;

/// The sentences and table rows of a report, without any layout.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outline {
    /// The verdict, such as `Rehearsal r2 of v5 is held.`
    pub headline: String,
    /// Why the rehearsal is held or has failed, or else its current progress.
    pub reasons: Vec<String>,
    /// Sentences with their labels.
    pub facts: Vec<(&'static str, String)>,
    /// Each table that was locked or changed: its name, its rows, how long reads and writes were blocked, its changes.
    pub tables: Vec<[String; 5]>,
    /// What the rehearsal did not check. A report ends with this list.
    pub not_checked: Vec<String>,
}

/// The report for a terminal.
pub fn text(rehearsal: &Rehearsal) -> String {
    let outline = Outline::of(rehearsal);
    let findings = format!("{}\n{}", outline.headline, outline.body());
    format!("{}\n{}", findings.trim_end(), outline.ending()).trim_end().into()
}

/// The report for a pull request. It names no person, and is a code block, so nothing in it acts as markup or a
/// mention.
pub fn markdown(rehearsal: &Rehearsal) -> String {
    let mut anonymous = rehearsal.status.clone().unwrap_or_default();
    anonymous.accepted = None;
    let outline = Outline { facts: facts(rehearsal, &anonymous), ..Outline::of(rehearsal) };
    let ending = indented(&outline.ending(), LONGEST_COMMENT / 4);
    let block = indented(outline.body().trim_matches('\n'), LONGEST_COMMENT - ending.len()) + &ending;
    let headline = format!("**{}**", outline.headline);
    if block.is_empty() { headline } else { format!("{headline}\n\n```text\n{block}```") }
}

/// Text as the lines of a code block, cut off at about `max_bytes`.
fn indented(text: &str, max_bytes: usize) -> String {
    let mut block = String::new();
    for line in text.replace('`', "'").lines() {
        if block.len() + line.len() > max_bytes {
            block += " … run bko-install app rehearsals for the full report\n";
            break;
        }
        block += format!(" {line}").trim_end();
        block.push('\n');
    }
    block
}

/// A rehearsal's number and phase as a phrase, such as `r2 of v5 is held`.
pub fn verdict(rehearsal: &Rehearsal) -> String {
    let is_accepted = rehearsal.status.as_ref().is_some_and(|status| status.accepted.is_some());
    let how = match rehearsal.phase() {
        RehearsalPhase::Pending => "is queued",
        RehearsalPhase::Running => "is running",
        RehearsalPhase::Passed => "has passed",
        RehearsalPhase::Held if is_accepted => "was held and then accepted",
        RehearsalPhase::Held => "is held",
        RehearsalPhase::Failed => "has failed",
    };
    let of = rehearsal.spec.release.map(|number| format!(" of v{number}")).unwrap_or_default();
    format!("r{}{of} {how}", rehearsal.spec.number)
}

impl Outline {
    /// Outlines what a rehearsal has found so far.
    pub fn of(rehearsal: &Rehearsal) -> Self {
        let status = rehearsal.status.clone().unwrap_or_default();
        let mut reasons = Vec::from_iter(status.report.objections.iter().map(|one| line(&one.message)));
        if reasons.is_empty() && rehearsal.phase() != RehearsalPhase::Passed && !rehearsal.message().is_empty() {
            reasons.push(line(rehearsal.message()));
        }
        let (databases, mut tables) = (&status.report.databases, Vec::new());
        for database in databases {
            let prefix = if databases.len() > 1 { format!("{}: ", database.name) } else { String::new() };
            let changed = database.findings.iter().flat_map(|found| &found.tables);
            tables.extend(changed.map(|table| tables::row(&prefix, table)));
        }
        let (facts, not_checked) = (facts(rehearsal, &status), unchecked::list(rehearsal, &status.report));
        Self { headline: format!("Rehearsal {}.", verdict(rehearsal)), reasons, facts, tables, not_checked }
    }

    /// Lays out what was not checked, after an empty line.
    fn ending(&self) -> String {
        let gaps = String::from_iter(self.not_checked.iter().map(|gap| format!("  - {gap}\n")));
        if gaps.is_empty() { gaps } else { format!("\nNot checked:\n{gaps}") }
    }

    /// Lays out the findings below the headline as plain text.
    fn body(&self) -> String {
        let reasons = String::from_iter(self.reasons.iter().map(|reason| format!("  - {reason}\n")));
        let facts = String::from_iter(self.facts.iter().map(|(label, text)| format!("{label:10} {text}\n")));
        // A cell of `table::plain` would silently lose the last of many dropped columns.
        let rows = [COLUMNS.map(String::from)].into_iter().chain(self.tables.iter().cloned());
        let rows = Vec::from_iter(rows.map(|row| Vec::from_iter(row.iter().map(|text| Cell::new(text, usize::MAX)))));
        let tables = if self.tables.is_empty() { Vec::new() } else { table::align(&rows, Shrink::Widest, usize::MAX) };
        format!("{reasons}\n{facts}\n{}", tables.join("\n"))
    }
}

/// Reduces text to one printable line of limited length.
fn line(text: &str) -> String {
    printable::clip(&printable::line(text, usize::MAX), LONGEST_LINE)
}

/// The labelled sentences about the copies, the release command, the checks and the acceptance.
fn facts(rehearsal: &Rehearsal, status: &RehearsalStatus) -> Vec<(&'static str, String)> {
    let (report, spec) = (&status.report, &rehearsal.spec);
    let mut all = Vec::from_iter(report.databases.iter().filter_map(|one| Some(("Data", describe_copy(one, status)?))));
    all.extend(report.volumes.iter().map(|volume| ("Volume", describe_volume(volume))));
    all.extend(report.migration.iter().map(|run| ("Migration", describe_migration(run))));
    for DatabaseReport { name, findings, .. } in &report.databases {
        let Some(found) = findings else { continue };
        all.extend(found.errors.iter().map(|one| ("Error", format!("{name}: {}", describe_error(one)))));
        all.extend(found.unfinished.iter().map(|what| ("Unfinished", format!("{name}: {what}"))));
        if found.omitted > 0 {
            all.push((
                "Tables",
                format!("{name}: {} more tables were locked or changed, and are not listed", found.omitted),
            ));
        } else if found.tables.is_empty() && report.migration.is_some() {
            let what = if found.values_compared { "a row, a column or a value" } else { "a row or a column" };
            all.push(("Tables", format!("{name}: no table was seen to be locked or rewritten, or to lose {what}")));
        }
    }
    let (live, new): (Vec<_>, Vec<_>) =
        report.checks.iter().filter(|check| !is_rollback(check)).partition(|check| check.live);
    all.extend(describe_checks(&new).map(|summary| ("New", summary)));
    if let (Some(number), Some(summary)) = (spec.live, describe_checks(&live)) {
        all.push(("Live", format!("v{number}: {summary}")));
        // Another verdict may have cut the checks short.
        if matches!(rehearsal.phase(), RehearsalPhase::Passed | RehearsalPhase::Held) {
            let how = match live.iter().all(|check| check.passed) {
                true => rollback_outlook(rehearsal, status),
                false => "fails on the migrated data, so it would fail during the rollout and after a rollback".into(),
            };
            all.push(("Rollback", format!("v{number} {how}")));
        }
    }
    let times = status.started_at.as_ref().zip(status.ended_at.as_ref());
    all.extend(times.map(|(from, to)| ("Took", elapsed::two_units(elapsed::between(from.0, to.0)))));
    all.extend(status.accepted.iter().map(|it| ("Accepted", format!("by {} at {:.0}", it.by, it.at.0))));
    all.into_iter().map(|(label, text)| (label, line(&text))).collect()
}

/// Whether a check ran the live release's release command, which is the first thing that a rollback does.
pub(crate) fn is_rollback(check: &CheckReport) -> bool {
    check.live && check.process.as_deref() == Some(RELEASE)
}

/// What the checks have shown about a healthy live release, and about a rollback to it.
fn rollback_outlook(rehearsal: &Rehearsal, status: &RehearsalStatus) -> String {
    let checks = &status.report.checks;
    let tested = match checks.iter().any(|check| check.live && check.process.is_none()) {
        true => "passed rehearsal.command on the migrated data",
        false => "starts on the migrated data",
    };
    let Some(rollback) = checks.iter().find(|check| is_rollback(check)) else { return tested.into() };
    let Some(why) = &rollback.message else {
        return format!("{tested}, and its release command, which a rollback runs first, succeeded");
    };
    let release = rehearsal.spec.release.map_or("N".into(), |number| format!("v{number}"));
    format!(
        "{tested}, but a plain rollback may fail at its release command ({why}); \
         `bko-install app rollback --data-before {release}` restores both code and data"
    )
}

/// The size, backup and age of a database's copy. The age is measured at the rehearsal's start, so it never changes.
fn describe_copy(database: &DatabaseReport, status: &RehearsalStatus) -> Option<String> {
    let size = database.findings.as_ref().map(|found| quantity::size(found.bytes.unsigned_abs()));
    let backup = database.backup.as_ref().map(|name| format!("from the backup {name}"));
    let age =
        database.taken_at.as_ref().zip(status.started_at.as_ref()).map(|(taken, started)| match taken.0 < started.0 {
            true => format!("{} old", elapsed::one_unit(elapsed::between(taken.0, started.0))),
            false => "taken for this rehearsal".into(),
        });
    let parts = Vec::from_iter([size, backup, age].into_iter().flatten());
    (!parts.is_empty()).then(|| format!("{}: {}", database.name, parts.join(", ")))
}

/// The backup of a volume's copy, and its files before and after the new images have started.
fn describe_volume(volume: &VolumeReport) -> String {
    let contents =
        |(files, bytes): (i64, i64)| format!("{} with {}", plural(files, "file"), quantity::size(bytes.unsigned_abs()));
    let after = volume.files_after.zip(volume.bytes_after).map(|after| format!(", afterwards {}", contents(after)));
    let before = contents((volume.files_before, volume.bytes_before));
    format!("{}: {before} from the backup {}{}", volume.name, volume.backup, after.unwrap_or_default())
}

/// The duration and the result of the release command.
fn describe_migration(run: &MigrationReport) -> String {
    // A pod's times are whole seconds, so a short command that was never seen at a database has none.
    let took = if run.millis == 0 { "less than 2s".into() } else { format_millis(run.millis) };
    match run.exit_code {
        Some(0) => format!("took {took}"),
        Some(code) => format!("exited with code {code} after {took}"),
        None => format!("was stopped after {took}"),
    }
}

/// An error of PostgreSQL, with its SQLSTATE and the names that it concerns.
fn describe_error(error: &ServerError) -> String {
    let about = if error.names.is_empty() { String::new() } else { format!(": {}", error.names.join(", ")) };
    format!("{} (SQLSTATE {}){about}", error.meaning, error.code)
}

/// The results of one release's checks in one sentence, or `None` if there were no checks.
fn describe_checks(all: &[&CheckReport]) -> Option<String> {
    let summary = |check: &&CheckReport| {
        let (name, good) =
            check.process.as_deref().map_or(("rehearsal.command", "passed"), |name| (name, "is healthy"));
        match (check.passed, &check.message) {
            (true, _) => format!("{name} {good}"),
            (false, Some(message)) => format!("{name} failed ({message})"),
            (false, None) => format!("{name} failed"),
        }
    };
    (!all.is_empty()).then(|| Vec::from_iter(all.iter().map(summary)).join("; "))
}

/// A count with its noun, such as `1 row` or `2,000 rows`.
pub(crate) fn plural(number: i64, what: &str) -> String {
    format!("{} {what}{}", format_count(number), if number == 1 { "" } else { "s" })
}

/// Formats a duration, such as `350ms` or `4.2s`.
pub(crate) fn format_millis(millis: i64) -> String {
    match millis {
        ..1000 => format!("{millis}ms"),
        _ => elapsed::precise(Duration::from_millis(millis.unsigned_abs())),
    }
}

/// Formats a number with thousands separators, such as `1,200,000`.
pub(crate) fn format_count(number: i64) -> String {
    match number {
        ..1000 => number.to_string(),
        _ => format!("{},{:03}", format_count(number / 1000), number % 1000),
    }
}

#[cfg(test)]
mod tests;
