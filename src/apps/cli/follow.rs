//! Writes one request into the App, and follows it to what runs. Shell.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bko_apps_core::api::{App, AppPhase, AppStatus, annotation, label};
use bko_apps_core::job;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::report::complain;
use bko_engine::os::Stops;
use clap::Args;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::change::{actor, write};
use super::session::{PATIENCE, POLL, Session, failed, instant, ready, unanswered, uuid};
use super::{Outcome, inspect, logs};

/// Lines of a log that a failure repeats.
const TAIL: usize = 15;

#[derive(Args)]
pub(super) struct ChangeArgs {
    /// A note for the release
    #[arg(long, short, value_name = "NOTE")]
    pub(super) message: Option<String>,
    /// Return once the request is written
    #[arg(long)]
    no_wait: bool,
}

/// What a request asks beside its change of the spec.
#[derive(Default)]
pub(super) struct Goal {
    /// An annotation, and what its value has before the request's token.
    pub(super) stamp: Option<(&'static str, String)>,
    /// Instances to wait for.
    pub(super) counts: BTreeMap<String, i32>,
    /// When the command began, if it worked before the request.
    pub(super) start: Option<Instant>,
    /// The version of the config vars that were written.
    pub(super) version: Option<String>,
}

impl Goal {
    fn is_deploy(&self) -> bool {
        self.stamp.as_ref().is_some_and(|(key, _)| [annotation::DEPLOYED_AT, annotation::REBUILD_AT].contains(key))
    }
}

pub(super) async fn request(
    session: &Session,
    change: &ChangeArgs,
    mut goal: Goal,
    edit: &dyn Fn(&mut App) -> Outcome,
) -> Outcome {
    let (start, token) = (goal.start.unwrap_or_else(instant), uuid()?);
    goal.stamp.iter_mut().for_each(|(_, value)| value.push_str(&token));
    let mut marks = vec![
        (annotation::REQUEST, Some(token.clone())),
        (annotation::ACTOR, actor(session).await),
        (annotation::RELEASE_NOTE, change.message.clone()),
    ];
    marks.extend(goal.stamp.clone().map(|(key, value)| (key, Some(value))));
    // A rollback that still waits would be answered after this, and undo it.
    marks.extend(goal.is_deploy().then_some((annotation::ROLLBACK_TO, None)));
    let mut stops = Stops::listen()?;
    let app = write(session, &marks, edit).await?;
    if change.no_wait {
        let json = json!({"app": session.name, "request": token, "version": goal.version});
        return session.cli.show(&json, &format!("Requested. See `bko-install app info -a {}`.", session.name));
    }
    let before = app.status.unwrap_or_default();
    let mut follower = Follower {
        session,
        goal,
        token,
        start,
        before,
        build: None,
        said: BTreeMap::new(),
        log: None,
        tail: Arc::default(),
    };
    tokio::select! {
        result = follower.run() => return result,
        _ = stops.next() => {}
    }
    let name = &session.name;
    let hint = match follower.build {
        Some(number) => format!("follow the build with `bko-install app logs --build {number} --follow -a {name}`"),
        None => format!("see how far it is with `bko-install app info -a {name}`"),
    };
    Err(Failure { code: Code::Interrupted, ..failed("interrupted; the request goes on in the cluster") }.hint(hint))
}

/// A reason and a message.
type Problem = (String, String);

struct Follower<'a> {
    session: &'a Session,
    goal: Goal,
    token: String,
    start: Instant,
    /// The status when the request was written.
    before: AppStatus,
    build: Option<u32>,
    /// The last line about each topic.
    said: BTreeMap<String, String>,
    /// The pod whose log is being printed.
    log: Option<JoinHandle<()>>,
    tail: Arc<Mutex<VecDeque<String>>>,
}

