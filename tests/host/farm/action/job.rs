//! What GitHub's runner does for a composite action, as far as ours needs it.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Context as _, Result, ensure};
use bko_testkit::executable::make_runnable;
use bko_testkit::host::{self, Farm, PROGRAMS, printed};
use serde_yaml::Value;

const ACTION: &str = ".github/actions/build";
pub(super) const SHA: &str = "0123456789abcdef";

static JOBS: AtomicU16 = AtomicU16::new(0);

pub(super) type Texts = BTreeMap<String, String>;

/// What a runner has to build with, beside `docker buildx` and `curl`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Client {
    Executable,
    Stock,
}

/// A job of the repository `Acme/Shop`, whose step is that of the example.
pub(super) struct Job {
    pub(super) workspace: PathBuf,
    /// The step's `with`.
    pub(super) inputs: Texts,
    home: PathBuf,
    action: Value,
}

impl Job {
    pub(super) fn new(farm: &Farm, client: Client) -> Result<Self> {
        let home = farm.state.with_extension(format!("job{}", JOBS.fetch_add(1, Ordering::Relaxed)));
        for folder in ["bin", "temp", "settings"] {
            std::fs::create_dir_all(home.join(folder))?;
        }
        for (name, body) in [("docker", "exec \"$@\""), ("gh", "cat >\"$HOME/settings/$1.$3\"")] {
            std::fs::write(home.join("bin").join(name), format!("#!/bin/sh\n{body}\n"))?;
            make_runnable(home.join("bin").join(name))?;
        }
        for name in ["buildx"].into_iter().chain((client == Client::Executable).then_some("bko-install")) {
            symlink(Path::new(PROGRAMS).join(name), home.join("bin").join(name))?;
        }
        let workspace = host::context(&home.file_name().unwrap_or_default().to_string_lossy(), 0.0)?;
        let action = yaml(&format!("{ACTION}/action.yml"))?;
        let mut job = Self { workspace, inputs: Texts::new(), home, action };
        let settings = job.settings(farm)?;
        job.inputs = example(&settings)?;
        // Most of these farms have no identity provider.
        job.inputs.insert("token".to_owned(), filled("${{ secrets.BUILDKIT_OPERATOR_TOKEN }}", &settings)?);
        // No DNS knows the farm's domain.
        job.with(&[("gateway-ip", "127.0.0.1")]);
        Ok(job)
    }

    /// What a workflow can name after `bko-install credentials --format github | sh`.
    fn settings(&self, farm: &Farm) -> Result<Texts> {
        let script = self.home.join("credentials");
        std::fs::write(&script, farm.run("credentials", &["--format=github"])?.stdout)?;
        printed(self.program("sh").arg(script).output()?)?;
        let mut known = texts(&[("github.repository", "Acme/Shop"), ("github.sha", SHA)]);
        for file in std::fs::read_dir(self.home.join("settings"))? {
            let file = file?;
            let name = file.file_name().to_string_lossy().replace("variable.", "vars.").replace("secret.", "secrets.");
            known.insert(name, std::fs::read_to_string(file.path())?);
        }
        Ok(known)
    }

    pub(super) fn with(&mut self, inputs: &[(&str, &str)]) {
        self.inputs.extend(texts(inputs));
    }

    /// Makes this shell line the last step of the Dockerfile.
    pub(super) fn step(&self, line: &str) -> Result<()> {
        let step = serde_json::json!(["/bin/busybox", "sh", "-c", line]);
        let text = format!("FROM scratch\nCOPY busybox /bin/busybox\nRUN {step}\n");
        Ok(std::fs::write(self.workspace.join("Dockerfile"), text)?)
    }

    fn program(&self, name: &str) -> Command {
        let mut command = Command::new("env");
        // A shell cannot trap what was ignored when it began.
        command.args(["--default-signal=INT", name]).env_clear().current_dir(&self.workspace).stdin(Stdio::null());
        command.env("HOME", &self.home).env("PATH", format!("{}/bin:/usr/bin:/bin", self.home.display()));
        command
    }

