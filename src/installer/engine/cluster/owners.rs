//! Follows owner references upwards, as the garbage collector follows them downwards. IO: reads each owner once.

use std::collections::BTreeSet;

use bko_base::json;
use bko_base::object::ObjectId;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::core::{DynamicObject, ObjectMeta};

use super::{Cluster, RequestError};

impl Cluster {
    /// Whether the object with this UID owns one of `objects`, directly or through other objects. An owner that this
    /// account may not read could belong to it, and so counts too.
    pub(super) async fn owns_any(&self, uid: &str, mut objects: Vec<ObjectMeta>) -> Result<bool, RequestError> {
        let mut seen = BTreeSet::new();
        while let Some(object) = objects.pop() {
            for owner in object.owner_references.iter().flatten() {
                if owner.uid == uid {
                    return Ok(true);
                }
                if seen.insert(owner.uid.clone()) {
                    match self.read_owner(owner, object.namespace.as_deref()).await {
                        Err(RequestError::Forbidden { .. }) => return Ok(true),
                        found => objects.extend(found?),
                    }
                }
            }
        }
        Ok(false)
    }

    /// An owner is in the namespace of its dependent, or has none.
    async fn read_owner(
        &self,
        owner: &OwnerReference,
        namespace: Option<&str>,
    ) -> Result<Option<ObjectMeta>, RequestError> {
        let (group, version) = owner.api_version.split_once('/').unwrap_or(("", &owner.api_version));
        for namespace in namespace.map(Some).into_iter().chain([None]) {
            let id = ObjectId::new(group, version, &owner.kind, namespace, &owner.name);
            if let Some(live) = self.get_if_served(&id).await? {
                let metadata = json::from_value::<DynamicObject>(&live).ok().map(|object| object.metadata);
                return Ok(metadata.filter(|metadata| metadata.uid.as_ref() == Some(&owner.uid)));
            }
        }
        Ok(None)
    }
}
