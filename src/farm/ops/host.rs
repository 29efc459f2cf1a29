//! What is done to a farm on this host, over its control socket and in its state folder.
#![expect(clippy::disallowed_methods, reason = "shell: reads files, tells ages")]

use std::fs::File;
use std::io::{Read as _, Seek as _};
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use bko_base::error::{Problem, failed};
use bko_base::percent;
use bko_engine::cli::exit::{Code, Failure};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::provisioner::project::{Page, Summary};
use bko_farm_dashboard::Erased;
use bko_farm_history_core::usage::{Usage, UsageQuery};
use futures::{Stream, StreamExt as _, stream};
use http::{Method, StatusCode};
use jiff::Timestamp;

use crate::host::client::{AskError, ask};
use crate::host::control::{Accepted, Info, Link, Pruned, Stopped};
use crate::host::layout::Layout;

const CONTROL_TIMEOUT: Duration = Duration::from_secs(10);
/// The farm waits 20 s for a daemon to end.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const PRUNE_TIMEOUT: Duration = Duration::from_secs(660);
const LOG_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What the running farm says of itself.
pub async fn info(layout: &Layout) -> Result<Info, Failure> {
    ask(&layout.control(), Method::GET, "/info", CONTROL_TIMEOUT).await.map_err(refused)
}

/// A new link into its dashboard.
pub async fn link(layout: &Layout) -> Result<Link, Failure> {
    ask(&layout.control(), Method::POST, "/dashboard/link", CONTROL_TIMEOUT).await.map_err(refused)
}

/// The token of its routing API, if that wants one.
pub(crate) fn token(info: &Info) -> anyhow::Result<Option<String>> {
    let Some(path) = &info.token else { return Ok(None) };
    let text = std::fs::read(path).and_then(bko_base::text::of_file);
    Ok(Some(text.with_context(|| format!("cannot read \"{}\"", path.display()))?.trim().to_owned()))
}

/// All projects of the farm on this host. [`refused`] gives the error its code and hint.
pub async fn projects(layout: &Layout) -> Result<Vec<Summary>, AskError> {
    let mut projects = Vec::new();
    let mut path = "/projects".to_owned();
    loop {
        let page: Page = ask(&layout.control(), Method::GET, &path, CONTROL_TIMEOUT).await?;
        projects.extend(page.projects);
        match page.next {
            Some(next) => path = format!("/projects?continue={next}"),
            None => return Ok(projects),
        }
    }
}

/// Sends a project's daemon to zero. Its cache stays.
pub async fn stop(layout: &Layout, key: &ProjectKey, cut_builds: bool) -> Result<Stopped, Failure> {
    let path = format!("/projects/{key}/stop?cut={cut_builds}");
    let stopped: Option<Stopped> = ask(&layout.control(), Method::POST, &path, STOP_TIMEOUT).await.map_err(refused)?;
    // An earlier version answers without a body, and waits only for a daemon that it cuts.
    Ok(stopped.unwrap_or(Stopped { ended: cut_builds }))
}

/// Removes a project with its cache. After `wait` this fails, and the deletion continues.
pub async fn remove(layout: &Layout, key: &ProjectKey, cut_builds: bool, wait: Duration) -> Result<(), Failure> {
    let path = format!("/projects/{key}?cut={cut_builds}&within={}", wait.as_secs());
    // The farm answers before this timeout.
    ask(&layout.control(), Method::DELETE, &path, wait + CONTROL_TIMEOUT).await.map_err(refused)
}

/// Gives a project to the next verified repository of its name.
pub async fn accept(layout: &Layout, key: &ProjectKey) -> Result<Accepted, Failure> {
    ask(&layout.control(), Method::POST, &format!("/projects/{key}/accept"), CONTROL_TIMEOUT).await.map_err(refused)
}

/// Erases the log of a build, or those of a route.
pub(crate) async fn erase_log(layout: &Layout, build: &str, because: &str) -> Result<Erased, Failure> {
    let path = format!("/builds/{build}/erase?because={}", percent::encode(because));
    let answer: Result<Erased, Problem> =
        ask(&layout.control(), Method::POST, &path, PRUNE_TIMEOUT).await.map_err(refused)?;
    answer.map_err(bko_api_client::failure)
}

/// What each repository has used in each month.
pub(crate) async fn usage(layout: &Layout, query: &UsageQuery) -> Result<Usage, Failure> {
    let parameters = [
        query.since.map(|month| format!("since={month}")),
        query.until.map(|month| format!("until={month}")),
        query.repo.as_deref().map(|repo| format!("repo={}", percent::encode(repo))),
    ];
    let path = format!("/history/usage?{}", Vec::from_iter(parameters.into_iter().flatten()).join("&"));
    let answer: Result<Usage, Problem> =
        ask(&layout.control(), Method::GET, &path, CONTROL_TIMEOUT).await.map_err(refused)?;
    answer.map_err(bko_api_client::failure)
}

