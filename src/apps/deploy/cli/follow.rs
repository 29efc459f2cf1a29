//! The verbs that write a request: they print its progress and its end, and Ctrl-C stops only that. Shell.

mod live;
mod steps;

use std::pin::pin;
use std::time::{Duration, Instant};

use bko_engine::cli::exit::{self, Code, Failure};
use bko_engine::cli::screen::line::Mark;
use bko_runtime::os::Stops;
use clap::Args;
use futures::future::maybe_done;
use serde_json::{Value, json};

pub(crate) use self::live::Live;
use super::wait;
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::deploy::api::changes::{CANCEL, CancelQuery, Cancelled};
use crate::deploy::ops::follow::Report;
use crate::deploy::ops::follow::awaited::Awaited;
use crate::deploy::ops::order::{Order, Submitted};
use crate::ops::{Outcome, failed, instant};
use crate::projects::cli::inspect::{latest_rehearsal, rehearsal_json, summary};

/// How long a write may still take after a signal, so that the verb can say what became of it.
const GRACE: Duration = Duration::from_secs(5);

#[derive(Args, Default)]
pub(crate) struct ChangeArgs {
    /// A note for the release
    #[arg(long, short, value_name = "NOTE")]
    message: Option<String>,
    /// Return as soon as the request is submitted
    #[arg(long)]
    no_wait: bool,
}

impl ChangeArgs {
    /// For a request that makes no release.
    pub(crate) fn without_note(no_wait: bool) -> Self {
        Self { message: None, no_wait }
    }

    pub(crate) async fn run(&self, cli: &Cli, order: Order) -> Outcome {
        self.submit(cli, &cli.open().await?, order, instant(), None).await
    }

    /// `start` is when the verb began its work, and `written` is said once the request is written.
    pub(crate) async fn submit(
        &self,
        cli: &Cli,
        app: &Backend,
        order: Order,
        start: Instant,
        written: Option<&str>,
    ) -> Outcome {
        self.carry_out(cli, app, Box::pin(app.submit(order, self.note())), start, written).await
    }

    pub(crate) fn note(&self) -> Option<String> {
        self.message.clone()
    }

    /// The same for a request that is no [`Order`].
    pub(crate) async fn carry_out(
        &self,
        cli: &Cli,
        app: &Backend,
        write: impl Future<Output = Outcome<Submitted>>,
        start: Instant,
        written: Option<&str>,
    ) -> Outcome {
        let mut stops = Stops::listen()?;
        let mut stop = pin!(maybe_done(stops.next()));
        let submitted = unless_stopped(write, stop.as_mut()).await?;
        written.iter().for_each(|written| cli.say(written));
        if self.no_wait {
            let json = json!({"app": app.name(), "request": submitted.request, "version": submitted.version});
            return wait::requested(cli, app, &Awaited::Change(submitted), json);
        }
        show_until_end(cli, app, &submitted, start, stop).await
    }
}

/// Follows a request that another command has written, with the output that this command would have had.
pub(super) async fn resume(cli: &Cli, app: &Backend, submitted: &Submitted, start: Instant) -> Outcome {
    let mut stops = Stops::listen()?;
    show_until_end(cli, app, submitted, start, maybe_done(stops.next())).await
}

async fn show_until_end(
    cli: &Cli,
    app: &Backend,
    submitted: &Submitted,
    start: Instant,
    stop: impl Future<Output = ()>,
) -> Outcome {
    let (request, version) = (&submitted.request, &submitted.version);
    let live = Live::start(cli);
    let followed = live.as_ref().map_or_else(|| Ok(app.clone()), |live| app.reporting_to(live.events()))?;
    let following = Box::pin(follow(&followed, submitted, stop));
    let report = match live {
        Some(live) => live.during(following, mark).await?,
        None => following.await?,
    };
    let ((mut json, text), seconds) = (summary(app, &report.info), (report.ended - start).as_secs_f64());
    (json["request"], json["seconds"]) = (json!(request), json!((seconds * 1000.0).round() / 1000.0));
    (json["ok"], json["version"]) = (json!(report.problem.is_none()), json!(version));
    (json["added"], json["removed"]) = (json!(report.types.added), json!(report.types.removed));
    (json["requestBuild"], json["requestRelease"]) = (json!(report.build), json!(report.release));
    if cli.json
        && report.release.is_none_or(|own| Some(own) == report.info.status.latest_release)
        && let Some(rehearsal) = latest_rehearsal(app, &report.info.status).await
    {
        json["rehearsal"] = rehearsal_json(&rehearsal);
    }
    end(cli, report, json, &format!("{text}\nTime       {seconds:.1} s"))
}

