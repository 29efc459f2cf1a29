//! The steps of the log outside of a pod, with a real PostgreSQL that has the roles of a builtin database.

use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};

use crate::executable::executable;
use crate::host::ROOM;
use crate::process::{self, Process};
use crate::s3::{BUCKET, Credentials, S3};
use crate::tools::Tools;
use crate::{ADDRESS, DEADLINE};
use anyhow::{Context as _, Result, bail};
use bko_apps_core::config::Place;
use bko_apps_data_core::dump::job::{KEY, LOG_URL, LogOrder, ORDER, Order, Report, URL};
use bko_apps_data_core::dump::name;
use bko_apps_data_core::job_failure::Failure;
use jiff::Timestamp;

pub const PASSWORD: &str = "hush1";
/// The folder of the log in the bucket.
pub const LOG: &str = "one/logs/db/";
pub const BASE_STEPS: [&str; 4] = ["take-base", "fetch-log", "prove-base", "upload-base"];
pub const RESTORE_STEPS: [&str; 3] = ["fetch", "replay", "restore"];

/// Where the programs of a major version are.
pub fn programs(tools: &Tools, version: u32) -> PathBuf {
    match version {
        18 => tools.file("../postgres18/bin"),
        _ => format!("/usr/lib/postgresql/{version}/bin").into(),
    }
}

/// A running server with the database `app`.
pub struct Server {
    pub port: u16,
    pub folder: PathBuf,
    path: String,
    postgres: Process,
}

/// A command as in a container: it is not root, and all that it has started ends with it.
fn contained(path: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--map-user=65534", "--map-group=65534", "--pid", "--kill-child"]).env_clear().env("PATH", path);
    command
}

impl Server {
    /// `settings` are arguments of `postgres`.
    pub async fn start(tools: &Tools, version: u32, settings: &str) -> Result<Self> {
        static NEXT: AtomicU16 = AtomicU16::new(17_432);
        let port = NEXT.fetch_add(1, Ordering::Relaxed);
        let (folder, path) =
            (format!("{ROOM}/log-{port}"), format!("{}:/usr/bin:/bin", programs(tools, version).display()));
        std::fs::create_dir_all(&folder)?;
        let hba = "local all all trust\nhost postgres,replication bko_log all scram-sha-256\nhost all app,bko_dump all scram-sha-256\n";
        std::fs::write(format!("{folder}/hba"), hba)?;
        let script = format!(
            "test -d data || initdb -N -k -U postgres -E UTF8 --locale=C.UTF-8 --auth=reject data; rm -f data/postmaster.pid .s.*; \
             exec postgres -D data -h {ADDRESS} -p {port} -k {folder} --hba_file={folder}/hba --shared_buffers=16MB \
             --max_connections=300 --dynamic_shared_memory_type=mmap {settings}"
        );
        let mut command = contained(&path);
        command.args(["sh", "-ec", &script]).current_dir(&folder);
        let server =
            Self { port, folder: folder.into(), path, postgres: Process::spawn(format!("log-{port}"), command)? };
        server.answers().await?;
        let roles = format!(
            "CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'; CREATE ROLE bko_dump LOGIN BYPASSRLS PASSWORD '{PASSWORD}' IN ROLE app; \
             CREATE ROLE bko_log LOGIN REPLICATION PASSWORD '{PASSWORD}' IN ROLE pg_read_all_stats"
        );
        server.admin(&roles).await?;
        server.admin("CREATE DATABASE app OWNER app").await?;
        Ok(server)
    }

    async fn answers(&self) -> Result<()> {
        self.postgres.wait_until(DEADLINE, async || self.admin("SELECT").await.is_ok()).await
    }

    /// Kills it, runs a script in its folder, and starts it again.
    pub async fn crash(&self, script: &str) -> Result<()> {
        self.postgres.kill()?;
        self.sh(script).await?;
        crate::eventually("PostgreSQL starts again", async || {
            self.postgres.kill().and_then(|()| self.postgres.start_again())?;
            self.answers().await
        })
        .await
    }

    /// A script of bash in its folder, with its programs.
    pub async fn sh(&self, script: &str) -> Result<String> {
        let mut command = contained(&self.path);
        command.args(["bash", "-euo", "pipefail", "-c", script]).current_dir(&self.folder);
        process::output(command).await
    }

    async fn psql(&self, user: &str, database: &str, statements: &str) -> Result<String> {
        let mut command = Command::new("psql");
        command.env_clear().env("PATH", &self.path).args(["-XAtq", "-U", user, "-p", &self.port.to_string(), "-h"]);
        command.arg(&self.folder).args(["-c", statements, database]);
        Ok(process::output(command).await?.trim().to_owned())
    }

