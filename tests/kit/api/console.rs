//! A console as a process, with its own account, a loopback address and a log of its own.

use std::process::Command;
use std::sync::atomic::{AtomicU8, Ordering};

use crate::executable::executable;
use crate::postgres::Postgres;
use crate::process::{self, Process};
use crate::{ADDRESS, Cluster, DEADLINE, ROOT, eventually};
use anyhow::{Context as _, Result, bail};
use serde_json::{Value, json};

use crate::api::client::Client;
use crate::api::installation::{ADMIN_TOKEN, Installation};

pub const DATABASE_PASSWORD: &str = "canary-database-9Wd";

/// A console that has not started.
pub struct Setup {
    pub installation: &'static Installation,
    /// Of its files and its log.
    name: String,
    ip: String,
    pub settings: Value,
    /// A kubeconfig.
    pub account: String,
    /// A URL.
    pub database: Option<String>,
    /// What the Secret `bko-console-key` would hold.
    pub key: &'static str,
}

pub const KEY: &str = "the key of all consoles in tests";

pub struct Console {
    pub installation: &'static Installation,
    pub name: String,
    pub ip: String,
    pub url: String,
    pub process: Process,
    /// A caller without a credential.
    pub nobody: Client,
    /// One with the admin token.
    pub admin: Client,
}

/// Makes an empty database and its owner, and returns its URL.
pub async fn database(postgres: &Postgres, name: &str) -> Result<String> {
    postgres.create(name, DATABASE_PASSWORD).await?;
    Ok(format!("postgres://{name}:{DATABASE_PASSWORD}@{ADDRESS}:{}/{name}?sslmode=disable", postgres.port))
}

impl Setup {
    /// As the installer renders it, but at an address of its own and without a database.
    pub async fn new(cluster: &Cluster, name: &str) -> Result<Self> {
        static NEXT: AtomicU8 = AtomicU8::new(1);
        let installation = Installation::shared(cluster).await?;
        let ip = format!("127.0.1.{}", NEXT.fetch_add(1, Ordering::Relaxed));
        let (mut settings, account) = (installation.settings.clone(), installation.account.clone());
        settings["url"] = json!(format!("http://{ip}:8082"));
        Ok(Self { installation, name: name.into(), ip, settings, account, database: None, key: KEY })
    }

    /// With an empty database of its name.
    pub async fn with_database(cluster: &Cluster, name: &str) -> Result<Self> {
        let setup = Self::new(cluster, name).await?;
        Ok(Self { database: Some(database(&setup.installation.postgres, name).await?), ..setup })
    }

    /// Writes a file for it, and returns the path.
    pub fn write(&self, extension: &str, content: &str) -> Result<String> {
        let file = format!("{ROOT}/console-{}.{extension}", self.name);
        std::fs::write(&file, content)?;
        Ok(file)
    }

    /// Waits for nothing.
    pub fn spawn(&self) -> Result<Console> {
        let (Self { installation, name, ip, .. }, mut command) = (self, Command::new(executable()?));
        command.args(["server", "--roles=console", "--kubeconfig", &self.account]);
        command.arg("--config").arg(self.write("json", &self.settings.to_string())?);
        command.arg("--key-file").arg(self.write("key", self.key)?);
        if let Some(url) = &self.database {
            command.arg("--database-url-file").arg(self.write("url", url)?);
        }
        for (flag, port) in [("--listen", 8080), ("--metrics-addr", 8081), ("--api-listen", 8082)] {
            command.arg(format!("{flag}={ip}:{port}"));
        }
        let (process, url) = (Process::spawn(format!("console-{name}").leak(), command)?, format!("http://{ip}:8082"));
        let nobody = Client::new(&url)?;
        let admin = nobody.bearer(ADMIN_TOKEN);
        Ok(Console { installation, name: name.clone(), ip: ip.clone(), url, process, nobody, admin })
    }

    /// Returns when it is ready, and has migrated its database if it has one.
    pub async fn start(&self) -> Result<Console> {
        let console = self.spawn()?;
        console.ready().await?;
        if self.database.is_some() {
            console.explained(console.migrated().await)?;
        }
        Ok(console)
    }
}

impl Console {
    /// One with a database of its name.
    pub async fn start(cluster: &Cluster, name: &str) -> Result<Self> {
        Setup::with_database(cluster, name).await?.start().await
    }

    pub async fn ready(&self) -> Result<()> {
        let probe = format!("http://{}:8081/readyz", self.ip);
        self.process.wait_until(DEADLINE, async || process::answers(&probe).await).await
    }

    pub async fn migrated(&self) -> Result<()> {
        self.turns(&self.admin, "/api/workspace", 503, 200).await
    }

    /// Waits until a path gives the status `to`. Any other than `from` fails at once.
    pub async fn turns(&self, caller: &Client, path: &str, from: u16, to: u16) -> Result<()> {
        let line = format!("GET {path}");
        let look = async || match caller.call(&line, Value::Null).await {
            Ok(answer) if answer.status == from => bail!("{answer}"),
            other => Ok(other),
        };
        let answer = eventually(&format!("{path} gives {to}"), look).await??;
        (answer.status == to).then_some(()).with_context(|| format!("want {to}: {answer}"))
    }

    /// Starts it again after it was killed.
    pub async fn restart(&self) -> Result<()> {
        self.process.start_again()?;
        self.ready().await
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(format!("{ROOT}/logs/console-{}.log", self.name)).unwrap_or_default()
    }

    /// Adds the end of its log to a failure.
    pub fn explained<T>(&self, outcome: Result<T>) -> Result<T> {
        outcome.with_context(|| {
            let log = self.log();
            let last: Vec<_> = log.lines().skip(log.lines().count().saturating_sub(25)).collect();
            format!("the last lines of the console {:?}:\n{}", self.name, last.join("\n"))
        })
    }

    /// Fails with every failure, and with the end of its log.
    pub fn all(&self, told: impl IntoIterator<Item = Result<()>>) -> Result<()> {
        let mut failed: Vec<_> = told.into_iter().filter_map(Result::err).collect();
        let texts: Vec<_> = failed.iter().map(|error| format!("{error:#}")).collect();
        self.explained(match failed.len() {
            0 => Ok(()),
            1 => Err(failed.remove(0)),
            _ => Err(anyhow::Error::msg(texts.join("\n\n"))),
        })
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        let _ = self.process.kill();
    }
}
