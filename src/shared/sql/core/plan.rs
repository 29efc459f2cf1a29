//! Decides the next step from ledger, wanted migrations, lock and clock.

mod rows;
mod rules;

use std::fmt;
use std::time::Duration;

pub use rows::settled;

use crate::{Bound, Entry, Ledger, Lock, Migration, Outcome, Problem, Query, Script, Snapshot, State};

/// How soon to ask again about a lock or a running statement.
pub const POLL: Duration = Duration::from_secs(2);

/// How far the caller is with the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// It does not hold it.
    None,
    /// It holds it. A statement of an earlier holder may still arrive.
    Taken,
    /// It has held it for so long that the server refuses every earlier holder.
    Fenced,
}

/// All that a step depends on, besides the wanted migrations.
#[derive(Clone, Debug)]
pub struct View {
    /// The database.
    pub snapshot: Snapshot,
    /// The caller's name.
    pub holder: String,
    /// The caller's hold on the lock.
    pub hold: Hold,
    /// The answer to [`Step::Inquire`], until anything else changes.
    pub outcome: Option<Outcome>,
}

/// What to do next.
pub enum Step<'a> {
    /// Nothing, until the wanted migrations change.
    Rest,
    /// Come back later.
    Wait(Problem, Duration),
    /// Take the lock with this epoch, and read again.
    Acquire(u64),
    /// Wait until the server refuses earlier holders, and read again.
    Fence,
    /// Ask the server about this row's statement.
    Inquire(Entry),
    /// Add this row.
    Record(Entry),
    /// Run these in one transaction, with the row that settles this one.
    Transact(&'a Migration, &'a [Query], Entry),
    /// Add this row, then send the statement.
    Send(&'a Migration, &'a Query, Entry),
}

impl fmt::Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rest => write!(f, "rest"),
            Self::Wait(problem, time) => write!(f, "wait {} s: {problem}", time.as_secs()),
            Self::Acquire(epoch) => write!(f, "take the lock with epoch {epoch}"),
            Self::Fence => write!(f, "wait until earlier holders are refused"),
            Self::Inquire(row) => write!(f, "ask about {}", rules::place(row)),
            Self::Record(row) => write!(f, "record order {} as {:?}", row.order, row.state),
            Self::Transact(_, all, row) => write!(f, "run {} in a transaction of {}", rules::place(row), all.len()),
            Self::Send(_, _, row) => write!(f, "run {}", rules::place(row)),
        }
    }
}

/// The next step. `wanted` is sorted by order.
pub fn next<'a>(wanted: &[&'a Migration], view: &View) -> Step<'a> {
    let Snapshot { ledger, lock, now } = &view.snapshot;
    let step = match ledger.entries().find(|entry| entry.in_flight()) {
        Some(entry) => recover(wanted, entry, view),
        None => advance(wanted, &view.snapshot),
    };
    if view.hold != Hold::None || matches!(step, Step::Rest | Step::Wait(..) | Step::Inquire(_)) {
        step
    } else if lock.holder != view.holder && lock.until.is_some_and(|until| until > *now) {
        Step::Wait(held(lock), POLL)
    } else {
        Step::Acquire(lock.epoch.saturating_add(1))
    }
}

/// Tells who has the lock.
pub fn held(Lock { epoch, holder, since, until }: &Lock) -> Problem {
    let until = until.map_or(String::new(), |until| format!(", until {until:.0} or the end of its statement"));
    Problem::new("LockHeld", format!("the lock (epoch {epoch}) is held by {holder:?} since {since:.0}{until}"))
}

fn recover<'a>(wanted: &[&'a Migration], entry: &Entry, view: &View) -> Step<'a> {
    if let Some(row) = wanted.iter().filter(|it| it.order == entry.order).find_map(|it| rows::resolved(it, entry)) {
        return Step::Record(row);
    }
    match &view.outcome {
        _ if entry.state == State::Started && view.hold == Hold::Taken => Step::Fence,
        None => Step::Inquire(entry.clone()),
        Some(Outcome::Running(why)) => {
            let message = format!("{}, sent by {:?}: {why}", rules::place(entry), entry.by);
            Step::Wait(Problem::new(why.reason, message), POLL)
        }
        Some(outcome) => Step::Record(settled(entry, outcome)),
    }
}

