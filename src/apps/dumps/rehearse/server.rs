//! The process of a scratch server, and our own ways into it. Its log may quote rows, so it goes nowhere but to us.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use bko_apps_addons_core::scratch::{PASSWORD, Serve};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, Config, NoTls};

use super::errors::{self, Said};
use crate::load::roles;
use crate::program::Program;

/// Autovacuum would take locks that are not the command's. A crash ends the server, since its watcher is lost anyway.
const ALWAYS: [&str; 8] = [
    "--autovacuum=off",
    "--restart_after_crash=off",
    "--dynamic_shared_memory_type=mmap",
    "--ssl=on",
    "--lc_messages=C",
    "--log_min_error_statement=panic",
    "--log_checkpoints=off",
    errors::PREFIX,
];
/// Until the release command comes. One transaction locks every table that it makes.
const LOADING: [&str; 5] = [
    "--fsync=off",
    "--full_page_writes=off",
    "--wal_level=minimal",
    "--max_wal_senders=0",
    "--max_locks_per_transaction=512",
];
const HBA: &str = "local all all trust\nhost app app,bko_dump all scram-sha-256\n";
/// No superuser, since counting and analysing may run the app's functions.
const WATCHER: &str =
    "CREATE ROLE bko_watch LOGIN BYPASSRLS IN ROLE app, pg_read_all_data, pg_read_all_stats, pg_signal_backend";
/// A dump has the rows of the tables that configure an extension, and the app's user restores them.
const GRANTS: &str = "
    SELECT format('GRANT ALL ON %s TO app', unnest(extconfig)::regclass) FROM pg_extension
    UNION ALL SELECT format('GRANT USAGE ON SCHEMA %s TO app', extnamespace::regnamespace) FROM pg_extension
    WHERE NOT has_schema_privilege('app', extnamespace, 'USAGE')";
/// What the app has set for its database does not hold for us.
const OPTIONS: &str = "-c role=none -c default_transaction_read_only=off -c synchronous_commit=off -c jit=off \
                       -c statement_timeout=0 -c lock_timeout=0 -c idle_session_timeout=0";
/// Only PostgreSQL 17 and later have this one.
const UNTIMED: &str = "SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'transaction_timeout'";
const LONGEST_LINE: u64 = 4096;

/// It is killed when this is dropped.
pub(super) struct Server<'a> {
    order: &'a Serve,
    child: Child,
    pub(super) access: Access,
}

/// Its socket and its log.
#[derive(Clone)]
pub(super) struct Access {
    folder: PathBuf,
    port: u16,
    pub(super) said: watch::Receiver<Said>,
}

impl<'a> Server<'a> {
    /// An empty one like a builtin database, which is quick to load. It opens its port only when it is whole.
    pub(super) async fn make(order: &'a Serve, password: &str, folder: &Path) -> anyhow::Result<Self> {
        initialise(folder).context("cannot make the scratch server")?;
        let mut server = Self::start(order, folder, &["--listen_addresses=", "--fsync=off"]).await?;
        let access = server.access.clone();
        server.during(access.furnish(password, &order.extensions)).await?;
        server.restart(&LOADING).await
    }

    /// From here on it writes its log and waits for its disk as the real one does.
    pub(super) async fn like_the_real_one(self) -> anyhow::Result<Self> {
        self.restart(&[]).await
    }

    async fn restart(mut self, settings: &[&str]) -> anyhow::Result<Self> {
        if let Some(pid) = self.child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
            kill_process(pid, Signal::INT)?;
        }
        if !self.child.wait().await?.success() {
            return Err(self.end().await);
        }
        Self::start(self.order, &self.access.folder, settings).await
    }

    async fn start(order: &'a Serve, folder: &Path, settings: &[&str]) -> anyhow::Result<Self> {
        let address = order.address.map_or("*".into(), |address| address.to_string());
        let mut command = Command::new("postgres");
        // The prefix comes first, so that an error in a later setting has it.
        command.args(ALWAYS).arg("-D").arg(folder.join("data")).arg("-k").arg(folder);
        command.args([format!("--port={}", order.port), format!("--listen_addresses={address}")]);
        command.args(order.settings.iter().map(|(name, value)| format!("--{name}={value}")));
        command.args(settings).env_remove(PASSWORD).kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().context("cannot start postgres")?;
        let (heard, said) = watch::channel(Said::default());
        tokio::spawn(hear(child.stderr.take().context("no pipe")?, heard));
        let access = Access { folder: folder.into(), port: order.port, said };
        let mut server = Self { order, child, access: access.clone() };
        let answers = async {
            while access.connect("postgres", "postgres").await.is_err() {
                sleep(Duration::from_millis(20)).await;
            }
            anyhow::Ok(())
        };
        server.during(answers).await?;
        Ok(server)
    }

    /// Does `work` unless the server ends, which is then the better explanation of a failure.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        let outcome = tokio::select! {
            outcome = work => Some(outcome),
            _ = self.child.wait() => None,
        };
        match outcome {
            Some(Ok(value)) => Ok(value),
            Some(Err(error)) if timeout(Duration::from_secs(1), self.child.wait()).await.is_err() => Err(error),
            _ => Err(self.end().await),
        }
    }

    async fn end(&mut self) -> anyhow::Error {
        // Nothing is ever true, so this waits for the end of the log.
        let _ = timeout(Duration::from_secs(1), self.access.said.wait_for(|_| false)).await;
        match &self.access.said.borrow().cause {
            Some(cause) => anyhow!("the scratch server has ended: {cause}"),
            None => anyhow!("the scratch server has ended"),
        }
    }
}

