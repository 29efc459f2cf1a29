//! The two tools that no verb has: `explain_failure` and `fetch`. Shell.

use std::time::Duration;

use bko_api::Reason;
use bko_apps_core::api::{AppStatus, WAITING_FOR_ACCEPTANCE};
use bko_apps_data_core::rehearsal_report;
use bko_base::clock::Clock;
use bko_runtime::http_client::{causes, of_tls, read_bounded};
use http::header::{CONTENT_TYPE, LOCATION};
use serde_json::json;
use url::Url;

use super::answer::WAIT_OR_CANCEL;
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::deploy::ops::cause::Cause;
use crate::logs::ops::logs::{Entry, LogsQuery};
use crate::ops::{Outcome, because, failed, ready, refused, usage};
use crate::processes::cli::exits;
use crate::projects::cli::inspect::{latest_rehearsal, summary};
use crate::routing::cli::open::is_routed;

/// How many lines of a log explain a failure that has none of its own.
const LOG_LINES: u32 = 30;
/// It allows a sleeping app to wake.
const FETCH_TIMEOUT: Duration = Duration::from_secs(40);
const MAX_BODY_BYTES: usize = 8 << 10;
const MAX_PATH_BYTES: usize = 2048;

/// Shows why the latest change has failed or is held, with the log that belongs to the cause.
pub(super) async fn explain_failure(cli: &Cli) -> Outcome {
    let app = cli.open().await?;
    let info = app.info().await?;
    let ((mut json, text), status) = (summary(&app, &info), &info.status);
    let (reason, message) = ready(&status.conditions);
    let held = (reason == WAITING_FOR_ACCEPTANCE)
        .then(|| Cause { reason: reason.into(), message: message.into(), ..Cause::default() }.with_review(status));
    // Until the controller has seen a request, the status describes the one before it.
    let has_started = info.request.as_ref().is_none_or(|request| request.has_started);
    let Some(cause) = info.cause.clone().or(held).filter(|_| has_started) else {
        if info.request.as_ref().is_some_and(|request| request.under_way) {
            if has_started {
                show_log(cli, &app, status).await;
            }
            let hint = under_way(status.hint.as_deref().filter(|_| has_started));
            // With `logTail`, the answer repeats the reason, the message and the hint.
            (json["logTail"], json["hint"]) = (json!(null), json!(hint));
        } else {
            cli.say(
                "The latest change that the platform accepted has not failed. For errors of the running app, call \
                 `logs`, and for those of `rehearse`, call `rehearsal_report`.",
            );
        }
        let exits = exits::field(status.exits.iter().take(exits::SHOWN_IN_INFO), Clock::default().now());
        return cli.show(&json, &exits.iter().fold(text, |text, exits| format!("{text}\nExits      {exits}")));
    };
    if cause.tail.is_none() && cause.reason != WAITING_FOR_ACCEPTANCE {
        show_log(cli, &app, status).await;
    }
    if matches!(cause.reason.as_str(), WAITING_FOR_ACCEPTANCE | "RehearsalFailed")
        && let Some(rehearsal) = latest_rehearsal(&app, status).await
    {
        cli.show(&json, &rehearsal_report::text(&rehearsal))?;
    }
    (json["reason"], json["message"]) = (json!(cause.reason), json!(cause.message));
    (json["logTail"], json["hint"]) = (json!(cause.tail), json!(cause.hint));
    json["reviewUrl"] = json!(cause.review_url);
    cli.show(&json, &cause.to_string())
}

/// Shows the end of the log of the build that the status names, or else of the instances.
async fn show_log(cli: &Cli, app: &Backend, status: &AppStatus) {
    let line = |line: String| cli.show(&json!({}), &line);
    let query = LogsQuery { total: Some(LOG_LINES), ..LogsQuery::default() };
    let entry = |entry: Entry| line(format!("{} | {}", entry.instance, entry.message));
    // The cause is worth showing even if its log is gone.
    drop(match status.subject.as_ref().and_then(|subject| subject.build) {
        Some(number) => app.build_log(number, false, Some(LOG_LINES), line).await,
        None => {
            cli.say("The log lines are those of the current instances, which may run an earlier release.");
            app.logs(&query, entry).await
        }
    });
}

fn under_way(obstacle: Option<&str>) -> String {
    let obstacle = obstacle.map(|hint| format!(", and has met an obstacle: {hint}")).unwrap_or_default();
    format!("The latest change is still under way{obstacle}. {WAIT_OR_CANCEL}.")
}

