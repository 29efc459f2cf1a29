//! The verbs that act on one project: `logs`, `stop`, `rm`, `prune` and `accept`, on this host or in a cluster.
//! This file finds the farm on this host, also for other verbs.

mod accept;
mod discard;
mod logs;
mod prune;
mod rm;
mod stop;
mod target;

use bko_base::error::usage;
use bko_engine::cli::connect::connect;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::{Global, linux};
use bko_farm_core::key::ProjectKey;

use crate::host::args::StateArgs;
use crate::host::control::Info;
use crate::host::layout::Layout;
use crate::ops::host as ops;
pub use crate::ops::host::{projects, refused};
pub use accept::{AcceptArgs, accept};
pub(super) use logs::logs_of_any_farm;
pub use logs::{LogsArgs, logs};
pub use prune::{PruneArgs, prune};
pub use rm::{RmArgs, rm};
pub use stop::{StopArgs, stop};

/// What needs Linux.
pub(super) const ONE_HOST: &str = "a farm on this host";
/// What to do on another system.
pub(super) const ELSEWHERE: &str = "run `bko-install up` on a Linux machine, or `bko-install cluster init` from here; \
    `bko-install credentials` then prints what `build` needs";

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

/// Like [`preferred`], for a command that has the flag `--cluster`, which skips the farm on this host.
pub(super) async fn unless_cluster(
    cluster: bool,
    state: &StateArgs,
    global: &Global,
) -> Result<Option<(Layout, Info)>, Failure> {
    if cluster { refuse_state_folder(state).map(|()| None) } else { preferred(state, global).await }
}

/// Refuses a state folder on a command line that names a cluster.
fn refuse_state_folder(state: &StateArgs) -> Result<(), Failure> {
    let Some(folder) = state.named() else { return Ok(()) };
    let error = format!("both a cluster and the state folder {folder:?} of this host are named");
    Err(usage(error).hint("for the cluster, leave out --state-dir and unset BKO_STATE_DIR"))
}

/// Parses a project key on the command line.
fn project_key(given: &str) -> Result<ProjectKey, String> {
    given.parse::<ProjectKey>().map_err(|error| format!("{error}; `bko-install ps --all` lists the keys"))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repository_in_place_of_a_key_points_to_the_list_of_keys() {
        assert!(project_key("github.com/acme/shop").unwrap_err().contains("`bko-install ps --all`"));
        assert_eq!(project_key("p41bd34a2227aca39").unwrap().as_str(), "p41bd34a2227aca39");
    }
}
