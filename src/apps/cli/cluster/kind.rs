//! The user's `kind`, and what its failures mean. Shell.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use anyhow::anyhow;
use bko_base::{dns, printable};
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::{Global, report};
use clap::Args;
use serde_json::Value;

use crate::ops::{Outcome, failed, usage};

/// With `-control-plane` behind it, a name is that of a host, which has 63 characters.
const LONGEST_NAME: usize = 49;

#[derive(Args)]
pub(super) struct NameArgs {
    /// Name of the cluster; its context is kind-NAME
    #[arg(long, value_name = "NAME", default_value = "bko", value_parser = name)]
    name: String,
}

fn name(text: &str) -> Result<String, String> {
    if dns::is_name(text) && text.len() <= LONGEST_NAME {
        return Ok(text.to_owned());
    }
    Err(format!("expected at most {LONGEST_NAME} characters from a-z and 0-9, with - or . between them"))
}

/// One cluster of kind, which may not exist.
pub(super) struct Kind {
    pub(super) name: String,
    /// The user's flags, with this cluster's context in place of the current one.
    pub(super) global: Global,
}

impl Kind {
    pub(super) fn new(NameArgs { name }: &NameArgs, global: &Global) -> Outcome<Self> {
        let context = format!("kind-{name}");
        if let Some(other) = global.context.as_ref().filter(|given| **given != context) {
            let error = usage(format!("context \"{other}\" does not belong to cluster \"{name}\""));
            return Err(error.hint("omit --context, and choose the cluster with --name"));
        }
        Ok(Self { name: name.clone(), global: Global { context: Some(context), ..global.clone() } })
    }

    /// The names of all clusters, stopped ones too.
    pub(super) fn clusters() -> Outcome<Vec<String>> {
        let listed = run("list its clusters", Command::new("kind").args(["get", "clusters"]), "", |_| {})?;
        Ok(listed.lines().map(str::to_owned).collect())
    }

    /// Makes it, and writes its context. If that fails, kind removes the nodes again.
    pub(super) fn create(&self, configuration: &Value, node_image: Option<&str>) -> Outcome {
        let mut command = self.command(["create", "cluster"]);
        command.args(["--config=-", "--wait=5m"]).args(node_image.map(|image| format!("--image={image}")));
        let progress = |line: &str| report::message(&self.global, line);
        run(&format!("create cluster \"{}\"", self.name), &mut command, &configuration.to_string(), progress).map(drop)
    }

    /// Writes its context again, which may be missing, or be that of an earlier cluster of this name.
    pub(super) fn export_context(&self) -> Outcome {
        let (name, mut command) = (&self.name, self.command(["export", "kubeconfig"]));
        run(&format!("reach cluster \"{name}\""), &mut command, "", |_| {}).map(drop).map_err(|failure| {
            failure.hint(format!(
                "if the cluster is stopped, start the containers that `kind get nodes --name {name}` lists; if \
                     its creation never finished, remove it with `bko-install cluster delete --name {name}`"
            ))
        })
    }

    /// Removes its nodes and its context.
    pub(super) fn delete(&self) -> Outcome {
        run(&format!("delete cluster \"{}\"", self.name), &mut self.command(["delete", "cluster"]), "", |_| {})
            .map(drop)
    }

    fn command(&self, verb: [&str; 2]) -> Command {
        let mut command = Command::new("kind");
        command.args(verb).arg(format!("--name={}", self.name));
        if let Some(file) = &self.global.kubeconfig {
            command.arg("--kubeconfig").arg(file);
        }
        command
    }
}

/// Runs kind to its end, and returns its standard output. Both that and `input` fit into a pipe.
fn run(what: &str, command: &mut Command, input: &str, progress: impl Fn(&str)) -> Outcome<String> {
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().map_err(not_started)?;
    if let Some(mut stdin) = child.stdin.take() {
        // A kind that ends without reading says why.
        drop(stdin.write_all(input.as_bytes()));
    }
    let (mut said, mut has_failed) = (String::new(), false);
    for line in child.stderr.take().into_iter().flat_map(|stderr| BufReader::new(stderr).split(b'\n')) {
        let line = String::from_utf8_lossy(&line?).into_owned();
        has_failed |= line.starts_with("ERROR: ");
        if !has_failed {
            progress(&line);
        }
        said.extend([&line, "\n"]);
    }
    let output = child.wait_with_output()?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(explain(what, &if said.trim().is_empty() { output.status.to_string() } else { said }))
}

fn not_started(error: io::Error) -> Failure {
    let why = if error.kind() == io::ErrorKind::NotFound { "it is not in PATH".into() } else { error.to_string() };
    failed(format!("cannot run kind: {why}")).hint("install it from https://kind.sigs.k8s.io, with Docker or Podman")
}

/// What Docker and Podman say, in lower case; what that means; and how to mend it. The first that fits counts.
const FAULTS: [(&[&str], &str, &str); 5] = [
    (
        &["\"docker\": executable file not found", "\"podman\": executable file not found"],
        "no container engine is installed",
        "install Docker or Podman, which kind needs to run its nodes",
    ),
    (
        &["permission denied while trying to connect"],
        "this user does not have permission to use Docker",
        "join the group `docker` and log in again, or use rootless Docker or Podman",
    ),
    (
        &["cannot connect to the docker", "failed to connect to the docker", "cannot connect to podman"],
        "the container engine is not running",
        "start Docker or Podman's machine, and run the same command again",
    ),
    (
        &["port is already allocated", "address already in use"],
        "a port of this machine is in use",
        "stop the program that listens on that port, or choose other ports, such as `--http-port 8080 \
             --https-port 8443`",
    ),
    (
        &["cannot expose privileged port", "bind: permission denied", "failed to bind port"],
        "a rootless container engine cannot listen on a port below 1024",
        "pass `--http-port 8080 --https-port 8443`, or allow it with \
         `sudo sysctl net.ipv4.ip_unprivileged_port_start=80`",
    ),
];

fn explain(what: &str, said: &str) -> Failure {
    let error = said.split_once("ERROR: ").map_or(said, |(_, error)| error);
    // Before the engine's own words stands its whole command line, which holds the passwords of proxies.
    let output = error.split_once("Command Output:").map(|(_, output)| output.trim());
    let cause = output.filter(|output| !output.is_empty()).unwrap_or(error);
    let cause = anyhow!("{}", tail(&printable::printable(cause)));
    let lower = error.to_lowercase();
    match FAULTS.iter().find(|(signs, ..)| signs.iter().any(|sign| lower.contains(sign))) {
        Some((_, meaning, hint)) => {
            Failure::new(Code::Failed, cause.context(format!("kind cannot {what}: {meaning}"))).hint(*hint)
        }
        None => Failure::new(Code::Failed, cause.context(format!("kind cannot {what}")))
            .hint("see https://kind.sigs.k8s.io/docs/user/known-issues/, and run the same command again"),
    }
}

/// The last lines. A failing kubeadm prints hundreds.
fn tail(text: &str) -> String {
    let lines = Vec::from_iter(text.lines().filter(|line| !line.trim().is_empty()));
    lines[lines.len().saturating_sub(20)..].join("\n")
}
