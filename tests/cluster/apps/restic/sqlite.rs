//! Backups of volumes with SQLite databases that are in use, crashed, unusual or damaged.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_data_core::restic::Kind;
use bko_testkit::s3::S3;
use bko_testkit::tcp_proxy::Moment;
use bko_testkit::{ADDRESS, Cluster};

use super::job;
use super::{NAME, NOBODY, by_the_manual, fails};
use bko_testkit::apps::ledger::{self, Writer};
use bko_testkit::apps::restic_job::{Job, shell};

/// A job that has its volume read-only, as the pod does, and the folder where the app has it.
async fn volume(cluster: &Cluster, name: &str) -> Result<(S3, Job, PathBuf)> {
    let s3 = S3::start(cluster.tools(), ADDRESS).await?;
    let job = job(cluster, &s3, Kind::Volume, name).await?;
    shell(&job.root, "mkdir app; mount --bind app data; mount -o remount,bind,ro data").await?;
    let app = job.root.join("app");
    Ok((s3, job, app))
}

async fn is_proved(job: &mut Job, name: &str) -> Result<()> {
    let report = job.back_up(name).await?;
    ensure!(report.unproved.is_none(), "{report:?}");
    Ok(())
}

/// Restores the newest proved backup, and returns its folder.
async fn restored(job: &Job, claim: &str) -> Result<PathBuf> {
    let copy = job.beside(claim, job.user).await?;
    copy.restore().await?;
    Ok(copy.root.join("data"))
}

pub(super) async fn databases_under_writes_come_back_whole(cluster: Arc<Cluster>) -> Result<()> {
    under_writes(&cluster, "sqlite-live", 2, "5000").await
}

pub(super) async fn twenty_backups_under_writes_pass_the_integrity_check(cluster: Arc<Cluster>) -> Result<()> {
    under_writes(&cluster, "sqlite-twenty", 20, "60000").await
}

async fn under_writes(cluster: &Cluster, name: &str, backups: u32, rows: &str) -> Result<()> {
    let (_s3, mut job, app) = volume(cluster, name).await?;
    let databases = [("wal.db", "wal", &[][..]), ("rollback", "delete", &[]), ("per-request", "wal", &["reconnect"])];
    let mut writers = Vec::new();
    for (file, mode, options) in databases {
        ledger::run("create", &app.join(file), &[mode, rows]).await?;
        shell(&app, &format!("chown 70:71 {file}; chmod 640 {file}")).await?;
        writers.push(Writer::start(&app.join(file), options).await?);
    }
    for day in 1..=backups {
        let mut committed = Vec::new();
        for (file, ..) in databases {
            committed.push((file, ledger::commits(&app.join(file)).await?));
        }
        is_proved(&mut job, &format!("202603{day:02}-020000")).await?;
        let data = restored(&job, &format!("copy-{day}")).await?;
        for (file, before) in committed {
            let found = ledger::check(&data.join(file)).await?;
            ensure!(found >= before, "backup {day} of {file} has {found} of {before} commits");
            ensure!(ledger::commits(&app.join(file)).await? > before, "nothing has written to {file}");
        }
        let owners = shell(&data, "stat -c '%u:%g %a' *; rm *").await?;
        ensure!(owners == "70:71 640\n".repeat(databases.len()), "{owners}");
    }
    futures::future::try_join_all(writers.into_iter().map(Writer::stop)).await.map(drop)
}

