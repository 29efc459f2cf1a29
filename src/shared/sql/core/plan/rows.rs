//! The rows that steps add to the ledger. The driver fills in who writes them, and when.

use crate::{Detail, Entry, Migration, Outcome, Script, State, Verb};

fn row(migration: &Migration, script: &Script, state: State, statement: usize) -> Entry {
    let detail = Detail {
        object: migration.object.clone(),
        package: migration.package.clone(),
        statements: script.statements.len(),
        prefix: script.prefix(statement).unwrap_or_default().to_owned(),
        trimmed: script.trimmed().to_owned(),
        ..Detail::default()
    };
    let (name, checksum) = (migration.name.clone(), script.checksum.clone());
    Entry { order: migration.order, name, checksum, state, statement, detail, ..Entry::default() }
}

/// The row for the segment that follows `last`.
pub(super) fn started(migration: &Migration, script: &Script, last: Option<&Entry>) -> Entry {
    let start = last.map_or(0, |last| last.statement);
    let mut row = row(migration, script, State::Started, start);
    let detail = &mut row.detail;
    detail.attempt = last.map_or(1, |last| last.detail.attempt.saturating_add(u32::from(last.detail.end != start)));
    detail.duration_ms = last.map_or(0, |last| last.detail.duration_ms);
    let uid: String = migration.uid.chars().filter(char::is_ascii_alphanumeric).take(8).collect();
    detail.query_id = format!("bko-{uid}-{}-{}-{}", migration.order, start + 1, detail.attempt);
    detail.consent = migration.decision.clone().filter(|decision| decision.verb == Verb::RunAll);
    detail.end = script.segment(start).end;
    detail.end_prefix = script.prefix(detail.end).unwrap_or_default().to_owned();
    if let Some(statement) = script.statements.get(start) {
        (detail.repeatable, detail.effect) = (statement.form.repeatable, statement.form.effect);
        detail.compound = statement.form.compound;
    }
    row
}

/// The row that follows `entry` when its statement has this outcome.
pub fn settled(entry: &Entry, outcome: &Outcome) -> Entry {
    let mut row = entry.clone();
    let (state, note) = match outcome {
        Outcome::Done => {
            (row.statement, row.detail.prefix) = (entry.detail.end, entry.detail.end_prefix.clone());
            (if row.statement < entry.detail.statements { State::Partial } else { State::Applied }, "")
        }
        Outcome::Submitted(task) => {
            row.detail.task.clone_from(task);
            (State::Submitted, "")
        }
        Outcome::Running(_) => (entry.state, ""),
        Outcome::Refused => (State::Partial, ""),
        Outcome::Failed(note) => (State::Failed, note.as_str()),
        Outcome::Untraced(note) if entry.detail.repeatable => (State::Partial, note.as_str()),
        Outcome::Untraced(note) | Outcome::Doubtful(note) => (State::Unknown, note.as_str()),
    };
    (row.state, row.detail.note) = (state, note.to_owned());
    row
}

pub(super) fn resolved(migration: &Migration, entry: &Entry) -> Option<Entry> {
    let Verb::Resolve { query_id, applied } = migration.verb()? else { return None };
    (entry.objection(*applied).is_none() && *query_id == entry.detail.query_id).then(|| {
        let mut row = settled(entry, if *applied { &Outcome::Done } else { &Outcome::Refused });
        row.detail.decision.clone_from(&migration.decision);
        row
    })
}

pub(super) fn accepted(migration: &Migration, script: &Script, entry: &Entry) -> Entry {
    let mut row = match script.statements.len() {
        all if entry.state == State::Applied || entry.statement >= all => row(migration, script, State::Applied, all),
        _ => row(migration, script, State::Partial, entry.statement),
    };
    // No query id may come twice.
    (row.detail.attempt, row.detail.end) = (entry.detail.attempt, entry.detail.end);
    row.detail.duration_ms = entry.detail.duration_ms;
    row.detail.decision.clone_from(&migration.decision);
    row
}

/// The row of a migration that the baseline of `top` covers.
pub(super) fn adopted(migration: &Migration, script: &Script, top: &Migration) -> Entry {
    let mut row = row(migration, script, State::Applied, script.statements.len());
    row.detail.decision.clone_from(&top.decision);
    row
}
