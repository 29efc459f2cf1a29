//! What holds a migration back. Every list of migrations here is sorted by order.

use super::rows;
use crate::{Bound, Entry, Ledger, Migration, Problem, Script, State, Verb};

pub(super) fn applied(migration: &Migration, ledger: &Ledger) -> bool {
    let (Some(entry), Ok(script)) = (ledger.get(migration.order), &migration.script) else { return false };
    entry.state == State::Applied && script.is_text_of(entry) && entry.name == migration.name
}

/// Another migration of the same order.
pub(super) fn twin<'a>(wanted: &[&'a Migration], index: usize) -> Option<&'a Migration> {
    let same = |other: usize| wanted.get(other).copied().filter(|other| other.order == wanted[index].order);
    same(index + 1).or_else(|| same(index.checked_sub(1)?))
}

/// Its script, if that agrees with the other migrations and with the ledger.
pub(super) fn valid<'a>(wanted: &[&'a Migration], index: usize, ledger: &Ledger) -> Result<&'a Script, Problem> {
    let migration @ Migration { order, object, .. } = wanted[index];
    if let Some(other) = twin(wanted, index) {
        let message =
            format!("{object} and {} both have order {order}; give one of them a different order number", other.object);
        return Err(Problem::new("DuplicateOrder", message));
    }
    let script = migration.script.as_ref().map_err(Clone::clone)?;
    if let Some(entry) = ledger.get(*order).filter(|entry| entry.state == State::Unknown) {
        let advice = "check the database, then run `migrate resolve` with --applied or --failed";
        return Err(Problem::new("OutcomeUnknown", format!("{}: {}; {advice}", place(entry), entry.detail.note)));
    }
    conflict(wanted, migration, script, ledger).map_or(Ok(script), |(_, problem)| Err(problem))
}

/// The row which says that this migration ran with another text, name or order.
fn conflict<'a>(
    wanted: &[&Migration],
    migration: &Migration,
    script: &Script,
    ledger: &'a Ledger,
) -> Option<(&'a Entry, Problem)> {
    // Empty files are all alike.
    let is_same = |entry: &Entry| !script.statements.is_empty() && script.is_text_of(entry);
    let moved = |entry: &&Entry| is_same(entry) && entry.has_effect() && orphan(wanted, entry);
    let own = ledger.get(migration.order).filter(|entry| entry.has_effect());
    let entry @ Entry { order, name, checksum, .. } = own.or_else(|| ledger.entries().find(moved))?;
    let same_text = match entry.state {
        State::Applied => script.is_text_of(entry),
        _ => script.prefix(entry.statement) == Some(&entry.detail.prefix),
    };
    let (reason, found) = match (own.is_some() && *name == migration.name, same_text) {
        (true, true) => return None,
        (true, false) => (
            "ChecksumMismatch",
            format!("the migration was edited after it ran as {checksum}; restore the original SQL"),
        ),
        (false, true) => {
            ("Renamed", format!("this SQL already ran as {name:?} with order {order}; restore that name and order"))
        }
        (false, false) => (
            "OrderTaken",
            format!("order {order} already ran as {name:?} with different SQL; use an unused order number"),
        ),
    };
    Some((
        entry,
        Problem::new(reason, format!("{found}, or run `migrate accept` to record the migration without running it")),
    ))
}

fn orphan(wanted: &[&Migration], entry: &Entry) -> bool {
    wanted.binary_search_by_key(&entry.order, |migration| migration.order).is_err()
}

fn unfinished(entry: &Entry) -> bool {
    entry.state != State::Applied && entry.has_effect()
}

/// Its statements, if they may run once the lower wanted ones have.
pub(super) fn runnable<'a>(wanted: &[&Migration], it: &'a Migration, ledger: &Ledger) -> Result<&'a Bound, Problem> {
    if let Some(highest) = ledger.highest().filter(|highest| *highest > it.order && !it.allow_out_of_order) {
        let message = format!(
            "order {highest} has already run; use a higher order number, or add the annotation allow-out-of-order"
        );
        return Err(Problem::new("OutOfOrder", message));
    }
    let abandoned = |entry: &&Entry| entry.order < it.order && unfinished(entry) && orphan(wanted, entry);
    if let Some(Entry { order, name, .. }) = ledger.entries().find(abandoned) {
        let message = format!("order {order} ({name}) is unfinished in the ledger; create that migration again");
        return Err(Problem::new("WaitingForLower", message));
    }
    it.bound.as_ref().map_err(Clone::clone)
}

/// The row that carries out an `accept` or a `resolve`.
pub(super) fn decided(wanted: &[&Migration], index: usize, ledger: &Ledger) -> Option<Entry> {
    let migration = wanted[index];
    let Verb::Accept { checksum } = migration.verb()? else {
        return rows::resolved(migration, ledger.get(migration.order)?);
    };
    let script = migration.script.as_ref().ok().filter(|script| script.checksum == *checksum)?;
    let (entry, _) = conflict(wanted, migration, script, ledger)?;
    let possible = twin(wanted, index).is_none() && entry.state != State::Unknown;
    possible.then(|| rows::accepted(migration, script, entry))
}

/// The migration whose baseline covers the first of these. A refused baseline lets none of them run.
pub(super) fn baseline<'a>(from: &[&'a Migration], ledger: &Ledger) -> Option<Result<&'a Migration, Problem>> {
    let top = from.iter().rfind(|it| matches!(it.verb(), Some(Verb::Baseline)) && !applied(it, ledger))?;
    let contradicts = |entry: &&Entry| unfinished(entry) || (entry.order >= top.order && entry.has_effect());
    let Some(Entry { order, name, state, .. }) = ledger.entries().find(contradicts) else { return Some(Ok(top)) };
    let message = format!("the ledger has order {order} ({name}) as {state:?}; remove the baseline of {}", top.object);
    Some(Err(Problem::new("BaselineRefused", message)))
}

pub(super) fn failed(entry: &Entry) -> Problem {
    Problem::new("ExecutionFailed", format!("query {} failed: {}", entry.detail.query_id, entry.detail.note))
}

pub(super) fn place(Entry { order, statement, detail, .. }: &Entry) -> String {
    let number = statement.saturating_add(1);
    format!("statement {number} of {} of order {order} (query {})", detail.statements, detail.query_id)
}
