//! A rehearsal's report for people: worded once, and laid out for a terminal, a forge or a page.
//!
//! It never has the lines that the app has printed. Names are the app's text, so each stays on its line.

use std::time::Duration;

use bko_apps_core::api::{
    CheckReport, DatabaseReport, MigrationReport, Rehearsal, RehearsalPhase, RehearsalStatus, ServerError,
    TableFindings,
};
use bko_apps_core::validate::RELEASE;
use bko_base::table::{self, Cell, Shrink};
use bko_base::{elapsed, printable, quantity};

/// The heads of [`Outline::tables`].
const COLUMNS: [&str; 5] = ["TABLE", "ROWS", "READS BLOCKED", "WRITES BLOCKED", "CHANGES"];
/// Characters of a sentence.
const LONGEST_LINE: usize = 1000;
/// Bytes of the report in a comment. Forges take about 65,000 in all.
const LONGEST_COMMENT: usize = 20_000;
/// How the message of a rollback's command begins that has neither passed nor failed.
pub(crate) const NO_RESULT: &str = "it has no result";

/// A report in words.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outline {
    /// The verdict, such as `Rehearsal r2 of v5 is held.`
    pub headline: String,
    /// Why it is held or has failed, or what it does now.
    pub reasons: Vec<String>,
    /// Sentences with their labels.
    pub facts: Vec<(&'static str, String)>,
    /// Each table that was locked or changed: its name, its rows, how long reads and writes were blocked, its changes.
    pub tables: Vec<[String; 5]>,
}

/// The report for a terminal.
pub fn text(rehearsal: &Rehearsal) -> String {
    let outline = Outline::of(rehearsal);
    format!("{}\n{}", outline.headline, outline.body()).trim_end().into()
}

/// The report for a forge. It names no person, and stands in a block in which nothing is markup, a mention or a command.
pub fn markdown(rehearsal: &Rehearsal) -> String {
    let mut outline = Outline::of(rehearsal);
    outline.facts.retain(|(label, _)| *label != "Accepted");
    let mut block = String::new();
    for line in outline.body().trim_matches('\n').replace('`', "'").lines() {
        if block.len() + line.len() > LONGEST_COMMENT {
            block += " … bko-install app rehearsals has the rest\n";
            break;
        }
        block += format!(" {line}").trim_end();
        block.push('\n');
    }
    let headline = format!("**{}**", outline.headline);
    if block.is_empty() { headline } else { format!("{headline}\n\n```text\n{block}```") }
}

/// Such as `r2 of v5 is held`.
pub fn verdict(rehearsal: &Rehearsal) -> String {
    let is_accepted = rehearsal.status.as_ref().is_some_and(|status| status.accepted.is_some());
    let how = match rehearsal.phase() {
        RehearsalPhase::Pending => "waits for its turn",
        RehearsalPhase::Running => "runs",
        RehearsalPhase::Passed => "has passed",
        RehearsalPhase::Held if is_accepted => "was held, and is accepted",
        RehearsalPhase::Held => "is held",
        RehearsalPhase::Failed => "has failed",
    };
    let of = rehearsal.spec.release.map(|number| format!(" of v{number}")).unwrap_or_default();
    format!("r{}{of} {how}", rehearsal.spec.number)
}

