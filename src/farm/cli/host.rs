//! `bko-install logs`, `stop`, `rm`, `prune` and `accept`: what is done to the daemons of
//! a farm on this host, over its control socket.

use std::io::{IsTerminal as _, Write as _};
use std::pin::pin;
use std::time::Duration;

use bko_base::printable::printable;
use bko_engine::cli::connect::connect;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::{Global, OutputArgs, block_on, linux, report};
use bko_farm_core::key::ProjectKey;
use clap::Args;
use futures::TryStreamExt as _;
use serde_json::json;

use super::print;
use crate::host::args::StateArgs;
use crate::host::control::Info;
use crate::host::layout::Layout;
use crate::ops::host as ops;
pub use crate::ops::host::{projects, refused};

/// What needs Linux.
pub(super) const ONE_HOST: &str = "a farm on this host";
/// What to do on another system.
pub(super) const ELSEWHERE: &str = "run `bko-install up` on a Linux machine, or `bko-install cluster init` from here; \
    `bko-install credentials` then prints what `build` needs";

/// Print the logs of a project's daemon on this host.
#[derive(Debug, Args)]
pub struct LogsArgs {
    /// Key of the project
    key: ProjectKey,
    /// Keep printing new output
    #[arg(long, short)]
    follow: bool,
    /// Where the farm is.
    #[command(flatten)]
    state: StateArgs,
}

/// Stop a project's daemon on this host before its idle timeout, and keep its cache.
#[derive(Debug, Args)]
pub struct StopArgs {
    /// Key of the project
    key: ProjectKey,
    /// Also cancel the project's running builds
    #[arg(long)]
    cut_builds: bool,
    /// Where the farm is.
    #[command(flatten)]
    state: StateArgs,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// Remove a project on this host with its cache and snapshots.
#[derive(Debug, Args)]
pub struct RmArgs {
    /// Key of the project; may be repeated
    #[arg(required = true)]
    keys: Vec<ProjectKey>,
    /// Also cancel the project's running builds
    #[arg(long)]
    cut_builds: bool,
    /// How long to wait for the cache to be deleted; after that the command fails and the deletion continues
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = humantime::parse_duration)]
    wait: Duration,
    /// Where the farm is.
    #[command(flatten)]
    state: StateArgs,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// Empty the caches of projects on this host that have not been used for a long time.
