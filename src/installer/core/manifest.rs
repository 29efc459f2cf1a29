//! The bundle: embedded components, strict templates, parsed objects.
//!
//! In: the embedded files and resolved values. Out: [`Rendered`], the objects of an installation in
//! apply order. Rendering is pure and deterministic: the same input gives the same bytes. IO: none.

mod check;
pub(crate) mod customize;
pub mod export;
mod kinds;
mod own;
mod render;
mod template;

use bko_base::names::DECLARATIONS;
use bko_base::object::{Object, Runlevel};
use serde::{Deserialize, Serialize};

use crate::bundle::policy::Policy;
use crate::certificate::{CertificateSpec, Layout, Mode};
pub use crate::profile::STORED_PROFILE;
pub use own::{OWN_LABEL, OwnImages, is_own, is_own_secret, own_components};
pub use render::{certificates, common_labels, render, render_with_copy};
pub use template::{RenderError, Renderer};

/// A random value that is made once and kept: the API token, for example.
/// Its Secret is no template, because the value must not be rendered anew.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GeneratedSecret {
    /// Component that it belongs to.
    pub component: String,
    /// Level that it is applied in.
    pub runlevel: Runlevel,
    /// Namespace of the Secret.
    pub namespace: String,
    /// Name of the Secret.
    pub name: String,
    /// Key within the Secret.
    pub key: String,
    /// Random bytes, written as URL-safe base64 without padding.
    pub bytes: usize,
    /// A text in which `*` stands for them, if the key holds more than that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<String>,
    /// Labels that every object of the bundle carries.
    pub labels: std::collections::BTreeMap<String, String>,
}

impl GeneratedSecret {
    /// What the key holds, given the random part.
    pub fn text(&self, random: &str) -> String {
        self.within.as_deref().unwrap_or("*").replace('*', random)
    }
}

/// Everything that a profile and its values ask for.
#[derive(Clone, Debug)]
pub struct Rendered {
    /// Name of the profile.
    pub profile: String,
    /// Names of the families that it has components of.
    pub families: std::collections::BTreeSet<String>,
    /// Namespace of the control plane, which also holds the record.
    pub operator_namespace: String,
    /// Objects in apply order: by runlevel, then by kind, then by name.
    pub objects: Vec<Object>,
    /// Certificates to make or keep; with [`Mode::Provided`], only to check. Those of cert-manager
    /// are among the objects.
    pub certificates: Vec<CertificateSpec>,
    /// Who makes them.
    pub mode: Mode,
    /// How their Secrets name their keys.
    pub layout: Layout,
    /// Random values to make or keep.
    pub generated: Vec<GeneratedSecret>,
    /// Random values that somebody else has to make.
    pub expected: Vec<GeneratedSecret>,
    /// What each component declares of its objects.
    pub policies: std::collections::BTreeMap<String, Policy>,
    /// The images of own components, which are not all in containers.
    pub own_images: OwnImages,
}

/// The Secrets that are made where they are needed, and are in no manifest. The server and the
/// first step of an export read this as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declarations {
    /// Certificates to make or keep.
    pub certificates: Vec<CertificateSpec>,
    /// Random values to make or keep.
    pub generated: Vec<GeneratedSecret>,
}

impl Declarations {
    /// Name of the ConfigMap that holds it, in the namespace of the control plane.
    pub const CONFIG_MAP: &str = DECLARATIONS;

    /// Its key there.
    pub const KEY: &str = "secrets.json";

    /// Namespace and name of every Secret.
    pub fn places(&self) -> impl Iterator<Item = (String, String)> {
        let certificates = self.certificates.iter().map(|spec| (spec.namespace.clone(), spec.secret.clone()));
        let values = self.generated.iter().map(|value| (value.namespace.clone(), value.name.clone()));
        certificates.chain(values)
    }

    /// Whether there is nothing to make.
    pub fn is_empty(&self) -> bool {
        self.certificates.is_empty() && self.generated.is_empty()
    }
}

impl Rendered {
    /// The installation without the objects of own components, for checks that know only our objects. Their namespaces
    /// and classes stay, because our objects may use them.
    #[must_use]
    pub fn built_in(&self) -> Self {
        let is_shared = |object: &Object| object.id.kind == "Namespace" || object.id.kind.ends_with("Class");
        let mut built_in = self.clone();
        built_in.objects.retain(|object| object.component != STORED_PROFILE && (!is_own(object) || is_shared(object)));
        built_in
    }

    /// The Secrets that we make.
    pub fn declarations(&self) -> Declarations {
        let certificates = if self.mode == Mode::Own { self.certificates.clone() } else { Vec::new() };
        Declarations { certificates, generated: self.generated.clone() }
    }
}
