//! A request that a controller's plan wants made. `bko_runtime::writer` makes it.

use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube_core::{ApiResource, Resource};
use serde::Serialize;
use serde_json::{Value, json};

use crate::json::{merge, to_value};
use crate::object::Live;

/// One change of an object. Every object has `apiVersion`, `kind`, name and namespace, which the constructors take from its type.
#[derive(Clone, Debug, PartialEq)]
pub enum Write {
    /// POST.
    Create(Value),
    /// POST as a dry run, which only asks whether the object is valid.
    Validate(Value),
    /// PUT, with the resource version that was observed.
    Update(Value),
    /// An update whose refusal does not end the pass.
    Attempt(Value),
    /// Merge PATCH of these fields, on condition of the resource version that was observed.
    Patch(Value),
    /// GET and PUT, on condition of the resource version that was observed. It changes the lists of somebody else's
    /// object, which a patch would replace whole, and keeps the fields that our types do not know.
    Edit(Value, Editor),
    /// PUT of a CronJob, after its status has recorded that no start is due before this time.
    Reschedule(Value, Timestamp),
    /// PUT of the subresource `status`, with the resource version that was observed.
    Status(Value),
    /// DELETE in the background, on condition of `metadata.uid` and, if it is there, `metadata.resourceVersion`.
    /// A 404 is a success.
    Delete(Value),
    /// POST of an Event. Its failure is ignored.
    Event(Value),
}

/// The change of a [`Write::Edit`]. It equals only its own clones.
#[derive(Clone)]
pub struct Editor(pub Arc<dyn Fn(&mut Value) + Send + Sync>);

impl fmt::Debug for Editor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Editor")
    }
}

impl PartialEq for Editor {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Write {
    /// Makes an object.
    pub fn create(object: &(impl Resource + Serialize)) -> Self {
        Self::Create(to_value(object))
    }

    /// Replaces the version that the object names.
    pub fn update(object: &(impl Resource + Serialize)) -> Self {
        Self::Update(to_value(object))
    }

    /// Replaces the status of that version.
    pub fn status(object: &(impl Resource + Serialize)) -> Self {
        Self::Status(to_value(object))
    }

    /// Merges `fields` into that version. A null is left out, so this removes no field.
    pub fn patch<K: Resource<DynamicType = ()>>(object: &K, fields: Value) -> Self {
        let mut patch = reference(&ApiResource::erase::<K>(&()), object.meta());
        merge(&mut patch, fields);
        Self::Patch(patch)
    }

    /// Lets `edit` change that version as JSON.
    pub fn edit<K: Resource<DynamicType = ()>>(object: &K, edit: impl Fn(&mut Value) + Send + Sync + 'static) -> Self {
        Self::Edit(reference(&ApiResource::erase::<K>(&()), object.meta()), Editor(Arc::new(edit)))
    }

    /// Deletes that version.
    pub fn delete<K: Resource<DynamicType = ()>>(object: &K) -> Self {
        Self::delete_of(&ApiResource::erase::<K>(&()), object.meta())
    }

    /// Deletes that version of an object of which only the metadata was read.
    pub fn delete_of(kind: &ApiResource, metadata: &ObjectMeta) -> Self {
        Self::Delete(reference(kind, metadata))
    }

    /// Lets a deletion take its object whatever has been written to it since. A later one of its name stays.
    #[must_use]
    pub fn in_any_version(mut self) -> Self {
        if let Self::Delete(object) = &mut self {
            object["metadata"]["resourceVersion"] = Value::Null;
        }
        self
    }

    /// The object, or the part of it that the write needs.
    pub fn object(&self) -> &Value {
        match self {
            Self::Create(object) | Self::Validate(object) | Self::Event(object) | Self::Delete(object) => object,
            Self::Update(object) | Self::Attempt(object) | Self::Status(object) | Self::Patch(object) => object,
            Self::Edit(object, _) | Self::Reschedule(object, _) => object,
        }
    }

    /// One word, for logs and metrics.
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Create(_) | Self::Validate(_) | Self::Event(_) => "create",
            Self::Update(_) | Self::Attempt(_) | Self::Edit(..) => "update",
            Self::Patch(_) => "patch",
            Self::Reschedule(..) => "reschedule",
            Self::Status(_) => "status",
            Self::Delete(_) => "delete",
        }
    }

    /// The object's kind.
    pub fn kind(&self) -> &str {
        Live(self.object()).kind().unwrap_or_default()
    }

    /// Its name, or what the API server begins its name with.
    pub fn name(&self) -> &str {
        let metadata = &self.object()["metadata"];
        metadata["name"].as_str().or(metadata["generateName"].as_str()).unwrap_or_default()
    }

    /// Its namespace.
    pub fn namespace(&self) -> &str {
        Live(self.object()).namespace().unwrap_or_default()
    }

    /// The message of its failure, such as `cannot create Job "a": WHY`.
    pub fn failure(&self, why: impl fmt::Display) -> String {
        let verb = if matches!(self, Self::Status(_)) { "update the status of" } else { self.verb() };
        format!("cannot {verb} {} \"{}\": {why}", self.kind(), self.name())
    }
}

/// An object that has only its kind and what identifies its version.
fn reference(kind: &ApiResource, metadata: &ObjectMeta) -> Value {
    let ObjectMeta { name, namespace, uid, resource_version, .. } = metadata;
    let metadata = json!({"name": name, "namespace": namespace, "uid": uid, "resourceVersion": resource_version});
    json!({"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata})
}
