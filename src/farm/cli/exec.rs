//! `bko-install exec`: runs a command whose Docker builds go to the farm.
//!
//! In: the routing options and a command. Out: the command's exit code. IO: a temporary folder, the routing API and
//! the command's process. The user's Docker configuration is only read.

mod buildx_config;
mod local_images;
mod renewal;
mod signals;

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use bko_base::error::usage;
use bko_engine::cli::exit::{self, Code, Failure};
use bko_engine::cli::{Examples as _, Global, block_on};
use clap::Args;
use tokio::process::Command;

use self::signals::Signals;
use super::build::args::{AccessArgs, RouteArgs, RunArgs};
use super::build::trip::{self, Trip};
use super::build::{fail, platforms};
use crate::client::builder::{Builder, Job, Spec, Wanted, find};
use crate::client::{BuildError, ExecuteError, Lease, ProgressPrinter};

/// The exit codes of a shell for a command that does not exist, and for one that cannot be run.
const NOT_FOUND: u8 = 127;
const NOT_EXECUTABLE: u8 = 126;

/// Run a command whose Docker builds go to the farm: route, run, release.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Within the command, docker build, docker buildx bake and docker compose build run on the \
     project's daemon, and load their images into the local Docker. Needs docker buildx 0.14 or later. The exit code \
     is the command's, and signals are passed on to it. See docs/farm/exec.md."
)]
#[command(examples = [
    "exec -- make images  # Run the builds of a Makefile on the farm",
    "exec -- docker compose up --build  # Build on the farm, and run the containers here",
])]
pub struct ExecArgs {
    /// Command to run, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    /// How often to renew the route while the command runs; keep it below the farm's unusedEntrySeconds
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = renew_interval)]
    renew_interval: Duration,
    /// Platforms that choose the daemons, if neither a platform nor an architecture is set elsewhere
    #[arg(long, env = "DOCKER_DEFAULT_PLATFORM", value_name = "PLATFORM", hide = true)]
    default_platform: Option<String>,
    /// Where buildx keeps its builders
    #[arg(long, env = "BUILDX_CONFIG", hide = true, value_name = "DIR")]
    buildx_config: Option<String>,
    /// Where Docker keeps its configuration
    #[arg(long, env = "DOCKER_CONFIG", hide = true, value_name = "DIR")]
    docker_config: Option<String>,
    /// Where the builds go.
    #[command(flatten)]
    route: RouteArgs,
    /// How to get there.
    #[command(flatten)]
    access: AccessArgs,
}

fn renew_interval(text: &str) -> Result<Duration, String> {
    let allowed = Duration::from_secs(1)..=Duration::from_secs(30 * 60);
    let interval = humantime::parse_duration(text).ok().filter(|interval| allowed.contains(interval));
    interval.ok_or_else(|| "expected a duration from 1s to 30m".to_owned())
}

/// Runs the command; the exit code is the command's.
pub fn run(args: ExecArgs, global: &Global) -> ExitCode {
    block_on(exec(args, global)).map_or_else(|failure| exit::finish(Err(failure)), ExitCode::from)
}

