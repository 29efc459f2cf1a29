//! What a pull request is told. Whoever can read the repository reads it, so it quotes neither a user nor a log.
//! The report of a rehearsal has names of tables and columns, and no row.

use bko_base::condition;

use super::terms::Terms;
use crate::api::{App, AppPhase, PreviewState, READY, RehearsalPhase, RequestStatus, WAITING_FOR_ACCEPTANCE};
use crate::bindings::AddonKind;
use crate::config::Config;
use crate::connection::{self, Notice, Progress};

const REMOVED: &str = "any preview of this pull request was removed with its data.";
const EMPTY_MARIADB: &str = "MariaDB databases are not copied, so they started empty.";
const EMPTY_VOLUMES: &str = "Volumes are not copied, so they and the databases that run as processes started empty.";

/// The comment on a pull request, and the status of its newest commit.
#[derive(Clone, Debug, PartialEq)]
pub struct Message {
    /// The request.
    pub number: u32,
    /// In Markdown.
    pub comment: String,
    /// There is none for a commit that waits for room, or that concerns another app.
    pub notice: Option<Notice>,
}

/// How far an App has come with a commit, and the number of its build.
fn progress(app: &App, commit: &str) -> Option<(Progress, Option<u32>)> {
    Terms::of(app).filter(|terms| terms.commit == commit)?;
    let status = app.status.as_ref().filter(|status| status.observed_generation == app.metadata.generation)?;
    let state = match status.phase? {
        AppPhase::Running | AppPhase::Sleeping => Progress::Success,
        AppPhase::Deploying if reason(app) == Some("Waking") => Progress::Success,
        AppPhase::Failed => Progress::Failure,
        _ => Progress::Pending,
    };
    Some((state, status.latest_build))
}

/// Whether a process with its own image has a volume, as a database does that is no add-on.
fn keeps_data_in_processes(app: &App) -> bool {
    app.spec.processes.values().any(|process| process.has_own_image() && !process.volumes.is_empty())
}