impl Access {
    async fn connect(&self, user: &str, database: &str) -> Result<Client, tokio_postgres::Error> {
        let mut config = Config::new();
        config.host_path(&self.folder).port(self.port).user(user).dbname(database).options(OPTIONS);
        let (client, connection) = config.connect(NoTls).await?;
        tokio::spawn(connection);
        Ok(client)
    }

    /// Makes the roles, the database and its extensions. No row is there yet that an error could quote.
    async fn furnish(&self, password: &str, extensions: &[String]) -> anyhow::Result<()> {
        let (admin, password) = (self.connect("postgres", "postgres").await?, password.replace('\'', "''"));
        let app = format!("CREATE ROLE app LOGIN PASSWORD '{password}'");
        let reader = format!("CREATE ROLE bko_dump LOGIN BYPASSRLS PASSWORD '{password}' IN ROLE app");
        for statement in [app.as_str(), reader.as_str(), WATCHER, "CREATE DATABASE app OWNER app"] {
            admin.batch_execute(statement).await.context("cannot make the scratch database")?;
        }
        let admin = self.connect("postgres", "app").await?;
        admin.batch_execute(roles::MAKER).await.context("cannot make the scratch database")?;
        for name in extensions {
            let statement = format!("CREATE EXTENSION IF NOT EXISTS \"{}\" CASCADE", name.replace('"', "\"\""));
            let made = admin.batch_execute(&statement).await;
            made.with_context(|| format!("the scratch server cannot make the extension {name}"))?;
        }
        for grant in admin.query(GRANTS, &[]).await? {
            admin.batch_execute(grant.try_get(0)?).await?;
        }
        Ok(())
    }

    /// A session that sees every row and every session.
    pub(super) async fn watcher(&self) -> anyhow::Result<Client> {
        let client = self.connect("bko_watch", "app").await.map_err(hushed).context("cannot connect to the copy")?;
        client.batch_execute(UNTIMED).await.map_err(hushed)?;
        Ok(client)
    }

    /// Lets the app open no more sessions.
    pub(super) async fn lock_out(&self) -> anyhow::Result<()> {
        let admin = self.connect("postgres", "postgres").await?;
        Ok(admin.batch_execute("ALTER ROLE app NOLOGIN; ALTER ROLE bko_dump NOLOGIN").await?)
    }
}

/// An error without the server's message, which may quote a row.
pub(super) fn hushed(error: tokio_postgres::Error) -> anyhow::Error {
    match error.code() {
        Some(state) => anyhow!("{} ({})", errors::meaning(state.code()), state.code()),
        None => error.into(),
    }
}

fn initialise(folder: &Path) -> anyhow::Result<()> {
    let (data, mut init) = (folder.join("data"), std::process::Command::new("initdb"));
    init.args(["--no-sync", "--username=postgres", "--auth=reject", "--encoding=UTF8", "--locale=C.UTF-8"]);
    Program::output(init.arg("--data-checksums").arg(&data), io::empty())?;
    std::fs::write(data.join("pg_hba.conf"), HBA)?;
    // Many apps insist on TLS. These are the files in which the server looks by itself.
    let made = rcgen::generate_simple_self_signed(["scratch".to_owned()])?;
    std::fs::write(data.join("server.crt"), made.cert.pem())?;
    let mut key = OpenOptions::new().write(true).create_new(true).mode(0o600).open(data.join("server.key"))?;
    Ok(key.write_all(made.signing_key.serialize_pem().as_bytes())?)
}

/// Reads the log to its end. Of a long line only the beginning counts.
async fn hear(log: ChildStderr, said: watch::Sender<Said>) {
    let (mut log, mut line, mut is_beginning) = (BufReader::new(log), Vec::new(), true);
    while (&mut log).take(LONGEST_LINE).read_until(b'\n', &mut line).await.is_ok_and(|count| count > 0) {
        if is_beginning {
            said.send_modify(|said| said.hear(String::from_utf8_lossy(&line).trim_end()));
        }
        is_beginning = line.ends_with(b"\n");
        line.clear();
    }
}
