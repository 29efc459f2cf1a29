//! The steps that back up and restore volumes, buckets and key-value stores, against real servers.

mod faults;
mod recipients;
mod sqlite;
mod streams;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bko_apps_data_core::restic::job::NO_BACKUP;
use bko_apps_data_core::restic::{Contents, Kind};
use bko_testkit::s3::{BUCKET, S3};
use bko_testkit::{ADDRESS, Cluster, Part, Test, test};
use rustix::fs::{XattrFlags, getxattr, setxattr};

use crate::apps::restic;
use bko_testkit::apps::restic_job::{Job, shell};

const NAME: &str = "20260301-020000";
const MANUAL: &str = include_str!("../../../docs/apps/volume-repositories.md");
const NOBODY: u32 = 65534;
const ROOM: &str = "/run/restic";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(restic::a_volume_comes_back_as_it_was_also_by_stock_programs),
        test!(restic::without_root_what_cannot_be_read_or_owned_is_said).variant(),
        test!(restic::sqlite::databases_under_writes_come_back_whole).variant(),
        test!(restic::sqlite::crashed_locked_and_unusual_databases_are_restored_and_fetched).variant(),
        test!(restic::sqlite::a_damaged_database_is_not_proved_and_expires_nothing).variant(),
        test!(restic::sqlite::without_disk_space_only_an_idle_database_is_proved).variant(),
        test!(restic::sqlite::twenty_backups_under_writes_pass_the_integrity_check)
            .limit(Duration::from_secs(2400))
            .only_in(Part::Soak),
        test!(restic::recipients::the_password_of_a_removed_recipient_opens_no_later_backup).variant(),
        test!(restic::streams::a_bucket_comes_back_with_its_headers_and_odd_keys).variant(),
        test!(restic::streams::a_store_comes_back_from_a_folder).variant(),
        test!(restic::faults::a_project_reaches_one_repository_and_changes_nothing_in_it).variant(),
        test!(restic::faults::expired_backups_free_their_room_and_damage_is_found).only_in(Part::Soak),
        test!(restic::faults::a_place_that_is_down_full_or_cut_loses_nothing).only_in(Part::Soak),
        test!(restic::faults::the_run_after_a_kill_completes).only_in(Part::Soak),
    ]
}

async fn job(cluster: &Cluster, s3: &S3, kind: Kind, name: &str) -> Result<Job> {
    let mut job = Job::new(cluster.tools(), s3, Path::new(ROOM), kind, name).await?;
    let recipient = shell(&job.root, "age-keygen -o key.txt; age-keygen -y key.txt").await?;
    job.order.place.recipients = vec![recipient.trim().into()];
    Ok(job)
}

fn fails<T>(outcome: Result<T>, parts: &[&str]) -> Result<()> {
    let Err(error) = outcome else { bail!("it has succeeded, want {parts:?}") };
    let said = format!("{error:#}");
    ensure!(parts.iter().all(|part| said.contains(part)) && !said.contains("hush"), "want {parts:?} in: {said}");
    Ok(())
}

/// All that a restore brings back of a folder.
async fn tree(folder: &Path) -> Result<String> {
    let entries = "find . -mindepth 1 -path ./lost+found -prune -o -printf '%p %y %m %U:%G %n %l %T@\\n' | sort";
    shell(folder, &format!("{entries}; find . -type f -exec sha256sum {{}} + | sort")).await
}

async fn is_restored(job: &Job, wanted: &str) -> Result<()> {
    let found = tree(&job.root.join("data")).await?;
    ensure!(found == wanted, "want:\n{wanted}\nfound:\n{found}");
    Ok(())
}

/// The manual's commands that choose the backup, and then those that have this text, in a copy of the backups.
async fn by_the_manual(job: &Job, s3: &S3, text: &str) -> Result<std::path::PathBuf> {
    let blocks = || MANUAL.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let (choose, restore) = blocks().next().zip(blocks().find(|block| block.contains(text))).context("no commands")?;
    let ([(_, id), (_, secret)], place, folder) = (s3.credentials, &job.order.place, &job.order.folder);
    let source = match place.url.starts_with('/') {
        true => format!("{}/{folder}", place.url),
        false => format!(":s3:{BUCKET}/one/{folder} --s3-provider Other --s3-endpoint {}", place.endpoint),
    };
    let copy = format!("rclone copy {source} stock --s3-access-key-id {id} --s3-secret-access-key {secret}");
    shell(&job.root, &format!("{copy}; cp key.txt stock; cd stock\n{choose}{restore}")).await?;
    Ok(job.root.join("stock"))
}

