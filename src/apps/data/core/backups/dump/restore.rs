//! Restores a new database from the backup that its `spec.recovery` names, and retries until that succeeds.
//!
//! In: a database, its server's state and its Jobs. Out: writes, its state, and the condition `Restored`. IO: none.
//!
//! A failed Job is kept for some minutes, so that its failure stays visible. Deleting it starts the next attempt.

use bko_apps_core::api::{Postgres, PostgresStatus, READY, RESTORED, RESTORED_EARLIER, RESTORING, Recovery};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::preview::data;
use bko_base::{condition, elapsed, printable};
use jiff::SignedDuration;

use super::jobs::{self, Jobs};
use super::task::{self, Task};
use crate::dump;
use crate::dump::job::{LogOrder, Order, Report};
use crate::dump::listing::{self, Listing};
use crate::job_failure::{Failure, Reason};
use crate::jobs::Outcome;
use crate::jobs::state::ObservedJob;
use crate::names;
use crate::pass::{Pass, Phase, State, Write};
use crate::unfilled::{MISSING, NO_SERVER, RESTORE_FAILED, WAITING_FOR_SERVER};

/// The least time between the starts of two attempts.
const RETRY_INTERVAL: SignedDuration = SignedDuration::from_mins(5);
/// The least time between a failure and the next attempt. It is longer than `cluster restore` waits for one to pass.
const RETRY_DELAY: SignedDuration = SignedDuration::from_mins(3);
/// How often the consent and the backups of another app are read for a copy. Nothing watches them.
const SOURCE_POLL_INTERVAL: std::time::Duration = std::time::Duration::from_secs(10);
const WITHOUT: &str = "if you remove spec.recovery, the database is used as it is, which may be empty";

/// The recovery that a database still waits for.
pub(super) fn pending<'a>(database: &'a Postgres, status: &PostgresStatus) -> Option<&'a Recovery> {
    database.spec.recovery.as_ref().filter(|_| !condition::is_true(&status.addon.conditions, RESTORED))
}

/// Keeps the condition `WaitingForServer` exactly as long as a restore waits for a server that is starting.
pub(super) fn report_wait(pass: &Pass<'_>, database: &Postgres, status: &mut PostgresStatus, server: &State) {
    if pending(database, status).is_some() && server.phase == Phase::Pending {
        let waiting = condition::new(WAITING_FOR_SERVER, true, WAITING_FOR_SERVER, NO_SERVER, None, pass.now);
        condition::set(&mut status.addon.conditions, waiting);
    } else {
        status.addon.conditions.retain(|condition| condition.type_ != WAITING_FOR_SERVER);
    }
}

/// Validates `spec.recovery`, and turns it into the instructions for a Job.
fn order(recovery: &Recovery, database: &str) -> Result<Order, String> {
    names::check(&recovery.from).map_err(|why| format!("recovery.from: {why}"))?;
    let not_after = dump::check_recovery(recovery.backup.as_deref(), recovery.target_time.as_deref())?;
    let (keeps_data, skips_errors) = (recovery.from == database, recovery.skip_errors == Some(true));
    Ok(Order { name: recovery.backup.clone(), not_after, keeps_data, skips_errors, ..Order::default() })
}

fn listed(pass: &Pass<'_>) -> Listing {
    pass.project.secret(listing::SECRET).and_then(Listing::of).unwrap_or_default().of_kind(pass.kind)
}

/// The task of a restore. It may replay the write-ahead log for a point in time, or under the database's own name.
fn task<'a>(
    pass: &Pass<'a>,
    database: (&Postgres, &PostgresStatus),
    from: &str,
    mut order: Order,
) -> Result<Task<'a>, Failure> {
    let name = jobs::name(pass.metadata, "restore");
    let listing = listed(pass);
    let (log, time) = (listing.logs.get(from), order.not_after);
    let may_have_log = pass.kind == AddonKind::Postgres && (log.is_some() || pass.config.backup.log);
    if order.name.is_some() || (time.is_none() && !order.keeps_data) || !may_have_log {
        return Task::new(pass, database, (name, task::RESTORE), from, order);
    }
    order.log = Some(LogOrder::default());
    let mut task = Task::new(pass, database, (name, task::REPLAY), from, order)?;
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
fn fallback(pass: &Pass<'_>, order: &Order, failure: &Failure) -> Option<String> {
    let dumps = listed(pass).databases.remove(pass.name).filter(|_| order.keeps_data)?;
    let has_failed = |name: &String| order.name.as_ref() == Some(name) || failure.backup.as_ref() == Some(name);
    let proved = dumps.iter().filter(|one| one.phase == dump::PROVED && !has_failed(&one.name));
    let mut dated = proved.filter_map(|one| Some((&one.name, dump::begun(&one.name)?)));
    let (name, begun) = dated.find(|(_, begun)| order.not_after.is_none_or(|latest| *begun <= latest))?;
    let (verb, database, app) = (pass.kind.verb(), pass.name, pass.namespace.strip_prefix("app-")?);
    Some(format!(
        "if that cannot be fixed, there is a verified dump from {begun}, {} old: `bko-install app {verb} restore \
             {database} --as {database} --backup {name} --app {app}` restores it, and loses everything written \
             after it",
        elapsed::one_unit(elapsed::between(begun, pass.now))
    ))
}

