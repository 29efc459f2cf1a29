//! What live logs have beside the output of instances: the servers of add-ons, and a line for each crash. Shell.

use bko_apps_core::log_lines::addons::{self, PasswordMask};
use bko_apps_core::log_lines::exits::{self, Note};
use bko_base::dns;
use k8s_openapi::api::core::v1::{Event, Pod, Secret};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt as _;
use kube::api::ListParams;

use super::merged::Entry;
use crate::ops::context::{Context, Outcome, ask};
use crate::processes::ops::instances;

/// The instances of one process type or of all. If that process type has none, the servers of the add-on of that name.
pub(super) async fn list(ctx: &Context, only: Option<&str>) -> Outcome<Vec<(String, Pod)>> {
    let pods = instances::list(ctx, only).await?;
    match only.filter(|name| pods.is_empty() && dns::is_label(name)) {
        Some(name) => servers(ctx, name).await,
        None => Ok(pods),
    }
}

/// The servers of an add-on, with names such as `db.1`.
pub(super) async fn servers(ctx: &Context, name: &str) -> Outcome<Vec<(String, Pod)>> {
    let mut pods = Vec::new();
    for label in addons::LABELS {
        pods.extend(ctx.list::<Pod>(&format!("{label}={name}")).await?);
    }
    pods.sort_by_cached_key(|pod| pod.name_any());
    Ok(pods.into_iter().zip(1..).map(|(pod, at)| (format!("{name}.{at}"), pod)).collect())
}

/// Hides passwords in the lines of an add-on, and leaves those of instances as they are.
pub(super) struct Mask(Option<PasswordMask>);

impl Mask {
    pub(super) async fn of(ctx: &Context, pods: &[(String, Pod)]) -> Outcome<Self> {
        let servers = pods.iter().map(|(_, pod)| pod).filter(|pod| addons::name(pod).is_some());
        let servers = Vec::from_iter(servers);
        if servers.is_empty() {
            return Ok(Self(None));
        }
        let mut secrets = Vec::new();
        for name in Vec::from_iter(servers.into_iter().flat_map(addons::secrets)) {
            secrets.extend(ctx.get::<Secret>(&name).await?);
        }
        Ok(Self(Some(PasswordMask::new(&secrets))))
    }

    pub(super) fn apply(&self, entry: Entry) -> Entry {
        match &self.0 {
            Some(mask) => Entry { message: mask.apply(&entry.message), ..entry },
            None => entry,
        }
    }
}

/// The lines of a pod's crashes that come after a step and a time, the oldest first.
pub(super) async fn crashes(ctx: &Context, pod: &Pod, step: u64, since: Option<Timestamp>) -> Vec<Note> {
    let new = |events: &[Event]| {
        let notes = exits::notes(pod, events).into_iter();
        Vec::from_iter(notes.filter(|note| note.is_crash && note.step > step && Some(note.time) > since))
    };
    if new(&[]).is_empty() {
        return Vec::new();
    }
    // Without the Events, a line has the exit code and does not name a health check.
    let params = ListParams::default().fields(&format!("involvedObject.uid={}", pod.uid().unwrap_or_default()));
    let events = ask("list events", ctx.api::<Event>().list(&params)).await;
    new(&events.map(|list| list.items).unwrap_or_default())
}
