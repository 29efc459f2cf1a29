//! The end of a restore: it waits until the apps answer, and says how each stands. IO: the API server.
#![expect(clippy::disallowed_methods, reason = "a wait has an end")]

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bko_apps_core::api::{API_VERSION, App};
use bko_apps_core::project;
use bko_backup_cluster::{Closing, Restore, Verdict, api};
use bko_base::object::Live;
use bko_engine::cli::report;
use kube::Client;
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::data::{self, KINDS, Kind};
use super::standing::{self, Standing, State, Wait};
use super::unknown;

const PAUSE: Duration = Duration::from_secs(2);
/// Between two lines that say what is waited for.
const PROGRESS: Duration = Duration::from_secs(30);

/// Live objects by kind, namespace and name.
type Objects = BTreeMap<[String; 3], Value>;

fn key(object: &Value) -> [String; 3] {
    [object["kind"].as_str(), Live(object).namespace(), Live(object).name()].map(|it| it.unwrap_or_default().to_owned())
}

/// A restored App, or data that is to be filled.
struct Subject<'a> {
    saved: &'a Value,
    project: &'a str,
    /// An App has none.
    kind: Option<&'static Kind>,
    wait: Wait,
    standing: Standing,
    is_accepted: bool,
}

pub(super) fn closing<'a>(restore: &'a Restore<'a>) -> Option<Closing<'a>> {
    let mut subjects = Vec::new();
    for saved in restore.contents.objects() {
        let (Some(project), saved) = (saved.project.as_deref(), &saved.object) else { continue };
        let kind = data::kind(saved).filter(|_| !saved["spec"]["recovery"].is_null());
        if kind.is_some() || saved["kind"] == "App" {
            let (wait, standing) = (Wait::of(&saved["kind"]), (State::Coming, String::new()));
            subjects.push(Subject { saved, project, kind, wait, standing, is_accepted: false });
        }
    }
    // An App is judged by its data, so that comes first.
    subjects.sort_by_key(|subject| subject.kind.is_none());
    let line = match (restore.waits, restore.accepts_empty) {
        (false, _) => "see how the apps stand",
        (true, true) => "wait until the apps answer; data that has no backup begins empty",
        (true, false) => "wait until the apps answer; one whose data has no backup waits for a person",
    };
    // The location may have projects although the archive has none.
    let is_needed = !subjects.is_empty() || restore.contents.location().is_some();
    let run = async move { Ok([watch(restore, subjects).await?, unknown::verdicts(restore).await?].concat()) };
    is_needed.then(|| Closing { line: line.into(), run: Box::pin(run) })
}

async fn read(client: &Client) -> Result<Objects> {
    let mut objects = Objects::new();
    for plural in KINDS.iter().map(|kind| kind.plural).chain(["apps"]) {
        let listed = api::list(client, &format!("/apis/{API_VERSION}/{plural}")).await?;
        objects.extend(listed.into_iter().map(|object| (key(&object), object)));
    }
    Ok(objects)
}

async fn watch(restore: &Restore<'_>, mut subjects: Vec<Subject<'_>>) -> Result<Vec<Verdict>> {
    let (client, begun, mut told) = (&restore.installation.client, Instant::now(), Duration::ZERO);
    loop {
        let (objects, now) = (read(client).await?, begun.elapsed());
        let (mut states, mut awaited) = (BTreeMap::<_, Vec<State>>::new(), Vec::new());
        for subject in &mut subjects {
            let states = states.entry(subject.project).or_default();
            let live = objects.get(&key(subject.saved));
            let app = ["App".to_owned(), project::namespace(subject.project), subject.project.to_owned()];
            let standing = subject.judge(live, states, objects.contains_key(&app))?;
            if subject.kind.is_none() || !subject.wait.ignores(standing.0, now) {
                subject.standing = standing;
            }
            if let Some(kind) = subject.kind {
                if let Some(live) = live.filter(|_| restore.accepts_empty && subject.standing.0 == State::Missing) {
                    subject.is_accepted = accept(client, kind, live).await?;
                    subject.standing.0 = State::Coming;
                }
                states.push(subject.standing.0);
            }
            if !subject.wait.is_over(subject.standing.0, now) {
                awaited.push(format!("{}: {}", subject.name(), subject.standing.1));
            }
        }
        let Some(first) = awaited.first().filter(|_| restore.waits) else {
            return Ok(subjects.into_iter().filter_map(Subject::verdict).collect());
        };
        if now > told + PROGRESS {
            report::complain(&format!("waiting for {}, such as {first}", awaited.len()));
            told = now;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// What `accept-empty` does, unless the object has changed: a try that began meanwhile may succeed.
async fn accept(client: &Client, kind: &Kind, live: &Value) -> Result<bool> {
    let [_, namespace, name] = key(live);
    let path = format!("/apis/{API_VERSION}/namespaces/{namespace}/{}/{name}", kind.plural);
    let change =
        json!({"metadata": {"resourceVersion": live["metadata"]["resourceVersion"]}, "spec": {"recovery": null}});
    let request = http::Request::patch(&path).header(http::header::CONTENT_TYPE, "application/merge-patch+json");
    match client.request::<Value>(request.body(change.to_string().into_bytes())?).await {
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
        answer => answer.map(|_| true).with_context(|| format!("cannot write {path}")),
    }
}

impl Subject<'_> {
    fn name(&self) -> String {
        let name = Live(self.saved).name().unwrap_or_default();
        self.kind.map_or(format!("app {name}"), |kind| format!("{} {name} of the project {}", kind.noun, self.project))
    }

    fn judge(&self, live: Option<&Value>, data: &[State], has_app: bool) -> Result<Standing> {
        let Some(live) = live else { return Ok((State::Up, "it was deleted meanwhile".into())) };
        if self.kind.is_some() {
            return Ok(if has_app { standing::data(live) } else { standing::data_without_app(live, self.project) });
        }
        let app = App::deserialize(live).with_context(|| format!("cannot understand the {}", self.name()))?;
        Ok(match standing::app(&app, data) {
            (state, _) if state != State::Up && self.saved["status"]["liveRelease"].is_null() => {
                (State::Up, "no release was live when the archive was made".into())
            }
            standing => standing,
        })
    }

    /// Data that this restore has left alone needs no line.
    fn verdict(self) -> Option<Verdict> {
        let (name, (state, message)) = (self.name(), self.standing);
        let message = if self.is_accepted { "it had no backup, and is empty".to_owned() } else { message };
        (state != State::Up || !message.is_empty()).then_some(Verdict { name, up: state == State::Up, message })
    }
}