/// The state of a database whose restore has failed.
fn failed_state(pass: &Pass<'_>, order: &Order, mut failure: Failure) -> State {
    let (command, database) = (format!("bko-install app {}", pass.kind.verb()), pass.name);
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

/// Advances the restore. Returns the database's state, and the writes that must follow its status.
pub(super) fn keep(
    pass: &mut Pass<'_>,
    (database, status): (&Postgres, &mut PostgresStatus),
    recovery: &Recovery,
    jobs: &Jobs,
    server: State,
) -> (State, Vec<Write>) {
    let restoring = |how: &str| {
        State::new(Phase::Restoring, RESTORING, format!("restoring from a backup of {:?}: {how}", recovery.from))
    };
    let source = jobs.source.as_ref().filter(|_| data::claimed(database).is_some());
    let order = match source {
        None => order(recovery, pass.name),
        Some(Ok(source)) => Ok(Order { scrub: Some(source.scrub()), ..Order::default() }),
        Some(Err(why)) => {
            pass.again(SOURCE_POLL_INTERVAL);
            let way = format!("`bko-install app {} accept-empty {}` skips the restore", pass.kind.verb(), pass.name);
            return (State::failed("NoCopy", format!("{why}; {way}")), jobs.clear(pass.metadata, &[]));
        }
    };
    let order = match order {
        Err(why) => return (State::failed("InvalidSpec", why), Vec::new()),
        Ok(_) if pass.config.backup.url.is_empty() => {
            return (State::failed("NoPlace", format!("{}; {WITHOUT}", Failure::no_location())), Vec::new());
        }
        Ok(order) => order,
    };
    if server.phase != Phase::Ready {
        let waiting = restoring(&format!("{NO_SERVER}: {}", server.message));
        return (if server.phase == Phase::Failed { server } else { waiting }, Vec::new());
    } else if !jobs::ensure_seed(pass) {
        return (restoring("creating the restore Job"), Vec::new());
    }
    let job = jobs.find(pass, &jobs::name(pass.metadata, "restore"));
    // A Job with outdated SQL may leave data that the new SQL would scrub.
    if job.and_then(|job| jobs::order_of(job.job)).is_some_and(|old| old.scrub != order.scrub) {
        return (restoring("retrying"), jobs.clear(pass.metadata, &[]));
    }
    let mut task = task(pass, (database, status), &recovery.from, order.clone());
    if let Some(Ok(source)) = source {
        task = task.and_then(|task| task.scrubbing(source, pass.config));
        pass.again(SOURCE_POLL_INTERVAL);
    }
    match task.and_then(|task| jobs.run(pass, &task, true)) {
        Ok(Outcome::Running(progress)) => (restoring(&progress.to_string()), Vec::new()),
        Ok(Outcome::Succeeded(report)) => {
            let is_warning = report.warning.is_some();
            if let Some(message) = shortfall(&report, &order) {
                let earlier = condition::new(RESTORED_EARLIER, true, RESTORED, &message, None, pass.now);
                condition::set(&mut status.addon.conditions, earlier);
            }
            let message = restored_message(report, &recovery.from, &order);
            let restored = condition::new(RESTORED, true, RESTORED, &message, None, pass.now);
            condition::set(&mut status.addon.conditions, restored);
            let event = Write::Event { is_warning, reason: RESTORED.into(), message };
            (server, [vec![event], jobs.clear(pass.metadata, &[])].concat())
        }
        Err(_) if job.is_some_and(|job| is_outdated(pass, &job, &order)) => {
            (restoring("retrying"), jobs.clear(pass.metadata, &[]))
        }
        Err(failure) => {
            let retries = job.is_some_and(|job| is_retry_due(&job, status));
            (failed_state(pass, &order, failure), if retries { jobs.clear(pass.metadata, &[]) } else { Vec::new() })
        }
    }
}

/// Whether the spec or the server has changed since a Job was created. A new server may have a missing extension.
fn is_outdated(pass: &Pass<'_>, job: &ObservedJob<'_>, order: &Order) -> bool {
    let choice = |order: &Order| (order.name.clone(), order.not_after, order.skips_errors);
    let mut server_starts = pass.project.pods.iter().filter_map(|pod| pod.metadata.creation_timestamp.as_ref());
    jobs::order_of(job.job).is_some_and(|old| choice(&old) != choice(order))
        || server_starts.any(|start| pass.now.duration_since(start.0) < job.age())
}

/// Whether a failed Job should make way for the next. Until the status shows the failure, the Job has the only copy.
fn is_retry_due(job: &ObservedJob<'_>, status: &PostgresStatus) -> bool {
    let ready = condition::find(&status.addon.conditions, READY);
    let is_shown = ready.is_some_and(|ready| [RESTORE_FAILED, MISSING].contains(&ready.reason.as_str()));
    is_shown && job.age() > RETRY_INTERVAL && job.failed_for() > RETRY_DELAY
}

/// Says which time was reached, if that is earlier than the one that was asked for, or than the newest data.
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
fn restored_message(Report { name, proof, warning, instant, .. }: Report, from: &str, order: &Order) -> String {
    let origin = match instant {
        Some(instant) => format!("the write-ahead log of {from:?} at {instant}"),
        None if order.scrub.is_some() => format!("the backup {name} of {from:?}, scrubbed"),
        None => format!("the backup {name} of {from:?}"),
    };
    let message = format!("restored from {origin}: {}", proof.contents());
    match warning {
        Some(nothing_restored) if name.is_empty() => nothing_restored,
        Some(warning) => format!("{message}{}{warning}", dump::WARNING),
        None => message,
    }
}
