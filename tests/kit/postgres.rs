//! A real PostgreSQL inside the sandbox. It offers TLS, and asks for passwords by SCRAM.

use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::Context as _;

use crate::pki::Authority;
use crate::process::{Process, output};
use crate::{ADDRESS, DEADLINE, eventually};

/// PostgreSQL refuses to run as root.
const NOBODY: u32 = 65534;

/// A running server. It listens on every address; its certificate names only [`ADDRESS`].
pub struct Postgres {
    pub port: u16,
    /// The authority of its certificate, as PEM.
    pub ca: String,
    folder: PathBuf,
    server: Process,
}

impl Postgres {
    /// Starts one with a port of its own.
    pub async fn start() -> anyhow::Result<Self> {
        static NEXT: AtomicU16 = AtomicU16::new(15_432);
        let port = NEXT.fetch_add(1, Ordering::Relaxed);
        let folder = PathBuf::from(format!("/run/postgres-{port}"));
        Authority::new(&folder, "ca")?.sign("server", ("", "postgres"), &[ADDRESS])?;
        std::fs::set_permissions(folder.join("server.key"), std::fs::Permissions::from_mode(0o600))?;
        for file in ["", "server.key", "server.crt"] {
            chown(folder.join(file), Some(NOBODY), Some(NOBODY))?;
        }
        let mut init = program("initdb", &folder)?;
        init.args(["--no-sync", "--no-locale", "--encoding=UTF8", "--username=postgres", "data"]);
        output(init).await?;
        std::fs::write(folder.join("data/pg_hba.conf"), "local all all trust\nhost all all all scram-sha-256\n")?;
        let mut command = program("postgres", &folder)?;
        command.args(["-D", "data", "-F", "-l", "-h", "0.0.0.0", "-p", &port.to_string(), "-k"]).arg(&folder);
        command.args(["--ssl_cert_file=../server.crt", "--ssl_key_file=../server.key", "--shared_buffers=8MB"]);
        // The default leaves files in the machine's /dev/shm when the server is killed.
        command.arg("--dynamic_shared_memory_type=mmap");
        let ca = std::fs::read_to_string(folder.join("ca.crt"))?;
        let server = Process::spawn("postgres", command)?;
        let state = folder.join("data/postmaster.pid");
        let ready = async move || std::fs::read_to_string(&state).is_ok_and(|text| text.contains("ready"));
        server.wait_until(DEADLINE, ready).await?;
        Ok(Self { port, ca, folder, server })
    }

    /// Starts PgBouncer in transaction mode in front of it, for one user, and returns its port.
    pub async fn pooler(&self, user: &str, password: &str) -> anyhow::Result<u16> {
        let (server, port) = (self.port, self.port + 1000);
        let config = format!(
            "[databases]\n* = host=127.0.0.1 port={server}\n[pgbouncer]\nlisten_addr = {ADDRESS}\nlisten_port = {port}\n\
             unix_socket_dir =\npool_mode = transaction\nauth_type = plain\nauth_file = users\n\
             server_round_robin = 1\nserver_idle_timeout = 3\nserver_login_retry = 1\n"
        );
        std::fs::write(self.folder.join("pooler.ini"), config)?;
        std::fs::write(self.folder.join("users"), format!("{user:?} {password:?}\n"))?;
        let mut command = Command::new("pgbouncer");
        command.arg("pooler.ini").current_dir(&self.folder).uid(NOBODY).gid(NOBODY);
        let ready = async move || tokio::net::TcpStream::connect((ADDRESS, port)).await.is_ok();
        Process::spawn("pgbouncer", command)?.wait_until(DEADLINE, ready).await.map(|()| port)
    }

    /// Ends it by SIGKILL.
    pub fn kill(&self) -> anyhow::Result<()> {
        self.server.kill()
    }

    /// Ends it by SIGKILL and starts it again, as a standby if asked.
    pub async fn crash(&self, standby: bool) -> anyhow::Result<()> {
        self.server.kill()?;
        if standby {
            std::fs::write(self.folder.join("data/standby.signal"), "")?;
            chown(self.folder.join("data/standby.signal"), Some(NOBODY), Some(NOBODY))?;
        }
        self.start_again().await
    }

    /// After [`kill`](Self::kill).
    pub async fn start_again(&self) -> anyhow::Result<()> {
        // It refuses to start until the last of its old children has ended.
        eventually("PostgreSQL starts again", async || {
            self.server.start_again()?;
            self.server.wait_until(DEADLINE, async || self.sql("postgres", "select").await.is_ok()).await
        })
        .await
    }

    /// Makes a role, and a database of the same name that it owns.
    pub async fn create(&self, name: &str, password: &str) -> anyhow::Result<()> {
        self.sql("postgres", &format!("create role \"{name}\" login password '{}'", password.replace('\'', "''")))
            .await?;
        self.sql("postgres", &format!("create database \"{name}\" owner \"{name}\"")).await.map(drop)
    }

    /// Runs a statement as the superuser, and returns its rows, trimmed.
    pub async fn sql(&self, database: &str, statement: &str) -> anyhow::Result<String> {
        let (folder, port) = (self.folder.display(), self.port);
        self.sql_at(&format!("host={folder} port={port} user=postgres dbname={database}"), statement).await
    }

    /// The schema of a database as `pg_dump` has it, without the tables that match these patterns.
    pub async fn schema(&self, database: &str, without: &[&str]) -> anyhow::Result<String> {
        let mut command = program("pg_dump", &self.folder)?;
        command.args(["--schema-only", "-U", "postgres", "-p", &self.port.to_string(), "-h"]).arg(&self.folder);
        command.args(without.iter().flat_map(|pattern| ["-T", pattern])).arg(database);
        output(command).await
    }

    /// The rows of a database as `pg_dump` has them.
    pub async fn rows(&self, database: &str) -> anyhow::Result<String> {
        let mut command = program("pg_dump", &self.folder)?;
        command.args(["--data-only", "-U", "postgres", "-p", &self.port.to_string(), "-h"]).arg(&self.folder);
        command.arg(database);
        output(command).await
    }

    /// Shows another certificate from the next connection on. `chain` and `key` are PEM.
    pub async fn show(&self, chain: &str, key: &str) -> anyhow::Result<()> {
        let loaded = "select pg_conf_load_time()";
        let before = self.sql("postgres", loaded).await?;
        std::fs::write(self.folder.join("server.crt"), chain)?;
        std::fs::write(self.folder.join("server.key"), key)?;
        self.sql("postgres", "select pg_reload_conf()").await?;
        eventually("PostgreSQL has read its certificate", async || {
            anyhow::ensure!(self.sql("postgres", loaded).await? != before, "not yet");
            Ok(())
        })
        .await
    }

    /// Runs a statement with `psql` and this DSN.
    pub async fn sql_at(&self, dsn: &str, statement: &str) -> anyhow::Result<String> {
        let mut command = program("psql", &self.folder)?;
        command.env("PGSSLROOTCERT", "ca.crt").args(["-XAtw", "-c", statement, dsn]);
        Ok(output(command).await?.trim().to_owned())
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        let _ = self.server.kill();
    }
}

/// Debian keeps these programs out of the search path.
fn program(name: &str, folder: &Path) -> anyhow::Result<Command> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let path = versions.map(|version| version.path().join("bin").join(name)).filter(|path| path.is_file()).max();
    let mut command = Command::new(path.with_context(|| format!("{name} is not installed: run `make tools`"))?);
    command.env_clear().current_dir(folder).uid(NOBODY).gid(NOBODY);
    Ok(command)
}
