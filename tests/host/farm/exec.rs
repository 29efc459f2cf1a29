//! `bko-install exec`, and the Action that uses it, with the real Docker, buildx and Compose clients.

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::host::{Farm, PROGRAMS, Who, cached};
use bko_testkit::{eventually, in_time, process};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Child;

use crate::farm::Machine;
use bko_testkit::workstation::Workstation;

const REPO: &str = "--repo=github.com/acme/shop";
const BUILD: &str = "docker build --build-arg WORD=plain --tag shop:plain .";

async fn start(machine: &Machine, flags: &[&str]) -> Result<(Farm, Workstation)> {
    let farm = Farm::up(&machine.tools, Who::Root, flags).await?;
    let user = Workstation::new(&machine.tools, farm.state.with_extension("user")).await?;
    Ok((farm, user))
}

fn exec(farm: &Farm, user: &Workstation, arguments: &[&str]) -> Command {
    let mut command = user.command(&Path::new(PROGRAMS).join("bko-install"));
    command.args(["exec", REPO, "--state-dir"]).arg(&farm.state).args(arguments);
    command
}

/// Starts a command with a pipe as its input, and waits until it has created the file `~/ready`.
async fn until_ready(user: &Workstation, command: Command) -> Result<Child> {
    let child = tokio::process::Command::from(command).stdin(Stdio::piped()).kill_on_drop(true).spawn()?;
    eventually("the command is ready", async || Ok(std::fs::remove_file(user.home.join("ready"))?)).await?;
    Ok(child)
}

fn send(child: &Child, signal: Signal) -> Result<()> {
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed())).context("it has exited")?;
    Ok(kill_process(pid, signal)?)
}

fn is_released(farm: &Farm) -> Result<bool> {
    Ok(farm.projects()?.projects.iter().all(|project| project.in_flight.count == 0))
}

pub(crate) async fn a_makefile_builds_unchanged_and_a_kill_leaves_docker_as_it_was(
    machine: Arc<Machine>,
) -> Result<()> {
    let (farm, user) = start(&machine, &[]).await?;
    user.builds_twice(|| exec(&farm, &user, &["--", "make"])).await?;
    ensure!(is_released(&farm)?, "a build is not released");

    // The daemon refuses this before it asks any registry.
    let stale = format!("{BUILD} && echo 'FROM shop:plain' | docker build -");
    let refused = tokio::process::Command::from(exec(&farm, &user, &["--", "sh", "-c", &stale])).output().await?;
    let said = String::from_utf8_lossy(&refused.stderr);
    let is_explained = said.contains("shop:plain\" denied by policy") && said.contains("Push it first");
    ensure!(!refused.status.success() && is_explained, "{said}");

    let before = user.configuration().await?;
    let script = format!("{BUILD} && touch ~/ready && read -r line");
    let mut child = until_ready(&user, exec(&farm, &user, &["--", "sh", "-c", &script])).await?;
    ensure!(!is_released(&farm)?, "the running command has no route");
    send(&child, Signal::KILL)?;
    // This also closes the input, which ends the orphaned shell.
    child.wait().await?;
    ensure!(user.configuration().await? == before, "the Docker configuration has changed");
    Ok(())
}