/// Says which databases of a preview's App start empty even where data is copied, if it has any.
pub fn not_copied(app: &App) -> Option<String> {
    let has_mariadb = app.spec.bindings.iter().any(|binding| binding.addon_kind() == Some(AddonKind::MariaDb));
    let sentences = [has_mariadb.then_some(EMPTY_MARIADB), keeps_data_in_processes(app).then_some(EMPTY_VOLUMES)];
    let sentences = Vec::from_iter(sentences.into_iter().flatten());
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

/// The reason of an App's condition.
fn reason(app: &App) -> Option<&str> {
    Some(&condition::find(&app.status.as_ref()?.conditions, READY)?.reason)
}

impl Message {
    /// What follows this one when the parent is disconnected from its repository.
    #[must_use]
    pub fn farewell(&self, parent: &str) -> Self {
        Self { number: self.number, comment: comment(parent, REMOVED), notice: self.ended() }
    }

    /// Its status once the preview is gone. That keeps its verdict, and no longer leads to the build.
    fn ended(&self) -> Option<Notice> {
        let last = self.notice.clone()?;
        let state = if last.state == Progress::Pending { Progress::Cancelled } else { last.state };
        Some(Notice { state, description: "The preview was removed".into(), url: None, ..last })
    }
}

fn comment(parent: &str, text: &str) -> String {
    format!("**Preview of `{parent}`:** {text}")
}

/// `app` is that of the request's preview, `report` that of its rehearsal, and `last` what the request was told before.
pub(super) fn of(
    parent: &str,
    request: &RequestStatus,
    (app, report): (Option<&App>, Option<&String>),
    last: Option<&Message>,
    config: &Config,
) -> Message {
    let ended = last.and_then(Message::ended);
    let (number, head, name) = (request.number, &request.head, super::name(parent, request.number));
    let commit = format!("`{}`", head.get(..7).unwrap_or(head));
    let live = app.and_then(|app| app.status.as_ref()).filter(|status| status.live_release.is_some());
    let url = live.and_then(|status| status.url.as_deref()).filter(|url| url.starts_with("https://"));
    let earlier = url.map(|url| format!("\n\nThe last successful release is running at <{url}>.")).unwrap_or_default();
    let approve = format!("`bko-install app previews approve {number} --commit {head} -a {parent}`");
    let reached = app.and_then(|app| progress(app, head));
    let (state, build) = reached.unwrap_or((Progress::Pending, None));
    let is_held = reached.is_some() && app.and_then(reason) == Some(WAITING_FOR_ACCEPTANCE);
    let seen = app.and_then(|app| app.status.as_ref()?.rehearsal.as_ref());
    let is_stopped = report.and(seen).is_some_and(|seen| seen.phase == RehearsalPhase::Failed);
    let log = build.and_then(|build| connection::build_url(config, &name, build));
    let link = log.as_ref().map(|log| format!(" [View the build log]({log}).")).unwrap_or_default();
    let notice = |state, description: &str| Notice {
        commit: head.clone(),
        name: connection::status_name(&format!("{parent}/preview")),
        state,
        description: description.into(),
        url: log.clone(),
    };
    let (text, notice) = match (request.state, state) {
        (PreviewState::Active, Progress::Success) => {
            let place = url.map(|url| format!(" at <{url}>")).unwrap_or_default();
            let empty = app.and_then(not_copied).map(|text| format!("\n\n{text}")).unwrap_or_default();
            (format!("{commit} is ready{place}.{link}{empty}"), Some(notice(Progress::Success, "The preview is ready")))
        }
        (PreviewState::Active, _) if is_held => {
            let accept = format!("bko-install app rehearsals accept r{} -a {name}", seen.map_or(0, |it| it.number));
            let text =
                format!("{commit} is on hold because of its rehearsal. Run `{accept}` to continue.{link}{earlier}");
            (text, Some(notice(Progress::Pending, "Waiting for a project member to accept the rehearsal")))
        }
        (PreviewState::Active, Progress::Failure) if is_stopped => (
            format!("{commit} failed its rehearsal. Run `bko-install app info -a {name}` for details.{link}{earlier}"),
            Some(notice(Progress::Failure, "The rehearsal failed")),
        ),
        (PreviewState::Active, Progress::Failure) => (
            format!("{commit} failed to deploy. Run `bko-install app info -a {name}` to see why.{link}{earlier}"),
            Some(notice(Progress::Failure, "The preview failed to deploy")),
        ),
        (PreviewState::Active, _) => (
            format!("{commit} is being deployed.{link}{earlier}"),
            Some(notice(Progress::Pending, "The preview is being deployed")),
        ),
        (PreviewState::Blocked, _) => (
            format!("{commit} cannot be deployed. Run `bko-install app previews -a {parent}` to see why.{earlier}"),
            Some(notice(Progress::Failure, "The preview cannot be deployed")),
        ),
        (PreviewState::WaitingForApproval, _) => {
            let how = format!("After reviewing it, a project member can run {approve}.");
            let text = format!("{commit} comes from a fork and needs approval. {how}{earlier}");
            (text, Some(notice(Progress::Pending, "Waiting for a project member to approve the preview")))
        }
        (PreviewState::WaitingForRoom, _) => {
            (format!("{commit} is queued, because the app has reached its limit of previews."), None)
        }
        (PreviewState::Expired, _) => {
            let how = format!("To recreate it, push a commit or run {approve}.");
            (
                format!("the pull request was inactive for too long, so any preview was removed with its data. {how}"),
                ended,
            )
        }
        (PreviewState::Unchanged, _) => {
            (format!("no preview was created, because {commit} does not change this app's files."), None)
        }
        (PreviewState::Closed, _) => (REMOVED.into(), ended),
    };
    // Until a commit has its build, the latest is that of the commit before it.
    let has_verdict = request.state == PreviewState::Active && (is_held || state != Progress::Pending);
    let report = report.filter(|_| has_verdict).map(|report| format!("\n\n{report}")).unwrap_or_default();
    Message { number, comment: comment(parent, &(text + &report)), notice }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_preview_says_which_databases_started_empty() {
        let said = |spec: Value| not_copied(&App::new("shop-pr-7", bko_base::json::from_value(&spec).unwrap()));
        let bound = |kind: &str| json!([{"kind": kind, "name": "db"}]);
        let stack = json!({"db": {"image": "db:1", "volumes": [{"name": "rows", "path": "/rows"}]}});
        assert_eq!(said(json!({"bindings": bound("Postgres")})), None);
        assert_eq!(said(json!({"bindings": bound("MariaDB")})).unwrap(), EMPTY_MARIADB);
        assert_eq!(said(json!({"processes": stack})).unwrap(), EMPTY_VOLUMES);
        let both = said(json!({"bindings": bound("MariaDB"), "processes": stack}));
        assert_eq!(both, Some(format!("{EMPTY_MARIADB} {EMPTY_VOLUMES}")));
    }
}
