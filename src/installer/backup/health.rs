//! What `cluster check`, `cluster status` and `cluster init` say of backups.

use bko_base::clock::Clock;
use bko_base::printable;
use bko_core::manifest::Rendered;
use bko_core::preflight::{Check, CheckStatus, Finding};
use bko_core::profile::Values;
use bko_engine::cli::platform::{Health, NextSteps};
use bko_engine::cluster::Cluster;
use futures::future::LocalBoxFuture;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::note::JOURNAL;
use crate::outcome::{Attempt, Status, status_and_warning};
use crate::own_key;

const BACKUP: Check = Check::new(410, "backup");

/// A night, and time for the next backup to end.
const OLD: SignedDuration = SignedDuration::from_hours(26);

/// Checks the backups of an installation that has a place for them.
#[expect(clippy::disallowed_methods, reason = "the age of a backup is measured here")]
pub fn health<'a>(cluster: &'a Cluster, rendered: &'a Rendered) -> Health<'a> {
    Box::pin(async move {
        let (client, namespace) = (cluster.client(), &rendered.operator_namespace);
        let mut of_location = None;
        let seen = async {
            let (status, warning) = status_and_warning(&client, namespace).await?;
            of_location = warning.map(|warning| BACKUP.warn(warning.message, warning.hint));
            anyhow::Ok((status, JOURNAL.read::<Value>(&client, namespace).await?))
        };
        let seen = seen.await;
        let is_drill = matches!(crate::ownership::published(&client).await, Ok(Some(writer)) if writer.drill);
        let lacks_file = match &seen {
            Ok((status, None)) if !is_drill => own_key::lacks_recovery_file(&client, rendered, &status.url).await,
            _ => false,
        };
        let of_key = lacks_file.then(|| {
            BACKUP.warn(
                "no recovery file is recorded for the present key and location; a download in the dashboard is not recorded",
                "no backup can be restored without that file: `bko-install cluster recovery-file` writes and records it",
            )
        });
        let verdict = match seen {
            Ok((_, None)) if is_drill => BACKUP.warn(
                "this installation is a restore drill, which only reads the backup location",
                "delete the cluster when you have checked it",
            ),
            Ok((_, Some(_))) => BACKUP.fail(
                "a restore has not finished, so controllers may be paused and no backups are taken",
                "run `bko-install cluster restore` again, or abandon the restore with --abandon",
            ),
            Ok((status, None)) => judge(&status, Timestamp::now()),
            Err(error) => BACKUP.warn(format!("backups were not checked: {error:#}"), "run the check again"),
        };
        Ok([verdict].into_iter().chain(of_location).chain(of_key).collect())
    })
}

/// What `cluster status` says while backups are failing or overdue.
pub fn trouble<'a>(cluster: &'a Cluster, rendered: &'a Rendered) -> LocalBoxFuture<'a, Option<String>> {
    Box::pin(async move {
        match status_and_warning(&cluster.client(), &rendered.operator_namespace).await {
            Ok((status, _)) => failure_notice(&status, Clock::default().now()),
            Err(error) => Some(format!("backups were not checked: {error:#}")),
        }
    })
}

fn failure_notice(status: &Status, now: Timestamp) -> Option<String> {
    let finding = judge(status, now);
    (finding.verdict == CheckStatus::Fail).then(|| {
        format!(
            "backups are failing, so the loss of this server may not be covered: {}; see `bko-install cluster check`",
            printable::line(&finding.message, 2000)
        )
    })
}

/// What `cluster init` says at its end while nobody has the key of the backups.
pub fn next_steps<'a>(
    cluster: &'a Cluster,
    rendered: &'a Rendered,
    values: &'a Values,
) -> LocalBoxFuture<'a, NextSteps> {
    Box::pin(async move {
        let location = values.get("backup.url").and_then(Value::as_str).unwrap_or_default();
        let lacks_file = own_key::lacks_recovery_file(&cluster.client(), rendered, location).await;
        let lines = Vec::from_iter(lacks_file.then(|| ("key", own_key::REMINDER.to_owned())));
        NextSteps { lines, ..NextSteps::default() }
    })
}

/// Warns of an installation without a place for backups. It is the check of a family whose data is nowhere else.
pub fn absence<'a>(_: &'a Cluster, rendered: &'a Rendered) -> Health<'a> {
    let warning = || {
        BACKUP
            .warn("backups are not configured", "run `bko-install cluster backup-location`; see docs/operate/backup.md")
    };
    Box::pin(async move { Ok(Vec::from_iter((!rendered.families.contains("backup")).then(warning))) })
}

