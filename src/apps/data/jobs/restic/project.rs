//! The steps in a pod of the project. They have the claim, and reach one repository through the other Job.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, bail, ensure};
use bko_apps_core::data_loss;
use bko_apps_data_core::job_failure::{Failure, Reason};
use bko_apps_data_core::restic::job::PASSWORD;
use bko_apps_data_core::restic::{About, Kind, Owner, Saved};
use bko_base::printable;
use bko_runtime::http_client::{self, Proxy};
use bko_runtime::s3::cause;
use reqwest::{Client, Method};
use rustix::process::{getegid, geteuid, getgroups};

use super::job::{Done, Job, MARKER, OUTCOME, Outcome, TASK, Task, encode, partly_restored};
use super::program::{Restic, USER};
use super::sqlite::restore::Copies;
use super::sqlite::save::Databases;
use super::{databases, objects, repository};
use crate::job::Hashed;
use crate::space::{self, Priority};

/// The other Job may have to wait for the place, or to make the repository.
const PATIENCE: Duration = Duration::from_secs(300);
/// What a claim may have at its top without having data. The first belongs to the file system.
const NO_DATA: [&str; 3] = ["lost+found", MARKER, data_loss::MARKER];
/// A server with a log of its own ignores `dump.rdb`. It takes a file of this name, in that format, as its log's base.
const LOG: &str = "appendonly.aof";
/// The extended attributes that a restore sets. Others, such as SELinux's labels, belong to the host, and restic fails
/// when it may not set or remove one.
const ATTRIBUTES: [&str; 2] = ["--include-xattr=user.*", "--include-xattr=system.posix_acl_*"];

/// As the task has it.
type Backup = Result<Option<About>, String>;

struct Link<'a> {
    job: &'a Job<'a>,
    client: Client,
    token: String,
}

impl<'a> Link<'a> {
    fn open(job: &'a Job<'a>) -> anyhow::Result<(Self, Restic, Backup)> {
        let client = http_client::builder(http_client::tls::config(&[])?, Proxy::Never);
        let client = client.connect_timeout(Duration::from_secs(2)).timeout(Duration::from_secs(30)).build()?;
        let link = Self { job, client, token: job.token()? };
        let Task { backup, patience, password } =
            bko_base::json::from_slice(&link.ask(Method::GET, TASK, &[], PATIENCE)?)?;
        let first_password = job.secret(PASSWORD)?;
        let password = match password {
            Some(masked) => repository::mask(&masked, &first_password, &link.token)?,
            None => first_password,
        };
        let env = [("RESTIC_REST_USERNAME", USER), ("RESTIC_REST_PASSWORD", link.token.as_str())];
        let restic = Restic {
            repository: format!("rest:http://{}/repository/", job.order.address),
            password,
            env: env.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            patience,
            folder: job.scratch.join("project"),
        };
        Ok((link, restic, backup))
    }

    fn ask(&self, method: Method, path: &str, body: &[u8], patience: Duration) -> anyhow::Result<Vec<u8>> {
        let (address, begun) = (&self.job.order.address, Instant::now());
        loop {
            let request = self.client.request(method.clone(), format!("http://{address}/{path}"));
            let request = request.basic_auth(USER, Some(&self.token)).body(body.to_vec());
            match self.job.wait(async { request.send().await?.error_for_status()?.bytes().await }) {
                Ok(answer) => return Ok(answer.into()),
                Err(error) if error.is_status() || error.is_builder() || begun.elapsed() > patience => {
                    bail!("cannot reach the Job in the namespace of backups at {address}: {}", cause(error))
                }
                Err(_) => std::thread::sleep(Duration::from_millis(100)),
            }
        }
    }

    /// Says what has come of the task, and fails if that has.
    fn tell(&self, done: anyhow::Result<Done>) -> anyhow::Result<()> {
        let outcome: Outcome = done.map_err(|error| encode(&error));
        let told = self.ask(Method::POST, OUTCOME, &serde_json::to_vec(&outcome)?, Duration::from_secs(20));
        outcome.map_err(|why| Failure::decode(&why))?;
        told.map(drop)
    }
}

pub(super) fn save(job: &Job<'_>) -> anyhow::Result<()> {
    let (link, restic, parent) = Link::open(job)?;
    link.tell(snapshot(job, &restic, parent.ok().flatten()))
}

