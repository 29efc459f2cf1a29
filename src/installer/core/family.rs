//! The contract between the installer and a family of products.
//!
//! In: a rendered installation, live objects, lists that the shell has read.
//! Out: what the family needs, finds and protects. IO: none. A family's verbs
//! and roles touch the world, so they are in the engine's `Extension`.

use bko_base::fault::{Fault, Faults, unless};
use bko_base::object::Object;
use bko_base::value::Format;
use serde_json::Value;

use crate::bundle::Bundle;
use crate::bundle::embedded::{self, Folder};
use crate::derive::Derivation;
use crate::manifest::Rendered;
use crate::plan::{Chart, MappedValues};
use crate::preflight::Finding;
use crate::preflight::requirements::{Observed, Requirements};
use crate::profile::{Brings, ControllerImages, Values};

/// What the installer knows of a family. Begin with [`Family::new`] and set what applies.
#[derive(Clone, Copy, Debug)]
pub struct Family {
    /// Its components say `family: NAME`, and the value `NAME.enabled` switches them on.
    pub name: &'static str,
    /// API group of its custom resources; empty if it has none.
    pub group: &'static str,
    /// The families that it cannot run without. The executable must contain them, and an installation too.
    pub needs: &'static [&'static str],
    /// Its components, certificates and profiles.
    pub folders: &'static [Folder],
    /// Formats that its values may name.
    pub formats: &'static [Format],
    /// What its switch adds to the values of the families that it needs.
    pub brings: Brings,
    /// The images of the pods that its controllers and commands create. `images list` prints them.
    pub images: ControllerImages,
    /// Its values whose default is read from the cluster, in the order in which they are read.
    pub derivations: &'static [Derivation],
    /// Replaces those of its generated values that follow from others, such as a public key, given all generated Secrets.
    pub derive_secrets: fn(&mut [Object]),
    /// Reads its rendered configuration as its servers will, so that nothing is installed that cannot start.
    pub validate: fn(&Rendered) -> Result<(), Faults>,
    /// What is allowed but risky in its rendered configuration. `export` prints it, having no cluster to check.
    pub warnings: fn(&Rendered) -> Vec<String>,
    /// What it needs of a cluster beyond its rendered objects.
    pub requirements: fn(&Rendered) -> Requirements,
    /// Judges the cluster before the first write.
    pub check: fn(&Rendered, &Observed) -> Vec<Finding>,
    /// The oldest minor version of Kubernetes 1 that it runs on, and what it needs that for.
    pub kubernetes: Option<(u32, &'static str)>,
    /// Work that an uninstall or a rollback must not cut.
    pub work: Option<Work>,
    /// What a user does to let that work end, such as `wait until they have ended`.
    pub how_work_ends: &'static str,
    /// Volumes that an uninstall keeps.
    pub data: Option<Data>,
    /// A namespace that no prune takes while it holds such volumes. Its Secrets stay too, since they open the data.
    pub data_namespace: Option<&'static str>,
    /// Secrets that open data which outlives the installation. Neither an uninstall nor a prune deletes them.
    pub kept_keys: &'static [KeptKey],
    /// The Helm chart that `--adopt` takes over.
    pub predecessor: Option<Predecessor>,
    /// Its controller, if that serves the whole cluster and not only the installation's namespaces.
    pub controller: Option<Controller>,
    /// A finalizer at which its controller may delete data, or wait for long. Objects that have it go only with their
    /// definition, when the controller is gone, and the installer takes it off.
    pub data_finalizer: Option<&'static str>,
}

/// A controller of custom resources in any namespace. Their [`Work`] is protected wherever it is.
/// That work runs without the controller, so a rollback that keeps the family cuts nothing.
#[derive(Clone, Copy, Debug)]
pub struct Controller {
    /// Its field manager. Its Leases keep no namespace from being removed.
    pub manager: &'static str,
    /// Its finalizer. Objects that have it go first, while the controller still has all that it needs.
    pub finalizer: &'static str,
}

/// Work in progress. `--cut-PLURAL` consents to its end.
#[derive(Clone, Copy, Debug)]
pub struct Work {
    /// What it is called, for example `jobs`.
    pub plural: &'static str,
    /// Whether a custom resource of the family's group has any.
    pub is_running: fn(&Value) -> bool,
}