/// Says which release answers, unless that is the result of the latest change. Fails if none is live.
fn answering(live: Option<u32>, latest: Option<u32>, is_under_way: bool, has_failed: bool) -> Outcome<Option<String>> {
    let Some(number) = live else {
        return Err(if is_under_way {
            because(Reason::Unavailable, "no release is live yet").hint("call `wait`, and then `fetch` again")
        } else {
            refused("no release is live").hint("call `deploy`, or `explain_failure` if a deploy has failed or is held")
        });
    };
    let state = match (is_under_way, has_failed) {
        (true, _) => "is still under way, and its instances answer too once they are ready; call `wait`",
        (_, true) => "has failed; call `explain_failure`",
        _ if live != latest => "is not live; call `explain_failure`",
        _ => return Ok(None),
    };
    Ok(Some(format!("The live release v{number} answers. The latest change {state}.")))
}

/// Requests a path of the app as a visitor would. The address is the one that the controller has given the app, and
/// never a custom domain, which a deploy could point anywhere.
pub(super) async fn fetch(cli: &Cli, path: &str) -> Outcome {
    let app = cli.open().await?;
    let info = app.info().await?;
    let (live, latest) = (info.status.live_release, info.status.latest_release);
    let is_under_way = info.request.as_ref().is_some_and(|request| request.under_way);
    if let Some(note) = answering(live, latest, is_under_way, info.cause.is_some())? {
        cli.say(&note);
    }
    let address = info.status.url.filter(|url| is_routed(url)).ok_or_else(|| {
        refused("the app has no address outside the cluster").hint("call `status` to see whether `web` is ready")
    })?;
    let url = on_address(&address, path)?;
    let unanswered = |error: reqwest::Error| {
        let why = causes(&error).last().map(ToString::to_string).unwrap_or_default();
        let why = format!("the request to {address} failed: {why}");
        if of_tls(&error).is_some() {
            failed(why)
                .hint("a new certificate may take a minute; for a private authority, a person sets SHPYRD_CA_FILE")
        } else {
            because(Reason::Unavailable, why).hint("call `status` to see whether `web` is ready")
        }
    };
    let visitor = super::console()?.visitor(url.host_str().unwrap_or_default())?;
    let mut response = visitor.get(url.clone()).timeout(FETCH_TIMEOUT).send().await.map_err(unanswered)?;
    let mut text = format!("{}\n", response.status());
    for name in [CONTENT_TYPE, LOCATION] {
        if let Some(value) = response.headers().get(&name) {
            text += &format!("{name}: {}\n", String::from_utf8_lossy(value.as_bytes()));
        }
    }
    let mut body = read_bounded(&mut response, MAX_BODY_BYTES).await.map_err(unanswered)?;
    if body.len() > MAX_BODY_BYTES {
        body.truncate(MAX_BODY_BYTES);
        cli.say(&format!("Only the first {MAX_BODY_BYTES} bytes of the body are shown."));
    }
    let json = json!({"app": app.name(), "release": live, "url": url.as_str(), "status": response.status().as_u16()});
    cli.show(&json, &format!("{text}\n{}", String::from_utf8_lossy(&body)))
}

fn on_address(address: &str, path: &str) -> Outcome<Url> {
    let address = Url::parse(address)?;
    let url = address.join(path).ok().filter(|_| path.starts_with('/') && path.len() <= MAX_PATH_BYTES);
    let url = url.filter(|url| url.scheme() == address.scheme() && url.authority() == address.authority());
    url.ok_or_else(|| usage(format!("path: expected a path such as /health, of at most {MAX_PATH_BYTES} bytes")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mcp::ToolCall;

    #[test]
    fn a_change_under_way_has_its_obstacle_and_a_way_out() {
        let hint = under_way(Some("listen on $PORT"));
        assert!(["listen on $PORT", "`cancel`", "`wait`"].iter().all(|part| hint.contains(part)), "{hint}");
    }

    #[test]
    fn a_fetch_says_which_release_answers_and_can_be_retried_during_the_first() {
        for is_under_way in [true, false] {
            let answer = ToolCall::for_tests(false).end(answering(None, Some(1), is_under_way, false).map(drop));
            assert_eq!(answer["retry"], is_under_way);
        }
        let note = |latest, is_under_way, has_failed| answering(Some(1), Some(latest), is_under_way, has_failed).ok();
        assert_eq!(note(1, false, false), Some(None));
        for (said, part) in [(note(1, true, true), "under way"), (note(2, false, true), "has failed")] {
            assert!(said.flatten().is_some_and(|said| said.contains("v1 answers") && said.contains(part)), "{part}");
        }
    }

    #[test]
    fn a_path_never_leaves_the_address_of_the_app() {
        let url = |path: &str| on_address("https://shop.example:8443", path).ok().map(String::from);
        assert_eq!(url("/a/../b?c=d").as_deref(), Some("https://shop.example:8443/b?c=d"));
        for path in ["", "health", "https://b.example/", "//b.example", "/\\b.example", "/\t/b.example", "@b.example"] {
            assert_eq!(url(path), None, "{path}");
        }
        assert_eq!([url("//shop.example:22/"), url("//me:pw@shop.example:8443/")], [None, None]);
    }
}
