//! What an administrator does to a project. IO: the backend, which keeps its own gates.

use bko_api::need::PLATFORM_ADMIN;
use bko_api::{Call, Operation, Outcome, Problem, Reason};
use bko_base::printable;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backend::{Act, Acted, State};

/// In characters. It has to fit into an entry of the audit trail.
pub const LONGEST_REASON: usize = 200;

/// An act on a project of the farm.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "FarmActRequest")]
pub struct ActRequest {
    /// One of the project's `acts`.
    pub act: Act,
    /// Why, in at most 200 characters. The audit trail keeps it.
    pub because: String,
}

/// An act that was done.
#[derive(Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "FarmActDone")]
pub struct ActDone {
    /// The repository that the project builds. It may be empty.
    pub name: String,
    /// The app that it builds, if any.
    pub project: Option<String>,
    /// Which.
    pub act: Act,
    /// Why, as the audit trail has it.
    pub because: String,
    /// What became of it.
    pub message: String,
    /// In a cluster, names the deletion that `prune` or `remove` has begun, for `getFarmRequest`.
    pub handle: Option<String>,
}

/// Runs an [`Act`] on a project.
pub const ACT_ON_FARM_PROJECT: Operation<(), ActRequest, ActDone> =
    Operation::post("/api/farm/projects/{key}/acts", "actOnFarmProject", PLATFORM_ADMIN)
        .summary("Runs an action on a project of the farm, with a reason.")
        .audited_as("Act on a build daemon");

pub(crate) async fn act(call: Call, ActRequest { act, because }: ActRequest) -> Outcome<ActDone> {
    let (state, because) = (call.state::<State>()?, reason(&because)?);
    let project = state.project(call.parameter("key")).await?.summary;
    if !state.0.accepts(&project, act) {
        return Err(Problem::new(Reason::Refused, "this action is not available for the project in its current state")
            .hint("the project's page, and `acts` in its insight, list the available actions"));
    }
    // One host has no audit trail but its log.
    tracing::info!(project.key = project.key, ?act, because, "an administrator acts on a project");
    let Acted { message, handle } = state.0.act(&project, act).await?;
    Ok(ActDone { project: app(&project.repo), name: project.repo, act, because, message, handle })
}

/// An app's repository is `apps/app-NAME/build-ID`.
fn app(repo: &str) -> Option<String> {
    repo.strip_prefix("apps/app-")?.split('/').next().map(str::to_owned)
}

pub(crate) fn reason(given: &str) -> Outcome<String> {
    if !(1..=LONGEST_REASON).contains(&given.trim().chars().count()) {
        let error = format!("because: expected a reason of 1 to {LONGEST_REASON} characters");
        return Err(Problem::new(Reason::Invalid, error).hint("give a reason, which is recorded in the audit trail"));
    }
    Ok(printable::line(given, LONGEST_REASON))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_builder_of_an_app_is_audited_under_that_app() {
        assert_eq!(["apps/app-shop/build-1", "github.com/acme/shop"].map(app), [Some("shop".to_owned()), None]);
    }

    #[test]
    fn a_reason_is_one_line_that_is_neither_empty_nor_cut() {
        assert_eq!(reason(" disk\nfull ").unwrap(), "disk full");
        assert!(reason(&"é".repeat(200)).is_ok());
        assert!(reason(" \n").is_err() && reason(&"é".repeat(201)).is_err());
    }
}
