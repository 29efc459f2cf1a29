//! Fills a new database from a backup.

use bko_apps_core::api::{Postgres, PostgresStatus, Recovery};
use bko_apps_core::preview::data;
use bko_base::{condition, elapsed, printable};
use jiff::SignedDuration;

use super::NO_PLACE;
use super::jobs::{self, Jobs, Outcome};
use super::pod::{self, Task};
use crate::dump;
use crate::dump::job::{LogOrder, NO_BACKUP, Order};
use crate::dump::listing::{self, Listing};
use crate::names;
use crate::pass::{Pass, Phase, State, Write};
use crate::unfilled::NO_SERVER;

/// The condition that is true once a database holds what `spec.recovery` names.
const RESTORED: &str = "Restored";
/// How long a failure is shown at least, from the start of its Job, before the next try.
const PAUSE: SignedDuration = SignedDuration::from_mins(5);
/// The same from the failure. It is longer than `cluster restore` waits for a failure to pass.
const SHOWN: SignedDuration = SignedDuration::from_mins(3);
/// Between two looks at the consent and the backups of the source of a copy. Nothing watches them.
const SOURCE_POLL: std::time::Duration = std::time::Duration::from_secs(10);
const WITHOUT: &str = "once spec.recovery is removed, the database is used as it is, which may be empty";
/// The reasons of a failure. The second is for a location that answers, and has nothing of that name.
const FAILURES: [&str; 2] = ["RestoreFailed", "NoBackup"];

/// The recovery that a database still waits for.
pub(super) fn pending<'a>(database: &'a Postgres, status: &PostgresStatus) -> Option<&'a Recovery> {
    database.spec.recovery.as_ref().filter(|_| !condition::is_true(&status.addon.conditions, RESTORED))
}

fn order(recovery: &Recovery, database: &str) -> Result<Order, String> {
    names::check(&recovery.from).map_err(|why| format!("recovery.from: {why}"))?;
    let not_after = dump::check_recovery(recovery.backup.as_deref(), recovery.target_time.as_deref())?;
    let (keeps_data, skips_errors) = (recovery.from == database, recovery.skip_errors == Some(true));
    Ok(Order { name: recovery.backup.clone(), not_after, keeps_data, skips_errors, ..Order::default() })
}

fn listed(pass: &Pass<'_>) -> Listing {
    pass.project.secret(listing::SECRET).and_then(Listing::of).unwrap_or_default()
}

/// A time, and the newest state under a database's own name, may come from the log.
fn task<'a>(
    pass: &Pass<'a>,
    database: (&Postgres, &PostgresStatus),
    from: &str,
    mut order: Order,
) -> Result<Task<'a>, String> {
    let name = jobs::name(pass.metadata, "restore");
    let listing = listed(pass);
    let (log, time) = (listing.logs.get(from), order.not_after);
    if order.name.is_some() || (time.is_none() && !order.keeps_data) || (log.is_none() && !pass.config.backup.log) {
        return jobs::task(pass, database, (name, pod::RESTORE), from, order);
    }
    order.log = Some(LogOrder::default());
    let mut task = jobs::task(pass, database, (name, pod::REPLAY), from, order)?;
    if let Some(major) = log.and_then(|log| log.version_at(time)) {
        let missing =
            || format!("the log of {from:?} is of PostgreSQL {major}, and the installation has no image of that");
        task.scratch_image = jobs::scratch_image(pass.config, &major.to_string()).ok_or_else(missing)?;
    }
    Ok(task)
}

/// How a database under its own name takes the newest proved dump that has not just failed. Only a person may choose
/// that, since it loses what was written later.
fn fallback(pass: &Pass<'_>, order: &Order, why: &str) -> Option<String> {
    let dumps = listed(pass).databases.remove(pass.name).filter(|_| order.keeps_data)?;
    let has_failed = |name: &String| order.name.as_ref() == Some(name) || why.contains(&format!("the backup {name}"));
    let proved = dumps.iter().filter(|one| one.phase == dump::PROVED && !has_failed(&one.name));
    let mut dated = proved.filter_map(|one| Some((&one.name, dump::begun(&one.name)?)));
    let (name, begun) = dated.find(|(_, begun)| order.not_after.is_none_or(|latest| *begun <= latest))?;
    let (database, app) = (pass.name, pass.namespace.strip_prefix("app-")?);
    Some(format!(
        "if that cannot be mended, there is a proved dump of {begun}, {} old: `bko-install app pg restore {database} \
         --as {database} --backup {name} --app {app}` takes it, and loses all that was written after it",
        elapsed::one_unit(elapsed::between(begun, pass.now))
    ))
}

