//! Follows a request to what runs. Shell.

mod audience;
pub(crate) mod awaited;
mod endings;
mod handle;
mod outcome;
mod output;
pub(crate) mod progress;
mod recorded;
pub(crate) mod standing;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bko_apps_core::api::{
    App, AppPhase, AppStatus, CertificateState, Rehearsal, RehearsalPhase, Release, WAITING_FOR_ACCEPTANCE, annotation,
    label,
};
use bko_apps_core::attempt::Attempt;
use bko_apps_core::config::RoutingMode;
use bko_apps_core::{job, limited, project, validate};
use bko_apps_data_core::rehearsal_report;
use futures::StreamExt as _;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::handle::Before;
use self::output::Output;
use self::progress::Progress;
use super::cause::Cause;
use super::{hidden, unsaved};
use crate::data::ops::switches;
use crate::ops::context::{
    Context, Outcome, POLL_INTERVAL, Reason, SILENCE_TIMEOUT, because, instant, ready, unanswered,
};
use crate::ops::event::{Event, StageKind};
use crate::projects::ops::inspect::{Info, Types, scaling_warning};

/// How long a deploy waits for the first certificate of the app's own host.
const CERTIFICATE_TIMEOUT: Duration = Duration::from_secs(30);

/// What a request asks beside its change of the spec.
#[derive(Default)]
pub(crate) struct Goal {
    /// An annotation, and what its value has before the request's token.
    pub(crate) stamp: Option<(&'static str, String)>,
    /// Instances to wait for.
    pub(crate) counts: BTreeMap<String, i32>,
    /// Whether it changes only config vars that add-ons hide, so that it needs no release.
    pub(crate) is_without_effect: bool,
}

impl Goal {
    pub(crate) fn stamped(annotation: &'static str, prefix: String) -> Self {
        Self { stamp: Some((annotation, prefix)), ..Self::default() }
    }

    pub(crate) fn is_deploy(&self) -> bool {
        self.stamp.as_ref().is_some_and(|(key, _)| [annotation::DEPLOYED_AT, annotation::REBUILD_AT].contains(key))
    }
}

/// A reason and a message.
type Problem = (String, String);

/// How a request ended.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// What runs now. It has a cause exactly if the request failed.
    pub info: Info,
    /// How the request's release differs from the one that was live.
    pub types: Types,
    /// The reason and the message of a failure, before its cause was looked up.
    pub problem: Option<Problem>,
    /// The last lines of the build, the release command or the instance that failed.
    pub log_tail: Option<String>,
    /// The build that was made for the request.
    pub build: Option<u32>,
    /// The release that was made for the request.
    pub release: Option<u32>,
    /// When the end was known, before the lookups for this report.
    #[serde(skip, default = "instant")]
    pub ended: Instant,
}

/// A change that is written. It goes on in the cluster, whether it is followed or not.
pub struct Request {
    /// Names it in the App and in its status.
    pub token: String,
    ctx: Context,
    goal: Goal,
    before: Before,
    progress: Progress,
    output: Output,
    /// The last phase after the build in which the output was drained.
    drained: Option<AppPhase>,
    /// The last release whose process types were reported.
    types: Option<(u32, Types)>,
    /// As last seen.
    maintenance: bool,
}

impl Request {
    pub(crate) fn new(ctx: Context, goal: Goal, token: String, before: Before) -> Self {
        let scaled = goal.counts.keys().cloned().collect();
        let progress = Progress::new((before.latest_build, before.live_release), goal.is_deploy(), scaled);
        let output = Output::default();
        Self { token, ctx, goal, before, progress, output, drained: None, types: None, maintenance: false }
    }