fn advance<'a>(wanted: &[&'a Migration], snapshot: &Snapshot) -> Step<'a> {
    let ledger = &snapshot.ledger;
    let open = |index: &usize| rules::twin(wanted, *index).is_some() || !rules::applied(wanted[*index], ledger);
    let Some(index) = (0..wanted.len()).find(open) else { return Step::Rest };
    let (migration, entry) = (wanted[index], ledger.get(wanted[index].order));
    if let Some(row) = (index..wanted.len()).find_map(|index| rules::decided(wanted, index, ledger)) {
        return Step::Record(row);
    }
    let Ok(script) = rules::valid(wanted, index, ledger) else { return Step::Rest };
    if let Some(baseline) = rules::baseline(&wanted[index..], ledger) {
        return baseline.map_or(Step::Rest, |top| Step::Record(rows::adopted(migration, script, top)));
    }
    let Ok(bound) = rules::runnable(wanted, migration, ledger) else { return Step::Rest };
    if let Some(entry) = entry.filter(|entry| entry.state == State::Failed && entry.checksum == script.checksum) {
        let pause = Duration::from_secs((30 << entry.detail.attempt.clamp(1, 5)).min(600));
        let passed = snapshot.now.duration_since(entry.at).unsigned_abs();
        if passed < pause {
            return Step::Wait(rules::failed(entry), pause - passed);
        }
    }
    segment(migration, script, bound, entry)
}

/// The step for the statements that follow `last`.
fn segment<'a>(migration: &'a Migration, script: &Script, bound: &'a Bound, last: Option<&Entry>) -> Step<'a> {
    let mut row = rows::started(migration, script, last);
    match bound.queries.get(row.statement..row.detail.end) {
        // The file is empty, or the statements that were left have been removed from it.
        None => Step::Record(Entry { state: State::Applied, ..row }),
        Some([query]) if !script.statements[row.statement].form.transactional => {
            row.detail.subject.clone_from(&query.subject);
            Step::Send(migration, query, row)
        }
        Some(queries) => Step::Transact(migration, queries, row),
    }
}

/// The statement that follows at once on one that has succeeded, if it runs by itself too.
///
/// Its row counts the statements that are done. So it says all that `settled` does, which need not be written.
pub fn sequel<'a>(migration: &'a Migration, settled: &Entry) -> Option<(&'a Query, Entry)> {
    let has_succeeded = settled.state == State::Partial && settled.statement == settled.detail.end;
    match segment(migration, migration.script.as_ref().ok()?, migration.bound.as_ref().ok()?, Some(settled)) {
        Step::Send(_, query, row) if has_succeeded => Some((query, row)),
        _ => None,
    }
}

/// For each migration, that it is applied or why it is not. `cause` is what stopped the one whose turn it is.
pub fn standings(wanted: &[Migration], ledger: &Ledger, cause: Option<&Problem>) -> Vec<Result<(), Problem>> {
    let mut places: Vec<usize> = (0..wanted.len()).collect();
    places.sort_by_key(|place| wanted[*place].order);
    let sorted: Vec<&Migration> = places.iter().map(|place| &wanted[*place]).collect();
    let (mut standings, mut lower) = (vec![Ok(()); wanted.len()], None);
    for (index, migration) in sorted.iter().enumerate() {
        let Err(problem) = standing(&sorted, index, ledger, lower.as_ref().or(cause)) else { continue };
        lower.get_or_insert_with(|| {
            let message = format!("waiting for order {} ({}): {}", migration.order, migration.object, problem.reason);
            Problem::new("WaitingForLower", message)
        });
        standings[places[index]] = Err(problem);
    }
    standings
}

fn standing(wanted: &[&Migration], index: usize, ledger: &Ledger, cause: Option<&Problem>) -> Result<(), Problem> {
    let migration = wanted[index];
    // An applied migration stays applied when another claims its order.
    if rules::applied(migration, ledger) && rules::twin(wanted, index).is_none_or(|it| !rules::applied(it, ledger)) {
        return Ok(());
    }
    rules::valid(wanted, index, ledger)?;
    if rules::baseline(&wanted[index..], ledger).transpose()?.is_none() {
        rules::runnable(wanted, migration, ledger)?;
    }
    Err(match (cause, ledger.get(migration.order)) {
        (Some(cause), _) => cause.clone(),
        (_, Some(entry)) if entry.state == State::Failed => rules::failed(entry),
        (_, Some(entry)) if entry.in_flight() => {
            Problem::new("StatementRunning", format!("{} was sent by {:?}", rules::place(entry), entry.by))
        }
        _ => Problem::new("Pending", "this migration runs next"),
    })
}