/// Volume claims that a family's controller makes. `--delete-PLURAL` consents to their deletion.
#[derive(Clone, Copy, Debug)]
pub struct Data {
    /// What one is called, for example `database`.
    pub singular: &'static str,
    /// What several are called.
    pub plural: &'static str,
    /// Their label selector.
    pub selector: &'static str,
}

/// A Secret that stays as long as what it locks. A later installation takes it up.
#[derive(Clone, Copy, Debug)]
pub struct KeptKey {
    /// Its namespace; empty if a value chooses that.
    pub namespace: &'static str,
    /// Its name.
    pub name: &'static str,
    /// The reason to print, such as `it opens the dumps of databases`.
    pub why: &'static str,
}

/// Whether a value of this name is valid by itself.
pub type Accepts<'a> = &'a dyn Fn(&str, &Value) -> bool;

/// A product that a family replaces.
#[derive(Clone, Copy, Debug)]
pub struct Predecessor {
    /// Name of its Helm chart.
    pub chart: &'static str,
    /// Values of `app.kubernetes.io/component` on the objects that must not run beside ours.
    pub components: &'static [&'static str],
    /// Name of the Lease that its controller and ours share.
    pub lease: &'static str,
    /// Label selector of the pods that may hold that Lease.
    pub leaders: &'static str,
    /// Maps the values of a release to ours.
    pub values: fn(&Chart, Accepts<'_>) -> MappedValues,
    /// A warning, if the adopted installation stays open to anybody.
    pub open: fn(&Values) -> Option<&'static str>,
}

impl Family {
    /// A family that consists of its manifests alone.
    pub const fn new(name: &'static str, group: &'static str, folders: &'static [Folder]) -> Self {
        Self {
            name,
            group,
            needs: &[],
            folders,
            formats: &[],
            brings: |_| Vec::new(),
            images: |_| Vec::new(),
            derivations: &[],
            derive_secrets: |_| {},
            validate: |_| Ok(()),
            warnings: |_| Vec::new(),
            requirements: |_| Requirements::default(),
            check: |_, _| Vec::new(),
            kubernetes: None,
            work: None,
            how_work_ends: "wait until they have finished",
            data: None,
            data_namespace: None,
            kept_keys: &[],
            predecessor: None,
            controller: None,
            data_finalizer: None,
        }
    }

    /// Whether an installation has this family.
    pub fn is_on(&self, rendered: &Rendered) -> bool {
        rendered.families.contains(self.name)
    }
}

/// The shared files and those of these families, as one bundle.
///
/// # Errors
/// Everything that is wrong with the files.
pub fn bundle(families: &[Family]) -> Result<Bundle, Faults> {
    bundle_of(embedded::files(families.iter().flat_map(|family| family.folders)), families)
}

/// Other files as the bundle of these families.
///
/// # Errors
/// Everything that is wrong with the files, or a family that needs one that is not among them.
pub fn bundle_of(files: Vec<(String, String)>, families: &[Family]) -> Result<Bundle, Faults> {
    let needs = families.iter().flat_map(|family| family.needs.iter().map(|needed| (family.name, *needed)));
    let absent = needs.clone().filter(|(_, needed)| families.iter().all(|family| family.name != *needed));
    let fault = |(name, needed)| Fault::of(name, format!("needs the family {needed}: add it to the executable"));
    unless(absent.map(fault).collect(), ())?;
    let brings = families.iter().map(|family| (family.name, family.brings)).collect();
    let images = families.iter().map(|family| (family.name, family.images)).collect();
    Ok(Bundle { needs: needs.collect(), brings, images, ..Bundle::parse(files, &formats(families))? })
}

/// The formats of these families.
pub fn formats(families: &[Family]) -> Vec<Format> {
    families.iter().flat_map(|family| family.formats).copied().collect()
}

/// What the families of an installation need together.
pub fn requirements(families: &[Family], rendered: &Rendered) -> Requirements {
    let mut all = Requirements::default();
    for family in families.iter().filter(|family| family.is_on(rendered)) {
        let Requirements { pods, lists, permissions, kubelets } = (family.requirements)(rendered);
        all.pods.extend(pods);
        all.lists.extend(lists);
        all.kubelets.extend(kubelets);
        all.permissions.extend(permissions);
    }
    all
}

/// The products that these families replace.
pub fn predecessors(families: &[Family]) -> impl Iterator<Item = &Predecessor> {
    families.iter().filter_map(|family| family.predecessor.as_ref())
}
