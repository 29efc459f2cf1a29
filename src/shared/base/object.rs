//! The identity and metadata of a Kubernetes object.
//!
//! In: an object as JSON. Out: [`ObjectId`], [`ObjectRef`], [`Live`]. No IO.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// What identifies an object in a cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ObjectId {
    /// API group; empty for the core group.
    pub group: String,
    /// API version, for example `v1`.
    pub version: String,
    /// Kind, for example `Deployment`.
    pub kind: String,
    /// Namespace; `None` for what is cluster-scoped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Name.
    pub name: String,
}

impl ObjectId {
    /// An object of any group.
    pub fn new(group: &str, version: &str, kind: &str, namespace: Option<&str>, name: &str) -> Self {
        let namespace = namespace.map(str::to_owned);
        Self { group: group.into(), version: version.into(), kind: kind.into(), namespace, name: name.into() }
    }

    /// An object of the core group, `v1`.
    pub fn core(kind: &str, namespace: Option<&str>, name: &str) -> Self {
        Self::new("", "v1", kind, namespace, name)
    }

    /// Reads the identity of a manifest. An empty field counts as absent.
    ///
    /// # Errors
    /// The first of `apiVersion`, `kind` and `metadata.name` that is absent.
    pub fn of(body: &Value) -> Result<Self, MissingField> {
        let field = |path: &[&str]| {
            let found = path.iter().try_fold(body, |value, step| value.get(step)).and_then(Value::as_str);
            found.filter(|text| !text.is_empty())
        };
        let required = |path: &'static [&'static str]| field(path).ok_or(MissingField { path });
        let api_version = required(&["apiVersion"])?;
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let (kind, name) = (required(&["kind"])?, required(&["metadata", "name"])?);
        Ok(Self::new(group, version, kind, field(&["metadata", "namespace"]), name))
    }

    /// The identity without the version.
    pub fn to_ref(&self) -> ObjectRef<'_> {
        ObjectRef { group: &self.group, kind: &self.kind, namespace: self.namespace.as_deref(), name: &self.name }
    }

    /// `group/version`, or `version` in the core group.
    pub fn api_version(&self) -> String {
        if self.group.is_empty() { self.version.clone() } else { format!("{}/{}", self.group, self.version) }
    }
}

/// `Deployment shop/server`.
impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.namespace {
            Some(namespace) => write!(f, "{} {namespace}/{}", self.kind, self.name),
            None => write!(f, "{} {}", self.kind, self.name),
        }
    }
}

/// A manifest lacks a field of its identity.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("object without {}", path.join("."))]
pub struct MissingField {
    /// `["metadata", "name"]`.
    pub path: &'static [&'static str],
}

/// An identity without a version. Compare objects by it: the API server may
/// serve one object in several versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectRef<'a> {
    group: &'a str,
    kind: &'a str,
    namespace: Option<&'a str>,
    name: &'a str,
}

/// An object as the API server returned it. It has no `Debug`, because it may be a Secret.
#[derive(Clone, Copy)]
pub struct Live<'a>(pub &'a Value);

impl<'a> Live<'a> {
    /// `kind`, which the items of a list may lack.
    pub fn kind(self) -> Option<&'a str> {
        self.0.get("kind")?.as_str()
    }

    /// `metadata.name`.
    pub fn name(self) -> Option<&'a str> {
        self.metadata("name")?.as_str()
    }

    /// `metadata.namespace`.
    pub fn namespace(self) -> Option<&'a str> {
        self.metadata("namespace")?.as_str()
    }

    /// `metadata.uid`.
    pub fn uid(self) -> Option<&'a str> {
        self.metadata("uid")?.as_str()
    }

    /// `metadata.generation`.
    pub fn generation(self) -> Option<i64> {
        self.metadata("generation")?.as_i64()
    }

    /// The value of a label.
    pub fn label(self, name: &str) -> Option<&'a str> {
        self.metadata("labels")?.get(name)?.as_str()
    }

    /// The value of an annotation.
    pub fn annotation(self, name: &str) -> Option<&'a str> {
        self.metadata("annotations")?.get(name)?.as_str()
    }

    /// Whether its deletion has begun.
    pub fn is_terminating(self) -> bool {
        self.metadata("deletionTimestamp").is_some()
    }

    fn metadata(self, field: &str) -> Option<&'a Value> {
        self.0.get("metadata")?.get(field)
    }
}

/// `rc0` to `rc4`. A level is applied in parallel and waited for before the
/// next one starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Runlevel {
    /// Namespaces, custom resource definitions, classes.
    Rc0,
    /// Certificates, generated configuration, RBAC, network policies.
    Rc1,
    /// Optional services.
    Rc2,
    /// The control plane.
    Rc3,
    /// Entry points for outside traffic.
    Rc4,
}

impl Runlevel {
    /// All levels, in order.
    pub const ALL: [Self; 5] = [Self::Rc0, Self::Rc1, Self::Rc2, Self::Rc3, Self::Rc4];
}

impl fmt::Display for Runlevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rc{}", *self as u8)
    }
}

/// One rendered object. `body` holds the whole manifest, `apiVersion`, `kind`
/// and `metadata` included, with the common labels set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Object {
    /// Identity, as read from the body.
    pub id: ObjectId,
    /// The component that it belongs to.
    pub component: String,
    /// The level that it is applied in.
    pub runlevel: Runlevel,
    /// The manifest. Plans and records share it.
    pub body: Arc<Value>,
    /// `manifests/server/deployment.yaml.j2:12`, for messages.
    pub source: String,
}

/// The component that makes what no export holds; its level is that of the
/// first Secrets.
pub const BOOTSTRAP: (Runlevel, &str) = (Runlevel::Rc1, "bootstrap");

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_manifest_has_an_identity_or_names_the_missing_field() {
        for (api_version, kind, namespace, name, expected) in [
            ("v1", "Pod", "n", "a", Ok(ObjectId::core("Pod", Some("n"), "a"))),
            ("x.io/v2", "Thing", "", "a", Ok(ObjectId::new("x.io", "v2", "Thing", None, "a"))),
            ("", "", "", "", Err("object without apiVersion")),
            ("v1", "", "", "", Err("object without kind")),
            ("v1", "Pod", "n", "", Err("object without metadata.name")),
        ] {
            let metadata = json!({"namespace": namespace, "name": name});
            let body = json!({"apiVersion": api_version, "kind": kind, "metadata": metadata});
            assert_eq!(ObjectId::of(&body).map_err(|error| error.to_string()), expected.map_err(str::to_owned));
        }
    }

    #[test]
    fn two_versions_are_one_object() {
        let id = |group, version| ObjectId::new(group, version, "Thing", None, "a");
        assert_eq!(id("x.io", "v1").to_ref(), id("x.io", "v2").to_ref());
        assert_ne!(id("x.io", "v1").to_ref(), id("y.io", "v1").to_ref());
    }
}
