//! The steps of a dump's Job outside of a pod: the executable as an ordinary user, with a real PostgreSQL and S3.

use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::executable::executable;
use crate::postgres::Postgres;
use crate::s3::{BUCKET, CREDENTIALS, S3};
use crate::tools::Tools;
use crate::{ADDRESS, process};
use anyhow::{Context as _, Result, bail};
use bko_apps_core::config::Place;
use bko_apps_data_core::dump::job::{KEY, ORDER, Order, Report, URL};
use bko_apps_data_core::job_failure::Failure;

pub const PASSWORD: &str = "hush@1";
pub const NOBODY: u32 = 65534;
/// Where that user can run the executable.
const PROGRAM: &str = "/run/dumps/bko-install";
/// Where that user can run the programs that `tests/tools/mariadb.sh` has unpacked.
pub const MARIADB: &str = "/run/dumps/mariadb-programs";

pub struct Servers {
    pub postgres: Postgres,
    pub s3: S3,
}

/// A script of the shell, as root.
pub async fn sh(script: &str) -> Result<String> {
    let mut command = Command::new("bash");
    command.args(["-euo", "pipefail", "-c", script]).env("PATH", path()?);
    process::output(command).await
}

/// Debian keeps PostgreSQL's programs out of the search path.
fn path() -> Result<String> {
    let newest = std::fs::read_dir("/usr/lib/postgresql")?.flatten().map(|version| version.path()).max();
    let postgres = newest.context("PostgreSQL is not installed")?;
    Ok(format!("{}/bin:{MARIADB}/bin:/usr/bin:/bin:/usr/sbin:/sbin", postgres.display()))
}

/// Of a database that the role `app` owns.
pub fn url(port: u16, database: &str) -> String {
    format!("postgresql://app:{}@{ADDRESS}:{port}/{database}?sslmode=disable", PASSWORD.replace('@', "%40"))
}

impl Servers {
    /// With the roles of a builtin database.
    pub async fn start(tools: &Tools) -> Result<Self> {
        let (postgres, s3) = tokio::try_join!(Postgres::start(), S3::start(tools, ADDRESS))?;
        postgres.create("app", PASSWORD).await?;
        postgres
            .sql("postgres", &format!("CREATE ROLE bko_dump LOGIN BYPASSRLS PASSWORD '{PASSWORD}' IN ROLE app"))
            .await?;
        sh(&format!("mkdir /run/dumps; touch {PROGRAM}; mount --bind {:?} {PROGRAM}", executable()?)).await?;
        sh(&format!("mkdir {MARIADB}; mount --bind {:?} {MARIADB}", tools.file("../mariadb"))).await?;
        Ok(Self { postgres, s3 })
    }

    /// Makes a database, in which its owner runs these statements.
    pub async fn database(&self, name: &str, statements: &str) -> Result<()> {
        self.postgres.sql("postgres", &format!("CREATE DATABASE {name} OWNER app")).await?;
        self.postgres.sql_at(&url(self.postgres.port, name), statements).await.map(drop)
    }

    /// A Job for a database, on the dumps of `source`.
    pub async fn job(&self, database: &str, source: &str) -> Result<Job> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let folder = PathBuf::from(format!("/run/dumps/{}", COUNT.fetch_add(1, Ordering::Relaxed)));
        sh(&format!("install -d -o {NOBODY} {0} {0}/work {0}/scratch", folder.display())).await?;
        let (bucket, endpoint) = (format!("s3://{BUCKET}/dumps"), format!("http://{}", self.s3.address));
        let place = Place { url: bucket, endpoint, ..Place::default() };
        let order = Order { place, folder: format!("{source}/"), reader: Some("bko_dump".into()), ..Order::default() };
        Ok(Job { order, url: url(self.postgres.port, database), key: "ab".repeat(32), folder })
    }
}

pub struct Job {
    pub order: Order,
    pub url: String,
    pub key: String,
    /// It has `work` and `scratch`.
    pub folder: PathBuf,
}

impl Job {
    /// The command of a step, with the words of `wrapper` before it.
    pub fn command(&self, wrapper: &[&str], step: &str) -> Result<Command> {
        std::fs::write(self.folder.join(URL), &self.url)?;
        std::fs::write(self.folder.join(KEY), &self.key)?;
        let words = [wrapper, &[PROGRAM, "app-agent", "dump", step]].concat();
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).current_dir(&self.folder).uid(NOBODY).gid(NOBODY);
        let folder = self.folder.display();
        command.args([format!("--work-dir={folder}/work"), format!("--scratch-dir={folder}/scratch")]);
        command.args([format!("--secrets-dir={folder}"), format!("--report-file={folder}/report")]);
        command.env_clear().env("PATH", path()?).env(ORDER, serde_json::to_string(&self.order)?).envs(CREDENTIALS);
        Ok(command)
    }

    /// Runs steps as a pod does. The error is the termination message of the one that has failed.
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

    pub fn report(&self) -> Result<Report> {
        Ok(serde_json::from_slice(&std::fs::read(self.folder.join("report"))?)?)
    }

    pub async fn back_up(&mut self, name: &str) -> Result<Report> {
        self.order.name = Some(name.into());
        self.run(&["take", "prove", "upload"]).await?;
        self.report()
    }

    pub async fn restore(&self) -> Result<Report> {
        self.run(&["fetch", "restore"]).await?;
        self.report()
    }
}

impl crate::Tier for Servers {
    const NAME: &str = "databases";
    const PROGRAMS: &[&str] = &["age", "age-keygen"];

    async fn start(tools: std::sync::Arc<Tools>) -> Result<Self> {
        Self::start(&tools).await
    }
}
