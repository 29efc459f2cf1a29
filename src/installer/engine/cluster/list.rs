//! Reads many live objects in few requests, by listing those with our label. Without permission to
//! list, objects are read one by one.

use std::collections::BTreeMap;

use bko_base::names::INSTALLER_MANAGER;
use bko_base::object::{Object, ObjectId};
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicObject, ListMeta, Request, Resource as _};
use serde::Deserialize;
use serde_json::Value;

use super::{Cluster, RequestError, record};

/// Fewer objects of a kind and namespace are not worth a list.
const FEW: usize = 4;

/// Objects in one answer, so that answers stay small.
const PAGE: u32 = 200;

/// Objects of one kind in one namespace, by name.
pub(super) type Group<'a> = BTreeMap<&'a str, &'a Object>;

#[derive(Deserialize)]
struct Page {
    metadata: ListMeta,
    items: Vec<Value>,
}

/// Groups objects by kind and namespace, and keeps the groups that are worth a list.
pub(super) fn groups<'a>(objects: impl IntoIterator<Item = &'a Object>) -> impl Iterator<Item = Group<'a>> {
    let mut groups: BTreeMap<_, Group<'a>> = BTreeMap::new();
    for object in objects {
        let ObjectId { group, version, kind, namespace, name } = &object.id;
        groups.entry((group, version, kind, namespace)).or_default().insert(name, object);
    }
    groups.into_values().filter(|group| group.len() >= FEW)
}

/// Selects all our objects except the record's parts, which are large.
pub(super) fn selector() -> String {
    format!("app.kubernetes.io/managed-by={INSTALLER_MANAGER},!{},!{}", record::PART, record::LABEL)
}

impl Cluster {
    /// Calls `see` with each object of this kind and namespace: either those with our label, or
    /// all.
    pub(crate) async fn each(
        &self,
        kind: &ObjectId,
        resource: &ApiResource,
        labelled: bool,
        mut see: impl FnMut(Value),
    ) -> Result<(), RequestError> {
        let request = format!("list {}", resource.plural);
        let mut params = ListParams::default().limit(PAGE);
        if labelled {
            params = params.labels(&selector());
        }
        loop {
            let collection = Request::new(DynamicObject::url_path(resource, kind.namespace.as_deref()));
            let page: Page = self.send_raw(&request, kind, collection.list(&params)).await?;
            for mut item in page.items {
                // Items of a list carry neither `apiVersion` nor `kind`.
                item["apiVersion"] = resource.api_version.as_str().into();
                item["kind"] = resource.kind.as_str().into();
                see(item);
            }
            match page.metadata.continue_.filter(|token| !token.is_empty()) {
                Some(token) => params = params.continue_token(&token),
                None => return Ok(()),
            }
        }
    }
}
