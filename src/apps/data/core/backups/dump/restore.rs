//! Restores a new database from the backup that its `spec.recovery` names, and retries until that succeeds.
//!
//! In: a database, its server's state and its Jobs. Out: writes, its state, and the condition `Restored`. IO: none.
//!
//! A failed Job is kept for some minutes, so that its failure stays visible. Deleting it starts the next attempt.

use bko_apps_core::api::{READY, RESTORED, RESTORED_EARLIER, RESTORING, Recovery};
use bko_apps_core::bindings::AddonKind;
use bko_base::{elapsed, printable};
use jiff::SignedDuration;

use super::jobs;
use super::method::DumpPass;
use super::task::{self, Task};
use crate::backups::health::NO_LOCATION;
use crate::backups::restore::{self, Target};
use crate::dump;
use crate::dump::job::{LogOrder, Order, Report};
use crate::job_failure::{Failure, Reason};
use crate::jobs::Outcome;
use crate::jobs::state::ObservedJob;
use crate::pass::{Pass, Phase, State};
use crate::unfilled::{INVALID, MISSING, NO_SERVER, RESTORE_FAILED, WAITING_FOR_SERVER};

/// The least time between the starts of two attempts.
const RETRY_INTERVAL: SignedDuration = SignedDuration::from_mins(5);
/// The least time between a failure and the next attempt. It is longer than `cluster restore` waits for a failure to
/// clear.
const RETRY_DELAY: SignedDuration = SignedDuration::from_mins(3);
/// How often the consent and the backups of another app are read for a copy. Nothing watches them.
const SOURCE_POLL_INTERVAL: std::time::Duration = std::time::Duration::from_secs(10);
const WITHOUT: &str = "if you remove spec.recovery, the database is used as it is, which may be empty";

/// Keeps the condition `WaitingForServer` exactly as long as a restore waits for a server that is starting.
pub(super) fn report_wait(pass: &mut DumpPass<'_>) {
    if pass.source.pending_recovery().is_some() && pass.method.state.phase == Phase::Pending {
        pass.set_condition(WAITING_FOR_SERVER, true, WAITING_FOR_SERVER, NO_SERVER);
    } else {
        pass.remove_condition(WAITING_FOR_SERVER);
    }
}

/// The task of a restore. It may replay the write-ahead log for a point in time, or under the database's own name.
fn task<'a>(pass: &DumpPass<'a>, from: &str, mut order: Order) -> Result<Task<'a>, Failure> {
    let (addon, listing) = (&pass.method.addon, pass.listing());
    let name = jobs::name(addon.metadata, "restore");
    let (log, time) = (listing.logs.get(from), order.not_after);
    let may_have_log = addon.kind == AddonKind::Postgres && (log.is_some() || pass.config.backup.log);
    if order.name.is_some() || (time.is_none() && !order.keeps_data) || !may_have_log {
        return Task::new(addon, pass.source, (name, task::RESTORE), from, order);
    }
    order.log = Some(LogOrder::default());
    let mut task = Task::new(addon, pass.source, (name, task::REPLAY), from, order)?;
    if let Some(major) = log.and_then(|log| log.version_at(time)) {
        let missing = || {
            format!(
                "the write-ahead log of {from:?} is from PostgreSQL {major}, and the installation has no image for \
                 that version"
            )
        };
        task.scratch_image =
            task::scratch_image(pass.config, &major.to_string()).ok_or_else(missing).map_err(Failure::other)?;
    }
    Ok(task)
}