async fn exec(mut args: ExecArgs, global: &Global) -> Result<u8, Failure> {
    if global.context.is_some() {
        return Err(usage("exec does not support --context: the command sets the build contexts")
            .hint("put the command's own options after `--`"));
    }
    let narrator = &ProgressPrinter::new(global.quiet);
    let local = trip::host(&mut args.access).await?;
    let run = &RunArgs::with_folders(args.buildx_config.clone(), args.docker_config.clone());
    let (route, access) = (&args.route, &args.access);
    let trip = Trip { route, access, run, global, local, context: ".", digest_file: None, narrator };
    // This job is never built. Its platforms choose the daemons.
    let job = Job::Build(Spec { platforms: args.platforms(), ..Spec::default() });
    let build = trip.plan(|_| Ok(job), async || buildx(global).await).await?;
    let shown = build.api.token.shown();
    // Unreviewed code must not inherit the credentials that choose a trusted daemon.
    let hidden = if route.untrusted { build.surroundings.hidden.clone() } else { Vec::new() };
    let config = build.private.path("buildx");
    buildx_config::create(&config, build.builders.as_deref())?;
    let wrappers = build.private.path("docker");

    let mut signals = Signals::listen().context("cannot install signal handlers")?;
    let mut lease = Lease::new(build, config);
    let opened = tokio::select! {
        biased;
        signal = signals.next() => Err(signal),
        opened = lease.open(narrator) => Ok(opened),
    };
    let ended = match opened {
        Ok(Ok(())) => supervise(&args, (&hidden, &wrappers), &mut lease, &mut signals, narrator).await,
        Ok(Err(error)) if is_old_buildx(&error) => {
            Err(Failure::new(Code::Failed, error).hint("exec needs docker buildx 0.14 or later"))
        }
        Ok(Err(error)) => Err(fail::failure(error, shown, trip.local.as_ref())),
        Err(signal) => Ok(signals::exit_code(signal)),
    };
    let hasty = signals.any_received();
    tokio::select! {
        () = lease.release(hasty, narrator) => {}
        _ = signals.next() => {
            narrator.warn("could not report the end of the build; the server releases the build automatically later");
        }
    }
    ended
}

/// Runs the command to its end with this process's standard streams, and renews the lease meanwhile.
async fn supervise(
    args: &ExecArgs,
    (hidden, wrappers): (&[OsString], &Path),
    lease: &mut Lease,
    signals: &mut Signals,
    narrator: &ProgressPrinter,
) -> Result<u8, Failure> {
    let (program, arguments) = args.command.split_first().context("no command was given")?;
    let mut command = Command::new(program);
    for name in hidden {
        command.env_remove(name);
    }
    command.env("PATH", local_images::wrap_clients(wrappers)?);
    let mut child = match command.args(arguments).envs(lease.variables()).spawn() {
        Ok(child) => child,
        Err(error) => return Ok(report_start_failure(&program.to_string_lossy(), error)),
    };
    let exited = signals.forward_until_exit(&mut child);
    let renew = async || lease.renew().await;
    let status = renewal::repeat_during(exited, args.renew_interval, renew, |text| narrator.warn(text)).await;
    let code = bko_runtime::os::code(status.context("cannot wait for the command")?);
    if code != 0 && local_images::has_restricted(wrappers) {
        narrator.warn(local_images::ADVICE);
    }
    Ok(code)
}

/// Prints why the command did not start, and returns the exit code that a shell would.
fn report_start_failure(program: &str, error: io::Error) -> u8 {
    let code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
    let error = anyhow::Error::new(error).context(format!("cannot run \"{program}\""));
    let hint = "the first word after `--` must be a program; run a line of shell with `-- sh -c 'LINE'`";
    let _ = exit::finish(Err(Failure::new(Code::Failed, error).hint(hint)));
    code
}

fn is_old_buildx(error: &BuildError) -> bool {
    matches!(error, BuildError::Execute(ExecuteError::Failed { said, .. }) if said.contains("default-load"))
}

async fn buildx(global: &Global) -> Result<Builder, Failure> {
    find(Wanted::Buildx, &trip::surroundings(global)).await.map_err(|error| {
        let error = anyhow::Error::new(error).context("exec needs docker buildx, and does not work with buildctl");
        Failure::new(Code::Failed, error).hint("install Docker with buildx: https://github.com/docker/buildx")
    })
}

impl ExecArgs {
    /// The platforms that choose the daemons. The command obeys `DOCKER_DEFAULT_PLATFORM`, so that counts too.
    fn platforms(&self) -> Vec<String> {
        let is_chosen =
            !self.route.platforms.is_empty() || self.route.arches.iter().any(|arch| !arch.trim().is_empty());
        let named = if is_chosen { self.route.platforms.as_slice() } else { self.default_platform.as_slice() };
        platforms::gather(named, &[]).0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_interval_must_be_shorter_than_the_life_of_a_certificate() {
        assert_eq!(renew_interval("90s"), Ok(Duration::from_secs(90)));
        for wrong in ["0s", "10ms", "1h", "often", ""] {
            assert!(renew_interval(wrong).is_err(), "{wrong}");
        }
    }
}
