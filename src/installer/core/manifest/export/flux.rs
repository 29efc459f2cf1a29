//! One `Kustomization` of Flux per level, which waits for the level before it.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use bko_base::dns;
use bko_base::names::INSTALLATION;
use bko_base::object::{Live, Object, Runlevel};
use serde::Serialize;
use serde_json::Value;

use super::{File, Group, Manifest, Metadata, below, conditions, document, documents, keep, kustomize, levels};
use crate::bundle::policy::Policy;
use crate::manifest::STORED_PROFILE;

/// Folder of Flux's own objects.
pub(super) const FOLDER: &str = "flux";

/// Copies of what holds data, for a `Kustomization` above the export.
const KEPT: &str = "kept.yaml";

const SUBSTITUTE: &str = "kustomize.toolkit.fluxcd.io/substitute";

pub(super) const CHANGEOVER: &str = "If a Kustomization above this folder has applied the levels itself, it deletes \
    and Flux recreates their workloads once. To avoid that, suspend it before you commit, and resume it when every \
    level is ready at that commit. Namespaces, definitions and claims stay either way.";

type Policies = BTreeMap<String, Policy>;

/// Where Flux finds the export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flux {
    /// The source that has it.
    pub source: FluxSource,
    /// Namespace of the `Kustomization`s, and of the source unless it says otherwise.
    pub namespace: String,
    /// Folder of the export within the source.
    pub path: String,
}

/// `KIND/NAME` of a source, or `KIND/NAMESPACE/NAME`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FluxSource {
    kind: &'static str,
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
}

impl FluxSource {
    /// Whether it is a Git repository, in which paths begin at the root of the working tree.
    pub fn is_git(&self) -> bool {
        self.kind == "GitRepository"
    }
}

/// Why a text names no source.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected KIND/NAME or KIND/NAMESPACE/NAME, of kind GitRepository, OCIRepository or Bucket")]
pub struct ParseFluxSource;

impl FromStr for FluxSource {
    type Err = ParseFluxSource;

    fn from_str(s: &str) -> Result<Self, ParseFluxSource> {
        let parts: Vec<&str> = s.split('/').collect();
        let (kind, namespace, name) = match parts.as_slice() {
            [kind, name] => (kind, None, name),
            [kind, namespace, name] => (kind, Some(*namespace), name),
            _ => return Err(ParseFluxSource),
        };
        let kinds = ["GitRepository", "OCIRepository", "Bucket"];
        let kind = kinds.into_iter().find(|known| known == kind).ok_or(ParseFluxSource)?;
        if ![Some(*name), namespace].into_iter().flatten().all(dns::is_name) {
            return Err(ParseFluxSource);
        }
        Ok(Self { kind, name: (*name).to_owned(), namespace: namespace.map(str::to_owned) })
    }
}

type Kustomization<'a> = Manifest<'a, Spec<'a>>;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Spec<'a> {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    depends_on: Vec<Name>,
    source_ref: &'a FluxSource,
    path: String,
    interval: &'static str,
    retry_interval: &'static str,
    timeout: &'static str,
    prune: bool,
    wait: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    health_checks: Vec<Health<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    health_check_exprs: Vec<conditions::Rule>,
}

#[derive(Serialize)]
struct Name {
    name: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Health<'a> {
    api_version: String,
    kind: &'a str,
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<&'a str>,
}

