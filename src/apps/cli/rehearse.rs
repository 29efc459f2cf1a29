//! `app rehearse`: follows the build and the rehearsal of its request, and prints the report. Shell.

use std::time::Duration;

use bko_api_client::is_temporary;
use bko_apps_addons_core::rehearsal_report;
use bko_apps_core::api::{DryRunAnswer, REHEARSING, Rehearsal};
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::report::complain;
use bko_engine::cli::screen::line::Mark;
use bko_runtime::os::Stops;
use clap::Args;
use serde_json::json;

use super::deploy::{self, SourceArgs};
use super::follow::Live;
use super::inspect::rehearsal_json;
use super::session::Cli;
use crate::api::Backend;
use crate::colour;
use crate::ops::{Cause, Event, Outcome, POLL_INTERVAL, failed, instant, rehearsals};

/// How long the controller may take to see the request.
const SILENCE: Duration = Duration::from_secs(60);
/// How long the console or the API server may be away.
const PATIENCE: Duration = Duration::from_secs(300);
/// How long the log of a build that has ended may take to end too.
const LAST_LINES: Duration = Duration::from_secs(2);

#[derive(Args)]
pub(super) struct RehearseArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// Return once the request is written
    #[arg(long)]
    no_wait: bool,
}

/// How a request has ended.
struct End {
    build: Option<u32>,
    rehearsal: Option<Rehearsal>,
    /// There is one unless the rehearsal has passed.
    cause: Option<Cause>,
}

pub(super) async fn run(cli: &Cli, args: RehearseArgs) -> Outcome {
    let (app, deploy) = deploy::prepare(cli, &args.source, Some(true), true).await?;
    let (request, name) = (app.rehearse(&deploy).await?, app.name());
    let advice = format!("`bko-install app rehearsals -a {name}` lists it once it is built");
    if args.no_wait {
        return cli.show(&json!({"app": name, "request": request}), &format!("Requested. {advice}."));
    }
    let (mut stops, live) = (Stops::listen()?, Live::start(cli));
    let emit: Box<dyn Fn(Event) + Send + Sync> = match &live {
        Some(live) => Box::new(live.events()),
        None => Box::new(cli.events()),
    };
    let following = Box::pin(async {
        let mut follower = Follower { app: &app, request: &request, emit: &*emit, said: String::new() };
        tokio::select! {
            end = follower.follow() => end,
            _ = stops.next() => {
                let failure = failed("interrupted; the rehearsal goes on in the cluster");
                let hint = format!("{advice}, and `bko-install app cancel -a {name}` ends it");
                Err(Failure { code: Code::Interrupted, ..failure.hint(hint) })
            }
        }
    });
    let end = match live {
        Some(live) => live.during(following, mark).await?,
        None => following.await?,
    };
    show(cli, name, &request, end)
}

fn mark(outcome: &Outcome<End>) -> Mark {
    match outcome {
        Ok(End { cause: None, .. }) => Mark::Ready,
        Ok(_) => Mark::Failed,
        Err(_) => Mark::Waiting,
    }
}

fn show(cli: &Cli, app: &str, request: &str, End { build, rehearsal, cause }: End) -> Outcome {
    let mut json = json!({"app": app, "request": request, "ok": cause.is_none(), "build": build});
    json["rehearsal"] = json!(rehearsal.as_ref().map(rehearsal_json));
    let report = rehearsal.as_ref().map(rehearsal_report::text);
    let Some(cause) = cause else { return cli.show(&json, &report.unwrap_or_default()) };
    (json["reason"], json["message"]) = (json!(cause.reason), json!(cause.message));
    (json["logTail"], json["hint"]) = (json!(cause.tail), json!(cause.hint));
    if cli.json || report.is_some() {
        // A reader that has gone must not turn the failure into a success.
        drop(cli.show(&json, &report.unwrap_or_default()));
    }
    complain(&format!("error: {cause}"));
    complain("Nothing was released.");
    Err(Failure { hint: cause.hint, ..Failure::silent(Code::Failed) })
}

