//! Decodes the objects in a cluster's archive, which stay JSON so that no field of another release is lost.
//!
//! In: live or archived objects. Out: typed values, or an error that names the object. IO: none.

use anyhow::{Context as _, Result};
use bko_apps_core::api::{API_VERSION, App};
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::dump::{SEED, SEED_SECRET};
use bko_backup_cluster::Saved;
use bko_base::json;
use bko_base::object::Live;
use k8s_openapi::api::core::v1::Secret;
use kube::Resource;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Whether an object is of the kind `K`.
pub(super) fn is<K: Resource<DynamicType = ()>>(object: &Value) -> bool {
    Live(object).kind() == Some(&*K::kind(&()))
}

/// The API path of an App or of an object with data. A pass over one of these acts on all else of a project.
pub(super) fn held_path(object: &Value) -> Option<String> {
    let live = Live(object);
    let data = DataKind::ALL.into_iter().find(|kind| live.kind() == Some(kind.name()));
    let plural = if is::<App>(object) { "apps" } else { data?.row().plural };
    Some(format!("/apis/{API_VERSION}/namespaces/{}/{plural}/{}", live.namespace()?, live.name()?))
}

/// Decodes a whole object.
pub(super) fn decode<T: DeserializeOwned>(object: &Value) -> Result<T> {
    json::from_value(object).with_context(|| not_understood(object))
}

/// Decodes an object's `metadata`, `spec` or `status`. A missing section has its default.
pub(super) fn section<T: DeserializeOwned + Default>(object: &Value, name: &str) -> Result<T> {
    let section: Option<T> = json::from_value(&object[name]).with_context(|| not_understood(object))?;
    Ok(section.unwrap_or_default())
}

fn not_understood(object: &Value) -> String {
    let object = Live(object);
    format!("cannot parse the {} {}", object.kind().unwrap_or_default(), object.name().unwrap_or_default())
}

/// The archived objects that belong to one project.
pub(super) fn of_project<'a>(archived: &'a [Saved], project: &'a str) -> impl Iterator<Item = &'a Value> {
    archived.iter().filter(move |saved| saved.project.as_deref() == Some(project)).map(|saved| &saved.object)
}

/// The seed among a project's objects, from which the key and the folders of its backups are derived.
pub(super) fn seed<'a>(mut objects: impl Iterator<Item = &'a Value>) -> Option<Vec<u8>> {
    let secret = objects.find(|object| is::<Secret>(object) && Live(object).name() == Some(SEED_SECRET))?;
    // A decoder's error could quote the Secret. Callers report data without a seed as lacking its backups.
    Some(decode::<Secret>(secret).ok()?.data?.remove(SEED)?.0)
}
