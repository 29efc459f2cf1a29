//! The objects of a profile's own components. Pure.
//!
//! They are taken as they are, apart from a default namespace, three labels and the registry of their images. The
//! checks for our own manifests do not apply to them.

mod backup_access;
mod conflicts;
mod images;

use std::collections::HashMap;
use std::sync::Arc;

use bko_base::fault::Fault;
use bko_base::names::{COMPONENT_LABEL, INSTALLER_MANAGER};
use bko_base::object::{Live, Object, ObjectId};
use serde_json::Value;

use super::template::Renderer;
use super::{Rendered, kinds};
use crate::bundle::policy::Policy;
use crate::plan::orphan::KEEP;
use crate::plan::{drop_placeholders, is_secret};
use crate::profile::own::{COMPONENTS, OwnComponent, not_found};
use crate::profile::pack::{Content, File, Manifest, Pack, documents};
use crate::profile::{Profile, Values};
pub(super) use images::Mover;
pub use images::OwnImages;

/// The label of every object of an own component. Its value is the component's name.
pub const OWN_LABEL: &str = "bko-install/own-component";

/// Whether an object belongs to an own component.
pub fn is_own(object: &Object) -> bool {
    Live(&object.body).label(OWN_LABEL).is_some()
}

/// Whether an object is a Secret of an own component.
pub fn is_own_secret(object: &Object) -> bool {
    is_own(object) && is_secret(&object.body)
}

/// Adds the objects of own components after ours of the same level. `pack` is parsed already.
pub(super) fn add(
    rendered: &mut Rendered,
    components: &[OwnComponent],
    pack: Option<&Pack>,
    values: &Values,
    mover: &mut Mover<'_>,
    faults: &mut Vec<Fault>,
) {
    let mut read = Vec::new();
    for component in components {
        match pack.and_then(|pack| pack.files(&component.place.place, &component.declared.path)) {
            Some(files) => read.push((component, read_component(component, files, values, faults))),
            None => faults.push(component.fault(not_found(&component.declared.path))),
        }
    }
    let all = rendered.objects.iter().chain(read.iter().flat_map(|(_, objects)| objects));
    let scopes: HashMap<(String, String), bool> = all.filter_map(|object| kinds::defines(&object.body)).collect();
    let mut own = Vec::new();
    for (component, mut objects) in read {
        for object in &mut objects {
            faults.extend(set_namespace(object, component, &scopes).err().map(|why| conflicts::fault(object, &why)));
            mover.move_found(component, object);
            drop_placeholders(&mut object.body);
        }
        let roles = backup_access::roles(rendered, &objects);
        objects.extend(roles.into_iter().filter_map(|body| object_of(component, body, component.place.place.clone())));
        own.extend(objects);
        let declared = component.declared.clone();
        let (readiness, conflicts, recreate) = (declared.readiness, declared.conflicts, declared.recreate);
        rendered.policies.insert(declared.name, Policy { readiness, conflicts, recreate, ..Policy::default() });
    }
    faults.extend(conflicts::find(rendered, &own));
    own.sort_by_key(|object| kinds::find(&object.id.group, &object.id.kind).unwrap_or(kinds::custom(true)).order);
    rendered.objects.extend(own);
    rendered.objects.sort_by_key(|object| object.runlevel);
}

/// In a restore drill, removes the own components that were not asked for. They have production's credentials, and
/// nothing tells which of them act outside the cluster.
pub(super) fn leave_out_of_drill(rendered: &mut Rendered, values: &Values) {
    if values.get("drill") != Some(&Value::Bool(true)) {
        return;
    }
    let asked = values.get("drillComponents").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
    rendered.objects.retain(|object| !is_own(object) || asked.iter().any(|name| *name == object.component));
}

/// The names of a profile's own components.
pub fn own_components(profile: &Profile) -> Vec<String> {
    profile.additions.components.iter().map(|component| component.declared.name.clone()).collect()
}