impl Outline {
    /// Of what is known so far.
    pub fn of(rehearsal: &Rehearsal) -> Self {
        let status = rehearsal.status.clone().unwrap_or_default();
        let mut reasons = Vec::from_iter(status.report.objections.iter().map(|one| line(&one.message)));
        if reasons.is_empty() && rehearsal.phase() != RehearsalPhase::Passed && !rehearsal.message().is_empty() {
            reasons.push(line(rehearsal.message()));
        }
        let (databases, mut tables) = (&status.report.databases, Vec::new());
        for database in databases {
            let prefix = if databases.len() > 1 { format!("{}: ", database.name) } else { String::new() };
            tables.extend(database.findings.iter().flat_map(|found| &found.tables).map(|table| row(&prefix, table)));
        }
        let facts = facts(rehearsal, &status).into_iter().map(|(label, text)| (label, line(&text))).collect();
        Self { headline: format!("Rehearsal {}.", verdict(rehearsal)), reasons, facts, tables }
    }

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

fn line(text: &str) -> String {
    printable::clip(&printable::line(text, usize::MAX), LONGEST_LINE)
}

fn facts(rehearsal: &Rehearsal, status: &RehearsalStatus) -> Vec<(&'static str, String)> {
    let (report, spec) = (&status.report, &rehearsal.spec);
    let mut all = Vec::from_iter(report.databases.iter().filter_map(|one| Some(("Data", data(one, status)?))));
    all.extend(report.migration.iter().map(|ran| ("Migration", migration(ran))));
    for DatabaseReport { name, findings, .. } in &report.databases {
        let Some(found) = findings else { continue };
        all.extend(found.errors.iter().map(|one| ("Error", format!("{name}: {}", error(one)))));
        all.extend(found.unfinished.iter().map(|what| ("Unfinished", format!("{name}: {what}"))));
        if found.omitted > 0 {
            all.push(("Tables", format!("{name}: {} more were locked or changed, and are not listed", found.omitted)));
        } else if found.tables.is_empty() && report.migration.is_some() {
            all.push(("Tables", format!("{name}: none was rewritten or seen locked, and none lost a row or a column")));
        }
    }
    let (live, new): (Vec<_>, Vec<_>) =
        report.checks.iter().filter(|check| !is_rollback(check)).partition(|check| check.live);
    all.extend(checks(&new).map(|said| ("New", said)));
    if let (Some(number), Some(said)) = (spec.live, checks(&live)) {
        all.push(("Live", format!("v{number}: {said}")));
        // Another verdict may have cut the checks short.
        if matches!(rehearsal.phase(), RehearsalPhase::Passed | RehearsalPhase::Held) {
            let how = match live.iter().all(|check| check.passed) {
                true => format!("passes its checks, so it should survive the rollout{}", way_back(rehearsal, status)),
                false => "fails on the migrated data, so it would fail during the rollout and after a rollback".into(),
            };
            all.push(("Rollback", format!("v{number} {how}")));
        }
    }
    let times = status.started_at.as_ref().zip(status.ended_at.as_ref());
    all.extend(times.map(|(from, to)| ("Took", elapsed::two_units(elapsed::between(from.0, to.0)))));
    all.extend(status.accepted.iter().map(|it| ("Accepted", format!("by {} at {:.0}", it.by, it.at.0))));
    all
}

/// Whether it is the release command of the live release, with which a rollback begins.
pub(crate) fn is_rollback(check: &CheckReport) -> bool {
    check.live && check.process.as_deref() == Some(RELEASE)
}

/// The end of the sentence about a live release that is well.
fn way_back(rehearsal: &Rehearsal, status: &RehearsalStatus) -> String {
    let Some(why) = status.report.checks.iter().find(|check| is_rollback(check)).and_then(|it| it.message.as_ref())
    else {
        return " and can be rolled back to".into();
    };
    let how = if why.starts_with(NO_RESULT) { "may" } else { "would" };
    let release = rehearsal.spec.release.map_or("N".into(), |number| format!("v{number}"));
    format!(
        ", but a plain rollback {how} fail at its release command ({why}); \
         `bko-install app rollback --data-before {release}` returns code and data"
    )
}

/// The age is that at the start of the rehearsal, so a report always reads the same.
fn data(database: &DatabaseReport, status: &RehearsalStatus) -> Option<String> {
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

fn migration(ran: &MigrationReport) -> String {
    // A pod's times are whole seconds, so a short command that was never seen at a database has none.
    let took = if ran.millis == 0 { "less than 2s".into() } else { time(ran.millis) };
    match ran.exit_code {
        Some(0) => format!("took {took}"),
        Some(code) => format!("ended with code {code} after {took}"),
        None => format!("was stopped after {took}"),
    }
}

fn error(error: &ServerError) -> String {
    let about = if error.names.is_empty() { String::new() } else { format!(": {}", error.names.join(", ")) };
    format!("{} (SQLSTATE {}){about}", error.meaning, error.code)
}

fn checks(all: &[&CheckReport]) -> Option<String> {
    let said = |check: &&CheckReport| {
        let (name, good) = check.process.as_deref().map_or(("the check", "has passed"), |name| (name, "is healthy"));
        match (check.passed, &check.message) {
            (true, _) => format!("{name} {good}"),
            (false, Some(message)) => format!("{name} has failed ({message})"),
            (false, None) => format!("{name} has failed"),
        }
    };
    (!all.is_empty()).then(|| Vec::from_iter(all.iter().map(said)).join("; "))
}

fn row(prefix: &str, table: &TableFindings) -> [String; 5] {
    let (rows, fate) = match (table.rows_before, table.rows_after) {
        (Some(before), Some(after)) if before == after => (count(before), None),
        (Some(before), Some(after)) => (format!("{} -> {}", count(before), count(after)), None),
        (Some(before), None) => (format!("{} -> 0", count(before)), Some("dropped")),
        (None, Some(after)) => (count(after), Some("new")),
        (None, None) => ("-".into(), None),
    };
    let mut changes = Vec::from_iter(fate.map(str::to_owned));
    changes.extend(table.renamed_to.iter().map(|name| format!("renamed to {name}")));
    changes.extend(table.rewritten.then(|| "rewritten".to_owned()));
    changes.extend(table.columns.iter().map(|column| match (&column.renamed_to, column.values) {
        (Some(name), _) => format!("column {} renamed to {name}", column.name),
        (None, 1) => format!("column {} dropped with 1 value", column.name),
        (None, values) => format!("column {} dropped with {} values", column.name, count(values)),
    }));
    let blocked = |millis: i64| if millis > 0 { time(millis) } else { "-".into() };
    let (reads, writes) = (blocked(table.reads_blocked_millis), blocked(table.writes_blocked_millis));
    [format!("{prefix}{}", table.name), rows, reads, writes, changes.join(", ")].map(|cell| line(&cell))
}

pub(crate) fn time(millis: i64) -> String {
    match millis {
        ..1000 => format!("{millis}ms"),
        _ => elapsed::precise(Duration::from_millis(millis.unsigned_abs())),
    }
}

/// Such as `1,200,000`.
pub(crate) fn count(number: i64) -> String {
    match number {
        ..1000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1000), number % 1000),
    }
}

#[cfg(test)]
mod tests;