    /// Reports the progress until the request has ended, well or not. An error means that its end is unknown.
    /// `advise` gets what somebody who stops following can do next, whenever that changes.
    pub async fn follow(&mut self, mut advise: impl FnMut(String)) -> Outcome<Report> {
        let (mut heard, mut running, mut advice) = (instant(), None, String::new());
        let (mut endings, mut is_first_look) = (endings::watch(&self.ctx), true);
        loop {
            if std::mem::replace(&mut advice, self.progress.advice(&self.ctx.name)) != advice {
                advise(advice.clone());
            }
            // The watch only shortens a pause, and holds no connection until the request has made a release.
            tokio::select! {
                () = tokio::time::sleep(POLL_INTERVAL) => {}
                _ = endings.next(), if self.types.is_some() => {}
            }
            let app = match self.ctx.get::<App>(&self.ctx.name).await {
                Ok(app) => app.ok_or_else(|| because(Reason::NotFound, "the app was deleted"))?,
                Err(failure) if heard.elapsed() > 5 * SILENCE_TIMEOUT => return Err(failure),
                Err(failure) => {
                    let why = failure.error.map(|why| why.to_string()).unwrap_or_default();
                    self.emit_once("api", Event::Warning(why));
                    continue;
                }
            };
            let status = app.status.clone().unwrap_or_default();
            if std::mem::take(&mut is_first_look)
                && let Some(report) = self.recorded_report(&app, &status).await
            {
                return Ok(report);
            }
            self.maintenance = app.spec.maintenance;
            let (reason, message) = ready(&status.conditions);
            let latest = app.annotations().get(annotation::REQUEST);
            if latest != Some(&self.token) {
                let is_replaced = self.is_replaced(&app);
                if let Some(failed) = Attempt::of(&app).filter(|failed| self.has_failed_as(failed, is_replaced)) {
                    return Ok(self.end(&status, Some((failed.reason.as_str(), failed.message.as_str()))).await);
                }
                if is_replaced {
                    return Ok(self.end(&status, Some(("Superseded", "a later request replaced this one"))).await);
                }
                let notice = "A later request has changed the app too. Following that request";
                self.emit_once("later", Event::Notice(notice.into()));
            }
            if status.observed_request.as_ref() != latest || status.observed_generation < app.metadata.generation {
                if heard.elapsed() > SILENCE_TIMEOUT {
                    if reason == "NoAccess" {
                        return Ok(self.end(&status, Some((reason, message))).await);
                    }
                    return Err(unanswered());
                }
                continue;
            }
            heard = instant();
            if let Some(why) = self.refusal(&status) {
                return Ok(self.end(&status, Some(("RollbackRefused", why))).await);
            }
            self.emit_news(&app, &status).await;
            if let Some(warning) = self.before.guards.warning(&app) {
                self.emit_once("guards", Event::Warning(warning));
            }
            let is_at_rest =
                matches!(status.phase, Some(AppPhase::Failed | AppPhase::Running)) || reason == WAITING_FOR_ACCEPTANCE;
            let problem = match self.outcome(&app, &status).await? {
                Some(outcome) => outcome,
                None if is_at_rest && running.get_or_insert(heard).elapsed() > 5 * SILENCE_TIMEOUT => {
                    Some(("DeadlineExceeded".into(), "the instances are not ready".into()))
                }
                None => continue,
            };
            let status = if problem.is_none() && self.goal.is_deploy() { self.certified(status).await } else { status };
            let report = self.end(&status, problem.as_ref().map(|(reason, message)| (&**reason, &**message))).await;
            if problem.is_none() && status.live_release != self.before.live_release {
                let config = self.ctx.config().await;
                let has_sign_in = config.is_ok_and(|it| it.routing.mode == RoutingMode::Edge && it.edge.sign_in);
                let [mut audience, without_advice] = [has_sign_in, false]
                    .map(|has_sign_in| audience::sentence(&app, report.info.live.as_ref(), &self.before, has_sign_in));
                if audience != without_advice
                    && let Some(outage) = self.console_outage().await
                {
                    audience = without_advice.map(|sentence| format!("{sentence} {outage}"));
                }
                audience.into_iter().for_each(|sentence| self.ctx.emit(Event::Notice(sentence)));
                let live = report.info.live.as_ref().filter(|live| limited::is_marked(&live.metadata));
                if let Some(undo) = live.and_then(Release::undo_command).filter(|_| self.before.live_release.is_some())
                {
                    let notice = format!("If this release has damaged data, a developer can undo it with `{undo}`.");
                    self.ctx.emit(Event::Notice(notice));
                }
            }
            return Ok(report);
        }
    }

