//! The shell of a user who has `bko-install` and a kubeconfig. IO: a home folder in the sandbox, processes, the screen.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::executable::executable;
use tokio::io::{AsyncBufReadExt as _, BufReader};

pub(crate) const HOME: &str = "/run/bko/demo";

/// The variables that decide how `bko-install` draws its progress. No others are passed on, so that the user's own
/// proxy or farm is not used.
const TERMINAL_VARIABLES: [&str; 2] = ["TERM", "NO_COLOR"];

pub(crate) fn make_home() -> Result<()> {
    let home = Path::new(HOME);
    std::fs::create_dir_all(home.join("bin"))?;
    std::os::unix::fs::symlink(std::path::absolute(executable()?)?, home.join("bin/bko-install"))?;
    std::fs::write(home.join(".gitconfig"), "[user]\nname = demo\nemail = demo@example.com\n")?;
    Ok(())
}

/// A script that runs in a folder of [`HOME`].
pub(crate) fn command(folder: &str, script: &str) -> Result<Command> {
    let mut command = Command::new("bash");
    command.args(["-eo", "pipefail", "-c", script]).current_dir(Path::new(HOME).join(folder));
    command.env_clear().env("HOME", HOME).env("KUBECONFIG", KUBECONFIG);
    command.env("PATH", format!("{HOME}/bin:{}", std::env::var("PATH")?));
    command.envs(TERMINAL_VARIABLES.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
    Ok(command)
}

/// Prints what the next commands are for, as a comment.
pub(crate) fn explain(text: &str) {
    println!();
    for line in text.lines() {
        println!("# {line}");
    }
}

/// Prints a command behind a prompt.
pub(crate) fn show(folder: &str, line: &str) {
    println!("\n{}$ {line}", format!("~/{folder}").trim_end_matches('/'));
}

/// Shows a command, and runs it with the demo's own output, which may be a terminal.
pub(crate) async fn type_in(folder: &str, line: &str) -> Result<()> {
    show(folder, line);
    let status = tokio::process::Command::from(command(folder, line)?).status().await?;
    ensure!(status.success(), "`{line}` failed with {status}");
    Ok(())
}

/// Shows a command, prints its output as it arrives, and also returns that.
pub(crate) async fn type_in_and_read(folder: &str, line: &str) -> Result<String> {
    show(folder, line);
    let command = command(folder, &format!("exec 2>&1; {line}"))?;
    let mut child = tokio::process::Command::from(command).stdout(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(child.stdout.take().context("the command has no output")?).lines();
    let mut printed = Vec::new();
    while let Some(text) = lines.next_line().await? {
        // BuildKit puts an empty line after each step, which doubles the length.
        if !text.is_empty() {
            println!("{text}");
        }
        printed.push(text);
    }
    let status = child.wait().await?;
    ensure!(status.success(), "`{line}` failed with {status}");
    Ok(printed.join("\n"))
}