fn judge(status: &Status, now: Timestamp) -> Finding {
    let again = "`bko-install cluster backup` takes a backup now, and shows what is wrong";
    let hours = |since: Timestamp| now.duration_since(since).as_hours();
    match (&status.outcome.last, status.outcome.last_success) {
        (Some(Attempt { started, error: Some(error), .. }), _) => {
            BACKUP.fail(format!("the backup of {started:.0} failed: {error}"), again)
        }
        _ if status.changes.error.is_some() => BACKUP.fail(
            status.changes.error.clone().unwrap_or_default(),
            "the Deployment bko-backup-changes retries every minute, and logs each attempt",
        ),
        (_, None) => BACKUP.warn(format!("there is no backup of this installation in {} yet", status.url), again),
        (_, Some(last)) if status.overdue(now).is_some() => {
            BACKUP.fail(format!("a backup is overdue: the last successful one is {} hours old", hours(last)), again)
        }
        (_, Some(last)) if now.duration_since(last) > OLD => {
            BACKUP.warn(format!("the last successful backup is {} hours old", hours(last)), again)
        }
        (_, Some(last)) if !status.outcome.missed.is_empty() => BACKUP.warn(
            format!("the backup of {last:.0} is missing {}", status.outcome.missed.join("; ")),
            "fix the cause, and take another backup with `bko-install cluster backup`",
        ),
        (_, Some(last)) => BACKUP.ok(format!("the backup of {last:.0} was read back from {}", status.url)),
    }
}

#[cfg(test)]
mod tests {
    use bko_core::preflight::CheckStatus::{Fail, Ok, Warn};

    use super::*;
    use crate::outcome::Outcome;

    #[test]
    fn only_a_recent_backup_that_did_not_fail_is_good() {
        let hour = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        for (success, error, verdict, said) in [
            (None, None, Warn, "no backup"),
            (Some(99), None, Ok, "read back"),
            (Some(70), None, Warn, "30 hours old"),
            (Some(99), Some("no such bucket"), Fail, "no such bucket"),
        ] {
            let last = Some(Attempt { started: hour(99), finished: None, error: error.map(str::to_owned) });
            let outcome = Outcome { last, last_success: success.map(hour), ..Outcome::default() };
            let finding = judge(&Status { outcome, ..Status::default() }, hour(100));
            assert!(finding.verdict == verdict && finding.message.contains(said), "{finding:?}");
        }
    }

    #[test]
    fn an_old_backup_fails_only_when_its_schedule_has_asked_for_the_next() {
        let hour = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        for (schedule, now, verdict) in
            [("0 3 * * *", 39, Warn), ("0 3 * * *", 40, Fail), ("0 3 1 * *", 400, Warn), ("", 4000, Warn)]
        {
            let outcome = Outcome { last_success: Some(hour(3)), ..Outcome::default() };
            let finding = judge(&Status { schedule: schedule.into(), outcome, ..Status::default() }, hour(now));
            assert_eq!(finding.verdict, verdict, "{schedule:?} at {now}");
        }
    }

    #[test]
    fn what_an_archive_should_hold_and_lacks_is_named() {
        let judged = |missed: &[&str]| {
            let (now, not_held) = (Timestamp::UNIX_EPOCH, vec!["the images".to_owned()]);
            let missed = missed.iter().map(|what| (*what).to_owned()).collect();
            let outcome = Outcome { last_success: Some(now), not_held, missed, ..Outcome::default() };
            judge(&Status { outcome, ..Status::default() }, now)
        };
        let finding = judged(&["the history", "a dump"]);
        assert!(finding.verdict == Warn && finding.message.ends_with("is missing the history; a dump"), "{finding:?}");
        assert_eq!(judged(&[]).verdict, Ok);
    }

    #[test]
    fn the_status_says_when_archives_or_saves_fail() {
        let (now, error) = (Timestamp::UNIX_EPOCH, Some("no such bucket".to_owned()));
        let good = Status { outcome: Outcome { last_success: Some(now), ..Outcome::default() }, ..Status::default() };
        assert_eq!([failure_notice(&good, now), failure_notice(&Status::default(), now)], [None, None]);
        let (mut archive, mut save) = (good.clone(), good);
        archive.outcome.last = Some(Attempt { started: now, finished: Some(now), error: error.clone() });
        save.changes.error = error;
        for status in [archive, save] {
            let notice = failure_notice(&status, now).unwrap();
            assert!(notice.contains("may not be covered") && notice.contains("no such bucket"), "{notice}");
        }
    }
}
