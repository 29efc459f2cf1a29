//! The last step of `cluster restore`, which waits until the restored apps answer and their data is back.
//!
//! In: the archive's objects. Out: a verdict on each app and each object with data. IO: polls the API server, and with
//! `--accept-empty` removes `spec.recovery` from data that has no backup.
#![expect(clippy::disallowed_methods, reason = "a wait has an end")]

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bko_apps_core::api::{API_VERSION, App};
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::project;
use bko_backup_cluster::{Closing, Restore, Verdict, api};
use bko_base::object::Live;
use bko_engine::cli::report;
use kube::Client;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::adapt::ArchivedStatus;
use super::data_object::DataObject;
use super::objects::{decode, is, section};
use super::progress::{self, Progress, State, Wait};
use super::unknown;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time between two lines that say what the restore is waiting for.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

/// Live objects by kind, namespace and name.
type Objects = BTreeMap<[String; 3], Value>;

fn key(object: &Value) -> [String; 3] {
    [Live(object).kind(), Live(object).namespace(), Live(object).name()].map(|it| it.unwrap_or_default().to_owned())
}

/// A restored App, or data that is to be filled.
struct Subject<'a> {
    saved: &'a Value,
    project: &'a str,
    /// The kind of data, or `None` for an App.
    kind: Option<DataKind>,
    /// What messages call the subject.
    name: String,
    wait: Wait,
    progress: Progress,
    /// Whether `--accept-empty` has let the data begin empty.
    is_accepted: bool,
}

/// The archived Apps, and the data that is restored from a backup. Data comes first, since an App is judged by it.
fn subjects<'a>(restore: &'a Restore<'a>) -> Result<Vec<Subject<'a>>> {
    let mut subjects = Vec::new();
    for saved in restore.contents.objects() {
        let (Some(project), saved) = (saved.project.as_deref(), &saved.object) else { continue };
        let (kind, name) = match DataObject::decode(saved)? {
            Some(data) if data.spec.recovery.is_some() => (Some(data.kind), data.describe(project)),
            None if is::<App>(saved) => (None, format!("app {}", Live(saved).name().unwrap_or_default())),
            _ => continue,
        };
        let wait = kind.map(Wait::of).unwrap_or_default();
        let progress = (State::Pending, String::new());
        subjects.push(Subject { saved, project, kind, name, wait, progress, is_accepted: false });
    }
    subjects.sort_by_key(|subject| subject.kind.is_none());
    Ok(subjects)
}

/// The last step of a restore, unless there is nothing to wait for or to report.
pub(super) fn closing<'a>(restore: &'a Restore<'a>) -> Option<Closing<'a>> {
    let subjects = subjects(restore);
    let line = match (restore.waits, restore.accepts_empty) {
        (false, _) => "check the state of the apps",
        (true, true) => "wait until the apps respond; data that has no backup starts empty",
        (true, false) => "wait until the apps respond; an app whose data has no backup stays on hold until you decide",
    };
    // The location may have projects although the archive has none.
    let is_needed = !subjects.as_ref().is_ok_and(Vec::is_empty) || restore.contents.location().is_some();
    let run = async move { Ok([watch(restore, subjects?).await?, unknown::verdicts(restore).await?].concat()) };
    is_needed.then(|| Closing { line: line.into(), run: Box::pin(run) })
}

/// Lists the Apps and the objects with data of all projects.
async fn read(client: &Client) -> Result<Objects> {
    let mut objects = Objects::new();
    for plural in DataKind::ALL.into_iter().map(|kind| kind.row().plural).chain(["apps"]) {
        let listed = api::list(client, &format!("/apis/{API_VERSION}/{plural}")).await?;
        objects.extend(listed.into_iter().map(|object| (key(&object), object)));
    }
    Ok(objects)
}

/// Polls until the wait for every subject is over, or only once if the restore does not wait.
async fn watch(restore: &Restore<'_>, mut subjects: Vec<Subject<'_>>) -> Result<Vec<Verdict>> {
    let (client, begun, mut reported_at) = (&restore.installation.client, Instant::now(), Duration::ZERO);
    loop {
        let (objects, now) = (read(client).await?, begun.elapsed());
        let (mut states, mut awaited) = (BTreeMap::<_, Vec<State>>::new(), Vec::new());
        for subject in &mut subjects {
            let states = states.entry(subject.project).or_default();
            let live = objects.get(&key(subject.saved));
            let app = ["App".to_owned(), project::namespace(subject.project), subject.project.to_owned()];
            let progress = subject.judge(live, states, objects.contains_key(&app))?;
            if subject.kind.is_none() || !subject.wait.ignores(progress.0, now) {
                subject.progress = progress;
            }
            if let Some(kind) = subject.kind {
                if let Some(live) = live.filter(|_| restore.accepts_empty && subject.progress.0 == State::Missing) {
                    subject.is_accepted = accept(client, kind, live).await?;
                    subject.progress.0 = State::Pending;
                }
                states.push(subject.progress.0);
            }
            if !subject.wait.is_over(subject.progress.0, now) {
                awaited.push(format!("{}: {}", subject.name, subject.progress.1));
            }
        }
        let Some(first) = awaited.first().filter(|_| restore.waits) else {
            return Ok(subjects.into_iter().filter_map(Subject::verdict).collect());
        };
        if now > reported_at + REPORT_INTERVAL {
            report::complain(&format!("waiting for {}, such as {first}", awaited.len()));
            reported_at = now;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Lets data begin empty. Returns false if the object has changed, since a restore that began meanwhile may succeed.
async fn accept(client: &Client, kind: DataKind, live: &Value) -> Result<bool> {
    let [_, namespace, name] = key(live);
    let path = format!("/apis/{API_VERSION}/namespaces/{namespace}/{}/{name}", kind.row().plural);
    let change =
        json!({"metadata": {"resourceVersion": live["metadata"]["resourceVersion"]}, "spec": {"recovery": null}});
    let request = http::Request::patch(&path).header(http::header::CONTENT_TYPE, "application/merge-patch+json");
    match client.request::<Value>(request.body(change.to_string().into_bytes())?).await {
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
        answer => answer.map(|_| true).with_context(|| format!("cannot write {path}")),
    }
}

impl Subject<'_> {
    /// The subject's progress, from its live object and the states of its project's data.
    fn judge(&self, live: Option<&Value>, data: &[State], has_app: bool) -> Result<Progress> {
        let Some(live) = live else { return Ok((State::Up, "deleted in the meantime".into())) };
        if let Some(live) = &DataObject::decode(live)? {
            return Ok(if has_app { progress::data(live) } else { progress::data_without_app(live, self.project) });
        }
        let archived: ArchivedStatus = section(self.saved, "status")?;
        Ok(match progress::app(&decode(live)?, data) {
            (state, _) if state != State::Up && archived.live_release.is_none() => {
                (State::Up, "no release was live when the archive was created".into())
            }
            progress => progress,
        })
    }

    /// The subject's line in the report. Data that this restore has left alone gets none.
    fn verdict(self) -> Option<Verdict> {
        let (name, (state, message)) = (self.name, self.progress);
        let message = if self.is_accepted { "had no backup, and is empty".to_owned() } else { message };
        (state != State::Up || !message.is_empty()).then_some(Verdict { name, up: state == State::Up, message })
    }
}
