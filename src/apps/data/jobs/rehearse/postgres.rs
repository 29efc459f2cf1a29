//! Creates and supervises the PostgreSQL process that holds the copy of a database in a rehearsal.
//!
//! In: the real server's settings and extensions, a password and an empty folder. Out: a running [`Server`], and
//! connections to it. IO: files, child processes and SQL.
//!
//! PostgreSQL's log may quote rows, so it is parsed in memory and never printed.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use bko_apps_data_core::rehearsal_agent::{PASSWORD, Serve};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, Config, NoTls};

use super::server_log::{self, ServerLog};
use crate::load::roles;
use crate::program::Program;

/// The settings of every start. Autovacuum would take locks that are not the release command's. A crash stops the
/// server, since the measurements are lost anyway.
const FIXED_SETTINGS: [&str; 8] = [
    "--autovacuum=off",
    "--restart_after_crash=off",
    "--dynamic_shared_memory_type=mmap",
    "--ssl=on",
    "--lc_messages=C",
    "--log_min_error_statement=panic",
    "--log_checkpoints=off",
    server_log::PREFIX,
];
/// The settings for a fast restore of the dump, whose single transaction locks every table that it creates.
const RESTORE_SETTINGS: [&str; 5] = [
    "--fsync=off",
    "--full_page_writes=off",
    "--wal_level=minimal",
    "--max_wal_senders=0",
    "--max_locks_per_transaction=512",
];
/// The contents of `pg_hba.conf`.
const HBA: &str = "local all all trust\nhost app app,bko_dump all scram-sha-256\n";
/// The statement that creates the role which counts rows and samples locks. The role is no superuser, since counting
/// and analyzing may run the app's functions.
const CREATE_WATCHER: &str =
    "CREATE ROLE bko_watch LOGIN BYPASSRLS IN ROLE app, pg_read_all_data, pg_read_all_stats, pg_signal_backend";
/// The query for the `GRANT` statements that let the app's user restore the configuration tables of extensions.
const GRANTS: &str = "
    SELECT format('GRANT ALL ON %s TO app', unnest(extconfig)::regclass) FROM pg_extension
    UNION ALL SELECT format('GRANT USAGE ON SCHEMA %s TO app', extnamespace::regnamespace) FROM pg_extension
    WHERE NOT has_schema_privilege('app', extnamespace, 'USAGE')";
/// The options of our own sessions, which override whatever the app has set for its database.
const OPTIONS: &str = "-c role=none -c default_transaction_read_only=off -c synchronous_commit=off -c jit=off \
                       -c statement_timeout=0 -c lock_timeout=0 -c idle_session_timeout=0 \
                       -c TimeZone=UTC -c DateStyle=ISO -c extra_float_digits=3";
/// The statement that disables `transaction_timeout`, which exists only in PostgreSQL 17 and later.
const NO_TRANSACTION_TIMEOUT: &str =
    "SELECT set_config(name, '0', false) FROM pg_settings WHERE name = 'transaction_timeout'";
/// The query for whether the role `$1` exists, and the restore that has made it has disconnected. An earlier restart
/// could cut off the reply to its last statement.
const IS_RESTORED: &str = "
    SELECT EXISTS (SELECT FROM pg_roles WHERE rolname::text = $1::text) AND NOT EXISTS (
      SELECT FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename IN ('app', 'bko_dump'))";
const RESTORE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How many bytes of each log line are parsed.
const LONGEST_LINE: u64 = 4096;

/// A running PostgreSQL process, which is killed on drop.
pub(super) struct Server<'a> {
    order: &'a Serve,
    child: Child,
    pub(super) access: Access,
}

/// A handle to a server's Unix socket and to its parsed log.
#[derive(Clone)]
pub(super) struct Access {
    folder: PathBuf,
    port: u16,
    pub(super) log: watch::Receiver<ServerLog>,
}

impl<'a> Server<'a> {
    /// Creates an empty server that is tuned for restoring a dump. Its TCP port opens only after the roles and
    /// extensions exist.
    pub(super) async fn create(order: &'a Serve, password: &str, folder: &Path) -> anyhow::Result<Self> {
        initialise(folder).context("cannot create the temporary server")?;
        let mut server = Self::start(order, folder, &["--listen_addresses=", "--fsync=off"]).await?;
        let access = server.access.clone();
        server.supervise(access.create_database(password, &order.extensions)).await?;
        server.restart(&RESTORE_SETTINGS).await
    }

    /// Restarts the server with the real one's durability, so that the release command takes a realistic time.
    pub(super) async fn restart_with_real_settings(self) -> anyhow::Result<Self> {
        self.restart(&[]).await
    }

