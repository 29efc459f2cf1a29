//! The status of a migration, and the Events that a change of it is worth. The same ledger gives the same status.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::printable;
use bko_sql_core::{Entry, Ledger, Problem, State};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{PENDING, RUNNING, Step, WAITING_FOR_LOWER, WRONG_ENGINE, request};
use crate::api::condition::{self, APPLIED, READY, RECONCILING, STALLED};
use crate::api::{MigrationStatus, annotation, reason};
use crate::reconcile::events::Event;

/// The reasons that only a person ends.
pub const STALLING: [&str; 22] = [
    "BaselineRefused",
    "ChecksumMismatch",
    "ClientCommand",
    "ClusterRequired",
    "DuplicateOrder",
    "InlineData",
    "LedgerMissing",
    "MarkerUnsupported",
    "NoStatements",
    super::survey::OTHER_TOOL,
    "OrderTaken",
    "OutOfOrder",
    "OutcomeUnknown",
    "Renamed",
    "SessionState",
    "TooLarge",
    "TransactionControl",
    "Unsplittable",
    bko_sql_core::undo::REASON,
    "VariableUnsafe",
    WRONG_ENGINE,
    reason::VALIDATION_FAILED,
];
const UNREMARKABLE: [&str; 6] =
    [PENDING, RUNNING, WAITING_FOR_LOWER, "StatementRunning", "MutationRunning", "Suspended"];
const POLLED: [&str; 5] = ["TableBusy", "StatementRunning", "WaitingForHosts", "MutationRunning", "MutationStuck"];
const LONGEST_MESSAGE: usize = 3000;
const AHEAD: usize = 10;

/// What a pass has found in one database.
pub struct Reading<'a> {
    /// Its objects, lowest order first.
    pub steps: &'a [Step],
    /// Its ledger.
    pub ledger: &'a Ledger,
    /// The rows of this pass that carry out a decision.
    pub decided: &'a [Entry],
    /// What each host lacks. `None` while the pass goes on.
    pub hosts: Option<&'a BTreeMap<String, String>>,
    /// The time.
    pub now: Timestamp,
}

impl Reading<'_> {
    /// The status of each object.
    pub fn statuses(&self, standings: &[Result<(), Problem>]) -> Vec<MigrationStatus> {
        // The objects that are applied, with all that they come after.
        let mut whole = BTreeSet::new();
        let one = |(step, standing): (_, &Result<(), Problem>)| {
            let step: &Step = step;
            let is_whole = standing.is_ok() && step.annotation(annotation::AFTER).is_none_or(|it| whole.contains(it));
            whole.extend(is_whole.then(|| step.name().to_owned()));
            let complete = (is_whole && step.release().is_some()).then_some(true);
            MigrationStatus { complete, ..self.status(step, standing.as_ref().err()) }
        };
        self.steps.iter().zip(standings).map(one).collect()
    }

    /// The status of an object that is applied, or has this problem.
    pub fn status(&self, step: &Step, problem: Option<&Problem>) -> MigrationStatus {
        // Until the pass ends, a queue is not rewritten at each step, and a retry does not hide its cause.
        let is_no_news = match problem.map(|problem| problem.reason) {
            Some(WAITING_FOR_LOWER) => step.state().0 == WAITING_FOR_LOWER,
            Some(RUNNING) => POLLED.contains(&step.state().0),
            _ => false,
        };
        if is_no_news && self.hosts.is_none() && request::open(step).is_none() {
            return step.status.clone();
        }
        let entry = self.ledger.get(step.order().unsigned_abs());
        let is_foreign =
            problem.is_some_and(|it| matches!(it.reason, "DuplicateOrder" | "OrderTaken")) && !step.status.applied;
        let mut status = step.status.clone();
        record(&mut status, entry.filter(|_| !is_foreign));
        if self.ledger.entries().next().is_none() {
            // It is the only evidence that there was a ledger.
            status.applied_at = step.status.applied_at.clone().or(step.status.applied.then_some(Time(self.now)));
        }
        status.answer = request::answer(step, entry, problem, self.decided).or(status.answer);
        let is_last = self.steps.last().is_some_and(|last| last.name() == step.name());
        status.ahead = if is_last || step.release().is_some() { self.ahead(step) } else { Vec::new() };
        status.release = step.release().map(str::to_owned);
        if let Some(hosts) = self.hosts {
            status.hosts = if is_last { hosts.clone() } else { BTreeMap::new() };
            status.refresh = step.annotation(annotation::REFRESH).map(str::to_owned);
        }
        let (reason, message) = match problem {
            None => (APPLIED, entry.map(applied).unwrap_or_default()),
            Some(problem) => (problem.reason, with_statement(step, problem, entry)),
        };
        conclude(step, status, reason, &message, self.now)
    }

    fn ahead(&self, step: &Step) -> Vec<i64> {
        let orders = self.ledger.entries().filter(|row| row.has_effect()).map(|row| row.order.cast_signed());
        let has_object = |order: &i64| self.steps.binary_search_by_key(order, |it| it.order()).is_ok();
        orders.filter(|order| *order > step.order() && !has_object(order)).take(AHEAD).collect()
    }
}