    /// The action's one step, with the inputs and the defaults of the others.
    pub(super) fn command(&self) -> Result<Command> {
        let mut known = Texts::new();
        for (name, input) in entries(&self.action["inputs"]) {
            let value = self.inputs.get(&name).cloned().unwrap_or_else(|| text(&input["default"]));
            known.insert(format!("inputs.{name}"), value);
        }
        let unknown = self.inputs.keys().find(|name| !known.contains_key(&format!("inputs.{name}")));
        ensure!(unknown.is_none(), "the action has no input {unknown:?}");
        let step = &self.action["runs"]["steps"][0];
        ensure!(step["shell"] == "bash" && self.action["runs"]["steps"][1].is_null());
        // Nothing may be filled into the script itself.
        std::fs::write(self.home.join("step.sh"), filled(&text(&step["run"]), &Texts::new())?)?;
        std::fs::write(self.home.join("output"), "")?;
        let mut command = self.program("bash");
        command.args(["--noprofile", "--norc", "-eo", "pipefail"]).arg(self.home.join("step.sh"));
        command.env("GITHUB_SERVER_URL", "https://github.com").env("GITHUB_REPOSITORY", "Acme/Shop");
        command.env("GITHUB_ACTION_PATH", std::fs::canonicalize(ACTION)?);
        command.env("GITHUB_OUTPUT", self.home.join("output")).env("RUNNER_TEMP", self.home.join("temp"));
        for (name, value) in entries(&step["env"]) {
            command.env(name, filled(&text(value), &known)?);
        }
        Ok(command)
    }

    /// Runs the step, which must end with this code; what it printed.
    pub(super) async fn ends_with(&self, code: i32, command: Command) -> Result<String> {
        let ended = tokio::process::Command::from(command).output().await?;
        let said = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
        ensure!(ended.status.code() == Some(code), "{}, expected {code}:\n{said}", ended.status);
        let token = self.inputs["token"].trim();
        ensure!(!said.contains("PRIVATE KEY") && (token.is_empty() || !said.contains(token)), "{said}");
        self.is_clean()?;
        Ok(said)
    }

    pub(super) async fn run(&self, code: i32) -> Result<String> {
        self.ends_with(code, self.command()?).await
    }

    /// No secret stays on the runner.
    pub(super) fn is_clean(&self) -> Result<()> {
        let left = std::fs::read_dir(self.home.join("temp"))?.next();
        ensure!(left.is_none(), "{left:?} is left");
        Ok(())
    }

    /// An output of the action, after a run that has succeeded.
    pub(super) fn output(&self, name: &str) -> Result<String> {
        let (id, mut known) = (text(&self.action["runs"]["steps"][0]["id"]), Texts::new());
        for line in std::fs::read_to_string(self.home.join("output"))?.lines() {
            let (name, value) = line.split_once('=').with_context(|| format!("{line} is no output"))?;
            known.insert(format!("steps.{id}.outputs.{name}"), value.to_owned());
        }
        filled(self.action["outputs"][name]["value"].as_str().context("the action has no such output")?, &known)
    }
}

/// The inputs with which the example calls the action.
fn example(known: &Texts) -> Result<Texts> {
    let workflow = yaml("examples/ci/github.yaml")?;
    let steps = workflow["jobs"]["image"]["steps"].as_sequence().context("the example has no steps")?;
    let step = steps.iter().find(|step| step["uses"] == format!("./{ACTION}").as_str()).context("no step uses it")?;
    entries(&step["with"]).map(|(name, value)| Ok((name, filled(&text(value), known)?))).collect()
}

/// Fills in each `${{ name }}`. An unknown name is a mistake.
fn filled(template: &str, known: &Texts) -> Result<String> {
    let mut parts = template.split("${{");
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once("}}").context("an expression does not end")?;
        filled += known.get(name.trim()).with_context(|| format!("nobody gives {name}"))?;
        filled += rest;
    }
    Ok(filled)
}

fn yaml(path: &str) -> Result<Value> {
    Ok(serde_yaml::from_str(&std::fs::read_to_string(path)?)?)
}

fn entries(mapping: &Value) -> impl Iterator<Item = (String, &Value)> {
    mapping.as_mapping().into_iter().flatten().map(|(name, value)| (text(name), value))
}

fn text(value: &Value) -> String {
    value.as_bool().map_or_else(|| value.as_str().unwrap_or_default().to_owned(), |it| it.to_string())
}

fn texts(pairs: &[(&str, &str)]) -> Texts {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}
