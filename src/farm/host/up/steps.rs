//! Checks that this host can isolate builds, and applies the allowed exceptions.

use std::ffi::OsString;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use bko_base::printable::line;
use bko_farm_core::build::config::Base;
use tokio::process::Command;
use tokio::time::timeout;

use super::UpError;
use crate::args::UpArgs;
use crate::configuration::{Common, Programs};
use crate::layout::Layout;
use crate::programs::{self, User};
use crate::runtime::Kind;
use crate::steps::{Network, Steps};

/// How long a network may take to come up.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(30);

/// Resolves the requested isolation and finds the programs that it needs.
pub(super) fn find(args: &UpArgs, programs: &Programs, base: &Base, user: &User) -> Result<Steps, UpError> {
    let flags = &args.daemons;
    let ordinary = programs.rootlesskit.is_some();
    if flags.allow_host_processes && !ordinary {
        return Err(UpError::OwnProcesses);
    }
    let network = match flags.allow_host_network {
        true => {
            tracing::warn!(
                "--allow-host-network: builds use this host's network. Any step can reach its loopback \
                     services, the daemons of other projects, and its cloud's metadata"
            );
            None
        }
        false => {
            check_network(args, base)?;
            let slirp4netns = programs::on_path(&flags.path, "slirp4netns", user.uid).ok_or(UpError::NoWayOut)?;
            Some(Network { slirp4netns, host_ports: flags.host_port.clone() })
        }
    };
    if flags.allow_host_processes {
        tracing::warn!(
            "--allow-host-processes: any step sees all processes of this host, and can kill those of this user"
        );
    }
    let program = std::env::current_exe().map_err(|error| UpError::System("find this program", error))?;
    Ok(Steps { program, network, own_processes: !flags.allow_host_processes })
}

/// Refuses what does not go with a network of the daemons' own.
pub(super) fn check_network(args: &UpArgs, base: &Base) -> Result<(), UpError> {
    if base.allows_host_network() {
        return Err(UpError::NoHostNetwork);
    }
    let own = [
        Some(args.listen.port()),
        args.api_listen.as_ref().map(|address| address.port()),
        args.metrics_addr.as_ref().map(|address| address.port()),
        args.dashboard_addr.as_ref().map(|address| address.port()),
        Some(args.daemons.daemon_port),
    ];
    let taken = args.daemons.host_port.iter().find(|port| own.contains(&Some(**port)));
    taken.map_or(Ok(()), |port| Err(UpError::HostPort(*port)))
}

/// Tells once, in the folder of a version whose builds had this host's network, what they no longer reach. Such a
/// version has left a store, but no runtime for steps.
pub(super) fn warn_of_first_isolation(args: &UpArgs, layout: &Layout) {
    let is_isolated = args.daemons.runtime == Kind::Process && !args.daemons.allow_host_network;
    if is_isolated && layout.store().exists() && !Steps::runtime(layout).exists() {
        tracing::warn!(
            "builds of this state folder now run in their own network, without this host's loopback: \
                 --host-port PORT opens one port of 127.0.0.1 to them, such as a registry's, and \
                 --allow-host-network opens all"
        );
    }
}

/// Tests the daemons' isolation once, with a program that exits by itself.
pub(super) async fn check(common: &Common) -> Result<(), UpError> {
    let runc = common.programs.runc.as_deref().unwrap_or(Path::new("runc"));
    let layout = &common.layout;
    common.steps.install(layout, runc).map_err(|error| UpError::StepRuntime(layout.run(), error))?;
    let inside = |flags: &[&str], enter: Vec<OsString>| {
        let mut words: Vec<OsString> = Vec::new();
        if let Some(rootlesskit) = &common.programs.rootlesskit {
            words.push(rootlesskit.into());
            words.extend(flags.iter().map(OsString::from));
        }
        words.extend(enter);
        words.extend([common.programs.buildkitd.clone().into(), "--version".into()]);
        words
    };
    if common.steps.network.is_some() {
        let words = inside(&["--net=host", "--copy-up=/run"], common.steps.enter(None));
        run(common, words).await.map_err(UpError::NoNetwork)?;
    }
    if common.programs.rootlesskit.is_some() && common.steps.own_processes {
        // As runc does for a step: it mounts /proc in a namespace of its own.
        let words = inside(&["--net=host", "--copy-up=/run", "--pidns"], vec![]);
        run(common, words).await.map_err(UpError::NoProcesses)?;
    }
    Ok(())
}

async fn run(common: &Common, words: Vec<OsString>) -> Result<(), String> {
    let (program, arguments) = words.split_first().ok_or("nothing to run")?;
    let mut command = Command::new(program);
    command.args(arguments).env("PATH", &common.path).env("XDG_RUNTIME_DIR", common.layout.run());
    command.env("USER", common.user.as_deref().unwrap_or("user"));
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
    let output = timeout(NETWORK_TIMEOUT, command.output()).await;
    let output = output.map_err(|_| format!("the network did not come up within {} s", NETWORK_TIMEOUT.as_secs()))?;
    let output = output.map_err(|error| format!("cannot run \"{}\": {error}", Path::new(program).display()))?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let said: Vec<_> = said.lines().map(str::trim).filter(|said| !said.is_empty()).collect();
    let last = said.get(said.len().saturating_sub(3)..).unwrap_or_default().join("; ");
    Err(if last.is_empty() { output.status.to_string() } else { line(&last, 400) })
}