/// Empties a project's cache.
pub async fn prune(layout: &Layout, key: &ProjectKey) -> Result<Pruned, Failure> {
    ask(&layout.control(), Method::POST, &format!("/projects/{key}/prune"), PRUNE_TIMEOUT).await.map_err(refused)
}

/// Empties a project's cache, and discards its snapshots and its cold cache.
pub async fn reset(layout: &Layout, key: &ProjectKey) -> Result<Pruned, Failure> {
    let path = format!("/projects/{key}/prune?reset=true");
    ask(&layout.control(), Method::POST, &path, PRUNE_TIMEOUT).await.map_err(refused)
}

/// The projects that nobody has used for long.
#[derive(Debug, Default)]
pub struct Unused {
    /// Those that may be pruned.
    pub idle: Vec<ProjectKey>,
    /// Those with builds that are in flight or were never released.
    pub busy: Vec<ProjectKey>,
}

/// Finds the projects that were not used for `span`.
pub async fn unused(layout: &Layout, span: Duration) -> Result<Unused, Failure> {
    let (now, mut unused) = (Timestamp::now(), Unused::default());
    for project in projects(layout).await.map_err(refused)?.iter().filter(|project| is_unused(project, span, now)) {
        let keys = if is_busy(project) { &mut unused.busy } else { &mut unused.idle };
        keys.push(project.key.parse()?);
    }
    Ok(unused)
}

fn is_busy(project: &Summary) -> bool {
    project.in_flight.count > 0 || project.active_builds.as_ref().is_some_and(|active| !active.is_empty())
}

fn is_unused(project: &Summary, span: Duration, now: Timestamp) -> bool {
    let used = project.last_used.map(|last| Duration::try_from(now.duration_since(last)).unwrap_or_default());
    used.is_none_or(|used| used >= span)
}

/// What a project's daemon has printed, as raw bytes. With `follow` the stream does not end.
pub fn logs(layout: &Layout, key: &ProjectKey, follow: bool) -> impl Stream<Item = Result<Vec<u8>, Failure>> + use<> {
    let open = |path: &Path| Ok(File::open(path).with_context(|| format!("cannot read \"{}\"", path.display()))?);
    let older = layout.older_log(key.as_str());
    let older = older.exists().then(|| chunks(open(&older), false));
    let newer = open(&layout.log(key.as_str())).map_err(|failure| failure.hint(LISTS));
    stream::iter(older).flatten().chain(chunks(newer, follow))
}

fn chunks(file: Result<File, Failure>, follow: bool) -> impl Stream<Item = Result<Vec<u8>, Failure>> {
    stream::try_unfold(file, move |file| async move {
        let (mut file, mut chunk) = (file?, Vec::new());
        while (&file).take(1 << 16).read_to_end(&mut chunk)? == 0 && follow {
            tokio::time::sleep(LOG_POLL_INTERVAL).await;
            // The file is emptied when it has grown large.
            if file.stream_position()? > file.metadata()?.len() {
                file.rewind()?;
            }
        }
        Ok((!chunk.is_empty()).then_some((chunk, Ok(file))))
    })
}

/// A farm's refusal as an exit code.
pub fn refused(error: AskError) -> Failure {
    let (code, hint) = match &error {
        AskError::NotRunning(_) => {
            (Code::Failed, Some("start a farm with `bko-install up`, or pass its state folder with --state-dir"))
        }
        AskError::Refused(StatusCode::CONFLICT, _) => (Code::Refused, None),
        // The farm gives a reason for all that it refuses, but for a call that it does not know.
        AskError::Refused(StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED, why) if why.is_empty() => {
            return failed("the running farm does not support this command").hint(RESTART);
        }
        AskError::Broken(cause) if cause.is::<serde_json::Error>() => (Code::Failed, Some(RESTART)),
        AskError::Refused(StatusCode::NOT_FOUND, _) => (Code::Failed, Some(LISTS)),
        _ => (Code::Failed, None),
    };
    Failure { hint: hint.map(str::to_owned), ..Failure::new(code, error) }
}

/// The hint for a farm that speaks otherwise.
const RESTART: &str = "the running farm has a different version: restart `bko-install up` with this executable";

/// The hint that says where to find project keys.
const LISTS: &str = "`bko-install ps --all` lists the projects";
