//! The containers of a rehearsal outside of a pod: a scratch server, and the proof and the sidecar of a command.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::DatabaseFindings;
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::rehearsal_agent::{self, Gate, Hold, Prove, Serve, Stage};
use bko_testkit::executable::executable;
use bko_testkit::host::ROOM;
use bko_testkit::tools::Tools;
use bko_testkit::{ADDRESS, in_time};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdout, Command};

const PASSWORD: &str = "hush1";

/// A running scratch server.
pub(crate) struct Scratch {
    folder: PathBuf,
    path: String,
    /// PostgreSQL's. The control port and the witness follow it, and nothing listens on the next.
    port: u16,
    agent: Child,
    log: BufReader<ChildStdout>,
}

impl Scratch {
    /// The error is its termination message.
    pub(crate) async fn start(tools: &Tools, version: u32, order: Serve) -> Result<Self> {
        static NEXT: AtomicU16 = AtomicU16::new(19_432);
        let port = NEXT.fetch_add(4, Ordering::Relaxed);
        let folder = PathBuf::from(format!("{ROOM}/scratch-{port}"));
        std::fs::create_dir_all(&folder)?;
        let programs = match version {
            18 => tools.file("../postgres18/bin"),
            _ => format!("/usr/lib/postgresql/{version}/bin").into(),
        };
        let path = format!("{}:/usr/bin:/bin", programs.display());
        let order =
            Serve { address: Some(ADDRESS.parse()?), port, control_port: port + 1, witness_port: port + 2, ..order };
        // As in a container: it is not root, and all that it has started ends with it.
        let mut command = Command::new("unshare");
        command.args(["--map-user=65534", "--map-group=65534", "--pid", "--kill-child"]).arg(executable()?);
        command
            .args(["app-agent", "rehearse", rehearsal_agent::SERVE, "--report-file=report", "--scratch-dir"])
            .arg(&folder);
        command.env_clear().env("PATH", &path).env(rehearsal_agent::PASSWORD, PASSWORD);
        command.env(rehearsal_agent::ORDER, json!(order).to_string()).current_dir(&folder).kill_on_drop(true);
        let mut agent = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let log = BufReader::new(agent.stdout.take().context("no pipe")?);
        let mut copy = Self { folder, path, port, agent, log };
        let opens = async {
            while TcpStream::connect((ADDRESS, port + 1)).await.is_err() {
                let report = || std::fs::read_to_string(copy.folder.join("report")).unwrap_or_default();
                ensure!(copy.agent.try_wait()?.is_none(), "{}", Failure::decode(&report()));
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Ok(())
        };
        in_time("the scratch server starts", opens).await??;
        Ok(copy)
    }

    /// The address so many ports after PostgreSQL's.
    pub(crate) fn address(&self, offset: u16) -> Result<SocketAddr> {
        Ok(SocketAddr::new(ADDRESS.parse()?, self.port + offset))
    }

    /// One of PostgreSQL's clients, which connects as the app does, and insists on TLS.
    pub(crate) fn client(&self, program: &str) -> Command {
        let url = format!("postgresql://app:{PASSWORD}@{ADDRESS}:{}/app?sslmode=require", self.port);
        let mut command = Command::new(program);
        command.env_clear().env("PATH", &self.path).env("PGOPTIONS", "-c statement_timeout=0");
        command.args(["--dbname", &url]).kill_on_drop(true);
        command
    }

    /// Each entry is one transaction. It stops at the first error.
    pub(crate) async fn sql(&self, transactions: &[&str]) -> Result<String> {
        let mut command = self.client("psql");
        command.args(["-XAtq", "--set=ON_ERROR_STOP=1"]).args(transactions.iter().flat_map(|it| ["-c", *it]));
        let output = command.output().await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    }

    fn step(&self, step: &str, order: &Value) -> Result<Command> {
        let mut command = Command::new(executable()?);
        command.args(["app-agent", "rehearse", step, "--report-file=pod"]).current_dir(&self.folder);
        command.env_clear().env(rehearsal_agent::ORDER, order.to_string()).kill_on_drop(true);
        Ok(command)
    }

    /// The error is its termination message.
    pub(crate) async fn prove(&self, closed: SocketAddr) -> Result<()> {
        let (open, begin) = (vec![self.address(0)?], vec![self.address(1)?]);
        let order = Prove {
            open,
            closed: vec![("the witness".into(), closed)],
            begin,
            patience_seconds: 2,
            ..Prove::default()
        };
        let output = in_time("the proof", self.step(rehearsal_agent::PROVE, &json!(order))?.output()).await??;
        ensure!(output.status.success(), "{}", Failure::decode(&std::fs::read_to_string(self.folder.join("pod"))?));
        Ok(())
    }

    /// Starts the proof of an early pod: that of the command, or of an instance.
    pub(crate) fn prove_at_gate(&self, until: Stage) -> Result<Child> {
        let servers = vec![self.address(1)?];
        let order = Prove {
            open: servers.clone(),
            closed: vec![("the witness".into(), self.address(3)?)],
            begin: if until == Stage::Surveyed { servers.clone() } else { Vec::new() },
            gate: Some(Gate { servers, until }),
            ..Prove::default()
        };
        Ok(self.step(rehearsal_agent::PROVE, &json!(order))?.spawn()?)
    }

    /// Starts the sidecar of a command.
    pub(crate) fn hold(&self, awaits_restore: bool) -> Result<Child> {
        let order = Hold { servers: vec![self.address(1)?], awaits_restore };
        Ok(self.step(rehearsal_agent::HOLD, &json!(order))?.spawn()?)
    }

    /// Starts the pod of a command up to the command itself, and returns its sidecar.
    pub(crate) async fn begin(&self) -> Result<Child> {
        let sidecar = self.hold(false)?;
        self.prove(self.address(3)?).await.map(|()| sidecar)
    }

    /// Ends that pod by a signal, and reads the findings.
    pub(crate) async fn end(&mut self, mut sidecar: Child, signal: Signal) -> Result<DatabaseFindings> {
        kill_process(Pid::from_raw(sidecar.id().context("no sidecar")?.try_into()?).context("no id")?, signal)?;
        ensure!(sidecar.wait().await?.success() == (signal == Signal::TERM), "the sidecar has ended otherwise");
        let mut line = String::new();
        in_time("the findings", self.log.read_line(&mut line)).await??;
        ensure!(!line.contains("canary"), "a row is in the findings: {line}");
        let report = || std::fs::read_to_string(self.folder.join("report")).unwrap_or_default();
        rehearsal_agent::findings(&line).with_context(|| format!("no findings in {line:?}: {}", report()))
    }

    /// Ends the server, and returns all that it has printed beside its findings.
    pub(crate) async fn stop(mut self) -> Result<String> {
        self.agent.kill().await?;
        let mut rest = String::new();
        self.log.read_to_string(&mut rest).await?;
        self.agent.stderr.take().context("no pipe")?.read_to_string(&mut rest).await?;
        Ok(rest)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = self.agent.start_kill();
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}
