//! What a node's programs run on: the sandbox itself, or namespaces of their own inside it.

use std::net::IpAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::process::{Process, START};
use crate::tools::Tools;
use crate::{Family, ROOT, eventually, k3s, lan, sandbox};

/// How many nodes a cluster can have.
pub(crate) const MOST: u8 = 5;

const SCRIPT: &str = include_str!("machine.sh");

/// The machine of one node.
pub struct Machine {
    number: u8,
    name: String,
    /// Holds its namespaces. Without one, it is the sandbox.
    init: Option<Process>,
}

/// The name of a node; they count from 1.
pub(crate) fn name(number: u8) -> String {
    format!("node{number}")
}

impl Machine {
    /// The sandbox, as the first node.
    pub(crate) fn sandbox() -> Self {
        Self { number: 1, name: name(1), init: None }
    }

    /// Makes one with a network, mounts, processes and a host name of its own.
    pub(crate) async fn boot(number: u8) -> Result<Self> {
        ensure!(number <= MOST, "a cluster has {MOST} nodes at most");
        let name = name(number);
        lan::plug_in(&name, number).await?;
        let (folder, cgroup) = (format!("{ROOT}/{name}"), format!("/{}/{name}", sandbox::cgroup()));
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/run/netns/{name}"));
        command.args(["unshare", "--mount", "--propagation=slave", "--pid", "--uts", "--fork", "--kill-child"]);
        command.args(["sh", "-c", SCRIPT, "machine.sh", &name, &folder, &cgroup]);
        let init = Process::spawn(&name, command)?;
        init.wait_until(START, async || Path::new(&folder).join("booted").exists()).await?;
        Ok(Self { number, name, init: Some(init) })
    }

    pub(crate) fn is_sandbox(&self) -> bool {
        self.init.is_none()
    }

    /// The name of its node.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn address(&self) -> IpAddr {
        let family = Family::chosen();
        if self.is_sandbox() { family.sandbox() } else { family.node(self.number) }
    }

    /// The range of its pods.
    pub(crate) fn pods(&self) -> String {
        Family::chosen().pods_of(self.number)
    }

    /// Where its programs write. The path is the same inside and outside.
    pub fn folder(&self) -> String {
        self.below(ROOT)
    }

    /// Where they write what outlasts a restart.
    pub(crate) fn disk(&self) -> String {
        k3s::pick(self.folder(), format!("{}/agent", k3s::DATA))
    }

    pub fn kubelet_folder(&self) -> String {
        format!("{}/kubelet", self.disk())
    }

    /// Two kubelets below one cgroup end each other's pods as orphans.
    pub(crate) fn cgroup(&self) -> String {
        self.below(&format!("/{}", sandbox::cgroup()))
    }

    fn below(&self, parent: &str) -> String {
        if self.is_sandbox() { parent.to_owned() } else { format!("{parent}/{}", self.name) }
    }

    /// A command that runs a tool on it.
    pub fn command(&self, tools: &Tools, program: &str) -> Command {
        let tool = tools.command(program);
        let Some(init) = &self.init else { return tool };
        let (mut command, id) = (Command::new("nsenter"), init.id());
        command.args([format!("--target={id}"), format!("--pid=/proc/{id}/ns/pid_for_children")]);
        command.args(["--mount", "--net", "--uts"]).arg(tool.get_program());
        command
    }

    /// Starts a [`command`](Self::command), with a log that names the node.
    ///
    /// # Errors
    /// It cannot be executed.
    pub fn spawn(&self, program: &str, command: Command) -> Result<Process> {
        let prefix = if self.is_sandbox() { String::new() } else { format!("{}-", self.name) };
        Process::spawn(prefix + program, command)
    }

    /// From now on nothing reaches or leaves it, and nobody is told. Its programs run on.
    ///
    /// # Errors
    /// It is the sandbox.
    pub async fn cut_off(&self) -> Result<()> {
        lan::cut_off(&self.name).await
    }

    /// Ends [`cut_off`](Self::cut_off).
    ///
    /// # Errors
    /// It is not cut off.
    pub async fn heal(&self) -> Result<()> {
        lan::heal(&self.name).await
    }

    /// Takes its power: all its processes end, and no peer learns that their connections have.
    ///
    /// # Errors
    /// It is the sandbox.
    pub async fn kill(&self) -> Result<()> {
        let init = self.init.as_ref().context("the sandbox cannot be killed")?;
        self.cut_off().await?;
        let processes = std::fs::read_link(format!("/proc/{}/ns/pid_for_children", init.id()))?;
        init.kill()?;
        eventually(&format!("the processes of {} have ended", self.name), async || {
            // One that has ended and waits for its parent has no root any more.
            let runs = |process: &std::fs::DirEntry| {
                std::fs::read_link(process.path().join("ns/pid")).is_ok_and(|own| own == processes)
                    && process.path().join("root").exists()
            };
            ensure!(!std::fs::read_dir("/proc")?.flatten().any(|process| runs(&process)), "one runs");
            Ok(())
        })
        .await
    }

    /// Whether it was not killed.
    pub fn runs(&self) -> bool {
        self.init.as_ref().is_none_or(Process::runs)
    }
}
