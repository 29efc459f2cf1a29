//! `app rehearse`: tries a deploy on copies of the app's databases, without releasing it.
//!
//! In: a source or an image, as for a deploy. Out: the progress of the build and the rehearsal, and then the report as
//! text or JSON. The command fails unless the rehearsal passes. IO: the terminal, and the console or the API server.

use std::time::Duration;

use bko_api_client::is_temporary;
use bko_apps_core::api::{DryRunAnswer, REHEARSING, Rehearsal};
use bko_apps_data_core::rehearsal_report;
use bko_base::json;
use bko_engine::cli::exit::{self, Code, Failure};
use bko_engine::cli::screen::line::Mark;
use bko_runtime::os::Stops;
use clap::Args;
use serde::Serialize;
use serde_json::Value;

use crate::api::Backend;
use crate::cli::session::Cli;
use crate::deploy::cli::deploy::{self, Purpose, SourceArgs};
use crate::deploy::cli::follow::Live;
use crate::deploy::cli::wait;
use crate::deploy::ops::cause::Cause;
use crate::deploy::ops::follow::awaited::Awaited;
use crate::deploy::ops::follow::progress::{capitalised, stage_of};
use crate::logs::colour;
use crate::ops::{Event, Outcome, POLL_INTERVAL, StageKind, failed, instant};
use crate::projects::api::projects::GET_BUILD;
use crate::projects::cli::inspect::rehearsal_json;
use crate::rehearsals::api::{GET_REHEARSAL, LIST_REHEARSALS};
use crate::rehearsals::ops::rehearsals;

/// How long the controller may take to see the request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the console or the API server may be unreachable.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(300);
/// How long the last log lines of a finished build may take to arrive.
const LOG_DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Args)]
pub(crate) struct RehearseArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// Return as soon as the request is submitted
    #[arg(long)]
    no_wait: bool,
}

/// The result of a request, with its build and its rehearsal if it got that far.
struct Verdict {
    build: Option<u32>,
    rehearsal: Option<Rehearsal>,
    /// Why the request failed or the rehearsal is held. `None` if the rehearsal has passed.
    cause: Option<Cause>,
}

/// The JSON output that identifies the request. `--no-wait` adds only the handle.
#[derive(Serialize)]
struct Receipt<'a> {
    app: &'a str,
    request: &'a str,
}

/// The JSON output for a finished request.
#[derive(Serialize)]
struct Output<'a> {
    #[serde(flatten)]
    receipt: Receipt<'a>,
    ok: bool,
    build: Option<u32>,
    rehearsal: Option<Value>,
    #[serde(flatten)]
    failure: Option<FailureOutput>,
}

/// The additional keys of the JSON output when the rehearsal has not passed.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct FailureOutput {
    reason: String,
    message: String,
    log_tail: Option<String>,
    hint: Option<String>,
}

/// Sends the request, and follows it to its verdict. Ctrl-C stops the output, and the rehearsal continues.
pub(crate) async fn run(cli: &Cli, args: RehearseArgs) -> Outcome {
    let (app, deploy) = deploy::prepare(cli, &args.source, Some(true), Purpose::Rehearsal).await?;
    let request = app.rehearse(&deploy).await?;
    if args.no_wait {
        let receipt = json::to_value(&Receipt { app: app.name(), request: &request });
        return wait::requested(cli, &app, &Awaited::Rehearsal(request), receipt);
    }
    follow(cli, &app, &request).await
}