struct Follower<'a> {
    app: &'a Backend,
    request: &'a str,
    emit: &'a (dyn Fn(Event) + Send + Sync),
    /// The last step. It is empty until the controller has answered.
    said: String,
}

impl Follower<'_> {
    async fn follow(&mut self) -> Outcome<End> {
        let (app, start, mut shown) = (self.app, instant(), None);
        loop {
            let answer = self.answer().await?;
            if answer.is_none() && (!self.said.is_empty() || start.elapsed() > SILENCE) {
                return Err(self.lost());
            }
            if let Some(answer) = answer {
                if is_building(&answer) {
                    self.step(&answer.message);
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

    /// The App tells only of the last request, but the rehearsal of an earlier one goes on.
    async fn answer(&self) -> Outcome<Option<DryRunAnswer>> {
        let (app, request) = (self.app, self.request);
        let status = patiently(|| app.info()).await?.status;
        if let Some(answer) = status.dry_run.filter(|answer| answer.request == request) {
            return Ok(Some(answer));
        }
        let all: Vec<Rehearsal> = patiently(|| async { app.call("listRehearsals", &[])?.send().await }).await?;
        Ok(all.iter().find(|one| one.spec.request.as_deref() == Some(request)).map(|own| DryRunAnswer {
            build: own.spec.candidate.build,
            rehearsal: Some(own.spec.number),
            ..DryRunAnswer::default()
        }))
    }

    fn lost(&self) -> Failure {
        if self.said.is_empty() {
            let why = format!("the controller has not answered this request in {} s", SILENCE.as_secs());
            failed(why).hint("a later `app rehearse` may have taken its place; else see `bko-install cluster check`")
        } else {
            failed("a later `app rehearse` has taken the place of this one").hint("run it again when that is built")
        }
    }

    /// The status tells how a build has ended, also if its log cannot be read or never ends.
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

    async fn until_built(&mut self, number: u32) -> Outcome {
        while let Some(answer) = self.answer().await?.filter(|it| is_building(it) && it.build == Some(number)) {
            self.step(&answer.message);
            tokio::time::sleep(2 * POLL_INTERVAL).await;
        }
        tokio::time::sleep(LAST_LINES).await;
        Ok(())
    }

    async fn rehearsal(&mut self, number: u32, build: Option<u32>) -> Outcome<End> {
        let (app, named) = (self.app, number.to_string());
        loop {
            let one: Rehearsal = patiently(|| async { app.call("getRehearsal", &[&named])?.send().await }).await?;
            if one.phase().has_ended() {
                return Ok(End { build, cause: rehearsals::cause(&one), rehearsal: Some(one) });
            }
            if !one.message().is_empty() {
                self.step(&format!("rehearsal r{number}: {}", one.message()));
            }
            tokio::time::sleep(2 * POLL_INTERVAL).await;
        }
    }

    fn step(&mut self, sentence: &str) {
        if self.said != sentence {
            sentence.clone_into(&mut self.said);
            let mut letters = sentence.chars();
            (self.emit)(Event::Step(letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()));
        }
    }
}

fn is_building(answer: &DryRunAnswer) -> bool {
    !answer.failed && answer.rehearsal.is_none() && answer.reason != REHEARSING
}

/// The end of a request that got no rehearsal. A build that has failed knows more than the App.
async fn refusal(app: &Backend, DryRunAnswer { build, reason, message, hint, .. }: DryRunAnswer) -> End {
    let mut cause = Cause { reason, message, tail: None, hint };
    if let Some(number) = build
        && let Ok(found) = app.build(number).await
        && let Some(failure) = found.status.and_then(|status| status.failure)
    {
        cause = Cause::of_build(app.name(), number, failure);
    }
    End { build, rehearsal: None, cause: Some(cause) }
}

/// Minutes may pass, so a server that is away for a moment ends nothing.
async fn patiently<T, F: Future<Output = Outcome<T>>>(read: impl Fn() -> F) -> Outcome<T> {
    let start = instant();
    loop {
        match read().await {
            Err(failure) if is_temporary(&failure) && start.elapsed() < PATIENCE => {}
            outcome => return outcome,
        }
        tokio::time::sleep(4 * POLL_INTERVAL).await;
    }
}
