//! Whether the newest commit of a connected branch is built.
//!
//! The answer follows from what the forge says now and from the commit that was built last. A webhook is no part of it.

use bko_base::condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::context::{Pass, Step, ask};
use super::{Question, Unavailable};
use crate::api::{Connection, ConnectionStatus, HeadState, annotation};
use crate::connection::{self, Repository, SOURCE};

/// Seconds between two looks at checks that have not ended, and for how long. Not every forge tells of their end.
const WHILE_CHECKED: (u64, i64) = (15, 3600);
/// Seconds between two tries at a rate limit. They send no request until the limit ends.
const RATE_LIMIT_INTERVAL: u64 = 15;
const NO_TOKEN: &str = "the project has no token for the Git host: run `bko-install app connect URL` again";

/// Begins the status of the connection. What a pass does not get to stays as it was.
pub(super) fn observe(pass: &mut Pass<'_>) {
    if pass.app.spec.connection.is_none() {
        pass.status.connection = None;
        return;
    }
    let trouble = repository(pass).map_or_else(|| Some(NO_TOKEN.into()), |_| pass.observed.forge_trouble.clone());
    pass.status.connection.get_or_insert_default().trouble = trouble;
    if !connection::follows(pass.app) {
        pause(pass, "automatic deploys are paused");
    }
}

pub(super) fn pause(pass: &mut Pass<'_>, why: &str) {
    tell(pass, None, HeadState::Paused, Some(format!("{why}: `bko-install app connect --resume` deploys the branch")));
}

pub(super) fn unread(pass: &mut Pass<'_>, why: &Unavailable) {
    let (Unavailable::Missing(why) | Unavailable::Away(why) | Unavailable::RateLimited(why)) = why;
    if connection::follows(pass.app) {
        tell_unknown(pass, why.clone());
    }
}

/// Keeps the last commit that is known to change nothing, because the next comparison begins there.
fn tell_unknown(pass: &mut Pass<'_>, why: String) {
    let unchanged = stored(pass).filter(|before| before.unchanged_from.is_some());
    tell(pass, unchanged.and_then(|before| before.head.as_deref()), HeadState::Unknown, Some(why));
    if let Some(status) = &mut pass.status.connection {
        status.unchanged_from = unchanged.and_then(|before| before.unchanged_from.clone());
    }
}

/// Says that an App stays at its commit until somebody acts, as when its token has expired.
pub(super) fn stalled(pass: &mut Pass<'_>, why: &Unavailable) {
    let Unavailable::Missing(why) = why else { return };
    // The stored condition has the time of the transition.
    let stored = pass.app.status.as_ref().and_then(|status| condition::find(&status.conditions, SOURCE));
    pass.status.conditions.extend(stored.cloned());
    let message = format!("new commits are not deployed: {why}");
    let new = condition::new(SOURCE, false, "SourceUnavailable", &message, None, pass.now);
    condition::set(&mut pass.status.conditions, new);
}

/// The commit that the App is to have. `built` is the one that has answered its request: without one, a person has
/// asked, and nothing holds the head back.
pub(super) fn choose(pass: &mut Pass<'_>, built: Option<&str>, head: String) -> Step<String> {
    let app = pass.app;
    let Some(connection) = app.spec.connection.as_ref().filter(|_| connection::follows(app)) else { return Ok(head) };
    let Some(built) = built.filter(|built| *built != head) else {
        tell(pass, Some(&head), HeadState::Taken, None);
        return Ok(head);
    };
    // A rate limit ends at a known time, so waiting is better than building every app of the repository.
    if let Some(Err(Unavailable::RateLimited(why))) = &pass.observed.answers.changed {
        let message = format!("cannot list the changes of commit {head:.7} yet: {why}");
        tell_unknown(pass, message);
        pass.again(RATE_LIMIT_INTERVAL);
        return Ok(built.into());
    }
    if !is_changed(pass, built, &head)? {
        tell(pass, Some(&head), HeadState::Unchanged, Some("the commit does not change the app's files".into()));
        pass.status.connection.get_or_insert_default().unchanged_from = Some(built.into());
        return Ok(built.into());
    }
    let Some((state, why)) = obstacle(pass, connection, &head)? else {
        tell(pass, Some(&head), HeadState::Taken, None);
        return Ok(head);
    };
    tell(pass, Some(&head), state, Some(why));
    let observed = pass.observed;
    if let Some(Err(cause)) = &observed.answers.checks {
        stalled(pass, cause);
    }
    let since = pass.status.connection.as_ref().and_then(|status| status.since.as_ref());
    if state == HeadState::WaitingForChecks && pass.age(since) < WHILE_CHECKED.1 {
        pass.again(WHILE_CHECKED.0);
    }
    Ok(built.into())
}

/// In doubt it is: a build too many does less harm than a change that is never deployed.
fn is_changed(pass: &Pass<'_>, built: &str, head: &str) -> Step<bool> {
    let Some(repository) = repository(pass).filter(|_| connection::has_paths(pass.app)) else { return Ok(true) };
    let before = stored(pass);
    let is_checked = |it: &ConnectionStatus| matches!(it.state, HeadState::WaitingForChecks | HeadState::ChecksFailed);
    if before.is_some_and(|it| is_checked(it) && it.head.as_deref() == Some(head)) {
        return Ok(true);
    }
    // A forge lists only so many paths, so the comparison begins at the last commit that is known to be the same.
    let same = before.filter(|it| it.unchanged_from.as_deref() == Some(built)).and_then(|it| it.head.as_deref());
    match (same.unwrap_or(built), &pass.observed.answers.changed) {
        (from, _) if from == head => Ok(false),
        (_, Some(Ok(Some(paths)))) => Ok(connection::touches(pass.app, paths)),
        (_, Some(_)) => Ok(true),
        (from, None) => ask(Question::Changed { repository, from: from.into(), to: head.into() }),
    }
}

/// Checks that cannot be read have not passed.
fn obstacle(pass: &Pass<'_>, connection: &Connection, head: &str) -> Step<Option<(HeadState, String)>> {
    if !connection.wait_for_checks {
        return Ok(None);
    }
    let unread = |why: &str| Ok(Some((HeadState::WaitingForChecks, format!("cannot read the commit's checks: {why}"))));
    match (repository(pass), &pass.observed.answers.checks) {
        (None, _) => unread(NO_TOKEN),
        (_, Some(Ok(checks))) => Ok(connection::obstacle(connection, checks)),
        (_, Some(Err(Unavailable::Missing(why) | Unavailable::Away(why) | Unavailable::RateLimited(why)))) => {
            unread(why)
        }
        (Some(repository), None) => {
            let basis = pass.annotation(annotation::NOTIFIED_AT).to_owned();
            ask(Question::Checks { repository, commit: head.into(), basis })
        }
    }
}

fn repository(pass: &Pass<'_>) -> Option<Repository> {
    Repository::of(pass.app, &pass.observed.secrets)
}

fn stored<'a>(pass: &Pass<'a>) -> Option<&'a ConnectionStatus> {
    pass.app.status.as_ref()?.connection.as_ref()
}

fn tell(pass: &mut Pass<'_>, head: Option<&str>, state: HeadState, message: Option<String>) {
    let same = stored(pass).filter(|before| before.state == state && before.head.as_deref() == head);
    let since = same.and_then(|before| before.since.clone()).or(Some(Time(pass.now)));
    if let Some(status) = &mut pass.status.connection {
        let (head, trouble) = (head.map(str::to_owned), status.trouble.take());
        *status = ConnectionStatus { head, state, message, since, unchanged_from: None, trouble };
    }
}
