//! A person's decision: an annotation that the status answers once.

use bko_sql_core::{Decision, Entry, Problem, Verb, fingerprint};

use super::survey::OTHER_TOOL;
use super::{Body, Step};
use crate::api::{MigrationAnswer, annotation};

/// The ledger keeps a request, and a baseline repeats it in many rows.
const LONGEST: usize = 2048;
const BASELINE_REFUSED: &str = "BaselineRefused";
const ACCEPTABLE: [&str; 3] = ["ChecksumMismatch", "Renamed", "OrderTaken"];
const RESOLVABLE: [&str; 5] =
    ["OutcomeUnknown", "ExecutionFailed", "WaitingForHosts", "MutationRunning", "MutationStuck"];

/// The annotation, unless it is answered.
pub fn open(body: &Body) -> Option<&str> {
    body.annotation(annotation::REQUEST).filter(|text| answer_to(body, text).is_none())
}

/// The answer to this annotation.
pub fn answer_to<'a>(body: &'a Body, text: &str) -> Option<&'a MigrationAnswer> {
    body.status.answer.as_ref().filter(|answer| answer.request == fingerprint(text))
}

/// Reads an annotation.
pub fn parse(text: &str) -> Result<Decision, String> {
    let decision = serde_json::from_str::<Decision>(text).ok().filter(|_| text.len() <= LONGEST);
    let is_given = |text: &str| !text.trim().is_empty() && !text.contains(char::is_control);
    decision.filter(|it| is_given(&it.by) && is_given(&it.reason)).ok_or_else(|| {
        format!("a request needs a verb, a name and a reason of one line, in at most {LONGEST} bytes of JSON")
    })
}

/// The decision in force. A refused baseline stays in force: what it was to skip must not run instead.
///
/// The decision to run all stays too, since the first migration may need several attempts.
pub fn decision(body: &Body) -> Result<Option<Decision>, String> {
    let Some(text) = body.annotation(annotation::REQUEST) else { return Ok(None) };
    let decision = parse(text)?;
    let stays = |answer: &MigrationAnswer| {
        let is_refused_baseline = decision.verb == Verb::Baseline && answer.refusal.is_some();
        (is_refused_baseline || decision.verb == Verb::RunAll) && body.status.applied_at.is_none()
    };
    Ok(answer_to(body, text).is_none_or(stays).then_some(decision))
}

/// The answer to an open request, unless it still waits for the lock. `decided` are the rows with a decision.
pub fn answer(
    step: &Step,
    entry: Option<&Entry>,
    problem: Option<&Problem>,
    decided: &[Entry],
) -> Option<MigrationAnswer> {
    let text = open(step)?;
    let with = |refusal| Some(MigrationAnswer { request: fingerprint(text), refusal });
    let decision = match parse(text) {
        Ok(decision) => decision,
        Err(why) => return with(Some(why)),
    };
    let mut rows = decided.iter().chain(entry).filter(|row| row.order == step.order().unsigned_abs());
    if rows.any(|row| row.detail.decision.as_ref() == Some(&decision)) {
        return with(None);
    }
    let waits = match (&decision.verb, problem) {
        // It holds at once. The ledger gets it with the first statement, which may take long.
        (Verb::RunAll, _) => return with(None),
        (_, None) => false,
        (Verb::Baseline, Some(problem)) if problem.reason == BASELINE_REFUSED => {
            return with(Some(problem.to_string()));
        }
        (Verb::Baseline, Some(_)) => true,
        (Verb::Accept { checksum }, Some(problem)) => {
            ACCEPTABLE.contains(&problem.reason) && step.script().is_ok_and(|script| script.checksum == *checksum)
        }
        (Verb::Resolve { query_id, applied }, Some(_)) => {
            let entry = entry.filter(|entry| entry.detail.query_id == *query_id);
            if let Some(why) = entry.and_then(|entry| entry.objection(*applied)) {
                return with(Some(why.to_owned()));
            }
            entry.is_some()
        }
    };
    if waits {
        None
    } else {
        with(Some("the migration no longer needs this decision; it may already have been resolved".to_owned()))
    }
}

/// Accepts the present text and name.
pub fn accept(step: &Step) -> Result<Verb, String> {
    require(step, &ACCEPTABLE)?;
    Ok(Verb::Accept { checksum: step.script().map_err(|problem| problem.message)?.checksum })
}

/// Tells the outcome of the statement that the status shows.
pub fn resolve(step: &Step, applied: bool) -> Result<Verb, String> {
    require(step, &RESOLVABLE)?;
    Ok(Verb::Resolve {
        query_id: step.status.query_id.clone().ok_or("the migration has not sent a statement")?,
        applied,
    })
}

/// Records this migration and all lower ones as applied.
pub fn baseline(step: &Step) -> Result<Verb, String> {
    if step.status.applied {
        Err("the ledger already records the migration as applied".to_owned())
    } else {
        Ok(Verb::Baseline)
    }
}

/// Lets all migrations run, although another tool's table has rows.
pub fn run_all(step: &Step) -> Result<Verb, String> {
    require(step, &[OTHER_TOOL]).map(|()| Verb::RunAll)
}

fn require(step: &Step, states: &[&str]) -> Result<(), String> {
    let (state, _) = step.state();
    if states.contains(&state) {
        Ok(())
    } else {
        Err(format!("the migration is {state}, and this command applies only to {}", states.join(", ")))
    }
}

/// The reason of a decision's Event.
pub(crate) fn deed(verb: &Verb) -> &'static str {
    match verb {
        Verb::Accept { .. } => "Accepted",
        Verb::Resolve { applied: true, .. } => "ResolvedApplied",
        Verb::Resolve { applied: false, .. } => "ResolvedFailed",
        Verb::Baseline => "Baselined",
        Verb::RunAll => "Started",
    }
}

/// The command that ends a state, if one does.
pub fn command(step: &Step) -> Option<String> {
    let verb = match step.state().0 {
        state if ACCEPTABLE.contains(&state) => format!("accept {}", step.name()),
        "OutcomeUnknown" => format!("resolve {} (--applied or --failed)", step.name()),
        _ => return None,
    };
    Some(format!("bko-install migrate {verb} -n {} --reason WHY", step.namespace()))
}
