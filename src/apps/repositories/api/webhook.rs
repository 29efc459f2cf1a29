//! Where forges call. Anybody may, so each call is bounded, and its body is parsed only if it is signed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use axum::body::{Body, to_bytes};
use bko_api::need::ANYBODY;
use bko_api::{Call, Endpoint, Operation, Reason, Upload};
use bko_apps_core::api::App;
use bko_apps_core::{connection, project};
use bko_runtime::lock;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::sync::Semaphore;

use crate::api::console::{Console, context, open};
use crate::ops::{Outcome, because, instant, version};
use crate::repositories::ops::webhook;

const LARGEST: usize = 2 << 20;
/// Bodies in memory at once.
static PLACES: Semaphore = Semaphore::const_new(32);
/// How many of those one address may take, so that a slow caller keeps no other out. Its further calls wait.
const SHARE: usize = 2;
static SHARES: Mutex<BTreeMap<String, Weak<Semaphore>>> = Mutex::new(BTreeMap::new());
/// When each project's App was marked last, or is about to be, and the least time between two marks.
static MARKS: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());
const BETWEEN_MARKS: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(10);
/// By the version of their App, so that forged calls do not reach the API server.
static SECRETS: Mutex<BTreeMap<String, (String, Instant)>> = Mutex::new(BTreeMap::new());
const REMEMBERED: Duration = Duration::from_secs(10);
const EVENT_HEADERS: [&str; 4] = ["x-github-event", "x-gitlab-event", "x-gitea-event", "x-forgejo-event"];

#[derive(PartialEq)]
enum Verdict {
    Unsigned,
    Irrelevant,
    Relevant,
}

/// A webhook that was heard.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Heard {
    /// The project whose forge is read again.
    project: String,
}

pub(crate) const RECEIVE_WEBHOOK: Operation<(), Upload, Heard> =
    Operation::post(webhook::PATH, "receiveWebhook", ANYBODY)
        .summary("Receives a Git server's signed webhook of up to 2 MiB, and checks the repository for changes.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![RECEIVE_WEBHOOK.serve(receive)]
}

async fn receive(call: Call, body: Body) -> Outcome<Heard> {
    let project = call.parameter("project").to_owned();
    let late = |_| because(Reason::Timeout, format!("the webhook took more than {} s", TIMEOUT.as_secs()));
    let verdict = tokio::time::timeout(TIMEOUT, judge(&call, &project, body)).await.map_err(late)??;
    if verdict == Verdict::Unsigned {
        // One answer for both, so that it tells nobody which projects there are.
        let failure = because(Reason::NotFound, "the webhook does not exist, or its signature is wrong");
        return Err(failure.hint("register the webhook again with `bko-install app connect URL`"));
    }
    if verdict == Verdict::Irrelevant {
        return Ok(Heard { project });
    }
    let pause = until_mark(&mut lock(&MARKS), &project, instant());
    if let Some(pause) = pause {
        tokio::time::sleep(pause).await;
        webhook::note(&context(&call, &project, drop)?).await?;
    }
    Ok(Heard { project })
}

/// How long this call waits before it marks the App. None if the mark of another call is still to come.
fn until_mark(marks: &mut BTreeMap<String, Instant>, project: &str, now: Instant) -> Option<Duration> {
    marks.retain(|_, at| *at + BETWEEN_MARKS > now);
    let due = match marks.get(project) {
        Some(at) if *at > now => return None,
        Some(at) => *at + BETWEEN_MARKS,
        None => now,
    };
    marks.insert(project.into(), due);
    Some(due - now)
}

fn share(source: &str) -> Arc<Semaphore> {
    let mut all = lock(&SHARES);
    all.retain(|_, share| share.strong_count() > 0);
    let share = all.get(source).and_then(Weak::upgrade).unwrap_or_else(|| Arc::new(Semaphore::new(SHARE)));
    all.insert(source.into(), Arc::downgrade(&share));
    share
}

async fn judge(call: &Call, name: &str, body: Body) -> Outcome<Verdict> {
    let _own = share(&call.source).acquire_owned().await;
    let _place = PLACES.acquire().await;
    let long = |_| because(Reason::TooLarge, format!("the body is truncated, or is larger than {LARGEST} bytes"));
    let body = to_bytes(body, LARGEST).await.map_err(long)?;
    let (apps, namespace) = (call.state::<Console>()?.apps().await?, Some(project::namespace(name)));
    let own = apps.iter().find(|app| app.metadata.namespace == namespace && app.name_any() == name);
    let Some(app) = own.filter(|app| app.spec.connection.is_some()) else { return Ok(Verdict::Unsigned) };
    if !bko_forge::is_signed(&secret(call, app).await?, &call.headers, &body) {
        return Ok(Verdict::Unsigned);
    }
    let event = EVENT_HEADERS.into_iter().find_map(|name| call.headers.get(name)?.to_str().ok()).unwrap_or_default();
    Ok(if connection::webhook_concerns(app, event, &body) { Verdict::Relevant } else { Verdict::Irrelevant })
}

async fn secret(call: &Call, app: &App) -> Outcome<String> {
    let key = version::of(app);
    let known = lock(&SECRETS).get(&key).filter(|(_, since)| since.elapsed() < REMEMBERED).cloned();
    if let Some((secret, _)) = known {
        return Ok(secret);
    }
    let secret = webhook::stored(&open(call, drop).await?).await?.secret;
    let mut all = lock(&SECRETS);
    all.retain(|_, (_, since)| since.elapsed() < REMEMBERED);
    all.insert(key, (secret.clone(), instant()));
    Ok(secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_of_webhooks_makes_one_mark_at_once_and_one_after_its_last() {
        let (mut marks, start) = (BTreeMap::new(), instant());
        let calls = [("a", 0), ("a", 300), ("a", 900), ("b", 900), ("a", 1100), ("a", 5000)];
        let pauses = calls.map(|(project, at)| until_mark(&mut marks, project, start + Duration::from_millis(at)));
        assert_eq!(
            pauses,
            [Some(0), Some(700), None, Some(0), Some(900), Some(0)].map(|it| it.map(Duration::from_millis))
        );
    }

    #[test]
    fn the_webhooks_of_one_address_take_only_its_share() {
        let held = [(); SHARE].map(|()| share("slow").try_acquire_owned().unwrap());
        assert_eq!([share("slow").available_permits(), share("other").available_permits()], [0, SHARE]);
        drop(held);
        assert_eq!(share("slow").available_permits(), SHARE);
    }
}