/// Shows the progress of a request, and then its verdict.
pub(crate) async fn follow(cli: &Cli, app: &Backend, request: &str) -> Outcome {
    let name = app.name();
    let advice = format!("`bko-install app rehearsals -a {name}` lists the rehearsal once its image is built");
    let receipt = Receipt { app: name, request };
    let (mut stops, live) = (Stops::listen()?, Live::start(cli));
    let emit: Box<dyn Fn(Event) + Send + Sync> = match &live {
        Some(live) => Box::new(live.events()),
        None => Box::new(cli.events()),
    };
    let following = Box::pin(async {
        let mut follower = Follower { app, request, emit: &*emit, last_step: None };
        tokio::select! {
            verdict = follower.follow() => verdict,
            _ = stops.next() => {
                let failure = failed("interrupted; the rehearsal continues in the cluster");
                let hint = format!("{advice}, and `bko-install app cancel -a {name}` cancels it");
                Err(Failure { code: Code::Interrupted, ..failure.hint(hint) })
            }
        }
    });
    let verdict = match live {
        Some(live) => live.during(following, mark).await?,
        None => following.await?,
    };
    show(cli, receipt, verdict)
}

/// The symbol of the last progress line.
fn mark(outcome: &Outcome<Verdict>) -> Mark {
    match outcome {
        Ok(Verdict { cause: None, .. }) => Mark::Ready,
        Ok(_) => Mark::Failed,
        Err(_) => Mark::Waiting,
    }
}

/// Prints the report, and fails unless the rehearsal has passed.
fn show(cli: &Cli, receipt: Receipt<'_>, Verdict { build, rehearsal, cause }: Verdict) -> Outcome {
    let output_of =
        |Cause { reason, message, tail: log_tail, hint, .. }| FailureOutput { reason, message, log_tail, hint };
    let failure = cause.clone().map(output_of);
    let details = rehearsal.as_ref().map(rehearsal_json);
    let json = json::to_value(&Output { receipt, ok: cause.is_none(), build, rehearsal: details, failure });
    let report = rehearsal.as_ref().map(rehearsal_report::text);
    let Some(cause) = cause else { return cli.show(&json, &report.unwrap_or_default()) };
    if let Some(report) = report.filter(|_| !cli.json) {
        // A reader that has gone must not turn the failure into a success.
        drop(cli.show(&json, &report));
    }
    cli.explain(&cause);
    cli.warn("Nothing was released.");
    Err(exit::with_result(json, cause.hint))
}

/// Polls one request, and emits its progress as events.
struct Follower<'a> {
    app: &'a Backend,
    request: &'a str,
    emit: &'a (dyn Fn(Event) + Send + Sync),
    /// The step that was emitted last. Absent until the controller has answered.
    last_step: Option<Event>,
}

