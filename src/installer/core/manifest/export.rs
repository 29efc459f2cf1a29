//! An installation as files, for those who apply it themselves.
//!
//! In: what was rendered with the component `bootstrap`. Out: files, path and text, the same bytes
//! for the same input. No private key and no token ever leaves in an export: its second level has a
//! Job of our own image that makes them in the cluster, once. IO: none.

mod argocd;
mod checksum;
mod conditions;
mod earlier;
mod flux;
mod immutable;
mod keep;
mod kustomize;
mod layout;
mod note;
mod plain;
mod recipe;
mod validation;

use std::collections::BTreeMap;
use std::sync::Arc;

use bko_base::object::{BOOTSTRAP, Object, Runlevel};
use bko_base::{VERSION, emit};
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{Rendered, is_own_secret};
use crate::certificate::Mode;
use crate::{first_use, plan};
pub use argocd::Argo;
pub use checksum::{Integrity, integrity};
pub use earlier::{Dropped, Earlier, RecipeError, kept_defaults};
pub use flux::{Flux, FluxSource, ParseFluxSource};
pub use immutable::describe_immutable;
pub use keep::lacking_marks;
pub use layout::{earlier_format, is_export_folder};
pub use recipe::Recipe;
pub use validation::schema_faults;

/// How every exported file begins, so that an export can be told from
/// somebody's own files.
pub const HEADER: &str = "Written by `bko-install export`";

/// The note beside the manifests.
pub const NOTE: &str = "README.md";

/// Path below the folder of the export, and text.
pub type File = (String, String);

/// In which form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Format {
    /// One file per component, to be applied in the order of their names.
    Plain,
    /// One folder per level, each a kustomization, and a kustomization above them.
    Kustomize,
    /// The same, and for each level a `Kustomization` of Flux that waits for the one before.
    Flux(Flux),
    /// One folder per level, each with an `Application` of Argo CD.
    Argo(Argo),
}

/// Makes rendered objects ready to be applied by other tools than the installer.
pub fn prepare(rendered: &mut Rendered) {
    for object in &mut rendered.objects {
        // Flux and Argo CD would keep replacing an injected `caBundle` with its placeholder.
        plan::drop_placeholders(&mut object.body);
        if object.component == BOOTSTRAP.1 && object.id.kind == "Job" {
            name_by_content(object);
        }
    }
}

/// A Job's template is immutable, and patches or common labels may change it. So each change gives a new Job.
fn name_by_content(job: &mut Object) {
    let digest = hex::encode(Sha256::digest(format!("{} {}", job.id.name, job.body["spec"])));
    let stem = job.id.name.rsplit_once('-').map_or(job.id.name.as_str(), |(stem, _)| stem);
    job.id.name = format!("{stem}-{}", &digest[..10]);
    Arc::make_mut(&mut job.body)["metadata"]["name"] = job.id.name.as_str().into();
}

/// The files of an export. `earlier` reads a file of the export that this one replaces, and `not_derived` are the values
/// that could not be read from a cluster.
pub fn files(
    rendered: &Rendered,
    format: &Format,
    earlier: impl Fn(&str) -> Option<String>,
    not_derived: &[&str],
) -> Vec<File> {
    let exported = rendered.objects.iter().filter(|object| !is_withheld(object));
    let mut objects: Vec<Object> = exported.map(keep::marked).collect();
    objects.iter_mut().for_each(first_use::leave_replicas_out);
    if matches!(format, Format::Kustomize | Format::Flux(_)) {
        objects.iter_mut().for_each(flux::forbid_substitution);
    }
    if matches!(format, Format::Flux(_)) {
        objects.iter_mut().for_each(flux::move_stored_profile);
    }
    let groups = groups(&objects);
    let mut files = match format {
        Format::Plain => plain::files(&groups),
        Format::Kustomize => kustomize::files(&groups),
        Format::Flux(options) => flux::files(&groups, options, &rendered.policies, earlier),
        Format::Argo(options) => argocd::files(&groups, options, &rendered.operator_namespace),
    };
    files.push((NOTE.to_owned(), note::note(rendered, &groups, format, not_derived)));
    files.into_iter().map(checksum::add).collect()
}

/// Whether an object is an own Secret with data. One without has nothing to hide, and its operator expects to find it.
fn is_withheld(object: &Object) -> bool {
    is_own_secret(object) && object.body["data"].as_object().is_some_and(|data| !data.is_empty())
}

/// What to do by hand when this export replaces one of another layout. `earlier` reads a file of that one.
pub fn changeover(format: &Format, earlier: impl Fn(&str) -> Option<String>) -> Option<String> {
    match format {
        Format::Flux(_) => flux::is_open_to_scans(earlier).then(|| flux::CHANGEOVER.to_owned()),
        Format::Argo(options) => argocd::has_other_root(earlier).then(|| argocd::changeover(options)),
        Format::Plain | Format::Kustomize => None,
    }
}

