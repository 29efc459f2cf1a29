//! `git push`. The pack goes into the source store unread, and the answer shows the deploy until it has ended.

mod protocol;

use std::convert::Infallible;
use std::io;

use axum::body::Body;
use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};
use bko_api::need::DEPLOYER;
use bko_api::{Call, Download, Endpoint, Operation, Problem, Right, Upload};
use bko_apps_core::api::WAITING_FOR_ACCEPTANCE;
use bko_base::error::Failure;
use futures::StreamExt as _;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio_util::io::StreamReader;

use self::protocol::Commands;
use crate::api::console::open;
use crate::api::feed::{Feed, feeding};
use crate::api::stream::Item;
use crate::deploy::ops::follow::{Report, Request};
use crate::deploy::ops::store::LARGEST_SOURCE;
use crate::ops::{Event, Outcome, usage};
use crate::repositories::ops::push::{self, Push};

const ADVERTISEMENT: &str = "application/x-git-receive-pack-advertisement";
const REQUEST: &str = "application/x-git-receive-pack-request";
const RESULT: &str = "application/x-git-receive-pack-result";
/// Bytes of a refused push that are read. Git reads the answer only once it has sent all.
const LONGEST_REST: u64 = 4 * LARGEST_SOURCE;

const SHOW_BRANCH: Operation<(), (), Download> = Operation::get("/git/{project}/info/refs", "showBranch", DEPLOYER)
    .summary("Reports the live commit to Git before a push.");
const GIT_PUSH: Operation<(), Upload, Download> =
    Operation::post("/git/{project}/git-receive-pack", "gitPush", DEPLOYER)
        .summary("Deploys the commit that Git pushes, and shows the progress.")
        .audited_as("Push with Git");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![SHOW_BRANCH.download(ADVERTISEMENT, show), GIT_PUSH.download(RESULT, receive)]
}

async fn show(call: Call) -> Outcome<Response> {
    if call.uri.query() != Some("service=git-receive-pack") {
        return Err(usage("this address only accepts pushes").hint("clone and fetch from the repository's own server"));
    }
    let live = push::base(&open(&call, drop).await?).await?.map(|base| base.commit);
    Ok(([(CONTENT_TYPE, ADVERTISEMENT)], protocol::advertisement(live.as_deref())).into_response())
}

async fn receive(call: Call, body: Body) -> Outcome<Response> {
    // No page of another origin can make a browser send this type.
    let is_of_git = call.headers.get(CONTENT_TYPE).is_some_and(|kind| kind == REQUEST);
    if !is_of_git || call.headers.contains_key(CONTENT_ENCODING) {
        return Err(usage(format!("expected a body of the type {REQUEST}, without a Content-Encoding")));
    }
    let mut sent = StreamReader::new(futures::TryStreamExt::map_err(body.into_data_stream(), io::Error::other));
    let (commands, feed) = (Commands::read(&mut sent).await?, Feed::of(&call, true));
    let submitted = submit(&call, &commands, &feed, &mut sent).await;
    drop(tokio::io::copy(&mut AsyncReadExt::take(sent, LONGEST_REST), &mut tokio::io::sink()).await);
    let kind = [(CONTENT_TYPE, RESULT)];
    Ok(match submitted.map_err(Failure::into_problem) {
        Ok(request) => (kind, followed(request, feed, commands)).into_response(),
        // Git shows nothing of an answer with another status, so only the audit trail gets the reason.
        Err(problem) => (kind, axum::Extension(problem.reason), refusal(&commands, &problem)).into_response(),
    })
}

async fn submit(
    call: &Call,
    commands: &Commands,
    feed: &Feed,
    pack: impl AsyncRead + Send + Unpin,
) -> Outcome<Request> {
    let may_not_set_access = !call.caller.may(Right::Manage, Some(call.parameter("project")));
    let (push, ctx) = (Push { may_not_set_access, ..commands.push()? }, feeding(call, feed).await?);
    if commands.has_tags() {
        ctx.emit(Event::Warning("tags are not stored here, although Git will list them as new".into()));
    }
    let begun =
        format!("Deploying {:.12} to {}. The deploy continues even if this connection closes.", push.commit, ctx.name);
    let request = push.submit(&ctx, pack).await?;
    ctx.emit(Event::Notice(begun));
    Ok(request)
}

fn followed(mut request: Request, feed: Feed, commands: Commands) -> Body {
    let sink = feed.clone();
    let work = async move {
        let report = request.follow(drop).await?;
        sink.push(Item::Report(Box::new(report)));
        Ok(())
    };
    let shown = move |item: Item| match item {
        Item::Event(event) => commands.say(&event.to_string()),
        Item::Report(report) => ending(&commands, &report),
        Item::Problem(problem) => refusal(&commands, &problem),
        Item::Alive {} => commands.keep_alive(),
        _ => Vec::new(),
    };
    Body::from_stream(feed.items(work).map(shown).map(Ok::<_, Infallible>))
}

fn refusal(commands: &Commands, problem: &Problem) -> Vec<u8> {
    [error(commands, &problem.error, problem.hint.as_deref()), commands.end(Some(&problem.error))].concat()
}

fn error(commands: &Commands, text: &str, hint: Option<&str>) -> Vec<u8> {
    let hint = hint.map(|hint| format!("\nhint: {}", with_push_options(hint)));
    commands.say(&format!("error: {text}{}", hint.unwrap_or_default()))
}

/// Hints name the flags of `app deploy`, which Git does not take.
fn with_push_options(hint: &str) -> String {
    hint.replace("--switch-to ", "-o switch-to=")
}

/// The push succeeds only if its commit is live.
fn ending(commands: &Commands, Report { info, .. }: &Report) -> Vec<u8> {
    let url = info.status.url.as_ref().map_or(".".into(), |url| format!(": {url}"));
    let live = commands.say(&match (info.status.live_release, &info.cause) {
        (Some(number), None) => format!("Release v{number} is live{url}"),
        (Some(number), Some(_)) => format!("v{number} is still the live release."),
        (None, _) => "No release is live.".into(),
    });
    let Some(cause) = &info.cause else { return [live, commands.end(None)].concat() };
    let how = if cause.reason == WAITING_FOR_ACCEPTANCE { "is on hold" } else { "failed" };
    let why = format!("the deploy {how}: {}", cause.reason);
    [error(commands, &cause.to_string(), cause.hint.as_deref()), live, commands.end(Some(&why))].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hint_names_the_push_options() {
        assert_eq!(with_push_options("pass --switch-to db --switch-to kv"), "pass -o switch-to=db -o switch-to=kv");
    }
}
