//! The objects in a project that let clients in from outside: those of sites, paths and public ports.

use bko_base::object::Live;
use bko_workload::live::{self, LiveExt as _};
use serde_json::Value;

use super::context::{Pass, Step};
use super::route::Route;
use super::{public_ports, workloads};
use crate::api::label;

/// Writes them, and returns all that `workloads::prune` is to leave alone. That would wait for the end of a rollout,
/// whereas a site or a port that was closed is deleted here at once.
pub(super) fn keep(pass: &mut Pass<'_>, route: &Route) -> Step<Vec<Value>> {
    let mut objects = route.project_objects(pass);
    objects.extend(public_ports::objects(pass)?);
    workloads::keep(pass, &objects);
    if workloads::is_outdated(pass) {
        return Ok(objects);
    }
    for object in &pass.observed.objects {
        let found = Live(object);
        let is_own = found.label(label::ENTRANCE).is_some() && found.owner_uid() == pass.app.metadata.uid.as_deref();
        if is_own && !found.is_terminating() && !objects.iter().any(|wanted| live::is_same(object, wanted)) {
            pass.write(workloads::deletion(object));
            objects.push(Value::clone(object));
        }
    }
    Ok(objects)
}
