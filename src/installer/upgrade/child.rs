//! Runs a verb of the old or the new executable. IO: a child process, which dies with this one.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use bko_base::elapsed;
use bko_core::upgrade::Setback;
use bko_engine::cli::exit::Code;
use rustix::process::Signal;
use serde_json::Value;
use tokio::process::Command;

use super::Run;
use super::folder::InitFlags;

/// No verb hangs for this long unless it is broken. Each has its own, shorter limits.
const CHILD_TIMEOUT: Duration = Duration::from_secs(3 * 3600);

/// How a child has ended.
#[derive(Default)]
pub(super) struct Ended {
    /// `None` if it crashed, hung or did not start.
    pub(super) code: Option<i32>,
    /// Whether somebody has stopped it, or a shutdown has.
    pub(super) is_interrupted: bool,
    pub(super) stdout: String,
    /// What it printed to standard error, or how it crashed.
    stderr: String,
}

impl Ended {
    pub(super) fn has_code(&self, code: Code) -> bool {
        self.code == Some(code as i32)
    }

    /// Its last line of JSON, which is its result or its failure.
    pub(super) fn result(&self) -> Value {
        self.stdout.lines().rev().find_map(|line| serde_json::from_str(line).ok()).unwrap_or_default()
    }

    /// Why it has failed.
    pub(super) fn error(&self) -> String {
        let result = self.result();
        match result["message"].as_str().filter(|_| result["event"] == "failed") {
            Some(message) => message.to_owned(),
            None => {
                let from_error = self.stderr.find("error: ").and_then(|at| self.stderr.get(at + "error: ".len()..));
                from_error.unwrap_or(&self.stderr).trim().to_owned()
            }
        }
    }

    /// `blame` says whose fault a failure is, and `what` begins its cause.
    pub(super) fn require(&self, blame: fn(String) -> Setback, what: &str) -> Result<(), Setback> {
        match self.code {
            Some(0) => Ok(()),
            _ if self.is_interrupted => Err(Setback::Interrupted),
            _ => Err(blame(format!("{what}: {}", self.error()))),
        }
    }
}

impl Run<'_> {
    /// `EXECUTABLE cluster WORDS`, for this run's cluster.
    pub(super) fn command(&self, executable: &Path, words: &[&str]) -> Command {
        let mut command = Command::new(executable);
        command.arg("cluster").args(words);
        if let Some(file) = &self.global.kubeconfig {
            command.arg("--kubeconfig").arg(std::path::absolute(file).unwrap_or_else(|_| file.clone()));
        }
        command.args(self.global.context.iter().map(|context| format!("--context={context}")));
        command
    }

    /// A verb that takes `--namespace`, with its result in JSON.
    pub(super) async fn verb(&self, executable: &Path, words: &[&str]) -> Ended {
        run(self.command(executable, words).args(["--json", "--namespace", &self.namespace])).await
    }

    /// `plan` or `init` of the release.
    pub(super) async fn install_verb(&self, release: &Path, words: &[&str], init: &InitFlags) -> Ended {
        // A plan has no flags for what only a write needs.
        let only_for_init = ["--cut-", "--delete-", "--skip-checks"];
        let applies =
            |flag: &str| words.first() == Some(&"init") || !only_for_init.iter().any(|it| flag.starts_with(it));
        let mut command = self.command(release, words);
        command.args(init.flags.iter().filter(|flag| applies(&flag.to_string_lossy())));
        if init.directory.is_dir() {
            command.current_dir(&init.directory);
        }
        run(&mut command).await
    }
}

pub(super) async fn run(command: &mut Command) -> Ended {
    command.stdin(Stdio::null()).kill_on_drop(true);
    #[cfg(target_os = "linux")]
    die_with_parent(command);
    let output = match tokio::time::timeout(CHILD_TIMEOUT, command.output()).await {
        Ok(Ok(output)) => output,
        Ok(Err(error)) => return Ended { stderr: format!("it does not start: {error}"), ..Ended::default() },
        Err(_) => {
            let stderr = format!("it did not finish within {}", elapsed::one_unit(CHILD_TIMEOUT));
            return Ended { stderr, ..Ended::default() };
        }
    };
    let (status, text) = (output.status, |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned());
    let stops = [Signal::INT, Signal::TERM, Signal::HUP, Signal::KILL];
    let is_stopped = stops.iter().any(|signal| status.signal() == Some(signal.as_raw()));
    Ended {
        code: status.code(),
        is_interrupted: is_stopped || status.code() == Some(Code::Interrupted as i32),
        stdout: text(&output.stdout),
        stderr: if output.stderr.is_empty() { format!("it ended with {status}") } else { text(&output.stderr) },
    }
}

/// An orphaned `cluster init` would keep installing the release while the next run rolls it back. The signal comes when
/// the spawning thread ends, and that is the one which runs the whole verb.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "only the child itself can ask for this signal, between fork and exec")]
fn die_with_parent(command: &mut Command) {
    use rustix::process::{getpid, getppid, set_parent_process_death_signal};
    let parent = getpid();
    let ask = move || -> std::io::Result<()> {
        set_parent_process_death_signal(Some(Signal::KILL))?;
        if getppid() == Some(parent) { Ok(()) } else { Err(std::io::ErrorKind::Interrupted.into()) }
    };
    // SAFETY: the closure makes two system calls, and neither allocates nor takes a lock.
    unsafe {
        command.pre_exec(ask);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failure_names_its_cause_and_a_kill_is_no_failure() {
        let blamed = |cause: &str| Err(Setback::Release(format!("init: {cause}")));
        for (script, result) in [
            ("exit 0", Ok(())),
            (r#"echo '{"event":"level"}'; echo '{"event":"failed","message":"no pod"}'; exit 4"#, blamed("no pod")),
            ("echo 'warning: slow' >&2; echo 'error: no such flag' >&2; exit 2", blamed("no such flag")),
            ("exit 7", blamed("it ended with exit status: 7")),
            ("kill -KILL $$", Err(Setback::Interrupted)),
            ("exit 130", Err(Setback::Interrupted)),
        ] {
            let ended = run(Command::new("sh").args(["-c", script])).await;
            assert_eq!(ended.require(Setback::Release, "init"), result, "{script}");
        }
    }
}
