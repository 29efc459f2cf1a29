//! The Services by which the processes of a stack reach each other and their add-ons under plain names.
//!
//! They are headless, so a name leads to every port, and they lie in the project's namespace, so no other project
//! resolves the same name to them.

use std::collections::BTreeMap;

use bko_base::json;
use bko_base::object::Live;
use bko_workload::live::LiveExt as _;
use bko_workload::parts;
use k8s_openapi::api::core::v1::{Service, ServiceSpec};
use serde_json::Value;

use super::context::Pass;
use super::{bindings, prestart, upstreams};
use crate::api::{Binding, Release, label};
use crate::restore_point::original_name;
use crate::validate::order;

/// Adds the names of a stack to the objects of its processes.
pub(super) fn add(pass: &Pass<'_>, objects: &mut Vec<Value>) {
    let is_stack = |release: &Release| order::is_stack(&release.spec.processes);
    // The next release comes first, because its release command must reach an add-on that replaces a process.
    let releases = [prestart::release(pass), pass.release(pass.status.target_release)];
    for binding in releases.into_iter().flatten().filter(|release| is_stack(release)).flat_map(|one| &one.spec.bindings)
    {
        let Some(selector) = server_selector(pass, binding) else { continue };
        // A copy that a rollback has bound also answers to the name of the add-on that it replaces.
        for name in [binding.name.as_str(), original_name(&binding.name)] {
            if find(objects, name).is_none() && (name == binding.name || is_free(pass, name)) {
                objects.push(headless(pass, name, selector.clone()));
            }
        }
    }
    for (name, (release, process)) in prestart::processes(pass) {
        let selector = parts::string_map(&[(label::APP, pass.name), (label::PROCESS, name.as_str())]);
        for host in order::host_names(name, process).into_iter().filter(|_| is_stack(release)) {
            match find(objects, host) {
                None => objects.push(headless(pass, host, selector.clone())),
                // The name is that of the process's own Service, which has an address and so only the ports it lists.
                Some(at) if Live(&objects[at]).label(label::PROCESS) == Some(name.as_str()) => {
                    upstreams::add_ports(&mut objects[at], &release.spec, name);
                }
                Some(_) => {}
            }
        }
    }
}

/// Whether no process and no bound add-on has this name.
fn is_free(pass: &Pass<'_>, name: &str) -> bool {
    prestart::processes(pass).into_iter().all(|(own, (release, process))| {
        !order::host_names(own, process).contains(name) && release.spec.bindings.iter().all(|one| one.name != name)
    })
}

fn find(objects: &[Value], name: &str) -> Option<usize> {
    objects.iter().position(|object| Live(object).is("Service") && Live(object).name() == Some(name))
}

/// The labels of the pod that serves an add-on, if that runs in the project under a name that a Service can have.
fn server_selector(pass: &Pass<'_>, binding: &Binding) -> Option<BTreeMap<String, String>> {
    let is_valid = binding.name.starts_with(|first: char| first.is_ascii_lowercase());
    let kind = binding.addon_kind().filter(|kind| kind.has_server() && is_valid)?;
    let server = (kind.label(), binding.name.as_str());
    match bindings::addon(pass, binding).and_then(|addon| addon.object["status"]["provider"].as_str()) {
        Some("external") => None,
        Some("cnpg") => Some(parts::string_map(&[server, ("cnpg.io/instanceRole", "primary")])),
        _ => Some(parts::string_map(&[server])),
    }
}

fn headless(pass: &Pass<'_>, name: &str, selector: BTreeMap<String, String>) -> Value {
    let spec = ServiceSpec {
        cluster_ip: Some("None".into()),
        selector: Some(selector),
        // As in Docker, the name resolves while its process starts. Servers of a cluster need that to become ready.
        publish_not_ready_addresses: Some(true),
        ..ServiceSpec::default()
    };
    json::to_value(&Service { metadata: pass.metadata(name.to_owned()), spec: Some(spec), status: None })
}