/// A database whose files have not changed for so long is read without stopping its processes.
const IDLE_DATABASE: Duration = Duration::from_hours(1);

fn snapshot(job: &Job<'_>, restic: &Restic, parent: Option<About>) -> anyhow::Result<Done> {
    let data = job.root.join(Kind::Volume.entry());
    let top = fs::metadata(&data).context("cannot read the volume")?;
    let quiet_since = SystemTime::now() - IDLE_DATABASE;
    let refuse_running_database = || match job.order.is_live.then(|| databases::find(&data, quiet_since)).flatten() {
        Some(found) => Err(Failure::new(Reason::RunningDatabase, format!("the volume has the files of {found}"))),
        None => Ok(()),
    };
    refuse_running_database()?;
    let excluded = NO_DATA.map(|name| format!("--exclude={}", data.join(name).display()));
    let parent = parent.map_or("--force".into(), |parent| format!("--parent={}", parent.saved.snapshot));
    let databases = Databases::copy(&data, job.scratch).context("cannot write to the Job's disk")?;
    let sqlite = databases.write_index().context("cannot write to the Job's disk")?;
    let mut arguments = Vec::from_iter(excluded.iter().chain([&parent]).map(String::as_str));
    arguments.extend(sqlite.as_ref().map(|copies| copies.folder.as_str()));
    let (mut saved, left_out) = restic.patiently(|| restic.save_folder(job.root, &arguments))?;
    // An idle database may have been written to while it was read.
    refuse_running_database()?;
    if let Some(copies) = &sqlite {
        saved.contents.count = saved.contents.count.saturating_sub(copies.contents.count);
        saved.contents.bytes = saved.contents.bytes.saturating_sub(copies.contents.bytes);
    }
    let reader = Owner { uid: geteuid().as_raw(), gid: getegid().as_raw() };
    let top = Some((Owner { uid: top.uid(), gid: top.gid() }, top.mode() & 0o7777));
    let remark = left_out.map(|files| {
        let message = format!("the backup is missing files that cannot be read: {}", printable::line(&files, 280));
        Failure::other(message).hint(format!("make those files readable by user {}", reader.uid))
    });
    let remark = remark.or_else(|| databases.verdict(restic, &saved.snapshot)).map(|failure| failure.to_string());
    Ok(Done { saved: Saved { reader: Some(reader), top, sqlite, ..saved }, remark, is_kept: false })
}

pub(super) fn fill(job: &Job<'_>) -> anyhow::Result<()> {
    let ((link, restic, backup), data) = (Link::open(job)?, job.root.join(Kind::Volume.entry()));
    let done = restore(job, &restic, backup, &data);
    let is_filled = done.as_ref().is_ok_and(|done| !done.is_kept);
    // Until the other Job knows, there may be another attempt.
    link.tell(done)?;
    if is_filled {
        fs::remove_file(data.join(MARKER))?;
        File::open(&data)?.sync_all()?;
    }
    Ok(())
}

fn restore(job: &Job<'_>, restic: &Restic, backup: Backup, data: &Path) -> anyhow::Result<Done> {
    let marker = match fs::read(data.join(MARKER)) {
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        marker => Some(marker.context("cannot read the volume claim")?),
    };
    let mut entries = fs::read_dir(data).context("cannot read the volume claim")?;
    let has_data = entries.any(|entry| !entry.is_ok_and(|entry| NO_DATA.iter().any(|name| entry.file_name() == *name)));
    if !job.may_fill(marker.as_deref(), has_data)? {
        return Ok(Done { is_kept: true, ..Done::default() });
    }
    let about = (!job.order.empties).then(|| chosen(backup)).transpose();
    let about = if has_data { about.map_err(partly_restored)? } else { about? };
    // A disk of its own may be as full as the original's.
    if let Some(about) = about.as_ref().filter(|_| job.order.is_trial)
        && fs::metadata(data)?.dev() == fs::metadata(job.scratch)?.dev()
    {
        space::check(data, Priority::Optional, 0, about.saved.contents.bytes)?;
    }
    if !has_data {
        let mut file = File::create(data.join(MARKER)).context("cannot write to the claim")?;
        file.write_all(job.order.restore.as_bytes())?;
        file.sync_all()?;
    }
    let remark = match (about, job.order.kind) {
        (None, _) => clear(data, &NO_DATA)
            .map(|()| None)
            .context("cannot delete the partial files of the failed restore from the volume")?,
        (Some(about), Kind::Volume) => restic.patiently(|| files(restic, &about.saved, data))?,
        (Some(about), Kind::Redis) => restic.patiently(|| keys(restic, &about.saved, data)).map(|()| None)?,
        (_, Kind::Bucket) => bail!("a bucket has no claim"),
    };
    // restic leaves that to the kernel, and the node may fail a moment after the restore counts as done.
    crate::location::sync_file_system(File::open(data)?).context("cannot write to the claim")?;
    Ok(Done { remark, ..Done::default() })
}