    /// None also if the console's database is external, or if the caller may not read its state.
    async fn console_outage(&self) -> Option<&'static str> {
        let sets = kube::Api::<StatefulSet>::namespaced(self.ctx.client.clone(), "bko-console");
        let database = crate::ops::context::ask("read the console's database", sets.get_opt("control-plane-db")).await;
        audience::outage(&database.ok()??)
    }

    /// Waits a while for the certificate of the app's address. Without it the deploy is still a success.
    async fn certified(&mut self, mut status: AppStatus) -> AppStatus {
        let start = instant();
        while let Some(own) = status.domains.first()
            && own.certificate == Some(CertificateState::Issuing)
            && start.elapsed() < CERTIFICATE_TIMEOUT
        {
            self.emit_once(
                "step",
                Event::titled(StageKind::Other, &format!("Waiting for the certificate of {}", own.host)),
            );
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Ok(Some(App { status: Some(now), .. })) = self.ctx.get::<App>(&self.ctx.name).await {
                status.domains = now.domains;
            }
        }
        status
    }

    fn emit_once(&mut self, topic: &'static str, event: Event) {
        self.progress.once(topic, event).into_iter().for_each(|event| self.ctx.emit(event));
    }

    /// Reports what is new, in the order in which it happens, also if it began and ended between two looks.
    async fn emit_news(&mut self, app: &App, status: &AppStatus) {
        let (ctx, phase) = (&self.ctx, status.phase.unwrap_or_default());
        let emit = |events: Vec<Event>| events.into_iter().for_each(|event| ctx.emit(event));
        emit(self.progress.building(status));
        if let Some(number) = self.progress.build {
            self.output.follow(ctx, format!("{}={number}", label::BUILD), job::CONTAINER).await;
        }
        if phase != AppPhase::Building && self.drained.replace(phase) != Some(phase) {
            self.output.drain().await;
        }
        let new = status.latest_release.filter(|_| status.latest_release > self.before.latest_release);
        if let Some(number) = new.filter(|new| self.types.as_ref().is_none_or(|(last, _)| last != new))
            && let Ok((Some(release), live)) = tokio::try_join!(ctx.release(new), ctx.release(self.before.live_release))
        {
            let types = Types::between(live.as_ref(), &release);
            self.progress.compare(live.as_ref().map(|live| &live.spec), &release.spec);
            emit(types.events(number));
            emit(switches::events(live.as_ref(), &release));
            emit(self.surprises(app, live.as_ref(), &release).await.into_iter().map(Event::Warning).collect());
            self.types = Some((number, types));
        }
        if let Some(number) = self.progress.rehearsed(status, new) {
            ctx.emit(report(ctx, number).await);
        }
        emit(self.progress.releasing(status));
        if let Some(number) = new.or(status.latest_release.filter(|_| phase == AppPhase::Releasing))
            && status.started_release == Some(number)
        {
            let labels = format!("{}={},{}={number}", label::PROCESS, validate::RELEASE, label::RELEASE);
            self.output.follow(ctx, labels, validate::RELEASE).await;
        }
        emit(self.progress.rolling(status));
    }

    /// What the new release loses or ignores. A deploy is told all of it, and another change only what it brings.
    async fn surprises(&self, app: &App, live: Option<&Release>, new: &Release) -> Vec<String> {
        let mut warnings = unsaved::warnings(&new.spec);
        if self.goal.is_deploy() {
            warnings.extend(hidden::warnings(&self.ctx, app, &new.spec.bindings).await);
            let scales = app.spec.processes.values().any(|process| process.autoscale.is_some());
            warnings.extend(app.status.as_ref().filter(|_| scales).and_then(scaling_warning));
        } else if let Some(known) = live.map(|live| unsaved::warnings(&live.spec)) {
            warnings.retain(|warning| !known.contains(warning));
        }
        warnings
    }

    async fn end(&mut self, status: &AppStatus, problem: Option<(&str, &str)>) -> Report {
        let (printed, ended) = (self.output.end().await, instant());
        let live = self.ctx.release(status.live_release).await.ok().flatten();
        let (mut cause, mut log_tail) = (None, None);
        if let Some((reason, message)) = problem {
            let tail = cause.insert(Cause::of(&self.ctx, status, reason, message).await).tail.clone();
            let is_build = status.latest_release == self.before.latest_release && self.progress.build.is_some();
            log_tail = match reason {
                _ if is_build => printed.or(tail),
                "ReleaseCommandFailed" => tail.or(printed),
                _ => tail,
            };
        }
        let types = self.types.take().map(|(_, types)| types).unwrap_or_default();
        let problem = problem.map(|(reason, message)| (reason.into(), message.into()));
        // What a superseded request finds in the status belongs to a later one.
        let is_superseded = cause.as_ref().is_some_and(|cause| cause.reason == "Superseded");
        let (build, release) =
            if is_superseded { (None, None) } else { self.made(status.latest_build, status.latest_release) };
        let info = Info::without_requests(status.clone(), live, cause, self.maintenance);
        Report { info, types, problem, log_tail, build, release, ended }
    }
}

/// The report of a rehearsal. The App's status has the verdict, so a request does not fail without it.
async fn report(ctx: &Context, number: u32) -> Event {
    match ctx.get::<Rehearsal>(&project::rehearsal(&ctx.name, number)).await {
        Ok(Some(rehearsal)) => Event::Rehearsed {
            passed: rehearsal.phase() == RehearsalPhase::Passed,
            notice: rehearsal_report::text(&rehearsal),
        },
        Ok(None) | Err(_) => Event::Warning(format!(
            "cannot read the report of r{number}; if the Role is from an earlier version, update it with \
                 `bko-install app create {}`",
            ctx.name
        )),
    }
}
