//! Finds objects of own components that exist twice, or that come before what they need. Pure.

use std::collections::HashMap;

use bko_base::fault::Fault;
use bko_base::names::INSTALLER_MANAGER;
use bko_base::object::{Object, ObjectId};

use crate::manifest::export::Recipe;
use crate::manifest::{Rendered, kinds};
use crate::plan::STORED_PROFILE_MAP;

/// A fault at the file and line of an object.
pub(super) fn fault(object: &Object, message: &str) -> Fault {
    Fault::of(object.source.as_str(), format!("{}: {message}", object.id))
}

/// The faults of the `own` objects. `rendered` has only the built-in ones.
pub(super) fn find(rendered: &Rendered, own: &[Object]) -> Vec<Fault> {
    let mut faults = Vec::new();
    let reserved = reserved(rendered);
    let mut seen: HashMap<_, _> = rendered.objects.iter().map(|object| (object.id.to_ref(), object)).collect();
    for object in own {
        if reserved.contains(&object.id) {
            faults.push(fault(object, "the installer creates this object itself: remove or rename it"));
        }
        if let Some(first) = seen.insert(object.id.to_ref(), object) {
            let (component, source) = (&first.component, &first.source);
            faults.push(fault(object, &format!("is in {source} of component \"{component}\" already")));
        }
    }
    let all = || rendered.objects.iter().chain(own);
    let definitions: HashMap<_, _> = all().filter_map(|it| Some((kinds::defines(&it.body)?.0, it))).collect();
    let is_namespace = |object: &&Object| object.id.group.is_empty() && object.id.kind == "Namespace";
    let namespaces: HashMap<_, _> = all().filter(is_namespace).map(|it| (it.id.name.as_str(), it)).collect();
    for object in own {
        let definition = definitions.get(&(object.id.group.clone(), object.id.kind.clone()));
        let namespace = object.id.namespace.as_deref().and_then(|name| namespaces.get(name));
        for needed in definition.into_iter().chain(namespace).filter(|needed| needed.runlevel > object.runlevel) {
            let (id, level) = (&needed.id, needed.runlevel);
            faults.push(fault(object, &format!("needs {id}: move its component to {level} or later")));
        }
    }
    faults
}

/// What the installer writes beside the rendered objects.
fn reserved(rendered: &Rendered) -> Vec<ObjectId> {
    let home = Some(rendered.operator_namespace.as_str());
    let maps = [INSTALLER_MANAGER, STORED_PROFILE_MAP, Recipe::CONFIG_MAP];
    let mut reserved: Vec<ObjectId> = maps.map(|name| ObjectId::core("ConfigMap", home, name)).into();
    let declared = rendered.declarations();
    reserved.extend(declared.places().map(|(namespace, name)| ObjectId::core("Secret", Some(&namespace), &name)));
    reserved
}
