//! What the steps share, and what a pod of the project and the other Job say to each other.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use bko_apps_data_core::job_failure::{Failure, Reason};
use bko_apps_data_core::restic::job::{KEY, Order, TOKEN};
use bko_apps_data_core::restic::{self, About, Saved};
use bko_backup::Place;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;

/// The file or object that marks a restore as unfinished. It holds the order's `restore`.
pub(super) const MARKER: &str = ".bko-restoring";
/// Where the pod of the project finds its [`Task`]: a path at the server, and in the server's scratch folder.
pub(super) const TASK: &str = "mail/task";
/// Where it leaves its [`Outcome`].
pub(super) const OUTCOME: &str = "mail/outcome";
const UNFINISHED: &str =
    "the target contains data from an unfinished restore, and perhaps newer data, so nothing was changed";

pub(super) struct Job<'a> {
    pub(super) order: Order,
    pub(super) root: &'a Path,
    pub(super) scratch: &'a Path,
    pub(super) secrets: &'a Path,
    pub(super) listen: Option<SocketAddr>,
    pub(super) runtime: Handle,
}

#[derive(Deserialize, Serialize)]
pub(super) struct Task {
    /// The one to restore, or the one that a new one builds on. An error is none if the data turns out to be there.
    pub(super) backup: Result<Option<About>, String>,
    /// How long the place may fail.
    pub(super) patience: Duration,
    /// The [masked](super::repository::mask) password of the repository, unless that is the first one.
    pub(super) password: Option<String>,
}

/// The result of a task. An error, here and in the task, is an encoded [`Failure`].
pub(super) type Outcome = Result<Done, String>;

#[derive(Default, Deserialize, Serialize)]
pub(super) struct Done {
    /// Of a backup.
    pub(super) saved: Saved,
    /// What a backup has left out, or how restored data differs.
    pub(super) remark: Option<String>,
    /// A restore has found data, and left it as it is.
    pub(super) is_kept: bool,
}

impl Job<'_> {
    pub(super) fn wait<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(work)
    }

    pub(super) fn secret(&self, name: &str) -> anyhow::Result<String> {
        std::fs::read_to_string(self.secrets.join(name)).with_context(|| format!("cannot read the Job's {name:?}"))
    }

    pub(super) fn token(&self) -> anyhow::Result<String> {
        let token = self.secret(TOKEN)?;
        ensure!(token.len() >= 16, "the Job's {TOKEN:?} has fewer than 16 characters");
        Ok(token)
    }

    pub(super) fn first_repository(&self) -> anyhow::Result<String> {
        Ok(restic::repository(&self.secret(KEY)?))
    }

    pub(super) fn password(&self, repository: &str) -> anyhow::Result<String> {
        Ok(super::repository::password(&self.secret(KEY)?, &self.order.folder, repository))
    }

    /// The folder with the records.
    pub(super) fn place(&self) -> anyhow::Result<Place> {
        crate::location::open(&self.order.place)?.below(&self.order.folder)
    }

    /// Fails unless this installation may write to the backup location.
    pub(super) fn require_ownership(&self) -> anyhow::Result<()> {
        self.wait(crate::location::require_ownership(&crate::location::open(&self.order.place)?))
    }

    /// How long the place may fail.
    pub(super) fn patience(&self) -> Duration {
        Duration::from_secs(self.order.place.patience_seconds.into())
    }

    /// Whether a restore may write where it has found this [`MARKER`], and perhaps data.
    pub(super) fn may_fill(&self, marker: Option<&[u8]>, has_data: bool) -> anyhow::Result<bool> {
        match marker {
            _ if !has_data => Ok(true),
            Some(marker) if marker == self.order.restore.as_bytes() => Ok(true),
            _ if self.order.empties => Ok(false),
            Some(_) => bail!(Failure::other(UNFINISHED).hint("restore under another name")),
            None if self.order.keeps_data => Ok(false),
            None => {
                bail!(Failure::other("data already exists, so nothing was changed").hint("restore under another name"))
            }
        }
    }
}

/// Encodes an error for the other Job.
pub(super) fn encode(error: &anyhow::Error) -> String {
    Failure::from_error(error.as_ref()).encode()
}

/// The error of an attempt that finds no backup after an earlier one has written data. It drops the reason `NoBackup`,
/// with which that partial data could be accepted as if it were empty.
pub(super) fn partly_restored(error: anyhow::Error) -> Failure {
    let mut failure = Failure::from_error(error.as_ref()).context("the restore is incomplete");
    failure.reason = Reason::Other;
    failure
}