fn read_component(component: &OwnComponent, files: &[File], values: &Values, faults: &mut Vec<Fault>) -> Vec<Object> {
    let (mut objects, mut has_templates) = (Vec::new(), false);
    for File { path, content } in files {
        let manifests = match content {
            Content::Manifests(manifests) => manifests.clone(),
            Content::Template(source) => {
                has_templates = true;
                render_template(component, path, source, values, faults)
            }
            Content::Plain(_) | Content::Patch(_) => continue,
        };
        let object = |Manifest { line, body }| object_of(component, body, format!("{path}:{line}"));
        objects.extend(manifests.into_iter().filter_map(object));
    }
    // The faults of a file explain why its objects are absent.
    if faults.iter().any(|fault| files.iter().any(|file| file.path == fault.place)) {
        return objects;
    }
    // Installing an empty folder would delete the whole component.
    if objects.is_empty() && !has_templates {
        faults.push(component.fault(format!("\"{}\" contains no manifest", component.declared.path)));
    }
    for declared in &component.declared.readiness {
        let groups = objects.iter().filter(|it| it.id.kind == declared.kind).map(|it| it.id.group.as_str());
        let groups: Vec<&str> = groups.collect();
        // A template may leave a kind out, depending on its values.
        let is_switched_off = groups.is_empty() && has_templates;
        if !is_switched_off && !groups.contains(&declared.group.as_str()) {
            let (kind, group) = (&declared.kind, &declared.group);
            faults.push(component.fault(format!("readiness: it has no {kind} of group \"{group}\"")));
        }
    }
    objects
}

fn render_template(
    component: &OwnComponent,
    path: &str,
    source: &str,
    values: &Values,
    faults: &mut Vec<Fault>,
) -> Vec<Manifest> {
    let own_values = values.tree()[COMPONENTS][&component.declared.name].clone();
    let text = match Renderer::new(values).with_own_values(&own_values).yaml(path, source) {
        Ok(text) => text,
        Err(found) => {
            faults.extend(found);
            return Vec::new();
        }
    };
    let mut found = Vec::new();
    let mut manifests = documents::read(path, &text.text, &mut found);
    faults.extend(found.into_iter().map(|fault| Fault { line: fault.line.map(|line| text.line(line)), ..fault }));
    for manifest in &mut manifests {
        manifest.line = text.line(manifest.line);
        if is_secret(&manifest.body) {
            faults.push(Fault::at(path, manifest.line, documents::SECRET_IN_TEMPLATE));
        }
    }
    manifests
}

/// The object with our labels. It replaces a chart's `managed-by`, because only objects with ours are ever pruned.
fn object_of(component: &OwnComponent, mut body: Value, source: String) -> Option<Object> {
    let (id, name) = (ObjectId::of(&body).ok()?, component.declared.name.as_str());
    if Live(&body).annotation("helm.sh/resource-policy") == Some("keep") {
        body["metadata"]["annotations"][KEEP] = "true".into();
    }
    let mut labels = body["metadata"]["labels"].as_object().cloned().unwrap_or_default();
    let ours = [("app.kubernetes.io/managed-by", INSTALLER_MANAGER), (COMPONENT_LABEL, name), (OWN_LABEL, name)];
    labels.extend(ours.map(|(key, value)| (key.to_owned(), Value::from(value))));
    body["metadata"]["labels"] = labels.into();
    Some(Object { id, component: name.to_owned(), runlevel: component.declared.runlevel, body: Arc::new(body), source })
}

/// Gives a namespaced object the component's namespace. Like kubectl, ignores the namespace of a cluster-scoped one.
fn set_namespace(
    object: &mut Object,
    component: &OwnComponent,
    scopes: &HashMap<(String, String), bool>,
) -> Result<(), String> {
    let ObjectId { group, kind, .. } = &object.id;
    let is_namespaced = scopes
        .get(&(group.clone(), kind.clone()))
        .copied()
        .or_else(|| kinds::is_namespaced(group, kind))
        .or_else(|| component.declared.cluster_scoped.contains(kind).then_some(false));
    let namespace = match is_namespaced {
        Some(false) => None,
        _ => object.id.namespace.clone().or_else(|| component.declared.namespace.clone()),
    };
    if is_namespaced == Some(true) && namespace.is_none() {
        return Err(format!("has no namespace: give it one, or set `namespace` of component \"{}\"", object.component));
    }
    if let Some(Value::Object(metadata)) = Arc::make_mut(&mut object.body).get_mut("metadata") {
        match &namespace {
            Some(namespace) => metadata.insert("namespace".to_owned(), namespace.as_str().into()),
            None => metadata.shift_remove("namespace"),
        };
    }
    object.id.namespace = namespace;
    Ok(())
}
