//! References to the owner of an object. Kubernetes deletes an object when all its owners are gone.
//!
//! In: the owner's identity. Out: a reference. IO: none.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

/// A reference to an owner that is not marked as the object's controller.
pub fn reference(api_version: &str, kind: &str, name: &str, uid: &str) -> OwnerReference {
    OwnerReference {
        api_version: api_version.into(),
        kind: kind.into(),
        name: name.into(),
        uid: uid.into(),
        ..OwnerReference::default()
    }
}