async fn a_volume_comes_back_as_it_was_also_by_stock_programs(cluster: Arc<Cluster>) -> Result<()> {
    let s3 = S3::start(cluster.tools(), ADDRESS).await?;
    let mut job = job(&cluster, &s3, Kind::Volume, "files").await?;
    let (data, copy) = (job.root.join("data"), job.beside("copy", 0).await?);
    fails(copy.restore().await, &[NO_BACKUP])?;
    let files =
        "mkdir -p lost+found empty closed/in; head -c 3000000 /dev/urandom > large; echo hello > 'closed/in/ä b'
        ln large same; ln -s closed/in link; ln -s /nowhere dangling; mkfifo pipe; : > $'two\\nlines'; echo x > ./-tool
        chown -h 7:8 link large closed ./-tool .; chmod 4750 ./-tool; chmod 500 closed; chmod 1770 .";
    shell(&data, files).await?;
    let (first, before) = (job.back_up(NAME).await?, tree(&data).await?);
    ensure!(first.contents == Contents { count: 5, bytes: 6_000_008 } && first.unproved.is_none(), "{first:?}");
    ensure!((3_000_000..3_100_000).contains(&first.added), "{first:?}");
    let stock = tree(&by_the_manual(&job, &s3, "restic restore").await?.join("restored")).await?;
    ensure!(stock == before, "want:\n{before}\nfound:\n{stock}");

    shell(&data, "echo more > new; rm same").await?;
    // A pod may not set the first, which stands for a label of SELinux. Before Linux 6.6, tmpfs refuses the second.
    setxattr(data.join("new"), "security.label", b"x", XattrFlags::empty())?;
    let has_note = setxattr(data.join("new"), "user.note", b"x", XattrFlags::empty()).is_ok();
    // Its repository does not fit on the Job's disk.
    job.order.disk_bytes = Some(1 << 20);
    let second = job.back_up("20260302-020000").await?;
    ensure!(second.added < 20_000 && second.unproved.is_none(), "{second:?}");
    let report = copy.restore().await?;
    ensure!(report == second, "{report:?}");
    is_restored(&copy, &tree(&data).await?).await?;
    ensure!(shell(&copy.root, "stat -c '%u:%g %a' data").await? == "7:8 1770\n");
    let has = |name: &str| getxattr(copy.root.join("data/new"), name, &mut [0_u8; 8]).is_ok();
    ensure!(!has("security.label") && has("user.note") == has_note, "the wrong attributes have come back");
    fails(copy.restore().await, &["data already exists", "nothing was changed"])?;

    let mut older = job.beside("older", 0).await?;
    older.order.name = Some(NAME.into());
    let _server = older.trusted("serve").await?;
    ensure!(older.project(&["cat", "--path=/closed/in/ä b"])?.end().await? == b"hello\n");
    fails(older.project(&["cat", "--path=new"])?.end().await, &["\"/new\" not found"])
}

async fn without_root_what_cannot_be_read_or_owned_is_said(cluster: Arc<Cluster>) -> Result<()> {
    let s3 = S3::garage(cluster.tools(), ADDRESS).await?;
    let mut job = job(&cluster, &s3, Kind::Volume, "plain").await?.beside("own", NOBODY).await?;
    let data = job.root.join("data");
    shell(&data, "mkdir -m 700 lost+found").await?;
    let empty = job.back_up(NAME).await?;
    ensure!(empty.contents == Contents::default() && empty.unproved.is_none(), "{empty:?}");

    shell(&data, "echo a > of-root; echo b > private; chmod 600 private").await?;
    let unproved = job.back_up("20260302-020000").await?.unproved.context("it is proved")?;
    ensure!(unproved.contains("data/private: permission denied") && unproved.contains("user 65534"), "{unproved}");

    let mut copy = job.beside("copy", NOBODY).await?;
    let report = copy.restore().await?;
    ensure!(report.name == NAME && report.warning.is_some_and(|it| it.contains("20260302-020000 is newer")));
    is_restored(&copy, "").await?;
    copy.order.keeps_data = true;
    let warning = copy.restore().await?.warning.unwrap_or_default();
    ensure!(warning.contains("was not verified") && warning.contains("belong to the user 65534"), "{warning}");
    ensure!(shell(&copy.root, "ls -A data; cat data/*").await? == "of-root\na\n");

    // Data that is there needs no backup, and no key.
    copy.key = "cd".repeat(32);
    let kept = copy.restore().await?;
    ensure!(kept.name.is_empty() && kept.warning.is_some_and(|it| it.contains("left unchanged")));
    fails(copy.beside("locked", NOBODY).await?.restore().await, &["key cannot decrypt"])
}
