//! Chooses a backup, and serves it to the pod of the project or loads it into a bucket.

use anyhow::{anyhow, bail, ensure};
use bko_apps_data_core::job_failure::{Failure, Reason};
use bko_apps_data_core::restic::job::{KEY, NO_BACKUP, Order, Report};
use bko_apps_data_core::restic::{About, Kind, SUFFIX};
use bko_backup::{Backup, Place, State};

use super::bucket::Bucket;
use super::job::{Job, MARKER, encode, partly_restored};
use super::objects;
use super::rclone::Rclone;
use crate::fetch::seems_emptied;
use crate::job::Hashed;

const KEPT: &str = "data already exists, and was left unchanged";

/// The warning of its report says how it differs from the newest proved backup, or from the newest one.
type Chosen = (About, Report);

pub(super) fn serve(job: &Job<'_>) -> anyhow::Result<Report> {
    if job.order.empties {
        let done = Rclone::new(job, job.first_repository()?, None)?.serve(Ok(None), None)?;
        return Ok(if done.is_kept { kept() } else { Report::default() });
    }
    let place = job.place()?;
    let chosen = match find(job, &place) {
        Err(error) if !job.order.keeps_data => return Err(error),
        chosen => chosen,
    };
    let task = chosen.as_ref().map(|(about, _)| Some(about.clone())).map_err(encode);
    let repository = match &chosen {
        Ok((about, _)) => about.repository.clone(),
        Err(_) => job.first_repository()?,
    };
    let done = Rclone::new(job, repository, None)?.serve(task, None)?;
    if done.is_kept {
        return Ok(kept());
    }
    let (_, report) = chosen?;
    let warning = report.warning.into_iter().chain(done.remark).reduce(|first, next| format!("{first}; {next}"));
    Ok(Report { warning, ..report })
}

pub(super) fn load(job: &Job<'_>) -> anyhow::Result<Report> {
    let bucket = Bucket::of(job)?;
    let marker = bucket.get(MARKER)?.map(std::io::read_to_string).transpose()?;
    let has_data = bucket.keys().next().transpose()?.is_some();
    if !job.may_fill(marker.as_deref().map(str::as_bytes), has_data)? {
        return Ok(kept());
    }
    let clear = || bucket.keys().try_for_each(|key| bucket.delete(&key?));
    if job.order.empties {
        return clear().and_then(|()| bucket.delete(MARKER)).map(|()| Report::default());
    }
    let found = find(job, &job.place()?);
    let (About { saved, repository, .. }, report) = if has_data { found.map_err(partly_restored)? } else { found? };
    bucket.put(MARKER, &[], job.order.restore.len() as u64, &mut job.order.restore.as_bytes())?;
    clear()?;
    let rclone = Rclone::new(job, repository, None)?;
    rclone.restic(rclone.url(&rclone.repository), "load")?.dump(&saved.snapshot, Kind::Bucket.entry(), |tar| {
        let mut tar = Hashed::new(tar);
        objects::unpack(&mut tar, |object, size, body| bucket.put(&object.key, &object.headers, size, body))?;
        tar.expect_all_of(&saved)
    })?;
    let count = bucket.keys().try_fold(0, |count, key| key.map(|_| count + 1))?;
    ensure!(saved.contents.count == count, "the backup has {} objects, and the bucket {count}", saved.contents.count);
    bucket.delete(MARKER)?;
    Ok(report)
}

fn kept() -> Report {
    Report { warning: Some(KEPT.into()), ..Report::default() }
}

fn find(job: &Job<'_>, place: &Place) -> anyhow::Result<Chosen> {
    let (about, report) = choose(&job.wait(place.backups())?, &job.order)?;
    let (is_opened, name) = (about.is_opened_by(&job.secret(KEY)?), &report.name);
    ensure!(is_opened, "the project's key cannot decrypt the backup {name}; use the private key of backup.recipients");
    Ok((about, report))
}

fn short(backup: &Backup) -> &str {
    backup.name.strip_suffix(SUFFIX).unwrap_or(&backup.name)
}

fn is_proved(backup: &Backup) -> Option<bool> {
    Some(About::parse(&backup.record()?.about).ok()?.proved)
}

