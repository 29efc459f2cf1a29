//! What `prune` and `rm` ask of a cluster besides their act: which caches are unused, and how a deletion proceeds.
//! IO: the backend.

use std::time::Duration;

use bko_api::need::PLATFORM_VIEWER;
use bko_api::{Call, Operation, Outcome, Problem, Reason};
use bko_base::dns;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backend::State;

/// Which projects count as unused.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnusedQuery {
    /// For how long a project has not been used, at least.
    pub seconds: u64,
}

/// The keys of the projects that have not been used for some time, without forks, clones and emptied caches.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "FarmUnusedProjects")]
pub struct UnusedProjects {
    /// The keys of the projects that `prune` empties.
    pub idle: Vec<String>,
    /// The keys of unused projects that are skipped because builds are running there.
    pub busy: Vec<String>,
    /// The keys of unused projects that are skipped because they are exempt from expiry.
    pub exempt: Vec<String>,
}

/// How far the deletion of a cache or a project has come.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmDiscardProgress")]
pub struct DiscardProgress {
    /// Whether it is over.
    pub state: DiscardState,
    /// What it is waiting for, such as `running builds`.
    pub waiting_for: Option<String>,
}

/// Whether a deletion is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "FarmDiscardState")]
pub enum DiscardState {
    /// It is under way.
    Waiting,
    /// Everything is deleted.
    Finished,
    /// A controller of an older version has dropped the request.
    Dropped,
}

/// Returns the progress of a deletion.
pub const GET_FARM_REQUEST: Operation<(), (), DiscardProgress> =
    Operation::get("/api/farm/projects/{key}/requests/{handle}", "getFarmRequest", PLATFORM_VIEWER)
        .summary("Shows how far the deletion of a cache or a project in a cluster has come.");
/// Lists the unused projects.
pub const LIST_UNUSED_FARM_PROJECTS: Operation<UnusedQuery, (), UnusedProjects> =
    Operation::get("/api/farm/unused", "listUnusedFarmProjects", PLATFORM_VIEWER)
        .summary("Lists the projects of a cluster that are not used any more.");

pub(crate) async fn unused(call: Call, UnusedQuery { seconds }: UnusedQuery) -> Outcome<UnusedProjects> {
    let state = call.state::<State>()?;
    state.0.unused(Duration::from_secs(seconds)).await
}

/// The project need not exist, since a removal ends with that.
pub(crate) async fn progress(call: Call) -> Outcome<DiscardProgress> {
    let (state, key) = (call.state::<State>()?, call.parameter("key"));
    if !dns::is_name(key) {
        return Err(Problem::new(Reason::Invalid, "key: expected a name of a-z, 0-9, - and ."));
    }
    state.0.progress(key, call.parameter("handle")).await
}
