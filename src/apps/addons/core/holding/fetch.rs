//! Answers the annotation `shpyrd.io/fetch` with a pod of the project that can read one backup.

use bko_apps_core::api::{FETCH, annotation};
use bko_base::printable;

use super::pass::{NO_PLACE, Pass};
use super::pod::Purpose;
use super::run::{self, Outcome, Task};
use crate::dump;
use crate::pass::hash;
use crate::restic::job::{NO_BACKUP, Order};

const FAILED: &str = "Failed";
const LONGEST_TOKEN: usize = 32;

pub(super) fn keep(pass: &mut Pass<'_>) {
    let Some(request) = pass.holding.annotation(annotation::FETCH) else { return pass.forget(FETCH) };
    let (token, backup) = request.split_once('@').map_or((request, None), |(token, name)| (token, Some(name)));
    let start = format!("{}: ", printable::line(token, 2 * LONGEST_TOKEN));
    // Another try needs another token.
    if pass.told(FETCH).is_some_and(|told| told.reason == FAILED && told.message.starts_with(&start)) {
        return;
    }
    let (reason, how) = match open(pass, token, backup) {
        Outcome::Running { is_client_running: true, .. } => ("Open", "its pod can read the backup".into()),
        Outcome::Running { how, .. } => ("Starting", how),
        Outcome::Failed(why) => (FAILED, why),
        Outcome::Good(_) => (FAILED, "its pod has ended".into()),
    };
    pass.tell(FETCH, reason == "Open", reason, &format!("{start}{how}"));
}

fn open<'a>(pass: &mut Pass<'a>, token: &'a str, backup: Option<&str>) -> Outcome {
    let is_plain = token.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if !is_plain || !(1..=LONGEST_TOKEN).contains(&token.len()) || token.starts_with('-') || token.ends_with('-') {
        return Outcome::Failed(format!("want a token of at most {LONGEST_TOKEN} letters, digits and inner hyphens"));
    } else if let Some(name) = backup.filter(|name| dump::begun(name).is_none()) {
        return Outcome::Failed(format!("want a backup such as \"20260301-020000\", found {name:?}"));
    } else if !pass.has_place() {
        return Outcome::Failed(NO_PLACE.into());
    } else if pass.seed().is_none() {
        return Outcome::Failed(format!("{NO_BACKUP} of any data of this project"));
    }
    let (source, attempt) = (pass.holding.name(), hash(&format!("{token} {backup:?}")));
    let order = Order { name: backup.map(Into::into), ..Order::default() };
    run::advance(pass, Task { purpose: Purpose::Fetch(token), attempt, source, order })
}
