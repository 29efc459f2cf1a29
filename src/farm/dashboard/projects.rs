//! The farm's projects, and what there is to say of one. IO: the backend.

use bko_api::need::PLATFORM_VIEWER;
use bko_api::{Call, Operation, Outcome, Problem, Reason};
use bko_base::shell;
use bko_farm_core::provisioner::project::{Phase, Summary};
use bko_farm_history_core::answer::{BuildRow, Figures, ProjectHistory, ProjectList, StepRow};
use bko_farm_history_core::mirror::{Project, Route};
use bko_farm_history_core::question::{Projects, Question};
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backend::{Act, State};
use crate::chart::{Point, points};
use crate::plain::{FarmProjectDetail, FarmProjects};
use crate::{fallback, words};

const RELATIVES: usize = 20;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct After {
    /// The `next` of the page before.
    after: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Search {
    /// Words that must all be in the repository, name, target, architecture or key, in any case.
    q: Option<String>,
    /// `Pending`, `Idle`, `Scaling`, `Warm` or `Failed`.
    phase: Option<String>,
    /// `repo`, `name`, `arch`, `phase`, `builds`, `failed`, `hit`, `saved`, `cache` or `last`, with `-` to descend.
    sort: Option<String>,
    /// From 1. Each has 100 projects.
    page: Option<u32>,
}

/// The projects that match.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FarmProjectsFound")]
pub(crate) struct Matches {
    /// Why there is no history. Then no row has figures, and no build a page.
    missing: Option<Problem>,
    /// The keys of all projects whose cache is being deleted.
    discarding: Vec<String>,
    #[serde(flatten)]
    list: ProjectList,
}

/// A project of the farm: how it stands, and what its builds have shown.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmProjectInsight")]
pub(crate) struct Insight {
    /// What it is now.
    project: FarmProjectDetail,
    /// Why its daemon is warm, waits or is at zero.
    standing: String,
    /// When a warm daemon goes to zero, unless it is used.
    #[schemars(with = "Option<String>")]
    warm_until: Option<Timestamp>,
    /// What mends the fault of its daemon.
    cure: Option<String>,
    /// The version of BuildKit that serves, where that is known.
    buildkit: Option<String>,
    /// Shell lines after which `bko-install build` reaches this farm.
    client_lines: Vec<String>,
    /// The command that builds in this project; none for a clone, and where the repository is unknown.
    command: Option<String>,
    /// Up to 20 daemons of the same repository, name, target and architecture: the project, its forks and its clones.
    relatives: Vec<Project>,
    /// What an administrator can do to it now.
    acts: Vec<Act>,
    /// Up to 50 routes that wait for its daemon, the oldest first.
    waiting: Vec<Route>,
    /// Its last 50 builds, the newest first.
    builds: Vec<BuildRow>,
    /// Why there is no history. Then `builds` are those that the project remembers, and they have no pages.
    missing: Option<Problem>,
    /// The sum of `days`.
    month: Option<Figures>,
    /// Today and the 29 days before.
    days: Vec<Point>,
    /// The steps that take longest when they run.
    slowest: Vec<Advised>,
    /// The steps that missed the cache most often.
    most_missed: Vec<Advised>,
}

/// A step across builds, with advice.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "FarmAdvisedStep")]
struct Advised {
    #[serde(flatten)]
    step: StepRow,
    /// The most frequent reason of its misses, in words.
    why: Option<String>,
    /// How it would miss less.
    advice: Option<&'static str>,
}

pub(crate) const LIST_FARM_PROJECTS: Operation<After, (), FarmProjects> =
    Operation::get("/api/farm/projects", "listFarmProjects", PLATFORM_VIEWER)
        .summary("Lists the farm's projects, 500 on a page.");
/// Returns one project.
pub const GET_FARM_PROJECT: Operation<(), (), FarmProjectDetail> =
    Operation::get("/api/farm/projects/{key}", "getFarmProject", PLATFORM_VIEWER)
        .summary("Shows a project of the farm, with its last builds.");
pub(crate) const SEARCH_FARM_PROJECTS: Operation<Search, (), Matches> =
    Operation::get("/api/farm/search", "searchFarmProjects", PLATFORM_VIEWER)
        .summary("Searches and sorts the farm's projects, with their figures.");
pub(crate) const EXPLAIN_FARM_PROJECT: Operation<(), (), Insight> =
    Operation::get("/api/farm/projects/{key}/insight", "explainFarmProject", PLATFORM_VIEWER)
        .summary("Explains why a project is warm, is waiting or misses the cache.");

pub(crate) async fn list(call: Call, After { after }: After) -> Outcome<FarmProjects> {
    let state = call.state::<State>()?;
    Ok(FarmProjects::page(state.0.projects().await?, after.as_deref()))
}

pub(crate) async fn one(call: Call) -> Outcome<FarmProjectDetail> {
    call.state::<State>()?.project(call.parameter("key")).await.map(Into::into)
}

pub(crate) async fn search(call: Call, Search { q, phase, sort, page }: Search) -> Outcome<Matches> {
    let state = call.state::<State>()?;
    let phase = phase.map(|phase| phase.parse::<Phase>()).transpose();
    let phase = phase.map_err(|error| Problem::new(Reason::Invalid, error))?;
    let asked = Projects { q: q.unwrap_or_default(), phase, sort, page: page.unwrap_or(1) };
    // The history can answer while the cluster does not.
    let current = state.0.projects().await;
    let discarding = current.iter().flatten().filter(|project| project.discard.is_some());
    let discarding = Vec::from_iter(discarding.map(|project| project.key.clone()));
    Ok(match state.try_ask(Question::Projects(asked.clone())).await? {
        Ok(list) => Matches { missing: None, discarding, list },
        Err(missing) => Matches { missing: Some(missing), discarding, list: fallback::projects(&current?, &asked)? },
    })
}

pub(crate) async fn explain(call: Call) -> Outcome<Insight> {
    let state = call.state::<State>()?;
    let detail = state.project(call.parameter("key")).await?;
    let (summary, now) = (&detail.summary, fallback::project(&detail, &state.0.queue().await?));
    let (past, missing) = match state.try_ask(Question::Project(summary.key.clone())).await? {
        Ok(past) => (past, None),
        Err(missing) => {
            let builds = detail.builds.iter().map(|build| fallback::finished(summary, build)).collect();
            (ProjectHistory { builds, ..ProjectHistory::default() }, Some(missing))
        }
    };
    Ok(Insight {
        standing: match summary.discard {
            Some(_) => "The cache is being deleted.".to_owned(),
            None if detail.emptied.is_some() => {
                format!(
                    "The cache was deleted, so the next build runs every step. {}",
                    words::standing(&now, summary.kept_by)
                )
            }
            None => words::standing(&now, summary.kept_by),
        },
        warm_until: summary.idle_at.filter(|_| summary.phase == Phase::Warm),
        cure: words::cure(&now),
        buildkit: detail.buildkit.as_ref().map(|buildkit| buildkit.version.clone()),
        client_lines: state.0.client_lines(),
        command: command(summary),
        relatives: relatives(summary, &state.0.projects().await?),
        acts: state.0.acts(summary),
        waiting: past.waiting,
        builds: past.builds,
        month: missing.is_none().then_some(past.month),
        missing,
        days: points(past.days),
        slowest: past.slowest.into_iter().map(advised).collect(),
        most_missed: past.most_missed.into_iter().map(advised).collect(),
        project: detail.into(),
    })
}

fn command(project: &Summary) -> Option<String> {
    // No Dockerfile has the stage that stands for its last one.
    let target = if project.target == "default" { "" } else { &project.target };
    let options = [("repo", project.repo.as_str()), ("name", &project.name), ("target", target)];
    let options = options.into_iter().filter(|(_, value)| !value.is_empty());
    let options = String::from_iter(options.map(|(name, value)| format!(" --{name}={}", shell::quote(value))));
    let untrusted = if project.fork { " --untrusted" } else { "" };
    let is_routed_to = project.clone_of.is_none() && !project.repo.is_empty();
    is_routed_to.then(|| format!("bko-install build{options} --arch={}{untrusted} .", project.arch))
}

fn advised(step: StepRow) -> Advised {
    let why = step.reason.as_deref().map(|reason| words::miss(&step.name, reason, step.input.as_deref()));
    let advice = step.reason.as_deref().and_then(|reason| words::advice(&step.name, reason, step.input.as_deref()));
    Advised { why, advice, step }
}

/// The project first, then its clones, then its forks.
fn relatives(own: &Summary, all: &[Summary]) -> Vec<Project> {
    let is_alike = |other: &Summary| {
        (&other.repo, &other.name, &other.target, other.arch) == (&own.repo, &own.name, &own.target, own.arch)
    };
    let mut found = Vec::from_iter(all.iter().filter(|it| it.key != own.key && !own.repo.is_empty() && is_alike(it)));
    found.sort_by_key(|other| (other.fork, other.clone_of.is_some()));
    found.into_iter().take(RELATIVES).map(Into::into).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixture::summary;

    #[test]
    fn the_command_leads_to_this_project_and_its_words_stay_words() {
        let fork = summary("f", json!({"repo": "shop", "name": "a; rm", "target": "default", "fork": true}));
        assert_eq!(command(&fork).unwrap(), "bko-install build --repo=shop --name='a; rm' --arch=amd64 --untrusted .");
        assert_eq!(command(&summary("c", json!({"cloneOf": "p"}))), None);
    }

    #[test]
    fn only_a_copy_from_the_context_is_advised_to_ignore_files() {
        let row = |name: &str| StepRow { name: name.into(), reason: Some("Content".into()), ..StepRow::default() };
        let is_advised =
            ["[2/3] COPY . .", "[2/3] COPY --from=web /a /"].map(|name| advised(row(name)).advice.is_some());
        assert_eq!(is_advised, [true, false]);
    }

    #[test]
    fn relatives_build_the_same_thing_and_unnamed_projects_have_none() {
        let all = [
            summary("fork", json!({"fork": true})),
            summary("own", json!({})),
            summary("clone", json!({"cloneOf": "own"})),
            summary("arm", json!({"arch": "arm64"})),
            summary("unnamed", json!({"repo": ""})),
            summary("nameless", json!({"repo": ""})),
        ];
        let keys = |at: usize| Vec::from_iter(relatives(&all[at], &all).into_iter().map(|project| project.key));
        assert_eq!([keys(1), keys(0), keys(4)], [vec!["clone", "fork"], vec!["own", "clone"], vec![]]);
    }
}