#[derive(Debug, Args)]
pub struct PruneArgs {
    /// Keys of the projects to prune, even if recently used [default: all that were not used for --unused-for]
    keys: Vec<ProjectKey>,
    /// Prune only projects that have not been used for this long
    #[arg(long, value_name = "DURATION", default_value = "30d", value_parser = humantime::parse_duration)]
    unused_for: Duration,
    /// Where the farm is.
    #[command(flatten)]
    state: StateArgs,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// Let a repository use a project's cache on this host, although the repository's ids have changed.
#[derive(Debug, Args)]
pub struct AcceptArgs {
    /// Key of the project, as shown in the build's error; may be repeated
    #[arg(required = true)]
    keys: Vec<ProjectKey>,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
    /// Where the farm is.
    #[command(flatten)]
    state: StateArgs,
}

/// The state folder of these flags.
///
/// # Errors
/// This is not Linux, or the path cannot be used as a state folder.
pub fn layout(state: &StateArgs) -> Result<Layout, Failure> {
    linux::require(ONE_HOST, ELSEWHERE)?;
    let layout = state.folder(rustix::process::geteuid().as_raw()).and_then(Layout::new);
    layout.map_err(|error| {
        let hint = error.hint();
        Failure::new(Code::Usage, error).hint(hint)
    })
}

/// The farm that runs on this host, in the named state folder or else in the default one.
///
/// # Errors
/// None runs in the folder that is named, or it cannot be asked.
pub async fn running(state: &StateArgs) -> Result<Option<(Layout, Info)>, Failure> {
    let named = state.named().is_some();
    let layout = match layout(state) {
        Ok(layout) => layout,
        Err(failure) if named => return Err(failure),
        // An unusable default folder is not an error.
        Err(_) => return Ok(None),
    };
    match ops::info(&layout).await {
        Ok(info) => Ok(Some((layout, info))),
        Err(failure) if named => Err(failure),
        Err(_) => Ok(None),
    }
}

/// The same, unless the flags name a cluster and no state folder.
pub(super) async fn preferred(state: &StateArgs, global: &Global) -> Result<Option<(Layout, Info)>, Failure> {
    let elsewhere = state.named().is_none() && (global.kubeconfig.is_some() || global.context.is_some());
    if elsewhere { Ok(None) } else { running(state).await }
}

/// Connects to the cluster when no farm runs here. A failure begins with `what`, and its hint offers `other_way` too.
pub(super) async fn cluster_instead(
    global: &Global,
    what: &'static str,
    other_way: &str,
) -> Result<kube::Client, Failure> {
    connect(global).await.map_err(|Failure { code, error, hint }| {
        let (error, hint) = (error.map(|error| error.context(what)), hint.unwrap_or_default());
        let host = if linux::IS_LINUX { "this host" } else { "a Linux host" };
        let hint = format!("start a farm on {host} with `bko-install up`; {other_way}or, for one in a cluster, {hint}");
        Failure { code, error, hint: Some(hint) }
    })
}

/// Runs `logs`.
///
/// # Errors
/// The daemon has never run here, or its output cannot be read.
pub fn logs(args: &LogsArgs) -> Result<(), Failure> {
    let mut chunks = pin!(ops::logs(&layout(&args.state)?, &args.key, args.follow));
    let mut cleaner = std::io::stdout().is_terminal().then(Cleaner::default);
    let mut out = report::stdout();
    block_on(async {
        while let Some(chunk) = chunks.try_next().await? {
            match &mut cleaner {
                Some(cleaner) => out.write_all(cleaner.clean(&chunk).as_bytes())?,
                None => out.write_all(&chunk)?,
            }
            out.flush()?;
        }
        Ok(())
    })
}

/// Runs `stop`.
///
/// # Errors
/// The farm refuses.
pub fn stop(args: &StopArgs, global: &Global) -> Result<(), Failure> {
    let stopped = block_on(ops::stop(&layout(&args.state)?, &args.key, args.cut_builds))?;
    let how = if stopped.ended { "is stopped" } else { "is still running, and scales to zero when no build uses it" };
    let document = json!({"key": args.key.as_str(), "cut": args.cut_builds, "ended": stopped.ended});
    print::result(args.output, global, &document, &format!("{} {how}", args.key))
}

/// Runs `rm`.
///
/// # Errors
/// The farm refuses a key. Earlier keys are already removed.
pub fn rm(args: &RmArgs, global: &Global) -> Result<(), Failure> {
    let layout = layout(&args.state)?;
    block_on(async {
        for key in &args.keys {
            ops::remove(&layout, key, args.cut_builds, args.wait).await?;
            let document = json!({"key": key.as_str(), "removed": true});
            print::result(args.output, global, &document, &format!("removed {key}"))?;
        }
        Ok(())
    })
}

/// Runs `accept`.
///
/// # Errors
/// The farm refuses a key. Earlier keys are already accepted.
pub fn accept(args: &AcceptArgs, global: &Global) -> Result<(), Failure> {
    let layout = layout(&args.state)?;
    block_on(async {
        for key in &args.keys {
            let accepted = ops::accept(&layout, key).await?;
            let what = match accepted.pinned {
                true => "will be assigned to the next verified repository of that name",
                false => "was not pinned to a repository",
            };
            let document = json!({"key": key.as_str(), "pinned": accepted.pinned});
            print::result(args.output, global, &document, &format!("{key} {what}"))?;
        }
        Ok(())
    })
}

/// Runs `prune`.
///
/// # Errors
/// The farm refuses a key. Earlier keys are already pruned.
pub fn prune(args: &PruneArgs, global: &Global) -> Result<(), Failure> {
    let layout = layout(&args.state)?;
    block_on(async {
        let keys = if args.keys.is_empty() {
            let unused = ops::unused(&layout, args.unused_for).await?;
            if !unused.busy.is_empty() {
                report::message(global, &not_pruned(&unused.busy));
            } else if unused.idle.is_empty() {
                report::message(global, "nothing to prune");
            }
            unused.idle
        } else {
            args.keys.clone()
        };
        for key in keys {
            let pruned = ops::prune(&layout, &key).await?;
            let what = match pruned.bytes {
                Some(bytes) => format!("freed {}", bko_base::quantity::size(bytes)),
                None => "removed its cache".to_owned(),
            };
            let document = json!({"key": key.as_str(), "bytes": pruned.bytes, "removed": pruned.removed});
            print::result(args.output, global, &document, &format!("{key}: {what}"))?;
        }
        Ok(())
    })
}

/// Explains why some long-unused caches were kept.
fn not_pruned(keys: &[ProjectKey]) -> String {
    format!(
        "not pruned, because builds are running there or were never released: {}; `bko-install prune KEY` \
             prunes what those builds do not use, and `bko-install stop KEY --cut-builds` cancels them",
        keys.iter().map(ProjectKey::as_str).collect::<Vec<_>>().join(", ")
    )
}

/// Strips control sequences from a daemon's output, for a terminal.
#[derive(Default)]
struct Cleaner {
    /// The first bytes of an incomplete character.
    rest: Vec<u8>,
}

impl Cleaner {
    fn clean(&mut self, bytes: &[u8]) -> String {
        self.rest.extend_from_slice(bytes);
        let whole = match std::str::from_utf8(&self.rest) {
            Err(error) if error.error_len().is_none() => error.valid_up_to(),
            _ => self.rest.len(),
        };
        let rest = self.rest.split_off(whole);
        printable(&String::from_utf8_lossy(&std::mem::replace(&mut self.rest, rest)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_obeys_nothing_that_a_daemon_says() {
        let mut cleaner = Cleaner::default();
        let mut text = cleaner.clean("a \u{1b}[31mred\u{1b}]0;title\u{7}\n\u{e9}".as_bytes());
        // A character that is split across two writes stays intact.
        let letter = "\u{20ac}".as_bytes();
        text += &cleaner.clean(&letter[..1]);
        text += &cleaner.clean(&letter[1..]);
        assert_eq!(text, "a \u{fffd}[31mred\u{fffd}]0;title\u{fffd}\n\u{e9}\u{20ac}");
        assert_eq!(cleaner.clean(b"\xff\xfe\n"), "\u{fffd}\u{fffd}\n");
    }
}
