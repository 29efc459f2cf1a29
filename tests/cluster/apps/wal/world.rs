//! A database whose log is being stored, and what the tests ask of it.

use anyhow::{Context as _, Result, bail, ensure};
use bko_apps_data_core::dump::job::Report;
use bko_apps_data_core::dump::log::Stored;
use bko_backup::{Addressing, Credentials, Place, S3Settings};
use bko_testkit::s3::{BUCKET, S3};
use bko_testkit::{ADDRESS, Cluster, eventually};
use jiff::Timestamp;

use bko_testkit::apps::wal_job::{BASE_STEPS, Job, LOG, RESTORE_STEPS, Server, Stream};

pub(super) struct World {
    pub(super) stream: Stream,
    /// Of the stream.
    pub(super) pod: Job,
    pub(super) server: Server,
    pub(super) s3: S3,
    /// The folder of the log, past all faults.
    pub(super) place: Place,
}

pub(super) fn fails<T>(outcome: Result<T>, parts: &[&str]) -> Result<()> {
    let Err(error) = outcome else { bail!("it has succeeded, want {parts:?}") };
    let said = format!("{error:#}");
    ensure!(parts.iter().all(|part| said.contains(part)), "want {parts:?} in: {said}");
    Ok(())
}

impl World {
    /// With the empty table `t (id)`. The slot holds six segments, and the spool two. The file `key.txt` opens all.
    pub(super) async fn start(cluster: &Cluster, version: u32) -> Result<Self> {
        let settings = "-F --max_slot_wal_keep_size=96MB --min_wal_size=32MB --max_wal_size=64MB --autovacuum=off";
        let (server, s3) =
            tokio::try_join!(Server::start(cluster.tools(), version, settings), S3::start(cluster.tools(), ADDRESS))?;
        server.sql("app", "CREATE TABLE t (id int PRIMARY KEY)").await?;
        let mut pod = server.job(&s3, "app")?;
        pod.order.place.recipients =
            vec![server.sh("age-keygen -o key.txt; age-keygen -y key.txt").await?.trim().into()];
        let log = pod.order.log.as_mut().context("no log")?;
        (log.spool_bytes, log.ready_port) = (32 << 20, Some(server.port + 1000));
        let [(_, key), (_, secret)] = s3.credentials;
        let settings = S3Settings {
            endpoint: Some(format!("http://{}", s3.behind)),
            region: None,
            ca_bundle: Vec::new(),
            addressing: Addressing::Path,
            credentials: Credentials::new(key, secret),
        };
        let place = Place::s3(&format!("s3://{BUCKET}/{LOG}"), settings)?;
        let world = Self { stream: pod.stream()?, pod, server, s3, place };
        world.is_ready(true).await?;
        Ok(world)
    }

    pub(super) async fn stored(&self) -> Result<Stored> {
        bko_apps_data_jobs::log::survey(&self.place).await
    }

    /// Waits until a probe of the pod says so.
    pub(super) async fn is_ready(&self, wanted: bool) -> Result<()> {
        eventually(&format!("the pod's readiness is {wanted}"), async || {
            let is_ready = tokio::net::TcpStream::connect((ADDRESS, self.server.port + 1000)).await.is_ok();
            ensure!(is_ready == wanted, "{}", self.logs());
            Ok(())
        })
        .await
    }

    fn logs(&self) -> String {
        let job = self.pod.folder.file_name().unwrap_or_default().display();
        let read = |step| std::fs::read_to_string(format!("{}/logs/log-{job}-{step}.log", bko_testkit::ROOT));
        ["receive", "ship"].map(|step| format!("{step}:\n{}", read(step).unwrap_or_default())).concat()
    }

    /// Waits until the place has all that was written.
    pub(super) async fn caught_up(&self) -> Result<Stored> {
        let now = Timestamp::now();
        eventually("the log is stored", async || {
            let stored = self.stored().await?;
            let mut ends = stored.chains.values().filter_map(|pieces| pieces.last());
            ensure!(ends.any(|last| last.until >= now), "{stored:?}\n{}", self.logs());
            Ok(stored)
        })
        .await
    }

    pub(super) async fn insert(&self, id: u32) -> Result<()> {
        self.server.sql("app", &format!("INSERT INTO t VALUES ({id})")).await.map(drop)
    }

    /// Inserts a row, and ends its segment.
    pub(super) async fn fill_segment(&self, id: u32) -> Result<()> {
        self.insert(id).await?;
        self.server.admin("SELECT pg_switch_wal()").await.map(drop)
    }

    pub(super) async fn ids(&self, database: &str) -> Result<Vec<u32>> {
        let ids = self.server.sql(database, "SELECT id FROM t ORDER BY id").await?;
        Ok(ids.lines().map(str::parse).collect::<Result<_, _>>()?)
    }

    pub(super) fn base_job(&self) -> Result<Job> {
        let mut job = self.server.job(&self.s3, "app")?.named();
        job.order.place.recipients.clone_from(&self.pod.order.place.recipients);
        job.order.retention_hours = Some(24);
        Ok(job)
    }

    /// Takes a base, which must be proved with all the log before it.
    pub(super) async fn base(&self) -> Result<Report> {
        let report = self.base_job()?.report(&BASE_STEPS).await?;
        let is_whole = report.warning.as_ref().is_none_or(|warning| warning.ends_with("commits were in progress"));
        ensure!(report.unproved.is_none() && is_whole, "{report:?}");
        Ok(report)
    }

    /// The Job that fills the database `copy`, which is made anew.
    pub(super) async fn restore_job(&self, to: Option<Timestamp>) -> Result<Job> {
        self.server.admin("DROP DATABASE IF EXISTS copy WITH (FORCE)").await?;
        self.server.admin("CREATE DATABASE copy OWNER app").await?;
        let mut job = self.server.job(&self.s3, "copy")?;
        job.order.not_after = to;
        Ok(job)
    }

    /// The report of a restore, and the rows that it has brought.
    pub(super) async fn restore(&self, to: Option<Timestamp>) -> Result<(Report, Vec<u32>)> {
        let report = self.restore_job(to).await?.report(&RESTORE_STEPS).await?;
        Ok((report, self.ids("copy").await?))
    }

    /// A restore of the newest state must have all rows, and nothing to warn of.
    pub(super) async fn restores_all(&self) -> Result<()> {
        self.caught_up().await?;
        let ((report, found), wanted) = (self.restore(None).await?, self.ids("app").await?);
        ensure!(found == wanted, "want {wanted:?}, found {found:?}");
        ensure!(report.instant.is_some() && report.warning.is_none(), "{report:?}");
        Ok(())
    }
}