pub(crate) async fn input_signals_and_the_exit_code_pass_through(machine: Arc<Machine>) -> Result<()> {
    let (farm, user) = start(&machine, &[]).await?;
    let shell = |script: &str| exec(&farm, &user, &["--", "sh", "-c", script]);

    let mut child = until_ready(&user, shell("touch ~/ready; read -r code; exit $code")).await?;
    child.stdin.as_mut().context("no input")?.write_all(b"42\n").await?;
    ensure!(in_time("exec exits", child.wait()).await??.code() == Some(42) && is_released(&farm)?);

    let trapping = "trap 'exit 7' TERM; trap 'exit 8' USR1; touch ~/ready; while sleep 0.1; do :; done";
    let plain = "touch ~/ready; exec sleep 3600";
    for (script, signal, code) in [(trapping, Signal::TERM, 7), (trapping, Signal::USR1, 8), (plain, Signal::TERM, 143)]
    {
        let mut child = until_ready(&user, shell(script)).await?;
        send(&child, signal)?;
        let status = in_time("exec exits", child.wait()).await??;
        ensure!(status.code() == Some(code) && is_released(&farm)?, "{signal:?}: {status}");
    }

    let missing = tokio::process::Command::from(exec(&farm, &user, &["--", "make images"])).output().await?;
    let said = String::from_utf8_lossy(&missing.stderr);
    ensure!(missing.status.code() == Some(127) && said.contains("cannot run \"make images\""), "{said}");
    ensure!(is_released(&farm)?, "a command that did not start is not released");
    Ok(())
}

pub(crate) async fn a_long_command_renews_its_route_and_still_builds(machine: Arc<Machine>) -> Result<()> {
    let (farm, user) = start(&machine, &[]).await?;
    // Each renewal replaces the builder's file. The second build begins after two of them.
    let script = format!(
        "{BUILD}; for round in 1 2; do touch ~/mark; \
         until [ $BUILDX_CONFIG/instances/$BUILDX_BUILDER -nt ~/mark ]; do sleep 0.1; done; done; {BUILD} 2>~/second"
    );
    let command = exec(&farm, &user, &["--renew-interval=1s", "--", "sh", "-ec", &script]);
    let said = in_time("the route is renewed", process::combined_output(command)).await??;
    ensure!(!said.contains("could not"), "{said}");
    ensure!(cached(&std::fs::read_to_string(user.home.join("second"))?), "the second build found no cache");
    // The command may have ended in the middle of a route, which the server then releases itself.
    eventually("every route is released", async || is_released(&farm)?.then_some(()).context("one is left")).await
}

pub(crate) async fn the_action_serves_the_later_steps_and_releases_after_the_job(machine: Arc<Machine>) -> Result<()> {
    let (farm, user) = start(&machine, &["--domain=builds.example.test"]).await?;
    let credentials: Value = serde_json::from_slice(&farm.run("credentials", &["--format=json"])?.stdout)?;
    let (variables, state) = (user.home.join("variables"), user.home.join("state"));
    let step = |script: &str| -> Result<Command> {
        let mut command = user.command(&machine.tools.file("../dashboard/node"));
        command.arg(std::fs::canonicalize(".github/actions/setup")?.join(script));
        command.env("GITHUB_ENV", &variables).env("GITHUB_STATE", &state).env("RUNNER_TEMP", user.home.join("tmp"));
        command.env("GITHUB_SERVER_URL", "https://github.com").env("GITHUB_REPOSITORY", "Acme/Shop");
        Ok(command)
    };

    let mut main = step("main.mjs")?;
    for name in ["url", "ca", "cert", "key", "token"] {
        main.env(format!("INPUT_{}", name.to_uppercase()), credentials[name].as_str().unwrap_or_default());
    }
    // No DNS knows the farm's domain.
    main.env("INPUT_GATEWAY-IP", "127.0.0.1").env("INPUT_EXECUTABLE", Path::new(PROGRAMS).join("bko-install"));
    process::output(main).await?;

    let mut later = user.shell(BUILD);
    later.envs(std::fs::read_to_string(&variables)?.lines().filter_map(|line| line.split_once('=')));
    process::output(later).await?;
    ensure!(user.take_loaded()? == "shop:plain\n" && !is_released(&farm)?);

    let (saved, mut post) = (std::fs::read_to_string(&state)?, step("post.mjs")?);
    let folder = saved.trim().strip_prefix("folder=").context("the action saved no folder")?;
    post.env("STATE_folder", folder);
    process::output(post).await?;
    ensure!(is_released(&farm)? && !Path::new(folder).exists(), "the job has left its route or its keys");
    Ok(())
}