impl Follower<'_> {
    async fn run(&mut self) -> Outcome {
        let (mut heard, mut running) = (instant(), None);
        loop {
            tokio::time::sleep(POLL).await;
            let app = match self.session.get::<App>(&self.session.name).await {
                Ok(app) => app.ok_or_else(|| failed("the app was deleted"))?,
                Err(failure) if heard.elapsed() > 5 * PATIENCE => return Err(failure),
                Err(failure) => {
                    self.say(
                        "api",
                        format!("warning: {}", failure.error.map(|why| why.to_string()).unwrap_or_default()),
                    );
                    continue;
                }
            };
            let status = app.status.clone().unwrap_or_default();
            let (reason, message) = ready(&status.conditions);
            let latest = app.annotations().get(annotation::REQUEST);
            if latest != Some(&self.token) {
                if self.goal.stamp.as_ref().is_some_and(|(key, value)| app.annotations().get(*key) != Some(value)) {
                    return self.end(&status, Some(("Superseded", "a later request has taken over"))).await;
                }
                self.say("later", "A later request has taken over. It includes this one; following it".into());
            }
            if status.observed_request.as_ref() != latest || status.observed_generation < app.metadata.generation {
                if heard.elapsed() > PATIENCE {
                    return if reason == "NoAccess" {
                        self.end(&status, Some((reason, message))).await
                    } else {
                        Err(unanswered())
                    };
                }
                continue;
            }
            heard = instant();
            let ours = |request: &String| self.goal.stamp.as_ref().is_some_and(|(_, value)| value == request);
            if let Some(why) =
                status.rollback.as_ref().filter(|to| ours(&to.request)).and_then(|to| to.refusal.as_ref())
            {
                return self.end(&status, Some(("RollbackRefused", why))).await;
            }
            self.progress(&status).await;
            let problem = match (status.phase.unwrap_or_default(), reason) {
                (_, "NoAccess" | "WriteRefused" | "QuotaExceeded") => Some((reason.to_owned(), message.to_owned())),
                (_, "NoSource") => None,
                // The failure of an earlier request is not that of a change of instances.
                (AppPhase::Failed | AppPhase::Running, _) if self.is_scaling(&status) => match self.scaled(&status) {
                    Some(outcome) => outcome,
                    None if running.get_or_insert(heard).elapsed() > 5 * PATIENCE => {
                        Some(("DeadlineExceeded".into(), "the instances are not ready".into()))
                    }
                    None => continue,
                },
                (AppPhase::Failed, _) => Some((reason.to_owned(), message.to_owned())),
                (AppPhase::Running | AppPhase::Sleeping, _) => self.overtaken(&app, &status).await?,
                _ => continue,
            };
            return self.end(&status, problem.as_ref().map(|(reason, message)| (&**reason, &**message))).await;
        }
    }

    fn is_scaling(&self, status: &AppStatus) -> bool {
        self.goal.counts.keys().any(|name| status.processes.contains_key(name))
    }

    /// What came of `scale`, once that is known.
    fn scaled(&self, status: &AppStatus) -> Option<Option<Problem>> {
        let mut is_ready = true;
        for (name, count) in &self.goal.counts {
            let Some(is) = status.processes.get(name) else { continue };
            if let Some(reason) = &is.reason {
                return Some(Some((reason.clone(), format!("instances of {name} cannot start"))));
            }
            if is.desired != *count {
                let why = "a volume that is not shared takes one, and a quota may allow no more";
                return Some(Some((
                    "NotScaled".into(),
                    format!("{name} has {} instances, not {count}: {why}", is.desired),
                )));
            }
            is_ready &= is.ready == *count;
        }
        is_ready.then_some(None)
    }

    /// Why what runs is not what this deploy asked for, if a later request has made it so.
    async fn overtaken(&self, app: &App, status: &AppStatus) -> Outcome<Option<Problem>> {
        let live = self.session.release(status.live_release.filter(|_| self.goal.is_deploy())).await?;
        let Some(live) = live.map(|release| release.spec) else { return Ok(None) };
        let is_own = match &app.spec.source {
            Some(_) => live.build > self.before.latest_build,
            None => {
                status.image != self.before.image && status.image.as_ref().is_some_and(|new| new.image == live.image)
            }
        };
        let why = format!("a later request made v{}, without the image of this deploy; see `app builds`", live.number);
        Ok((!is_own).then(|| ("Superseded".into(), why)))
    }

    /// Prints a line, unless it was the last one of its topic.
    fn say(&mut self, topic: &str, line: String) {
        if self.said.get(topic) != Some(&line) {
            self.session.cli.say(&line);
            self.said.insert(topic.into(), line);
        }
    }

    async fn progress(&mut self, status: &AppStatus) {
        let phase = status.phase.unwrap_or_default();
        // Also when it began and ended between two looks.
        if let Some(number) = status.latest_build
            && (phase == AppPhase::Building || status.latest_build > self.before.latest_build)
        {
            self.build = Some(number);
            self.attach(format!("{}={number}", label::BUILD), job::CONTAINER).await;
        }
        if phase != AppPhase::Building && self.said.get("phase").is_none_or(|was| *was != format!("{phase:?}")) {
            self.drain().await;
        }
        self.said.insert("phase".into(), format!("{phase:?}"));
        if !matches!(phase, AppPhase::Running | AppPhase::Failed) {
            let (reason, message) = ready(&status.conditions);
            self.say("step", format!("==> {reason}: {message}"));
        }
        if let Some(number) = status.latest_release
            && (phase == AppPhase::Releasing || status.latest_release > self.before.latest_release)
        {
            self.attach(format!("{}=release,{}={number}", label::PROCESS, label::RELEASE), "release").await;
        }
        if phase == AppPhase::Deploying || !self.goal.counts.is_empty() {
            for (name, is) in &status.processes {
                let why = is.reason.as_ref().map_or(String::new(), |why| format!(", {} failing: {why}", is.failing));
                self.say(&format!("process {name}"), format!("    {name}: {}/{} ready{why}", is.ready, is.desired));
            }
        }
    }

    /// Begins to print the log of the pod with these labels, if there is one and it is new.
    async fn attach(&mut self, labels: String, container: &'static str) {
        if self.said.contains_key(&labels) {
            return;
        }
        let pods = self.session.list::<Pod>(&labels).await.unwrap_or_default();
        let Some(pod) = pods.into_iter().max_by_key(|pod| pod.creation_timestamp()) else { return };
        self.drain().await;
        self.said.insert(labels, String::new());
        self.tail = Arc::default();
        let (session, tail) = (self.session.clone(), self.tail.clone());
        self.log = Some(tokio::spawn(async move {
            let print = |line: &str| {
                session.cli.say(&format!("    {line}"));
                if let Ok(mut tail) = tail.lock() {
                    tail.push_back(line.into());
                    if tail.len() > TAIL {
                        tail.pop_front();
                    }
                }
                Ok(())
            };
            // The status tells how it ended, with or without its log.
            drop(logs::to_end(&session, &pod.name_any(), container, None, &print).await);
        }));
    }

    /// Lets a log come to its end, so that its lines come before the next step's.
    async fn drain(&mut self) {
        if let Some(log) = &mut self.log
            && tokio::time::timeout(Duration::from_secs(2), log).await.is_ok()
        {
            self.log = None;
        }
    }

    async fn end(&mut self, status: &AppStatus, failure: Option<(&str, &str)>) -> Outcome {
        self.drain().await;
        self.log.take().inspect(|log| log.abort());
        let (session, seconds) = (self.session, self.start.elapsed().as_secs_f64());
        let live = session.release(status.live_release).await.ok().flatten();
        let (mut json, text) = inspect::summary(session, status, live.as_ref());
        (json["request"], json["seconds"]) = (json!(self.token), json!((seconds * 1000.0).round() / 1000.0));
        (json["ok"], json["version"]) = (json!(failure.is_none()), json!(self.goal.version));
        let Some((reason, message)) = failure else {
            return session.cli.show(&json, &format!("{text}\nTime       {seconds:.1} s"));
        };
        let tail = match reason {
            "ReleaseCommandFailed" => {
                let release = session.release(status.latest_release).await.ok().flatten();
                release.and_then(|release| release.status?.log_tail).or_else(|| self.printed())
            }
            _ if status.latest_release == self.before.latest_release && self.build.is_some() => self.printed(),
            _ => None,
        };
        complain(&format!("error: {reason}: {message}"));
        tail.iter().flat_map(|tail| tail.lines()).for_each(|line| complain(&format!("  | {line}")));
        complain(&match (status.live_release, status.target_release) {
            (Some(live), Some(target)) if live != target => {
                format!("v{live} is still the live release, but the processes are at v{target}.")
            }
            (Some(live), _) => format!("Release v{live} still runs."),
            (None, _) => "No release is live.".into(),
        });
        if session.cli.json {
            (json["reason"], json["message"], json["logTail"]) = (reason.into(), message.into(), Value::from(tail));
            // A reader that has gone must not turn the failure into a success.
            drop(session.cli.show(&json, ""));
        }
        Err(Failure::silent(Code::Failed))
    }

    fn printed(&self) -> Option<String> {
        Some(self.tail.lock().ok()?.make_contiguous().join("\n")).filter(|tail| !tail.is_empty())
    }
}
