//! A request that a controller's plan wants made. `bko_runtime::writer` makes it.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube_core::{ApiResource, Resource};
use serde::Serialize;
use serde_json::{Value, json};

use crate::json::to_value;
use crate::object::Live;

/// One request. Every object has `apiVersion`, `kind`, name and namespace, which the constructors take from its type.
#[derive(Clone, Debug, PartialEq)]
pub enum Write {
    /// POST.
    Create(Value),
    /// PUT, with the resource version that was observed.
    Update(Value),
    /// PUT of the subresource `status`, with the resource version that was observed.
    Status(Value),
    /// DELETE in the background, on condition of `metadata.uid` and, if it is there, `metadata.resourceVersion`.
    /// A 404 is a success.
    Delete(Value),
    /// POST of an Event. Its failure is ignored.
    Event(Value),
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

    /// Deletes that version.
    pub fn delete<K: Resource<DynamicType = ()>>(object: &K) -> Self {
        Self::delete_of(&ApiResource::erase::<K>(&()), object.meta())
    }

    /// The same for an object of which only the metadata was read.
    pub fn delete_of(kind: &ApiResource, metadata: &ObjectMeta) -> Self {
        let ObjectMeta { name, namespace, uid, resource_version, .. } = metadata;
        let metadata = json!({"name": name, "namespace": namespace, "uid": uid, "resourceVersion": resource_version});
        Self::Delete(json!({"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata}))
    }

    /// Lets a deletion take its object whatever has been written to it since. A later one of its name stays.
    #[must_use]
    pub fn in_any_version(mut self) -> Self {
        if let Self::Delete(object) = &mut self {
            object["metadata"]["resourceVersion"] = Value::Null;
        }
        self
    }

    /// What is sent.
    pub fn object(&self) -> &Value {
        let (Self::Create(it) | Self::Update(it) | Self::Status(it) | Self::Delete(it) | Self::Event(it)) = self;
        it
    }

    /// One word, for logs and metrics.
    pub fn verb(&self) -> &'static str {
        match self {
            Self::Create(_) | Self::Event(_) => "create",
            Self::Update(_) => "update",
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
    pub fn failure(&self, why: impl std::fmt::Display) -> String {
        let verb = if matches!(self, Self::Status(_)) { "update the status of" } else { self.verb() };
        format!("cannot {verb} {} \"{}\": {why}", self.kind(), self.name())
    }
}
