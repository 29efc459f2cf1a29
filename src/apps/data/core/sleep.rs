//! Stops the server of an idle preview, and keeps its disk. See [`bko_apps_core::preview::sleep`].
//!
//! In: the preview's App, and the live StatefulSet or Cluster. Out: a write, and the add-on's state. IO: none.
//!
//! Waking needs no code: an ordinary pass restores the fields that are changed here, also in an earlier release.

use bko_apps_core::api::{AddonStatus, annotation};
use bko_apps_core::preview::sleep::{SLEEPING, is_idle, is_sleeping};
use bko_base::write::Write;
use bko_workload::live;
use bko_workload::operators::cloudnative_pg;
use serde_json::Value;

use crate::pass::{Pass, Phase, State};

/// The annotation that, with the value `on`, makes CloudNativePG stop a Cluster's pods and keep its disks.
pub(crate) const HIBERNATION: &str = "cnpg.io/hibernation";

/// Lets the server sleep if its preview is idle, and returns the add-on's state in that case.
pub(crate) fn keep(pass: &mut Pass<'_>, status: &AddonStatus) -> Option<State> {
    if !pass.project.is_preview || pass.is_deleted() || !pass.project.app.as_ref().is_some_and(is_idle) {
        return None;
    }
    let (live, mut stopped) = stopped_server(pass)?;
    if is_sleeping(status) && stopped != *live {
        // Without its hash, the object is updated by the next ordinary pass.
        live::annotate(&mut stopped, annotation::HASH, Some(String::new()));
        pass.write(Write::Update(stopped));
    }
    let message =
        "the add-on is asleep with its preview and keeps its data; a request, a release or a command wakes it";
    Some(State::new(Phase::Ready, SLEEPING, message))
}

/// The live object that runs the server, and the same object without pods.
fn stopped_server<'a>(pass: &Pass<'a>) -> Option<(&'a Value, Value)> {
    if let Some(set) = pass.own("StatefulSet", &pass.kind.server(pass.name)).ok()? {
        let mut stopped = set.clone();
        *stopped.pointer_mut("/spec/replicas")? = 0.into();
        return Some((set, stopped));
    }
    let cluster = pass.own(cloudnative_pg::KIND, pass.name).ok()??;
    let mut stopped = cluster.clone();
    live::annotate(&mut stopped, HIBERNATION, Some("on".into()));
    Some((cluster, stopped))
}
