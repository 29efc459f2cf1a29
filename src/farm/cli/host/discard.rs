//! What `stop`, `rm` and `prune` share in a cluster: the reason for the audit trail, and the wait for a discard.

use std::time::Duration;

use bko_base::error::{failed, usage};
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Global, report};
use bko_farm_core::key::ProjectKey;
use bko_farm_dashboard::{Acted, LONGEST_REASON};
use clap::Args;

use crate::ops::remote::Remote;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The reason for a change.
#[derive(Debug, Args)]
pub(super) struct ReasonArgs {
    /// Reason for the console's audit trail, in at most 200 characters; used only if you are signed in
    #[arg(long, value_name = "TEXT", default_value = "requested on the command line", value_parser = reason)]
    pub(super) reason: String,
}

fn reason(given: &str) -> Result<String, String> {
    match given.trim().chars().count() {
        1..=LONGEST_REASON => Ok(given.to_owned()),
        length => Err(format!("expected 1 to {LONGEST_REASON} characters, not {length}")),
    }
}

/// Refuses `--cut-builds` for a cluster, whose controller never takes a daemon away from a build on request.
pub(super) fn refuse_cut(cut_builds: bool) -> Result<(), Failure> {
    if !cut_builds {
        return Ok(());
    }
    Err(usage("--cut-builds is not supported for a farm in a cluster")
        .hint("cancel the builds where they were started, or wait for them, and run the command without the flag"))
}

/// Waits until a discard has finished, and reports what it is waiting for.
pub(super) async fn wait(
    farm: &Remote,
    key: &ProjectKey,
    acted: &Acted,
    limit: Duration,
    global: &Global,
) -> Result<(), Failure> {
    let (mut deadline, mut reported) = (std::pin::pin!(tokio::time::sleep(limit)), None::<String>);
    while let Some(what) = farm.waiting_for(key, acted).await? {
        if reported.as_ref() != Some(&what) {
            report::message(global, &format!("{key}: waiting for {what}"));
        }
        tokio::select! {
            biased;
            () = &mut deadline => {
                let limit = humantime::format_duration(limit);
                let error = format!("the cache of {key} is still being deleted after {limit}: waiting for {what}");
                return Err(failed(error).hint("the deletion continues, and `bko-install ps` shows its progress"));
            }
            () = tokio::time::sleep(POLL_INTERVAL) => reported = Some(what),
        }
    }
    Ok(())
}