pub(super) async fn crashed_locked_and_unusual_databases_are_restored_and_fetched(cluster: Arc<Cluster>) -> Result<()> {
    let (s3, mut job, app) = volume(&cluster, "sqlite-odd").await?;
    job.user = NOBODY;
    shell(&app, "mkdir in; echo plain > in/notes-wal; ln -s crashed in/link").await?;
    let odd = OsStr::from_bytes(b"in/\xe4 [a]*?%41#\nb");
    let crashed = [(OsStr::new("in/crashed"), "wal"), (OsStr::new("no-shm"), "wal"), (odd, "delete")];
    for (file, mode) in crashed {
        ledger::run("create", &app.join(file), &[mode, "2000"]).await?;
        ledger::run("crash", &app.join(file), &[]).await?;
    }
    for (file, mode) in [("extended", "wal"), ("locked.wal", "wal"), ("locked", "delete")] {
        ledger::run("create", &app.join(file), &[mode, "200"]).await?;
    }
    ledger::run("extend", &app.join("extended"), &[]).await?;
    let exclusive = ["locking_mode = EXCLUSIVE"];
    let first = Writer::start(&app.join("locked.wal"), &exclusive).await?;
    let second = Writer::start(&app.join("locked"), &exclusive).await?;
    let modes = format!("chown -hR {NOBODY}:{NOBODY} .; chmod 400 in/crashed; chmod 500 in");
    shell(&app, &format!("rm no-shm-shm; ln in/crashed hard; {modes}")).await?;
    is_proved(&mut job, NAME).await?;
    tokio::try_join!(first.stop(), second.stop())?;

    let data = restored(&job, "copy").await?;
    let metadata = "stat -c '%n %u:%g %a %h %y' in in/crashed extended";
    let (before, after) = (shell(&app, metadata).await?, shell(&data, metadata).await?);
    ensure!(before == after, "want:\n{before}\nfound:\n{after}");

    let _server = job.trusted("serve").await?;
    for (path, file) in [("./in//crashed", "one"), ("in/", "in.tar"), (".", "all.tar")] {
        std::fs::write(job.root.join(file), job.project(&["cat", "--path", path])?.end().await?)?;
    }
    fails(job.project(&["cat", "--path=in/crashed-wal"])?.end().await, &["fetch only the database"])?;
    shell(&job.root, "mkdir all; tar -xf all.tar -C all; tar -xf in.tar; diff -r in all/in; cmp one in/crashed")
        .await?;
    ensure!(shell(&job.root, "stat -c '%u %a' in/crashed").await? == "65534 400\n");

    let stock = by_the_manual(&job, &s3, "restic restore").await?.join("restored");
    for folder in [data, job.root.join("all"), stock] {
        shell(&folder, &format!("cmp extended {app:?}/extended; grep plain in/notes-wal; test -L in/link")).await?;
        for file in crashed.map(|(file, _)| file).into_iter().chain([OsStr::new("hard")]) {
            ensure!(ledger::check(&folder.join(file)).await? == 1, "{file:?} in {folder:?} lacks its commit");
        }
        for file in ["locked.wal", "locked"] {
            ensure!(ledger::check(&folder.join(file)).await? > 0, "{file} in {folder:?} lacks its commits");
        }
    }
    Ok(())
}

pub(super) async fn a_damaged_database_is_not_proved_and_expires_nothing(cluster: Arc<Cluster>) -> Result<()> {
    let (s3, mut job, app) = volume(&cluster, "sqlite-damaged").await?;
    job.order.retention_hours = Some(0);
    for file in ["a.db", "extended"] {
        ledger::run("create", &app.join(file), &["wal", "2000"]).await?;
    }
    ledger::run("extend", &app.join("extended"), &[]).await?;
    for day in 1..=3 {
        is_proved(&mut job, &format!("2026030{day}-020000")).await?;
    }
    shell(&app, "for file in *; do dd if=/dev/zero of=$file bs=4096 seek=20 count=1 conv=notrunc; done").await?;
    let report = job.back_up("20260304-020000").await?;
    let why = report.unproved.context("it is proved")?;
    ensure!(why.contains("\"a.db\" fails its integrity check") && why.contains("(1 more"), "{why}");
    ensure!(report.expired.is_empty(), "{:?}", report.expired);
    ledger::check(&restored(&job, "copy").await?.join("a.db")).await?;

    // These arrive after the search for databases, while restic takes its lock.
    shell(&app, "mv a.db extended ..").await?;
    let lock = s3.trap("PUT", "/locks/", Moment::BeforeSend);
    let arrive = async {
        let held = lock.await?;
        shell(&app, "cp ../a.db late.db; cp ../copy/data/a.db good.db").await?;
        held.resume();
        anyhow::Ok(())
    };
    let (report, ()) = tokio::try_join!(job.back_up("20260305-020000"), arrive)?;
    let why = report.unproved.context("it is proved")?;
    ensure!(why.contains("\"late.db\" appeared during the backup") && !why.contains("more"), "{why}");

    shell(&app, "rm late.db").await?;
    let report = job.back_up("20260306-020000").await?;
    ensure!(report.unproved.is_none() && report.expired == [NAME], "{report:?}");
    Ok(())
}

pub(super) async fn without_disk_space_only_an_idle_database_is_proved(cluster: Arc<Cluster>) -> Result<()> {
    let (_s3, mut job, app) = volume(&cluster, "sqlite-large").await?;
    shell(&job.root, "mount -t tmpfs -o size=20m,mode=755 none pods").await?;
    let file = app.join("large.db");
    ledger::run("create", &file, &["wal", "60000"]).await?;
    let writer = Writer::start(&file, &[]).await?;
    let why = job.back_up(NAME).await?.unproved.context("it is proved")?;
    ensure!(why.contains("\"large.db\" is in use") && why.contains("free disk space"), "{why}");

    writer.stop().await?;
    is_proved(&mut job, "20260302-020000").await?;
    let copy = restored(&job, "copy").await?.join("large.db");
    ensure!(ledger::commits(&copy).await? == ledger::commits(&file).await?, "commits are lost");
    ledger::check(&copy).await.map(drop)
}
