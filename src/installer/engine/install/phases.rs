//! What follows an installation: each entry point gets its address, its DNS records and its certificate.
//!
//! In: entry points. Out: their addresses, or what is still awaited. IO: reads of the API server, and DNS. Nothing is
//! written and no lock is held, since a person may take hours over a record. So any run continues where one stopped.

mod decide;
mod follow;

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use bko_core::entry_point::{Addresses, EntryPoint};

use super::clock::clock;
use crate::cluster::{Cluster, Phase, RequestError};
pub(crate) use decide::Wait;
use follow::Follower;

/// The shortest and the longest pause between two looks.
const PAUSE: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));

/// Why the phases did not end.
#[derive(Debug)]
pub(crate) enum PhaseError {
    /// The deadline passed, or the run was interrupted.
    Unfinished(Unfinished),
    /// A request was refused.
    Request(RequestError),
}

/// What a complete installation still waits for.
#[derive(Debug, thiserror::Error)]
pub(crate) struct Unfinished {
    pub(crate) is_interrupted: bool,
    /// The phase of each entry point that is not done, and all about it in words.
    pub(crate) awaited: Vec<(Phase, String)>,
}

impl fmt::Display for Unfinished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let how = if self.is_interrupted { "was interrupted" } else { "timed out" };
        write!(f, "everything is installed, but the run {how} while it waited")?;
        self.awaited.iter().try_for_each(|(_, text)| write!(f, "\n  for {text}"))
    }
}

/// Waits for each entry point as far as it is asked to, and returns the addresses of all, in their order. `servers`
/// are DNS servers to ask instead of this machine's.
pub(crate) async fn run(
    cluster: &Cluster,
    entry_points: &[(EntryPoint, Wait)],
    servers: &[SocketAddr],
) -> Result<Vec<Addresses>, PhaseError> {
    let mut followers: Vec<_> = entry_points.iter().map(|(entry, wait)| Follower::new(entry, *wait, servers)).collect();
    let ended = cluster.within_limits("wait for DNS", follow(cluster, &mut followers)).await.and_then(|ended| ended);
    match ended {
        // Addresses that are only printed fail no run.
        Err(error) if followers.iter().any(Follower::waits) => Err(match error {
            RequestError::Deadline { .. } | RequestError::Interrupted => PhaseError::Unfinished(Unfinished {
                is_interrupted: cluster.is_interrupted(),
                awaited: followers.iter().filter_map(Follower::awaited).collect(),
            }),
            error => PhaseError::Request(error),
        }),
        _ => Ok(followers.into_iter().map(|follower| follower.addresses).collect()),
    }
}

async fn follow(cluster: &Cluster, followers: &mut [Follower<'_>]) -> Result<(), RequestError> {
    let began = clock();
    loop {
        for follower in followers.iter_mut() {
            follower.look(cluster).await?;
        }
        if !followers.iter().any(Follower::waits) {
            return Ok(());
        }
        // Also the records that nothing waits for, so that all are made in one go.
        followers.iter_mut().for_each(|follower| follower.tell(cluster));
        tokio::time::sleep((began.elapsed() / 10).clamp(PAUSE.0, PAUSE.1)).await;
    }
}
