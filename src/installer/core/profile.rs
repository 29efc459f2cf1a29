//! Profiles and values: which components in which runlevel, and with what.
//!
//! In: the bundle, the text of a profile, recorded overrides, values files and `--set` arguments.
//! Out: a [`Profile`] and [`Values`], or every fault at once. IO: none.

mod brought;
mod defaults;
mod levels;
mod names;
mod nest;
mod omitted;
pub(crate) mod own;
mod own_image;
pub mod pack;
mod remembered;
mod set;
mod set_syntax;
mod values;

use std::borrow::Cow;
use std::collections::BTreeMap;

use bko_base::fault::{Fault, Faults, unless};
use bko_base::object::Runlevel;
use serde_json::Value;

use crate::bundle::{Bundle, Declared, GLOBAL};
pub use brought::Brings;
pub use defaults::kept_defaults;
use levels::Chain;
pub use own::MIRROR_ALL;
use own::{Additions, OwnComponent};
use values::Layers;
pub use values::{ControllerImages, ResolvedValue, Source, Values};

/// Name of the value that holds the image of our own pods. When it is empty,
/// the image of this executable is used.
pub const IMAGE: &str = "image";

/// Name of the value with the repository that the executable's image is pushed to.
pub const REPOSITORY: &str = "images.repository";

/// Name of the value that lets the installer make [`PULL_SECRET`].
pub const MAKE_PULL_SECRET: &str = "images.makePullSecret";

/// Name of the installer's own pull Secret.
pub const PULL_SECRET: &str = "bko-install-pull";

/// Name of the value with the architectures of that image.
pub const ARCHITECTURES: &str = "images.architectures";

/// Name of the value with the registry that images come from instead of their own.
const REGISTRY: &str = "images.registry";

/// The architecture of this executable, and so of its image.
const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

/// The component that holds the cluster's copy of a profile that is a file.
pub const STORED_PROFILE: &str = "stored-profile";

/// Where a profile comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProfileSource {
    /// One of the bundle's, or several with commas between them.
    Named(String),
    /// A file of the user's; it may extend some of the bundle's.
    File {
        /// Path, for messages.
        path: String,
        /// Content.
        text: String,
    },
}

/// Which components make an installation, in which level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    /// Its name, or the path of its file. Several have commas between them.
    pub name: String,
    /// What it is for.
    pub description: String,
    /// Components of each level, in the order of the profile.
    pub runlevels: BTreeMap<Runlevel, Vec<String>>,
    /// Its own components, patches and labels.
    pub(crate) additions: Additions,
}

/// What somebody asks for; later fields win.
#[derive(Clone, Debug)]
pub struct Request {
    /// Defaults that the installation keeps: see [`kept_defaults`].
    pub defaults: BTreeMap<String, Value>,
    /// Which profile.
    pub profile: ProfileSource,
    /// Overrides of earlier runs, by name of the value.
    pub recorded: BTreeMap<String, Value>,
    /// Names of those that are to be forgotten.
    pub unset: Vec<String>,
    /// Values files: path and text.
    pub files: Vec<(String, String)>,
    /// `NAME=VALUE` arguments.
    pub set: Vec<String>,
    /// Those of `--set-string`.
    pub set_string: Vec<String>,
    /// The `--image` argument.
    pub image: Option<String>,
    /// The image of our own pods when no value names one.
    pub default_image: String,
}

impl Request {
    /// A profile of the bundle as it is.
    pub fn named(profile: &str, default_image: &str) -> Self {
        Self {
            defaults: BTreeMap::new(),
            profile: ProfileSource::Named(profile.to_owned()),
            recorded: BTreeMap::new(),
            unset: Vec::new(),
            files: Vec::new(),
            set: Vec::new(),
            set_string: Vec::new(),
            image: None,
            default_image: default_image.to_owned(),
        }
    }
}