    /// As the superuser.
    pub async fn admin(&self, statements: &str) -> Result<String> {
        self.psql("postgres", "postgres", statements).await
    }

    /// As the user `app`.
    pub async fn sql(&self, database: &str, statements: &str) -> Result<String> {
        self.psql("app", database, statements).await
    }

    /// A pod for one of its databases, on the log and the dumps of `app`.
    pub fn job(&self, s3: &S3, database: &str) -> Result<Job> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let folder = self.folder.join(format!("job-{}", COUNT.fetch_add(1, Ordering::Relaxed)));
        ["work", "scratch"].iter().try_for_each(|name| std::fs::create_dir_all(folder.join(name)))?;
        let url = |user, database| format!("postgresql://{user}:{PASSWORD}@{ADDRESS}:{}/{database}", self.port);
        std::fs::write(folder.join(URL), url("app", database))?;
        std::fs::write(folder.join(LOG_URL), url("bko_log", "postgres"))?;
        std::fs::write(folder.join(KEY), "ab".repeat(32))?;
        let order = Order {
            place: Place { url: format!("s3://{BUCKET}/one"), endpoint: s3.endpoint(), ..Place::default() },
            folder: "databases/db/".into(),
            reader: Some("bko_dump".into()),
            log: Some(LogOrder { folder: "logs/db/".into(), interval_seconds: 1, ..LogOrder::default() }),
            ..Order::default()
        };
        Ok(Job { order, folder, path: self.path.clone(), credentials: s3.credentials })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.postgres.kill();
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

pub struct Job {
    pub order: Order,
    /// It has `work` and `scratch`.
    pub folder: PathBuf,
    path: String,
    credentials: Credentials,
}

impl Job {
    /// The command of a step, with the words of `wrapper` before it.
    pub fn command(&self, wrapper: &[&str], step: &str) -> Result<Command> {
        let (mut command, folder) = (contained(&self.path), self.folder.display());
        command.args(wrapper).arg(executable()?).args(["app-agent", "dump", step]).current_dir(&self.folder);
        command.args([format!("--work-dir={folder}/work"), format!("--scratch-dir={folder}/scratch")]);
        // Of the steps that reach the place, only `ship` has the project's key.
        let secrets = if step.starts_with("fetch") || step.starts_with("upload") { "/none" } else { "" };
        command.args([format!("--secrets-dir={folder}{secrets}"), format!("--report-file={folder}/report")]);
        command.env(ORDER, serde_json::to_string(&self.order)?).envs(self.credentials);
        Ok(command)
    }

    /// Runs steps as a pod does. The error is the termination message of the one that has failed. Dropping the future
    /// kills the step.
    pub async fn run(&self, steps: &[&str]) -> Result<()> {
        for step in steps {
            let output = tokio::process::Command::from(self.command(&[], step)?).kill_on_drop(true).output().await?;
            let printed = String::from_utf8_lossy(&output.stderr);
            assert!(!printed.contains("hush"), "{step} has printed a secret: {printed}");
            if !output.status.success() {
                let message = std::fs::read_to_string(self.folder.join("report")).context(printed.into_owned())?;
                bail!("{step}: {}", Failure::decode(&message));
            }
        }
        Ok(())
    }

    /// Runs all steps of a pod, and removes its files.
    pub async fn report(&self, steps: &[&str]) -> Result<Report> {
        self.run(steps).await?;
        let report = serde_json::from_slice(&std::fs::read(self.folder.join("report"))?)?;
        std::fs::remove_dir_all(&self.folder)?;
        Ok(report)
    }

    /// With the name of a backup that begins now.
    pub fn named(mut self) -> Self {
        self.order.name = Some(name(Timestamp::now()));
        self
    }

    /// Starts `receive` and `ship`. Each is started again when it ends, as in a pod.
    pub fn stream(&self) -> Result<Stream> {
        let job = self.folder.file_name().context("no name")?.display();
        let again = ["sh", "-c", "while :; do \"$@\"; sleep 1; done", "sh"];
        let start = |step| Process::spawn(format!("log-{job}-{step}"), self.command(&again, step)?);
        Ok(Stream { receive: start("receive")?, ship: start("ship")? })
    }
}

/// The two containers of a pod that streams. They end with it.
pub struct Stream {
    pub receive: Process,
    pub ship: Process,
}

impl Drop for Stream {
    fn drop(&mut self) {
        let _ = (self.receive.kill(), self.ship.kill());
    }
}
