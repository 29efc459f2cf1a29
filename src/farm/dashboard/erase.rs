//! An administrator erases the log of a build. IO: the history, the backend, which wakes that build's daemon, and the
//! family that keeps a copy of the log.

mod copies;

use bko_api::need::PLATFORM_ADMIN;
use bko_api::{Call, Operation, Outcome, Problem, Reason};
use bko_farm_core::provisioner::project::Phase;
use bko_farm_history_core::answer::{BuildRow, Found, Window};
use bko_farm_history_core::question::{Log, Question};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::copies::Copies;
use crate::backend::{Act, State};
use crate::{acts, one_build};

/// What no erasure reaches. Both the plan and the result say it.
const OUT_OF_REACH: &str = "Earlier backups, snapshots of the cache, the client's own output and the logs of builds that \
    shared a step can still contain the output. Replace any secret that appeared in it.";

/// The erasure of a log.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "FarmEraseRequest")]
pub struct EraseRequest {
    /// Why, in at most 200 characters. The audit trail keeps it.
    pub because: String,
}

/// Logs that were erased.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "FarmErased")]
pub struct Erased {
    /// The ids of their builds.
    pub builds: Vec<String>,
    /// Why, as the audit trail has it.
    pub because: String,
    /// What became of them and of their copies, and where the output can remain.
    pub message: String,
    /// Whether an app may still show its copy. `message` says why.
    #[serde(default, rename = "isCopyLeft")]
    pub is_copy_left: bool,
}

/// What erasing a log would do.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FarmErasurePlan")]
pub(crate) struct Plan {
    /// The ids of the builds whose logs it erases.
    builds: Vec<String>,
    /// What is deleted and what remains, in sentences.
    effects: Vec<String>,
}

pub(crate) const PLAN_FARM_LOG_ERASURE: Operation<(), (), Plan> =
    Operation::get("/api/farm/builds/{build}/log/erase", "planFarmLogErasure", PLATFORM_ADMIN)
        .summary("Shows what erasing a build's log would delete, and which copies would remain.");

/// Erases a build's log.
pub const ERASE_FARM_BUILD_LOG: Operation<(), EraseRequest, Erased> =
    Operation::post("/api/farm/builds/{build}/log/erase", "eraseFarmBuildLog", PLATFORM_ADMIN)
        .summary("Permanently erases a build's log, with a reason.")
        .audited_as("Erase a build's log");

pub(crate) async fn plan(call: Call) -> Outcome<Plan> {
    let state = call.state::<State>()?;
    let rows = rows(&state, call.parameter("build")).await?;
    let what = match rows.len() {
        1 => "this build".to_owned(),
        count => format!("the {count} builds of this route"),
    };
    let mut effects =
        vec![format!("All output of {what} is deleted from the history and from its builder. This cannot be undone.")];
    effects.extend(Copies::find(state.0.log_keeper(), &rows).await.effects());
    effects.extend(["Steps, statistics and errors are kept.", OUT_OF_REACH].map(str::to_owned));
    Ok(Plan { builds: rows.into_iter().map(|row| row.id).collect(), effects })
}

/// The build of this id, or all builds of the route of this id. There is at least one.
async fn rows(state: &State, id: &str) -> Outcome<Vec<BuildRow>> {
    let found = one_build::find(state, one_build::checked(id)?).await?;
    let Found { build, builds, is_ambiguous, .. } = found.ok_or_else(one_build::unknown)?;
    if is_ambiguous {
        return Err(Problem::new(
            Reason::Refused,
            "routes overlapped, so some builds of this route may belong to another route",
        )
        .hint("the route's page lists the builds; erase each one by its own id"));
    }
    let rows = Vec::from_iter(build.map(|build| build.row).into_iter().chain(builds));
    if rows.is_empty() { Err(one_build::unknown()) } else { Ok(rows) }
}

pub(crate) async fn erase(call: Call, EraseRequest { because }: EraseRequest) -> Outcome<Erased> {
    erase_log(&*call.state::<State>()?, call.parameter("build"), &because).await
}

/// Erases the log of a build, or by the id of a route those of all its builds. The caller has checked the right.
///
/// # Errors
/// There is no such build, it still runs, or it may be another route's.
pub async fn erase_log(state: &State, id: &str, because: &str) -> Outcome<Erased> {
    let because = acts::reason(because)?;
    let rows = rows(state, id).await?;
    let key = rows.first().ok_or_else(one_build::unknown)?.key.clone();
    let builds = Vec::from_iter(rows.iter().map(|row| row.id.clone()));
    // It is erased again all the same, since the first call may have been cut short.
    let is_repeat = are_erased(state, &builds).await;
    // A fault of one must not keep the others readable, and it may come after its log has gone.
    let mut fault = None;
    for build in &builds {
        let answer = state.ask::<Option<String>>(Question::Erase(build.clone())).await;
        let problem = answer.and_then(|key| key.ok_or_else(one_build::unknown)).err();
        let error = problem.as_ref().map(|problem| problem.error.as_str());
        // One host has no audit trail but its log.
        tracing::info!(
            project.key = key,
            build,
            because,
            is_repeat,
            error,
            "an administrator erases the log of a build"
        );
        fault = fault.or(problem);
    }
    let of_builder = reach_daemon(state, &key).await;
    let (of_apps, is_copy_left) = Copies::find(state.0.log_keeper(), &rows).await.erase().await;
    if let Some(problem) = fault {
        return Err(problem);
    }
    let what = match (builds.len(), is_repeat) {
        (1, false) => "The log is".to_owned(),
        (1, true) => "The log was already".to_owned(),
        (count, false) => format!("{count} logs are"),
        (count, true) => format!("{count} logs were already"),
    };
    let sentences = [vec![format!("{what} erased from the history. {of_builder}")], of_apps, vec![OUT_OF_REACH.into()]];
    Ok(Erased { builds, because, message: sentences.concat().join(" "), is_copy_left })
}

async fn are_erased(state: &State, builds: &[String]) -> bool {
    for build in builds {
        let log = Log { build: build.clone(), limit: Some(1), ..Log::default() };
        let window = state.ask::<Option<Window>>(Question::Log(log)).await;
        if !matches!(window, Ok(Some(Window { is_erased: true, .. }))) {
            return false;
        }
    }
    true
}

/// The cache's volume has copies, which only a daemon that runs can drop. Says when that will be.
async fn reach_daemon(state: &State, key: &str) -> &'static str {
    const LATER: &str = "The builder deletes its own copies when its daemon next runs.";
    let project = match state.0.project(key).await {
        Ok(Some(project)) => project.summary,
        Ok(None) => return "Its builder no longer exists.",
        Err(_) => return LATER,
    };
    let may_wake = project.phase == Phase::Idle && state.0.acts(&project).contains(&Act::Prewarm);
    match project.phase {
        Phase::Warm => "The builder was asked to delete its own copies.",
        _ if may_wake && state.0.act(&project, Act::Prewarm).await.is_ok() => {
            "The builder is being started to delete its own copies."
        }
        _ => LATER,
    }
}