async fn follow(app: &Backend, submitted: &Submitted, stop: impl Future<Output = ()>) -> Outcome<Report> {
    let mut advice = String::new();
    tokio::select! {
        // Following comes first, since it gives the advice.
        biased;
        report = app.follow(submitted, &mut advice) => report,
        () = stop => Err(interrupted("continues in the cluster").hint(advice)),
    }
}

/// Without a report, the last step may well go on.
fn mark(outcome: &Outcome<Report>) -> Mark {
    match outcome {
        Ok(Report { problem: None, .. }) => Mark::Ready,
        Ok(_) => Mark::Failed,
        Err(_) => Mark::Waiting,
    }
}

/// A console that hangs would hold a write for minutes, and the signal with it.
async fn unless_stopped<T>(write: impl Future<Output = Outcome<T>>, stop: impl Future<Output = ()>) -> Outcome<T> {
    let late = async {
        stop.await;
        tokio::time::sleep(GRACE).await;
    };
    tokio::select! {
        written = write => written,
        () = late => Err(interrupted("may have been submitted").hint("see `bko-install app info`")),
    }
}

fn interrupted(fate: &str) -> Failure {
    Failure { code: Code::Interrupted, ..failed(format!("interrupted; the request {fate}")) }
}

fn end(cli: &Cli, Report { info, problem, log_tail, .. }: Report, mut json: Value, success: &str) -> Outcome {
    let Some(((reason, message), cause)) = problem.zip(info.cause) else { return cli.show(&json, success) };
    cli.explain(&cause);
    if let Some(url) = &cause.review_url {
        json["reviewUrl"] = json!(url);
    }
    cli.warn(&match (info.status.live_release, info.status.target_release) {
        (Some(live), Some(target)) if live != target => {
            format!("v{live} is still the live release, but the processes are at v{target}.")
        }
        (Some(_), _) if info.status.processes.is_empty() => "No release is running.".into(),
        (Some(live), _) => format!("Release v{live} is still running."),
        (None, _) => "No release is live.".into(),
    });
    if info.status.returned_to.is_some() && info.status.phase == Some(bko_apps_core::api::AppPhase::Failed) {
        cli.warn("The failed change is not kept in the app's settings. `bko-install app retry` makes it again.");
    }
    (json["reason"], json["message"]) = (reason.into(), message.into());
    (json["logTail"], json["hint"]) = (json!(log_tail), json!(cause.hint));
    Err(exit::with_result(json, cause.hint))
}

pub(crate) async fn cancel(cli: &Cli, no_wait: bool) -> Outcome {
    let app = &cli.open().await?;
    let query = CancelQuery { wait: !no_wait, release: None };
    let Cancelled { build, release, rehearsal } = app.call(CANCEL, &[]).query(&query).send().await?;
    let mut json = json!({"app": app.name(), "build": build, "release": release});
    if let Some(number) = rehearsal {
        json["rehearsal"] = json!(number);
    }
    let names = [("build ", build), ("release v", release), ("rehearsal r", rehearsal)];
    let names = names.map(|(what, number)| number.map(|number| format!("{what}{number}")));
    match Vec::from_iter(names.into_iter().flatten()).join(" and ").as_str() {
        "" => cli.show(&json, "Nothing to cancel: no build or release is in progress."),
        _ if no_wait => cli.show(&json, &format!("Requested. See `bko-install app info -a {}`.", app.name())),
        what => cli.show(&json, &format!("Cancelled {what}.")),
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_signal_lets_a_write_end_but_not_hang() {
        let write = |time| async move {
            tokio::time::sleep(time).await;
            Outcome::Ok(())
        };
        assert!(unless_stopped(write(GRACE / 2), ready(())).await.is_ok());
        assert_eq!(unless_stopped(write(2 * GRACE), ready(())).await.unwrap_err().code, Code::Interrupted);
    }
}