fn record(status: &mut MigrationStatus, entry: Option<&Entry>) {
    let done = entry.filter(|entry| entry.state == State::Applied);
    let checksum = entry.map(|entry| printable::line(&entry.checksum, 64));
    // The writer only estimates a row's time, and a later reading must not cost a write for that.
    let known = status.applied_at.take().filter(|_| status.applied && status.checksum == checksum);
    status.applied_at = done.and_then(|done| known.or(Timestamp::from_second(done.at.as_second()).ok().map(Time)));
    (status.applied, status.checksum) = (done.is_some(), checksum);
    status.attempts = entry.and_then(|entry| entry.detail.attempt.try_into().ok());
    status.statement = entry.and_then(|entry| entry.statement.try_into().ok());
    status.by = entry.map(|entry| printable::line(&entry.by, 400));
    status.query_id = entry.map(|entry| printable::line(&entry.detail.query_id, 100)).filter(|id| !id.is_empty());
}

fn applied(entry: &Entry) -> String {
    let found = format!("the ledger has order {} as applied, from {}", entry.order, entry.detail.object);
    match entry.detail.decision.as_ref().or(entry.detail.consent.as_ref()) {
        Some(it) => format!("{found}; {} by {}: {}", request::deed(&it.verb), it.by, it.reason),
        None => found,
    }
}

/// Adds the statement in doubt, as it is before interpolation.
fn with_statement(step: &Step, problem: &Problem, entry: Option<&Entry>) -> String {
    let statement = entry.filter(|_| problem.reason == "OutcomeUnknown").and_then(|entry| {
        step.script().ok().filter(|script| script.is_text_of(entry))?.statements.into_iter().nth(entry.statement)
    });
    match statement {
        Some(it) => format!("{problem}; the statement, at line {}: {}", it.line, printable::line(&it.text, 300)),
        None => problem.to_string(),
    }
}

/// The status while the ledger cannot be read. What was applied stays so: an outage must hold no workload back.
pub fn unread(step: &Step, problem: &Problem, now: Timestamp) -> MigrationStatus {
    let status = step.status.clone();
    if step.is_settled() {
        status
    } else if step.is_ready() {
        conclude(
            step,
            status,
            APPLIED,
            &format!("the migration was applied; the ledger cannot be read now: {problem}"),
            now,
        )
    } else {
        conclude(step, status, problem.reason, &problem.message, now)
    }
}

fn conclude(step: &Step, mut status: MigrationStatus, reason: &str, message: &str, now: Timestamp) -> MigrationStatus {
    let progress = (reason != APPLIED).then_some(if STALLING.contains(&reason) { STALLED } else { RECONCILING });
    status.observed_generation = step.metadata.generation;
    status
        .conditions
        .retain(|old| ![STALLED, RECONCILING].contains(&old.type_.as_str()) || Some(old.type_.as_str()) == progress);
    let message = printable::line(message, LONGEST_MESSAGE);
    for (type_, holds) in
        [(READY, reason == APPLIED), (APPLIED, status.applied)].into_iter().chain(progress.zip(Some(true)))
    {
        let new = condition::new(type_, holds, reason, &message, status.observed_generation, now);
        condition::set(&mut status.conditions, new);
    }
    status
}

/// The Event for an object that was applied, and of which the ledger says otherwise.
pub fn behind(step: &Step, ledger: &Ledger) -> Option<Event> {
    let highest = ledger.highest().filter(|_| step.status.applied)?;
    ledger.get(step.order().unsigned_abs()).is_none_or(|row| row.state != State::Applied).then(|| Event {
        warning: true,
        reason: "LedgerBehind".to_owned(),
        message: format!(
            "the migration was applied, but the ledger (highest order {highest}) does not record it; assuming that \
             the database was restored from a backup"
        ),
    })
}

/// What has happened between two versions of an object.
pub fn events(old: &Step, new: &Step) -> Vec<Event> {
    let event = |warning, reason: &str, message: &str| Event {
        warning,
        reason: reason.to_owned(),
        message: printable::line(message, 1000),
    };
    let mut events = Vec::new();
    if let Some((text, answer)) = request::open(old).and_then(|text| Some((text, request::answer_to(new, text)?))) {
        events.push(match answer.refusal.clone().map_or_else(|| request::parse(text), Err) {
            Ok(it) => event(false, request::deed(&it.verb), &format!("by {}: {}", it.by, it.reason)),
            Err(why) => event(true, "RequestRefused", &why),
        });
    }
    let (state, message) = new.state();
    if state != old.state().0 && !UNREMARKABLE.contains(&state) {
        events.push(event(!new.is_ready(), state, message));
    }
    events
}