/// Deletes all in a folder but these names, and follows no link.
fn clear(folder: &Path, but: &[&str]) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        if but.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        if entry.file_type()?.is_dir() {
            // It may have got back a mode that forbids writing.
            fs::set_permissions(&path, Permissions::from_mode(0o700))?;
            clear(&path, &[])?;
            fs::remove_dir(path)?;
        } else {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn chosen(backup: Backup) -> anyhow::Result<About> {
    backup.map_err(|why| Failure::decode(&why))?.context("the other Job serves no backup")
}

/// Returns how the owners differ.
fn files(restic: &Restic, saved: &Saved, data: &Path) -> anyhow::Result<Option<String>> {
    let user = geteuid().as_raw();
    let excluded = NO_DATA.map(|name| format!("--exclude=/{name}"));
    let (source, target) = (format!("{}:/{}", saved.snapshot, Kind::Volume.entry()), data.display().to_string());
    let restore = ["restore", "--no-lock", &source, "--target", &target, "--sparse", "--delete"];
    restic.run(&[&restore[..], &excluded.each_ref().map(String::as_str), &ATTRIBUTES].concat())?;
    Copies::of(restic, saved)?.apply(data)?;
    if user != 0 {
        let groups = Vec::from_iter(getgroups()?.into_iter().chain([getegid()]).map(|group| group.as_raw()));
        let differs =
            format!("all files now belong to the user {user} and its groups, since only root can assign other owners");
        return Ok(restic.has_others(&saved.snapshot, user, &groups)?.then_some(differs));
    }
    if let Some((Owner { uid, gid }, mode)) = saved.top {
        std::os::unix::fs::chown(data, Some(uid), Some(gid)).context("cannot set the volume's owner")?;
        fs::set_permissions(data, Permissions::from_mode(mode)).context("cannot set the volume's mode")?;
    }
    Ok(None)
}

fn keys(restic: &Restic, saved: &Saved, data: &Path) -> anyhow::Result<()> {
    // A server that starts after a failure here finds no log, and not half of one.
    let draft = data.join(format!("{LOG}.draft"));
    let copied = restic.dump(&saved.snapshot, Kind::Redis.entry(), |file| {
        let mut file = Hashed::new(file);
        io::copy(&mut file, &mut File::create(&draft)?).context("cannot write to the claim")?;
        file.expect_all_of(saved)
    });
    copied.inspect_err(|_| drop(fs::remove_file(&draft)))?;
    Ok(fs::rename(draft, data.join(LOG))?)
}

/// Prints a file, a folder as a tar, or an object.
pub(super) fn cat(job: &Job<'_>, path: &str) -> anyhow::Result<()> {
    let (_, restic, backup) = Link::open(job)?;
    let (saved, kind, mut output) = (chosen(backup)?.saved, job.order.kind, io::stdout().lock());
    if kind == Kind::Volume {
        Copies::of(&restic, &saved)?.print(path, &mut output)?;
        return Ok(output.flush()?);
    }
    let mut print = |file: &mut dyn io::Read| io::copy(file, &mut output).and_then(|_| output.flush());
    restic.dump(&saved.snapshot, kind.entry(), |file| {
        if kind == Kind::Redis {
            return Ok(print(file)?);
        }
        let mut is_found = false;
        objects::unpack(file, |object, _, body| {
            is_found |= object.key == path;
            if object.key == path { Ok(print(body)?) } else { Ok(()) }
        })?;
        ensure!(is_found, "the backup has no object {:?}", printable::line(path, 200));
        Ok(())
    })
}