/// For a restore under the database's own name: advice to take the newest verified dump other than the one that has
/// failed. Only a person may choose that, since it loses later writes.
fn fallback(pass: &DumpPass<'_>, order: &Order, failure: &Failure) -> Option<String> {
    let (source, listing) = (pass.source, order.keeps_data.then(|| pass.listing())?);
    let dumps = listing.stored(source.kind, source.name());
    let has_failed = |name: &String| order.name.as_ref() == Some(name) || failure.backup.as_ref() == Some(name);
    let proved = dumps.iter().filter(|one| one.phase == dump::PROVED && !has_failed(&one.name));
    let mut dated = proved.filter_map(|one| Some((&one.name, dump::begun(&one.name)?)));
    let (name, begun) = dated.find(|(_, begun)| order.not_after.is_none_or(|latest| *begun <= latest))?;
    let (verb, database, app) = (source.kind.verb(), source.name(), source.namespace().strip_prefix("app-")?);
    Some(format!(
        "if that cannot be fixed, there is a verified dump from {begun}, {} old: `bko-install app {verb} restore \
             {database} --as {database} --backup {name} --app {app}` restores it, and loses everything written \
             after it",
        elapsed::one_unit(elapsed::between(begun, pass.now))
    ))
}

/// The state of a database whose restore has failed.
fn failed_state(pass: &DumpPass<'_>, order: &Order, mut failure: Failure) -> State {
    let (command, database) = (format!("bko-install app {}", pass.source.kind.verb()), pass.source.name());
    if failure.reason == Reason::NoBackup {
        let ways = format!(
            "`{command} accept-empty {database}` uses the database as it is, and \
             `{command} delete {database}` deletes it"
        );
        return State::failed(MISSING, format!("{failure}; the restore will be retried; {ways}"));
    }
    if failure.reason == Reason::MissingExtension {
        let other_hint = failure.hint.take().map(|hint| format!("; {hint}")).unwrap_or_default();
        failure = failure.hint(format!("`{command} update {database} --extension NAME` adds an extension{other_hint}"));
    }
    let message = match fallback(pass, order, &failure) {
        // The message of a condition is truncated, and must keep the command at its end.
        Some(fallback) => {
            format!("{}; the restore will be retried; {fallback}", printable::line(&failure.to_string(), 650))
        }
        None => {
            format!(
                "{failure}; the restore will be retried, and {WITHOUT}; to give up, run `{command} delete {database}`"
            )
        }
    };
    State::failed(RESTORE_FAILED, message)
}

/// Advances the pending restore, and returns the database's state.
pub(super) fn advance(pass: &mut DumpPass<'_>, recovery: &Recovery, target: Result<Target, String>) -> State {
    let (jobs, server) = (pass.method.jobs, pass.method.state.clone());
    let order = match (&jobs.source, target) {
        (None, Ok(Target { name, not_after, keeps_data })) => {
            Order { name, not_after, keeps_data, skips_errors: recovery.skip_errors == Some(true), ..Order::default() }
        }
        (None, Err(why)) => return State::failed(INVALID, why),
        (Some(Ok(original)), _) => Order { scrub: Some(original.scrub()), ..Order::default() },
        (Some(Err(why)), _) => {
            pass.again(SOURCE_POLL_INTERVAL);
            delete_jobs(pass);
            let (verb, name) = (pass.source.kind.verb(), pass.source.name());
            let way = format!("`bko-install app {verb} accept-empty {name}` skips the restore");
            return State::failed("NoCopy", format!("{why}; {way}"));
        }
    };
    if !pass.has_location() {
        State::failed(NO_LOCATION, format!("{}; {WITHOUT}", Failure::no_location()))
    } else if server.phase == Phase::Failed {
        server
    } else if server.phase != Phase::Ready {
        restoring(recovery, &format!("{NO_SERVER}: {}", server.message))
    } else if !jobs::ensure_seed(&mut pass.method.addon) {
        restoring(recovery, "creating the restore Job")
    } else {
        attempt(pass, recovery, &order).unwrap_or(server)
    }
}

