//! A real MariaDB on a Unix socket, which the add-on's own script starts.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use crate::DEADLINE;
use crate::process::Process;
use anyhow::Result;
use bko_apps_data_core::mariadb::START;

use crate::apps::dump_job::{Job, MARIADB, NOBODY, Servers, sh};

const PASSWORD: &str = "hush0123456789abcdef";

pub struct MariaDb {
    pub folder: String,
    pub process: Process,
}

impl MariaDb {
    /// The folder `/run/dumps` of [`Servers`] must exist.
    pub async fn start(name: &str) -> Result<Self> {
        let folder = format!("/run/dumps/{name}");
        sh(&format!("install -d -o {NOBODY} {folder}")).await?;
        let mut command = Command::new("sh");
        command.args(["-c", START]);
        command.current_dir(&folder).uid(NOBODY).gid(NOBODY).env_clear().env("PATH", format!("{MARIADB}/bin:/usr/bin"));
        command.env("DATA", format!("{folder}/data")).env("SOCKET", format!("{folder}/socket")).env("TMPDIR", &folder);
        command.env("MYSQL_PWD", PASSWORD).env("SETTINGS", "--skip-networking --innodb-buffer-pool-size=128M");
        let server = Self { folder, process: Process::spawn(name, command)? };
        server.process.wait_until(DEADLINE, async || server.sql("DO 1").await.is_ok()).await?;
        Ok(server)
    }

    /// Runs a script with the variables of the server's container. `$LOGIN` has the arguments for a client.
    pub async fn shell(&self, script: &str) -> Result<String> {
        let variables = format!("export DATA={0}/data SOCKET={0}/socket MYSQL_PWD={PASSWORD}", self.folder);
        sh(&format!("{variables}; export LOGIN=\"--no-defaults --socket=$SOCKET --skip-ssl --user=app\"\n{script}"))
            .await
    }

    pub async fn sql(&self, statements: &str) -> Result<String> {
        let script = format!("mariadb $LOGIN --default-character-set=utf8mb4 -N app <<'END'\n{statements}\nEND");
        Ok(self.shell(&script).await?.trim().to_owned())
    }

    /// A Job for this database, on the dumps of `source`.
    pub async fn job(&self, servers: &Servers, source: &str) -> Result<Job> {
        let mut job = servers.job("", source).await?;
        job.url = format!("mysql://app:{PASSWORD}@{}%2Fsocket/app", self.folder.replace('/', "%2F"));
        (job.order.is_mariadb, job.order.reader) = (true, None);
        Ok(job)
    }

    /// Kills the start script and the server, as the end of their container does.
    pub fn stop(&self) -> Result<()> {
        self.process.kill()?;
        let server = std::fs::read_to_string(format!("{}/socket.pid", self.folder))?;
        Command::new("sh").args(["-c", "kill -s KILL $0", server.trim()]).status()?;
        Ok(())
    }
}