/// Whether a text is a file of an earlier export.
pub fn is_exported(text: &str) -> bool {
    let first = text.lines().next().unwrap_or_default();
    first.trim_start_matches(['#', '<', '!', '-', ' ']).starts_with(HEADER)
}

/// The Secrets that the export's own step makes: `namespace/name`.
pub fn made_in_cluster(rendered: &Rendered) -> Vec<String> {
    let declared = rendered.declarations();
    let generated = declared.generated.iter().map(|secret| format!("{}/{}", secret.namespace, secret.name));
    let certificates = declared.certificates.iter().map(|spec| spec.secret_path());
    generated.chain(certificates).collect()
}

/// The Secrets that somebody else has to make: `namespace/name`, and what they hold.
pub fn yours_to_make(rendered: &Rendered) -> Vec<(String, String)> {
    let provided = rendered.mode == Mode::Provided;
    let leaves = rendered.certificates.iter().filter(|spec| provided && !spec.is_authority() && !spec.optional);
    let leaves =
        leaves.map(|spec| (spec.secret_path(), rendered.layout.leaf_keys().map(|key| format!("`{key}`")).join(", ")));
    let values = rendered
        .expected
        .iter()
        .map(|value| (format!("{}/{}", value.namespace, value.name), format!("`{}`", value.key)));
    let of_own_components = rendered.objects.iter().filter(|object| is_withheld(object)).map(|secret| {
        let keys = secret.body["data"].as_object().into_iter().flat_map(|data| data.keys());
        let keys: Vec<String> = keys.map(|key| format!("`{key}`")).collect();
        (format!("{}/{}", secret.id.namespace.as_deref().unwrap_or_default(), secret.id.name), keys.join(", "))
    });
    values.chain(leaves).chain(of_own_components).collect()
}

/// The objects of one component, in the order of applying.
struct Group<'a> {
    runlevel: Runlevel,
    component: &'a str,
    objects: Vec<&'a Object>,
}

impl Group<'_> {
    /// Name of its file in the folder of its level.
    fn file_name(&self) -> String {
        let name = format!("{}.yaml", self.component);
        // No component's name has a dot, so this one is free.
        if name == kustomize::FILE { format!("{}.component.yaml", self.component) } else { name }
    }
}

/// Components in the order of their first objects; those of one level are together.
fn groups(objects: &[Object]) -> Vec<Group<'_>> {
    let mut groups: Vec<Group<'_>> = Vec::new();
    for object in objects {
        match groups.iter_mut().find(|group| group.component == object.component) {
            Some(group) => group.objects.push(object),
            None => {
                groups.push(Group { runlevel: object.runlevel, component: &object.component, objects: vec![object] })
            }
        }
    }
    // The bootstrap step comes last: it needs the other objects of its level.
    groups.sort_by_key(|group| (group.runlevel, group.component == BOOTSTRAP.1));
    groups
}

/// The levels that have objects, in order.
fn levels<'g, 'a>(groups: &'g [Group<'a>]) -> impl Iterator<Item = (Runlevel, &'g [Group<'a>])> {
    groups.chunk_by(|a, b| a.runlevel == b.runlevel).map(|level| (level[0].runlevel, level))
}

/// Documents of one file.
fn documents<'v>(bodies: impl IntoIterator<Item = &'v Value>) -> String {
    let documents: Vec<String> = bodies.into_iter().map(emit::to_yaml).collect();
    format!("# {HEADER}, version {}\n{}", VERSION, documents.join("---\n"))
}

/// An object of a third-party kind.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Manifest<'a, S> {
    api_version: &'static str,
    kind: &'static str,
    metadata: Metadata<'a>,
    spec: S,
}

#[derive(Serialize)]
struct Metadata<'a> {
    name: String,
    namespace: &'a str,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    annotations: BTreeMap<&'static str, String>,
}

/// Serialises an object of a third-party kind as a file.
fn document(object: &impl Serialize) -> String {
    // Serialising cannot fail: these types hold only text, lists and maps.
    documents(&serde_json::to_value(object).ok())
}

/// A folder within a repository, without `./` before it and `/` behind it.
fn below(prefix: &str, path: &str) -> String {
    let prefix = prefix.trim_start_matches("./").trim_matches('/');
    if prefix.is_empty() || prefix == "." { path.to_owned() } else { format!("{prefix}/{path}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_written_in_one_way() {
        for prefix in ["", ".", "./", "/"] {
            assert_eq!(below(prefix, "rc0"), "rc0");
        }
        for prefix in ["farm/prod", "./farm/prod/", "/farm/prod"] {
            assert_eq!(below(prefix, "rc0"), "farm/prod/rc0");
        }
    }

    #[test]
    fn files_of_an_export_are_known_by_their_first_line() {
        assert!(is_exported(&documents([])));
        assert!(is_exported(&format!("<!-- {HEADER}, version 1 -->\n# Profile")));
        assert!(!is_exported("apiVersion: v1\n"));
        assert!(!is_exported(&format!("a\n# {HEADER}")));
    }
}