/// Reads the profile and merges the values.
///
/// # Errors
/// Every fault of the profile and of all values.
pub fn resolve(bundle: &Bundle, request: &Request) -> Result<(Profile, Values), Faults> {
    let mut faults = Vec::new();
    let mut chain = Chain::read(bundle, &request.profile, &mut faults);
    let mut runlevels = chain.runlevels(bundle, &mut faults);
    let plain_text = match &request.profile {
        ProfileSource::File { text, .. } if chain.pack.is_none() => Some(text.clone()),
        _ => None,
    };
    let mut additions = Additions { pack: chain.pack.take(), plain_text, ..Additions::default() };
    for link in &chain.links {
        additions.add(&link.place, &link.map, &link.document, &mut faults);
    }
    let extended = with_own_values(bundle, &additions, &mut faults);
    let bundle: &Bundle = &extended;
    let mut layers = Layers::new(bundle, &request.default_image, &mut faults);
    layers.defaults(&request.defaults);
    for link in &chain.links {
        if let Some(values) = link.map.get("values") {
            layers.mapping(&link.place, values, &link.document, &["values"]);
        }
    }
    chain.restore_families(&mut layers);
    layers.recorded(&request.recorded);
    request.unset.iter().for_each(|name| layers.unset(name));
    for (path, text) in &request.files {
        layers.file(path, text);
    }
    layers.set(&request.set, &request.set_string);
    if let Some(image) = &request.image {
        layers.image(image);
    }
    let mut values = layers.finish();
    values.add_pull_secret();
    values.imply(bundle);
    values.bring(bundle, &mut faults);
    let omitted = omitted::find(bundle, &runlevels);
    compose(&mut runlevels, bundle, &values, &omitted);
    for component in omitted.iter().filter_map(|name| bundle.components.get(name)) {
        let warning = omitted::place_or_report(component, &chain.name, &mut runlevels, &values);
        values.warnings.extend(warning);
    }
    for component in runlevels.values().flatten().filter_map(|name| bundle.components.get(name)) {
        values.take_defaults(bundle, component, &request.defaults);
    }
    // A record of a profile file that lacks this entry is of an earlier release.
    if matches!(request.profile, ProfileSource::File { .. }) {
        values.defaults.entry(MIRROR_ALL.to_owned()).or_insert(Value::Bool(true));
    }
    for OwnComponent { declared, .. } in &additions.components {
        runlevels.entry(declared.runlevel).or_default().push(declared.name.clone());
    }
    let profile = Profile { name: chain.name, description: chain.description, runlevels, additions };
    unless(faults, (profile, values))
}

/// The bundle with the values of the own components declared. Reports components that have the name of a built-in one.
fn with_own_values<'b>(bundle: &'b Bundle, additions: &Additions, faults: &mut Vec<Fault>) -> Cow<'b, Bundle> {
    let mut extended = Cow::Borrowed(bundle);
    for component in &additions.components {
        let owner = &component.declared.name;
        if bundle.components.contains_key(owner) || owner == STORED_PROFILE {
            faults.push(component.fault("a built-in component has this name, so choose another"));
        }
        for (name, spec) in component.values(faults) {
            extended.to_mut().values.insert(name, Declared { owner: owner.clone(), spec });
        }
    }
    if !additions.components.is_empty() {
        match own::mirror_all_spec() {
            Ok(spec) => {
                extended.to_mut().values.insert(MIRROR_ALL.to_owned(), Declared { owner: GLOBAL.to_owned(), spec });
            }
            Err(problem) => faults.push(Fault::of(MIRROR_ALL, problem)),
        }
    }
    extended
}

/// The bundle for merging values before the installed profile is known. It passes over all values of own components.
pub fn ignoring_own_values(bundle: &Bundle) -> Bundle {
    let mut lenient = bundle.clone();
    lenient.retired.insert(own::COMPONENTS.to_owned(), String::new());
    lenient
}

impl Values {
    /// Adds to the warnings.
    pub fn add_warnings(&mut self, warnings: Vec<Fault>) {
        self.warnings.extend(warnings);
    }
}

/// Adds the components that name their own level, and removes those of families that are off.
fn compose(runlevels: &mut BTreeMap<Runlevel, Vec<String>>, bundle: &Bundle, values: &Values, except: &[String]) {
    for component in bundle.components.values().filter(|component| !except.contains(&component.name)) {
        let is_placed = runlevels.values().flatten().any(|name| *name == component.name);
        if component.switch().is_some_and(|switch| values.get(&switch) != Some(&Value::Bool(true))) {
            runlevels.values_mut().for_each(|names| names.retain(|name| *name != component.name));
        } else if let Some(level) = component.runlevel.filter(|_| !is_placed) {
            runlevels.entry(level).or_default().push(component.name.clone());
        }
    }
}

/// Names and descriptions of the bundle's profiles.
///
/// # Errors
/// Faults of the profiles themselves.
pub fn list(bundle: &Bundle) -> Result<Vec<(String, String)>, Faults> {
    let mut faults: Vec<Fault> = Vec::new();
    let describe = |name: &String| {
        let chain = Chain::read(bundle, &ProfileSource::Named(name.clone()), &mut faults);
        (name.clone(), chain.description)
    };
    let profiles = bundle.profiles.keys().map(describe).collect();
    unless(faults, profiles)
}