    /// Shuts the server down cleanly, and starts it with these additional settings.
    async fn restart(mut self, settings: &[&str]) -> anyhow::Result<Self> {
        if let Some(pid) = self.child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
            kill_process(pid, Signal::INT)?;
        }
        if !self.child.wait().await?.success() {
            return Err(self.exit_error().await);
        }
        Self::start(self.order, &self.access.folder, settings).await
    }

    /// Starts PostgreSQL on an initialised folder, and waits until it accepts connections.
    async fn start(order: &'a Serve, folder: &Path, settings: &[&str]) -> anyhow::Result<Self> {
        let address = order.address.map_or("*".into(), |address| address.to_string());
        let mut command = Command::new("postgres");
        // The prefix comes first, so that an error in a later setting has it.
        command.args(FIXED_SETTINGS).arg("-D").arg(folder.join("data")).arg("-k").arg(folder);
        command.args([format!("--port={}", order.port), format!("--listen_addresses={address}")]);
        command.args(order.settings.iter().map(|(name, value)| format!("--{name}={value}")));
        command.args(settings).env_remove(PASSWORD).kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().context("cannot start postgres")?;
        let (log_sender, log) = watch::channel(ServerLog::default());
        tokio::spawn(read_log(child.stderr.take().context("cannot read the output of postgres")?, log_sender));
        let access = Access { folder: folder.into(), port: order.port, log };
        let mut server = Self { order, child, access: access.clone() };
        let answers = async {
            while access.connect("postgres", "postgres").await.is_err() {
                sleep(Duration::from_millis(20)).await;
            }
            anyhow::Ok(())
        };
        server.supervise(answers).await?;
        Ok(server)
    }

    /// Awaits `work`. If the server exits meanwhile, the error reports that exit, which is the better explanation.
    pub(super) async fn supervise<T>(&mut self, work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
        let outcome = tokio::select! {
            outcome = work => Some(outcome),
            _ = self.child.wait() => None,
        };
        match outcome {
            Some(Ok(value)) => Ok(value),
            Some(Err(error)) if timeout(Duration::from_secs(1), self.child.wait()).await.is_err() => Err(error),
            _ => Err(self.exit_error().await),
        }
    }

    /// The error for a server that has exited, with the cause from its log.
    async fn exit_error(&mut self) -> anyhow::Error {
        // Nothing is ever true, so this waits for the end of the log.
        let _ = timeout(Duration::from_secs(1), self.access.log.wait_for(|_| false)).await;
        match &self.access.log.borrow().crash_cause {
            Some(cause) => anyhow!("the temporary server exited: {cause}"),
            None => anyhow!("the temporary server exited"),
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

    /// Creates the roles, the database and its extensions. Errors need no redaction, since there are no rows yet.
    async fn create_database(&self, password: &str, extensions: &[String]) -> anyhow::Result<()> {
        let (admin, password) = (self.connect("postgres", "postgres").await?, password.replace('\'', "''"));
        let app = format!("CREATE ROLE app LOGIN PASSWORD '{password}'");
        let reader = format!("CREATE ROLE bko_dump LOGIN BYPASSRLS PASSWORD '{password}' IN ROLE app");
        for statement in [app.as_str(), reader.as_str(), CREATE_WATCHER, "CREATE DATABASE app OWNER app"] {
            admin.batch_execute(statement).await.context("cannot create the temporary database")?;
        }
        let admin = self.connect("postgres", "app").await?;
        admin.batch_execute(roles::MAKER).await.context("cannot create the temporary database")?;
        for name in extensions {
            let statement = format!("CREATE EXTENSION IF NOT EXISTS \"{}\" CASCADE", name.replace('"', "\"\""));
            let made = admin.batch_execute(&statement).await;
            made.with_context(|| format!("the temporary server cannot create the extension {name}"))?;
        }
        for grant in admin.query(GRANTS, &[]).await? {
            admin.batch_execute(grant.try_get(0)?).await?;
        }
        Ok(())
    }

    /// Waits until the restore has announced its end. One that fails never does.
    pub(super) async fn until_restored(&self) -> anyhow::Result<()> {
        let admin = self.connect("postgres", "postgres").await?;
        loop {
            let answer = admin.query_one(IS_RESTORED, &[&roles::END_MARKER]).await?;
            if answer.try_get::<_, bool>(0)? {
                return Ok(());
            }
            sleep(RESTORE_POLL_INTERVAL).await;
        }
    }

    /// Opens a session that sees every row and every other session.
    pub(super) async fn connect_as_watcher(&self) -> anyhow::Result<Client> {
        let client =
            self.connect("bko_watch", "app").await.map_err(redact).context("cannot connect to the database copy")?;
        client.batch_execute(NO_TRANSACTION_TIMEOUT).await.map_err(redact)?;
        Ok(client)
    }

    /// Lets the app open no more sessions.
    pub(super) async fn lock_out(&self) -> anyhow::Result<()> {
        let admin = self.connect("postgres", "postgres").await?;
        Ok(admin.batch_execute("ALTER ROLE app NOLOGIN; ALTER ROLE bko_dump NOLOGIN").await?)
    }
}

/// Replaces the server's message in an error, because it may quote a row.
pub(super) fn redact(error: tokio_postgres::Error) -> anyhow::Error {
    match error.code() {
        Some(state) => anyhow!("{} ({})", server_log::meaning(state.code()), state.code()),
        None => error.into(),
    }
}

/// Creates the data directory, with access rules and a self-signed certificate.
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

/// Parses the server's stderr until it closes. Only the beginning of a long line is used.
async fn read_log(stderr: ChildStderr, log: watch::Sender<ServerLog>) {
    let (mut reader, mut line, mut is_beginning) = (BufReader::new(stderr), Vec::new(), true);
    while (&mut reader).take(LONGEST_LINE).read_until(b'\n', &mut line).await.is_ok_and(|count| count > 0) {
        if is_beginning {
            log.send_modify(|log| log.read_line(String::from_utf8_lossy(&line).trim_end()));
        }
        is_beginning = line.ends_with(b"\n");
        line.clear();
    }
}
