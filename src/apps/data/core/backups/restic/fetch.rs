//! Opens a backup of a volume or a bucket in a pod of the project, so that a user can fetch single files from it.
//!
//! In: the annotation `shpyrd.io/fetch`, which is `TOKEN` or `TOKEN@BACKUP`. Out: Jobs while the annotation exists, and
//! the condition `Fetch`. Its message begins with `TOKEN: `, by which clients recognise their answer. IO: none.

use bko_apps_core::api::{FETCH, annotation};
use bko_base::printable;
use bko_workload::fields::MetadataExt as _;

use super::pass::ResticPass;
use super::pod::Purpose;
use super::run::{self, Task};
use crate::dump;
use crate::job_failure::Failure;
use crate::jobs::{Outcome, Progress};
use crate::pass::hash;
use crate::restic::job::{NO_BACKUP, Order, Report};

const FAILED: &str = "Failed";
const MAX_TOKEN: usize = 32;

/// Answers the annotation `shpyrd.io/fetch` in the condition `Fetch`, or removes that condition if nothing is asked.
pub(super) fn keep(pass: &mut ResticPass<'_>) {
    let Some(request) = pass.source.metadata.annotation(annotation::FETCH) else { return pass.remove_condition(FETCH) };
    let (token, backup) = request.split_once('@').map_or((request, None), |(token, name)| (token, Some(name)));
    let prefix = format!("{}: ", printable::line(token, 2 * MAX_TOKEN));
    // The token is the client's ID for its request. A failed request is final, so a retry needs a new token.
    if pass
        .old_condition(FETCH)
        .is_some_and(|reported| reported.reason == FAILED && reported.message.starts_with(&prefix))
    {
        return;
    }
    let (reason, message) = match open(pass, token, backup) {
        Ok(Outcome::Running(Progress::Step(step))) if step.is_last => ("Open", "the pod can read the backup".into()),
        Ok(Outcome::Running(progress)) => ("Starting", progress.to_string()),
        Ok(Outcome::Succeeded(_)) => (FAILED, "the pod that reads the backup has exited".into()),
        Err(failure) => (FAILED, failure.to_string()),
    };
    pass.set_condition(FETCH, reason == "Open", reason, &format!("{prefix}{message}"));
}

/// Validates a request, and advances its Jobs. Without a `backup`, they open the newest.
fn open<'a>(pass: &mut ResticPass<'a>, token: &'a str, backup: Option<&str>) -> Result<Outcome<Report>, Failure> {
    let is_plain = token.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if !is_plain || !(1..=MAX_TOKEN).contains(&token.len()) || token.starts_with('-') || token.ends_with('-') {
        return Err(Failure::other(format!(
            "expected a token of at most {MAX_TOKEN} letters, digits and inner hyphens"
        )));
    } else if let Some(name) = backup.filter(|name| dump::begun(name).is_none()) {
        return Err(Failure::other(format!("expected a backup such as \"20260301-020000\", found {name:?}")));
    } else if !pass.has_location() {
        return Err(Failure::no_location());
    } else if !pass.has_seed() {
        return Err(Failure::other(format!("{NO_BACKUP} of any data of this project")));
    }
    let (source, attempt) = (pass.source.name(), hash(&format!("{token} {backup:?}")));
    let order = Order { name: backup.map(Into::into), ..Order::default() };
    run::advance(pass, Task { purpose: Purpose::Fetch(token), attempt, source, order })
}