/// Advances the Job of the current attempt. Returns the database's state, or `None` if the restore has succeeded.
fn attempt(pass: &mut DumpPass<'_>, recovery: &Recovery, order: &Order) -> Option<State> {
    let jobs = pass.method.jobs;
    let job = jobs.find(&pass.method.addon, &jobs::name(&pass.source.metadata, "restore"));
    // A Job with outdated SQL may leave data that the new SQL would scrub.
    if job.and_then(|job| jobs::order_of(job.job)).is_some_and(|old| old.scrub != order.scrub) {
        delete_jobs(pass);
        return Some(restoring(recovery, "retrying"));
    }
    let mut task = task(pass, &recovery.from, order.clone());
    if let Some(Ok(original)) = &jobs.source {
        task = task.and_then(|task| task.scrubbing(original, pass.config));
        pass.again(SOURCE_POLL_INTERVAL);
    }
    match task.and_then(|task| jobs.run(&mut pass.method.addon, &task, true)) {
        Ok(Outcome::Running(progress)) => Some(restoring(recovery, &progress.to_string())),
        Ok(Outcome::Succeeded(report)) => {
            if let Some(message) = shortfall(&report, order) {
                pass.set_condition(RESTORED_EARLIER, true, RESTORED, &message);
            }
            restore::succeed(pass, report.warning.is_some(), restored_message(&report, &recovery.from, order));
            delete_jobs(pass);
            None
        }
        Err(_) if job.is_some_and(|job| is_outdated(&pass.method.addon, &job, order)) => {
            delete_jobs(pass);
            Some(restoring(recovery, "retrying"))
        }
        Err(failure) => {
            if job.is_some_and(|job| is_retry_due(pass, &job)) {
                delete_jobs(pass);
            }
            Some(failed_state(pass, order, failure))
        }
    }
}

fn restoring(recovery: &Recovery, how: &str) -> State {
    State::new(Phase::Restoring, RESTORING, format!("restoring from a backup of {:?}: {how}", recovery.from))
}

/// Deletes the database's Jobs once its status is written.
fn delete_jobs(pass: &mut DumpPass<'_>) {
    pass.after.extend(pass.method.jobs.clear(&pass.source.metadata, &[]));
}

/// Whether the spec or the server has changed since a Job was created. A new server may have a missing extension.
fn is_outdated(pass: &Pass<'_>, job: &ObservedJob<'_>, order: &Order) -> bool {
    let choice = |order: &Order| (order.name.clone(), order.not_after, order.skips_errors);
    let mut server_starts = pass.project.pods.iter().filter_map(|pod| pod.metadata.creation_timestamp.as_ref());
    jobs::order_of(job.job).is_some_and(|old| choice(&old) != choice(order))
        || server_starts.any(|start| pass.now.duration_since(start.0) < job.age())
}

/// Whether a failed Job should be deleted to start the next attempt. The Job is the only record of its failure until
/// the status shows it.
fn is_retry_due(pass: &DumpPass<'_>, job: &ObservedJob<'_>) -> bool {
    let ready = pass.old_condition(READY);
    let is_shown = ready.is_some_and(|ready| [RESTORE_FAILED, MISSING].contains(&ready.reason.as_str()));
    is_shown && job.age() > RETRY_INTERVAL && job.failed_for() > RETRY_DELAY
}

/// A message with the time that the restore reached, if that is earlier than the requested time or the newest data.
fn shortfall(report: &Report, order: &Order) -> Option<String> {
    let reached = report.instant.or_else(|| dump::begun(&report.name))?;
    match order.not_after {
        Some(wanted) => (reached < wanted).then(|| format!("the backups reach only {reached}, not {wanted}")),
        None => {
            report.lacks_later_data.then(|| format!("the restore reaches only {reached}, and the backups go further"))
        }
    }
}

/// The message of the condition `Restored`: where the data came from, and how it differs from the original.
fn restored_message(Report { name, proof, warning, instant, .. }: &Report, from: &str, order: &Order) -> String {
    let origin = match instant {
        Some(instant) => format!("the write-ahead log of {from:?} at {instant}"),
        None if order.scrub.is_some() => format!("the backup {name} of {from:?}, scrubbed"),
        None => format!("the backup {name} of {from:?}"),
    };
    match warning {
        Some(nothing_restored) if name.is_empty() => nothing_restored.clone(),
        _ => restore::describe(&origin, &proof.contents(), warning.as_deref()),
    }
}
