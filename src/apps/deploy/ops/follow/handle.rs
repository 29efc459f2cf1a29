//! A request as text, so that any process can follow it, and none has to remember it. Pure.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bko_apps_core::api::annotation::{BOUND_AT, DEPLOYED_AT, REBUILD_AT, RESIZED_AT, RESTARTED_AT, ROLLBACK_TO};
use bko_apps_core::api::{App, AppStatus};
use bko_apps_core::settings_file::opening::Guards;
use bko_base::json::to_value;
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::awaited::HANDLE;
use super::{Goal, Request};
use crate::ops::context::{Context, Outcome, Reason, because};

/// A handle is its caller's word, so it can name no other annotation.
const STAMPS: [&str; 6] = [BOUND_AT, DEPLOYED_AT, REBUILD_AT, RESIZED_AT, RESTARTED_AT, ROLLBACK_TO];

/// The status when a request was written.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct Before {
    #[serde(rename = "b")]
    pub(super) latest_build: Option<u32>,
    #[serde(rename = "r")]
    pub(super) latest_release: Option<u32>,
    #[serde(rename = "l")]
    pub(super) live_release: Option<u32>,
    /// A hash of the pinned image.
    #[serde(rename = "i")]
    pub(super) image: String,
    /// Whether the app ran without a route.
    #[serde(rename = "u", default)]
    pub(super) was_unrouted: bool,
    /// The protections of the App once the request is applied. A file in the source may change them later.
    #[serde(rename = "g", default)]
    pub(super) guards: Guards,
}

impl Before {
    pub(crate) fn of(status: &AppStatus) -> Self {
        let AppStatus { latest_build, latest_release, live_release, .. } = *status;
        let image = hex::encode(&Sha256::digest(to_value(&status.image).to_string())[..8]);
        let was_unrouted = status.url.as_ref().is_some_and(|url| url.ends_with(".svc"));
        Self { latest_build, latest_release, live_release, image, was_unrouted, guards: Guards::default() }
    }

    pub(crate) fn of_app(app: &App) -> Self {
        Self { guards: Guards::of(app), ..Self::of(&app.status.clone().unwrap_or_default()) }
    }
}

impl Request {
    /// All that [`Self::resume`] needs, in characters that a path may have. It holds nothing secret.
    pub fn handle(&self) -> String {
        write(&self.token, &self.goal, &self.before)
    }

    /// The request of a handle. Following it reports its progress from where it is, and its logs from their start.
    pub fn resume(ctx: &Context, handle: &str) -> Outcome<Self> {
        let none = || {
            because(Reason::NotFound, "the request does not exist")
                .hint("pass the `handle` from the response to a change")
        };
        let (token, goal, before) = read(handle).ok_or_else(none)?;
        Ok(Self::new(ctx.clone(), goal, token, before))
    }

    /// Keeps the handle in an App that has the request's edit, so that `app wait` needs no argument.
    pub(crate) fn keep_handle(app: &mut App, token: &str, goal: &Goal) {
        let handle = write(token, goal, &Before::of_app(app));
        app.annotations_mut().insert(HANDLE.into(), handle);
    }
}

/// The token of the request, if this is a handle.
pub(super) fn token(handle: &str) -> Option<String> {
    read(handle).map(|(token, ..)| token)
}

pub(super) fn write(token: &str, goal: &Goal, before: &Before) -> String {
    let stamp = goal.stamp.clone().map(|(key, value)| (key.to_owned(), value));
    let parts = Parts(token.into(), stamp, goal.counts.clone(), before.clone(), goal.is_without_effect);
    URL_SAFE_NO_PAD.encode(to_value(&parts).to_string())
}

/// The JSON array in a handle: the request's token, the annotation and the instance counts that it sets, the status
/// before it, and whether it has no effect.
#[derive(Deserialize, Serialize)]
struct Parts(
    String,
    Option<(String, String)>,
    BTreeMap<String, i32>,
    Before,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")] bool,
);

fn read(handle: &str) -> Option<(String, Goal, Before)> {
    let Parts(token, stamp, counts, before, is_without_effect) =
        bko_base::json::from_slice(&URL_SAFE_NO_PAD.decode(handle).ok()?).ok()?;
    let stamp = match stamp {
        Some((key, value)) => Some((STAMPS.into_iter().find(|known| *known == key)?, value)),
        None => None,
    };
    Some((token, Goal { stamp, counts, is_without_effect }, before))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handle_gives_its_request_back_and_no_other_annotation() {
        let before = Before::of(&AppStatus { latest_build: Some(2), live_release: Some(3), ..AppStatus::default() });
        let goal = Goal { counts: [("web".into(), 2)].into(), ..Goal::stamped(ROLLBACK_TO, "3@id".into()) };
        let (token, found, was) = read(&write("id", &goal, &before)).unwrap();
        assert_eq!((&*token, found.stamp, found.counts, &was), ("id", goal.stamp, goal.counts, &before));
        assert!(read(&write("id", &Goal::stamped("example.com/private", "guess".into()), &before)).is_none());
        assert!(read("id").is_none());
    }
}
