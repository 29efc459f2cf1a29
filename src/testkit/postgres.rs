//! A real PostgreSQL inside the sandbox. It offers TLS, and asks for passwords by SCRAM.

use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use anyhow::Context as _;

use crate::ADDRESS;
use crate::pki::Authority;
use crate::process::{Process, output};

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
        server.wait_until(Duration::from_secs(180), ready).await?;
        Ok(Self { port, ca, folder, server })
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