/// The state of a database whose restore has failed.
fn failure(pass: &Pass<'_>, order: &Order, why: &str) -> State {
    let (pg, database) = ("bko-install app pg", pass.name);
    let hint = if why.contains(NO_BACKUP) {
        let ways =
            format!("`{pg} accept-empty {database}` uses the database as it is, and `{pg} delete {database}` gives up");
        return State::failed(FAILURES[1], format!("{why}; it is tried again; {ways}"));
    } else if why.contains("extension \"") {
        format!("; hint: `{pg} update {database} --extension NAME` makes an extension")
    } else {
        String::new()
    };
    if let Some(fallback) = fallback(pass, order, why) {
        // A status has room for only so much.
        let why = printable::line(why, 500);
        return State::failed(FAILURES[0], format!("{why}{hint}; it is tried again; {fallback}"));
    }
    let give_up = format!("to give up, run `{pg} delete {database}`");
    State::failed(FAILURES[0], format!("{why}{hint}; it is tried again, and {WITHOUT}; {give_up}"))
}

/// The state of a database that waits for its recovery, and what to write after its status.
pub(super) fn keep(
    pass: &mut Pass<'_>,
    (database, status): (&Postgres, &mut PostgresStatus),
    recovery: &Recovery,
    jobs: &Jobs,
    server: State,
) -> (State, Vec<Write>) {
    let restoring = |how: &str| {
        State::new(Phase::Restoring, "Restoring", format!("it is filled from a backup of {:?}: {how}", recovery.from))
    };
    let source = jobs.source.as_ref().filter(|_| data::claimed(database).is_some());
    let order = match source {
        None => order(recovery, pass.name),
        Some(Ok(source)) => Ok(Order { scrub: Some(source.scrub()), ..Order::default() }),
        Some(Err(why)) => {
            pass.again(SOURCE_POLL);
            let way = format!("`bko-install app pg accept-empty {}` does without", pass.name);
            return (State::failed("NoCopy", format!("{why}; {way}")), jobs.clear(pass.metadata, &[]));
        }
    };
    let order = match order {
        Err(why) => return (State::failed("InvalidSpec", why), Vec::new()),
        Ok(_) if pass.config.backup.url.is_empty() => {
            return (State::failed("NoPlace", format!("{NO_PLACE}; {WITHOUT}")), Vec::new());
        }
        Ok(order) => order,
    };
    if server.phase != Phase::Ready {
        let waiting = restoring(&format!("{NO_SERVER}: {}", server.message));
        return (if server.phase == Phase::Failed { server } else { waiting }, Vec::new());
    } else if !jobs::keep_seed(pass) {
        return (restoring("its Job is being made"), Vec::new());
    }
    // SQL that was replaced may have left too much.
    if jobs.order(pass.metadata).is_some_and(|old| old.scrub != order.scrub) {
        return (restoring("it is tried again"), jobs.clear(pass.metadata, &[]));
    }
    let mut task = task(pass, (database, status), &recovery.from, order.clone());
    if let Some(Ok(source)) = source {
        task = task.and_then(|task| task.scrubbing(source, pass.config));
        pass.again(SOURCE_POLL);
    }
    match task.map_or_else(|why| jobs::failed(&why), |task| jobs.run(pass, &task, true)) {
        Outcome::Running(how) => (restoring(&how), Vec::new()),
        Outcome::Failed(problem) => {
            let made = jobs.of(pass.metadata).find_map(|job| job.metadata.creation_timestamp.as_ref());
            // A new server may have what was missing, such as an extension.
            let mut servers = pass.project.pods.iter().filter_map(|pod| pod.metadata.creation_timestamp.as_ref());
            let asked = |order: &Order| (order.name.clone(), order.not_after, order.skips_errors);
            let is_outdated = jobs.order(pass.metadata).is_some_and(|old| asked(&old) != asked(&order));
            if is_outdated || made.is_some_and(|made| servers.any(|server| server.0 > made.0)) {
                return (restoring("it is tried again"), jobs.clear(pass.metadata, &[]));
            }
            let is_due = made.is_some_and(|made| pass.now.duration_since(made.0) > PAUSE)
                && jobs.failed_at(pass.metadata, pass.now).is_none_or(|at| pass.now.duration_since(at) > SHOWN);
            // The Job has the only copy of the reason until the status shows it.
            let ready = condition::find(&status.addon.conditions, bko_apps_core::api::READY);
            let is_shown = ready.is_some_and(|ready| FAILURES.contains(&ready.reason.as_str()));
            let after = if is_due && is_shown { jobs.clear(pass.metadata, &[]) } else { Vec::new() };
            (failure(pass, &order, &problem.line()), after)
        }
        Outcome::Good(report) => {
            let (name, from) = (&report.name, &recovery.from);
            let origin = match report.instant {
                Some(instant) => format!("the log of {from:?} at {instant}"),
                None if order.scrub.is_some() => format!("the backup {name} of {from:?}, scrubbed"),
                None => format!("the backup {name} of {from:?}"),
            };
            let message = format!("it began from {origin}: {}", report.proof.contents());
            let is_warning = report.warning.is_some();
            let message = match report.warning {
                Some(nothing_restored) if name.is_empty() => nothing_restored,
                Some(warning) => format!("{message}{}{warning}", dump::WARNING),
                None => message,
            };
            condition::set(
                &mut status.addon.conditions,
                condition::new(RESTORED, true, RESTORED, &message, None, pass.now),
            );
            let event = Write::Event { is_warning, reason: RESTORED.into(), message };
            (server, [vec![event], jobs.clear(pass.metadata, &[])].concat())
        }
    }
}
