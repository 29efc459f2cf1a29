//! What passes share, and why one ends early. IO: none of its own.

use std::sync::Arc;

use bko_apps_core::kinds;
use bko_apps_core::reconcile::Settings;
use bko_apps_data_core::pass::State;
use bko_runtime::controller::PassError;
use bko_runtime::requests::{Error, Requests};
use bko_runtime::server::Server;
use bko_runtime::writer::Writer;
use tokio::sync::Mutex;

use crate::waiting::Waiting;

/// One term as leader.
pub(crate) struct Context {
    pub(crate) server: Server,
    pub(crate) requests: Requests,
    pub(crate) settings: Arc<Settings>,
    /// Held from counting the free slots for a Job until that Job is created.
    pub(crate) job_creation: Mutex<()>,
    /// The restores that get a pass when a slot is freed.
    pub(crate) waiting: Waiting,
}

impl Context {
    pub(crate) fn writer(&self) -> Writer<'_> {
        Writer::new(&self.requests, &kinds::WRITTEN)
    }
}

/// Why a pass ended early.
pub(crate) enum Stop {
    /// Somebody else wrote first.
    Conflict,
    /// It cannot go on without somebody's help. The status says so.
    Refused(State),
    /// Anything else. It may pass.
    Failed(String),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        match error {
            Error::Exists | Error::Overtaken => Self::Conflict,
            other => Self::Failed(other.to_string()),
        }
    }
}

impl From<Stop> for PassError {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Conflict => Self::Conflict,
            Stop::Failed(error) | Stop::Refused(State { message: error, .. }) => Self::Failed(error),
        }
    }
}