pub(super) fn files(
    groups: &[Group<'_>],
    options: &Flux,
    policies: &Policies,
    earlier: impl Fn(&str) -> Option<String>,
) -> Vec<File> {
    let mut files = kustomize::folders(groups);
    let (mut before, mut names) = (None, Vec::new());
    for (level, components) in levels(groups) {
        names.push(format!("{level}.yaml"));
        files.push((
            format!("{FOLDER}/{level}.yaml"),
            document(&of_level(level, before, components, options, policies)),
        ));
        before = Some(level);
    }
    files.push((format!("{FOLDER}/{}", kustomize::FILE), kustomize::kustomization(names)));
    // Without this file, a Kustomization above the export finds every level and applies all at once.
    files.push((kustomize::FILE.to_owned(), kustomize::kustomization(vec![FOLDER.to_owned(), KEPT.to_owned()])));
    let has_certificate = earlier(KEPT).is_some_and(|text| text.contains("\nkind: \"Certificate\"\n"));
    files.push((KEPT.to_owned(), kept(groups, has_certificate || is_open_to_scans(earlier))));
    files
}

/// A Kustomization that has once applied the levels itself prunes what it no longer finds, perhaps
/// before the level has marked it. So it goes on finding what holds data, but leaves it to the level.
///
/// A Certificate is listed only where the levels may have been applied so: on a new cluster its kind is unknown,
/// which stops the Kustomization that would install cert-manager.
fn kept(groups: &[Group<'_>], with_certificate: bool) -> String {
    let copy = |object: &&Object| {
        let mut body = Value::clone(&object.body);
        body["metadata"]["annotations"][keep::FLUX_APPLY] = "IfNotPresent".into();
        body
    };
    let objects = groups.iter().flat_map(|group| &group.objects);
    let objects = objects.filter(|object| with_certificate || object.id.kind != "Certificate");
    documents(&objects.filter(|object| keep::holds_data(object)).map(copy).collect::<Vec<_>>())
}

/// A Kustomization with `postBuild` would replace the variables of scripts and configuration files with nothing.
pub(super) fn forbid_substitution(object: &mut Object) {
    let text = object.body.to_string();
    if (text.contains("${") || text.contains("$$")) && Live(&object.body).annotation(SUBSTITUTE).is_none() {
        Arc::make_mut(&mut object.body)["metadata"]["annotations"][SUBSTITUTE] = "disabled".into();
    }
}

/// The parts of the profile's copy are named by their content, so they would pile up in rc0, which is never pruned.
pub(super) fn move_stored_profile(object: &mut Object) {
    if object.component == STORED_PROFILE {
        object.runlevel = Runlevel::Rc1;
    }
}

pub(super) fn is_open_to_scans(earlier: impl Fn(&str) -> Option<String>) -> bool {
    earlier(&format!("{FOLDER}/{}", kustomize::FILE)).is_some() && earlier(kustomize::FILE).is_none()
}

/// Name of a level's `Kustomization`.
pub(super) fn name(level: Runlevel) -> String {
    format!("{INSTALLATION}-{level}")
}

fn of_level<'a>(
    level: Runlevel,
    before: Option<Runlevel>,
    components: &[Group<'a>],
    options: &'a Flux,
    policies: &Policies,
) -> Kustomization<'a> {
    let objects = components.iter().flat_map(|group| group.objects.iter().copied());
    let awaited = objects.clone().filter(|object| !may_wait(object, policies));
    Kustomization {
        api_version: "kustomize.toolkit.fluxcd.io/v1",
        kind: "Kustomization",
        metadata: Metadata { name: name(level), namespace: &options.namespace, annotations: BTreeMap::new() },
        spec: Spec {
            depends_on: before.into_iter().map(|level| Name { name: name(level) }).collect(),
            source_ref: &options.source,
            path: format!("./{}", below(&options.path, &level.to_string())),
            interval: "10m",
            retry_interval: "1m",
            timeout: "10m",
            // Pruning namespaces and definitions would delete all custom resources and their data.
            prune: level != Runlevel::Rc0,
            // With `wait`, Flux ignores the list and waits for every object.
            wait: !objects.clone().any(|object| may_wait(object, policies)),
            health_checks: awaited
                .clone()
                .filter(|object| is_checked(object) || conditions::rule(object, policies).is_some())
                .map(health)
                .collect(),
            health_check_exprs: conditions::rules(awaited, policies),
        },
    }
}

/// Whether its component declares that the installation is ready without the object.
fn may_wait(object: &Object, policies: &Policies) -> bool {
    let mut declared = policies.get(&object.component).into_iter().flat_map(|policy| &policy.readiness);
    declared.any(|declared| declared.is_of(&object.id.group, &object.id.kind) && declared.optional == Some(true))
}

/// Whether the object gets a health check.
fn is_checked(object: &Object) -> bool {
    matches!(object.id.kind.as_str(), "Deployment" | "StatefulSet" | "Job" | "CustomResourceDefinition" | "Certificate")
}

fn health(object: &Object) -> Health<'_> {
    let id = &object.id;
    Health { api_version: id.api_version(), kind: &id.kind, name: &id.name, namespace: id.namespace.as_deref() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_is_a_kind_and_a_name() {
        let parse = |text: &str| text.parse::<FluxSource>();
        assert!(parse("GitRepository/flux-system").is_ok_and(|source| source.namespace.is_none()));
        assert!(parse("OCIRepository/infra/farm").is_ok_and(|source| source.namespace.as_deref() == Some("infra")));
        for text in ["", "flux-system", "HelmRepository/x", "GitRepository/", "GitRepository/a/b/c", "Bucket/A b"] {
            assert_eq!(parse(text), Err(ParseFluxSource), "{text}");
        }
    }
}