/// `backups` has the newest first. One that is unusable or unproved is never passed over in silence.
fn choose(backups: &[Backup], order: &Order) -> anyhow::Result<Chosen> {
    let ended = || backups.iter().filter(|backup| backup.state != State::Unfinished);
    let none = format!("{NO_BACKUP} of a {} of that name in this project", order.kind.word());
    ensure!(ended().next().is_some(), Failure::new(Reason::NoBackup, none));
    let proved = Vec::from_iter(backups.iter().filter(|backup| is_proved(backup) == Some(true)).map(short).take(10));
    let hint = match proved.is_empty() {
        true => "no backup is verified".to_owned(),
        false => format!("the newest verified backups are {}", proved.join(", ")),
    };
    let mut fitting = ended().filter(|backup| match &order.name {
        Some(name) => short(backup) == name,
        None => order.not_after.is_none_or(|latest| backup.created <= latest),
    });
    let newest = fitting
        .next()
        .ok_or_else(|| Failure::other("no backup has that name, or is from that time or earlier").hint(&hint))?;
    let name = short(newest);
    // Under its own name the data goes back to its app, which must not start on older data unasked.
    let older = fitting.find(|backup| is_proved(backup) != Some(false)).filter(|_| !order.keeps_data);
    let (backup, warning) = match (is_proved(newest), older) {
        (Some(false), Some(older)) => {
            (older, Some(format!("the backup {name} is newer, but not verified; `--backup {name}` restores that one")))
        }
        (Some(false), None) => (newest, Some("that backup was not verified, and may be incomplete".into())),
        _ => (newest, None),
    };
    let name = short(backup).to_owned();
    let Some(record) = backup.record() else {
        bail!(Failure::other(format!("the backup {name} is {}", backup.state.word())).hint(hint).of_backup(&name))
    };
    let about = About::parse(&record.about).map_err(|why| anyhow!("the backup {name} cannot be used: {why}"))?;
    let (contents, unproved) = (about.saved.contents, warning.clone().filter(|_| !about.proved));
    let emptied = order.name.is_none().then(|| fuller(backups, backup, contents.count, order.kind));
    let warning = warning.into_iter().chain(emptied.flatten()).reduce(|first, next| format!("{first}; {next}"));
    let report = Report { name, contents, added: about.added, warning, unproved, ..Report::default() };
    Ok((about, report))
}

/// For a backup with `count` files or keys that seems to be of an emptied store: the newest one from before.
fn fuller(backups: &[Backup], chosen: &Backup, count: u64, kind: Kind) -> Option<String> {
    backups.iter().filter(|backup| backup.created < chosen.created).find_map(|backup| {
        let (name, contents) = (short(backup), About::parse(&backup.record()?.about).ok()?.saved.contents);
        seems_emptied(count, contents.count).then(|| {
            let (own, described) = (if count == 0 { "is empty" } else { "has little" }, contents.describe(kind));
            format!("that backup {own}, but the older backup {name} has {described}; `--backup {name}` restores it")
        })
    })
}

#[cfg(test)]
mod tests {
    use bko_apps_data_core::restic::Saved;
    use bko_backup::{Hasher, Record};
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;

    fn backup(second: i64, proved: bool) -> Backup {
        let (name, created) = (format!("{second}{SUFFIX}"), Timestamp::from_second(second).unwrap());
        let saved = Saved { snapshot: "a".repeat(64), ..Saved::default() };
        let (about, digest) = (json!(About { saved, proved, ..About::default() }), Hasher::default().digest());
        let record = Record { format: 1, name: name.clone(), created, verified: created, digest, about };
        Backup { name, created, size: Some(0), state: State::Good(record) }
    }

    #[test]
    fn an_empty_backup_names_the_newest_older_one_with_data() {
        let mut all = [backup(4, true), backup(3, true), backup(2, true)];
        if let State::Good(record) = &mut all[2].state {
            record.about["contents"] = json!({"count": 7, "bytes": 9});
        }
        let warning = |order: Order| choose(&all, &order).unwrap().1.warning;
        let want = "that backup is empty, but the older backup 2 has 7 files with 9 bytes; `--backup 2` restores it";
        assert_eq!(warning(Order { keeps_data: true, ..Order::default() }).unwrap(), want);
        assert_eq!(warning(Order { name: Some("4".into()), ..Order::default() }), None);
        if let State::Good(record) = &mut all[0].state {
            record.about["contents"] = json!({"count": 1, "bytes": 1});
        }
        let warning = choose(&all, &Order::default()).unwrap().1.warning;
        assert_eq!(warning, Some(want.replace("is empty", "has little")));
    }

    #[test]
    fn no_backup_is_passed_over_in_silence() {
        let unfinished = Backup { state: State::Unfinished, ..backup(5, true) };
        let all = [unfinished, backup(4, false), backup(3, true), Backup { state: State::Damaged, ..backup(2, true) }];
        let chosen = |backups: &[Backup], order: Order| match choose(backups, &order) {
            Ok((_, report)) => format!("{} {}", report.name, report.warning.unwrap_or_default()),
            Err(error) => error.to_string(),
        };
        let until = |second| Order { not_after: Timestamp::from_second(second).ok(), ..Order::default() };
        assert!(chosen(&all, until(9)).starts_with("3 the backup 4 is newer, but not verified"));
        assert!(chosen(&all, Order { keeps_data: true, ..until(9) }).starts_with("4 that backup was not verified"));
        assert!(chosen(&all, Order { name: Some("4".into()), ..until(9) }).starts_with("4 that backup"));
        assert_eq!(chosen(&all, until(3)), "3 ");
        assert_eq!(chosen(&all, until(2)), "the backup 2 is damaged; hint: the newest verified backups are 3");
        assert!(chosen(&all, until(1)).starts_with("no backup has that name, or is from that time or earlier"));
        let missing = choose(&all[..1], &until(9)).unwrap_err();
        assert_eq!(Failure::decode(&encode(&missing)).reason, Reason::NoBackup);
        assert_eq!(partly_restored(missing).reason, Reason::Other);
    }
}