impl Follower<'_> {
    /// Follows the request through its builds and its rehearsal.
    async fn follow(&mut self) -> Outcome<Verdict> {
        let (app, start, mut shown) = (self.app, instant(), None);
        loop {
            let answer = self.answer().await?;
            if answer.is_none() && (self.last_step.is_some() || start.elapsed() > ANSWER_TIMEOUT) {
                return Err(self.unanswered());
            }
            if let Some(answer) = answer {
                if is_building(&answer) {
                    self.build_step(&answer);
                }
                if let Some(number) = answer.build.filter(|_| answer.build != shown && answer.reason != "Queued") {
                    shown = answer.build;
                    self.build_log(number).await?;
                }
                match answer.rehearsal {
                    Some(number) => return self.rehearsal(number, answer.build).await,
                    None if answer.failed => return Ok(refusal(app, answer).await),
                    None => {}
                }
            }
            tokio::time::sleep(2 * POLL_INTERVAL).await;
        }
    }

    /// The controller's answer to the request. The App's status covers only the latest request, so an earlier one is
    /// looked up among the Rehearsals.
    async fn answer(&self) -> Outcome<Option<DryRunAnswer>> {
        let (app, request) = (self.app, self.request);
        let status = with_retries(|| app.info()).await?.status;
        if let Some(answer) = status.dry_run.filter(|answer| answer.request == request) {
            return Ok(Some(answer));
        }
        let all: Vec<Rehearsal> = with_retries(|| async { app.call(LIST_REHEARSALS, &[]).send().await }).await?;
        Ok(all.iter().find(|one| one.spec.request.as_deref() == Some(request)).map(|own| DryRunAnswer {
            build: own.spec.candidate.build,
            rehearsal: Some(own.spec.number),
            ..DryRunAnswer::default()
        }))
    }

    /// The error for a request that was never answered, or was replaced by a later one.
    fn unanswered(&self) -> Failure {
        if self.last_step.is_none() {
            let why = format!("the controller has not answered this request in {} s", ANSWER_TIMEOUT.as_secs());
            failed(why).hint(
                "a newer `app rehearse` may have replaced this request; otherwise run `bko-install cluster check`",
            )
        } else {
            failed("a newer `app rehearse` replaced this request")
                .hint("run the command again when the newer build has finished")
        }
    }

    /// Streams a build's log. The status is polled meanwhile, since the stream may never close.
    async fn build_log(&mut self, number: u32) -> Outcome {
        let (app, emit) = (self.app, self.emit);
        let line = |line: String| -> Outcome {
            emit(Event::Detail(colour::plain(&line)));
            Ok(())
        };
        tokio::select! {
            _ = app.build_log(number, true, None, line) => Ok(()),
            ended = self.until_built(number) => ended,
        }
    }

    /// Emits the progress of a build until it has finished.
    async fn until_built(&mut self, number: u32) -> Outcome {
        while let Some(answer) = self.answer().await?.filter(|it| is_building(it) && it.build == Some(number)) {
            self.build_step(&answer);
            tokio::time::sleep(2 * POLL_INTERVAL).await;
        }
        tokio::time::sleep(LOG_DRAIN_TIMEOUT).await;
        Ok(())
    }

    /// Emits the progress of a rehearsal until it has finished.
    async fn rehearsal(&mut self, number: u32, build: Option<u32>) -> Outcome<Verdict> {
        let (app, named) = (self.app, number.to_string());
        loop {
            let one: Rehearsal = with_retries(|| async { app.call(GET_REHEARSAL, &[&named]).send().await }).await?;
            if one.phase().has_ended() {
                return Ok(Verdict { build, cause: rehearsals::cause(&one), rehearsal: Some(one) });
            }
            if !one.message().is_empty() {
                let (title, note) = (format!("Rehearsal r{number}"), one.message());
                self.step(Event::stage(format!("{title}: {note}"), StageKind::Other, &title, note));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn build_step(&mut self, answer: &DryRunAnswer) {
        self.step(stage_of(answer.subject.as_ref(), capitalised(&answer.message)));
    }

    /// Emits a step, unless it repeats the previous one.
    fn step(&mut self, step: Event) {
        if self.last_step.replace(step.clone()).as_ref() != Some(&step) {
            (self.emit)(step);
        }
    }
}

fn is_building(answer: &DryRunAnswer) -> bool {
    !answer.failed && answer.rehearsal.is_none() && answer.reason != REHEARSING
}

/// The verdict for a request that failed before its rehearsal. A failed Build has more details than the App's status.
async fn refusal(app: &Backend, DryRunAnswer { build, reason, message, hint, .. }: DryRunAnswer) -> Verdict {
    let mut cause = Cause { reason, message, hint, ..Cause::default() };
    if let Some(number) = build
        && let Ok(found) = app.call(GET_BUILD, &[&number.to_string()]).send().await
        && let Some(failure) = found.status.and_then(|status| status.failure)
    {
        cause = Cause::of_build(app.name(), number, failure);
    }
    Verdict { build, rehearsal: None, cause: Some(cause) }
}

/// Retries a read after temporary errors, so that a short outage does not abort a wait of many minutes.
async fn with_retries<T, F: Future<Output = Outcome<T>>>(read: impl Fn() -> F) -> Outcome<T> {
    let start = instant();
    loop {
        match read().await {
            Err(failure) if is_temporary(&failure) && start.elapsed() < OUTAGE_TIMEOUT => {}
            outcome => return outcome,
        }
        tokio::time::sleep(4 * POLL_INTERVAL).await;
    }
}
