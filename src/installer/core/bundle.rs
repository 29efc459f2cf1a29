//! The bundle: every component, profile and certificate declaration that is
//! embedded in the executable.

pub mod embedded;
pub mod policy;

use std::collections::{BTreeMap, HashMap};

use bko_base::fault::{Fault, Faults, unless};
use bko_base::object::Runlevel;
use bko_base::value::{Format, Type, ValueSpec};
use bko_base::{document, yaml};
use indexmap::IndexMap;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::profile::{Brings, ControllerImages};
use policy::DeclaredPolicy;

/// Owner of the values that belong to no component.
pub const GLOBAL: &str = "global";

/// All components and profiles.
#[derive(Clone, Debug)]
pub struct Bundle {
    /// Components by name.
    pub components: BTreeMap<String, Component>,
    /// Text of the profiles by name.
    pub profiles: BTreeMap<String, String>,
    /// `certs/*.yaml`: path and text.
    pub certificates: Vec<(String, String)>,
    /// Every value that may be set, in the order of its declaration.
    pub values: IndexMap<String, Declared>,
    /// Values, or groups of them, that earlier releases had, each with what to do instead.
    pub retired: BTreeMap<String, String>,
    /// Pairs of a family and one that it cannot be installed without.
    pub needs: Vec<(&'static str, &'static str)>,
    /// Each family, with what its switch adds to the values.
    pub brings: Vec<(&'static str, Brings)>,
    /// Each family, with the images that no rendered object shows.
    pub images: Vec<(&'static str, ControllerImages)>,
}

/// A value and who declares it.
#[derive(Clone, Debug)]
pub struct Declared {
    /// A component, or [`GLOBAL`].
    pub owner: String,
    /// Type, default, bounds, description.
    pub spec: ValueSpec,
}

/// A folder under `manifests/`.
#[derive(Clone, Debug)]
pub struct Component {
    /// Name of the folder.
    pub name: String,
    /// What it is for.
    pub description: String,
    /// The family that it belongs to; none for what all families share.
    pub family: Option<String>,
    /// Its level in every profile that does not place it. Without one, only a profile adds it.
    pub runlevel: Option<Runlevel>,
    /// Components that must be in the same level or an earlier one.
    pub needs: Vec<String>,
    /// A template expression over the values; unless it is true, nothing is rendered.
    pub enabled: Option<String>,
    /// Names of the values that hold the images of its pods.
    pub images: Vec<String>,
    /// Defaults that its values had in earlier releases, and that installations of those keep.
    pub earlier_defaults: BTreeMap<String, Value>,
    /// Its protections that earlier releases lacked, and that an upgrade switches on. Each has the name of its value, or
    /// a name without a dot if no value switches it.
    pub safe_defaults: BTreeMap<String, DefaultChange>,
    /// Its switches that are on by default where other values are as given.
    pub implied_by: BTreeMap<String, BTreeMap<String, Value>>,
    /// Random values that are made once and kept.
    pub generated: Vec<Generated>,
    /// How its objects are applied and waited for.
    pub policy: DeclaredPolicy,
    /// Its objects: path and text; `.yaml.j2` are templates, `.yaml` are not.
    pub files: Vec<(String, String)>,
}

impl Component {
    /// Name of the value that switches its family on.
    pub fn switch(&self) -> Option<String> {
        self.family.as_ref().map(|family| format!("{family}.enabled"))
    }
}

/// How a default has become safe.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DefaultChange {
    /// The default of earlier releases. Null for a protection that no value switches.
    #[serde(default)]
    pub was: Value,
    /// The values with which the change has an effect.
    #[serde(default)]
    pub when: BTreeMap<String, Value>,
    /// A value that must not be empty for that.
    pub with: Option<String>,
    /// What changes and what restarts, for the plan.
    pub effect: String,
}

/// A random value that is made once; texts are templates.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Generated {
    /// Namespace of its Secret.
    pub namespace: String,
    /// Name of its Secret.
    pub secret: String,
    /// Key within the Secret.
    pub key: String,
    /// How many random bytes.
    pub bytes: usize,
    /// A text in which `*` stands for the value, if the key holds more than that.
    pub within: Option<String>,
    /// A template expression: whether it is wanted. Always, when left out.
    pub when: Option<String>,
    /// A template expression: whether we make it. If not, the user has to.
    pub make: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ComponentFile {
    description: String,
    family: Option<String>,
    runlevel: Option<Runlevel>,
    #[serde(default)]
    needs: Vec<String>,
    enabled: Option<String>,
    #[serde(default)]
    images: Vec<String>,
    #[serde(default)]
    values: IndexMap<String, ValueSpec>,
    #[serde(default, rename = "earlierDefaults")]
    earlier_defaults: BTreeMap<String, Value>,
    #[serde(default, rename = "safeDefaults")]
    safe_defaults: BTreeMap<String, DefaultChange>,
    #[serde(default, rename = "impliedBy")]
    implied_by: BTreeMap<String, BTreeMap<String, Value>>,
    #[serde(default)]
    generated: Vec<Generated>,
    #[serde(default)]
    policy: DeclaredPolicy,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GlobalsFile {
    values: IndexMap<String, ValueSpec>,
    #[serde(default)]
    retired: BTreeMap<String, String>,
}

impl Bundle {
    /// Reads a bundle from its files: path and text.
    ///
    /// # Errors
    /// Everything that is wrong with it.
    pub fn parse(files: impl IntoIterator<Item = (String, String)>, formats: &[Format]) -> Result<Self, Faults> {
        let formats = [formats, crate::upgrade::FORMATS.as_slice()].concat();
        let mut reader = Reader { formats, ..Reader::default() };
        let mut files: Vec<_> = files.into_iter().collect();
        // Global values and the list of images come first, then the components, by folder name.
        files.sort_by(|(a, _), (b, _)| (a.matches('/').count(), a).cmp(&(b.matches('/').count(), b)));
        for (path, text) in files {
            reader.file(path, text);
        }
        reader.finish()
    }

    /// Whether a profile, or each of several with commas between them, is one of the bundle's and no file.
    pub fn has_profiles(&self, names: &str) -> bool {
        names.split(',').all(|name| self.profiles.contains_key(name))
    }
}

#[derive(Default)]
struct Reader {
    formats: Vec<Format>,
    components: BTreeMap<String, Component>,
    profiles: BTreeMap<String, String>,
    certificates: Vec<(String, String)>,
    values: IndexMap<String, Declared>,
    retired: BTreeMap<String, String>,
    images: Value,
    objects: Vec<(String, String, String)>,
    faults: Vec<Fault>,
}

impl Reader {
    fn file(&mut self, path: String, text: String) {
        let parts: Vec<&str> = path.split('/').collect();
        match parts.as_slice() {
            ["manifests", "globals.yaml"] => {
                if let Some(GlobalsFile { values, retired }) = self.read(&path, &text) {
                    self.retired = retired;
                    self.declare(&path, GLOBAL, values);
                }
            }
            ["manifests", "images.yaml"] => self.images = self.read(&path, &text).unwrap_or_default(),
            ["manifests", component, "component.yaml"] => self.component(component, &path, &text),
            ["manifests", component, file] if file.ends_with(".yaml") || file.ends_with(".yaml.j2") => {
                self.objects.push(((*component).to_owned(), path.clone(), text));
            }
            ["profiles", file] if file.ends_with(".yaml") => {
                self.profiles.insert(file.trim_end_matches(".yaml").to_owned(), text);
            }
            ["certs", file] if file.ends_with(".yaml") => self.certificates.push((path.clone(), text)),
            _ => self.faults.push(Fault::of(path.clone(), "not part of a bundle")),
        }
    }

    fn component(&mut self, name: &str, path: &str, text: &str) {
        let Some(file) = self.read::<ComponentFile>(path, text) else { return };
        for image in &file.images {
            if !file.values.contains_key(image) && !self.values.contains_key(image) {
                self.faults.push(Fault::of(path, format!("image value \"{image}\" is not declared")));
            }
        }
        self.faults.extend(file.policy.fault().map(|message| Fault::of(path, format!("policy: {message}"))));
        self.declare(path, name, file.values);
        let unsafe_values = file.safe_defaults.iter().filter(|(name, _)| name.contains('.'));
        for (value, earlier) in file.earlier_defaults.iter().chain(unsafe_values.map(|(name, it)| (name, &it.was))) {
            let own = self.values.get(value).filter(|declared| declared.owner == name);
            let problem =
                own.map_or(Some("not a value of this component".into()), |own| own.spec.accept(earlier).err());
            self.faults.extend(problem.map(|what| Fault::of(path, format!("earlier default of \"{value}\": {what}"))));
        }
        for switch in file.implied_by.keys() {
            if !self.values.get(switch).is_some_and(|own| own.owner == name && own.spec.kind == Type::Bool) {
                self.faults.push(Fault::of(path, format!("impliedBy: \"{switch}\" is not a bool of this component")));
            }
        }
        let component = Component {
            name: name.to_owned(),
            description: file.description,
            family: file.family,
            runlevel: file.runlevel,
            needs: file.needs,
            enabled: file.enabled,
            images: file.images,
            earlier_defaults: file.earlier_defaults,
            safe_defaults: file.safe_defaults,
            implied_by: file.implied_by,
            generated: file.generated,
            policy: file.policy,
            files: Vec::new(),
        };
        self.components.insert(name.to_owned(), component);
    }

    fn read<T: DeserializeOwned>(&mut self, path: &str, text: &str) -> Option<T> {
        let parsed = document::parse_mapping(path, text).and_then(|_| {
            yaml::from_str(text).map_err(|error| {
                let line = error.line().unwrap_or(1);
                Fault::at(path, line, error.to_string().split(" at line ").next().unwrap_or_default())
            })
        });
        parsed.map_err(|fault| self.faults.push(fault)).ok()
    }

    fn declare(&mut self, path: &str, owner: &str, values: IndexMap<String, ValueSpec>) {
        for (name, spec) in values {
            let mut spec = match spec.bind(&self.formats) {
                Ok(spec) => spec,
                Err(problem) => {
                    self.faults.push(Fault::of(path, format!("value \"{name}\": {problem}")));
                    continue;
                }
            };
            match self.listed_image(&spec.default).and_then(|default| spec.accept(default)) {
                Ok(default) => {
                    spec.default = default;
                    let declared = Declared { owner: owner.to_owned(), spec };
                    if self.values.insert(name.clone(), declared).is_some() {
                        self.faults.push(Fault::of(path, format!("value \"{name}\" is declared twice")));
                    }
                }
                Err(problem) => self.faults.push(Fault::of(path, format!("default of \"{name}\": {problem}"))),
            }
        }
    }

    /// The entry of `manifests/images.yaml` that a default such as `$images.postgres.17` names. Any other default stays.
    fn listed_image<'a>(&'a self, default: &'a Value) -> Result<&'a Value, String> {
        let Some(name) = default.as_str().and_then(|text| text.strip_prefix("$images.")) else { return Ok(default) };
        let entry = name.split('.').try_fold(&self.images, |entries, key| entries.get(key));
        entry.ok_or_else(|| format!("manifests/images.yaml has no entry \"{name}\""))
    }

    fn finish(mut self) -> Result<Bundle, Faults> {
        for (component, path, text) in std::mem::take(&mut self.objects) {
            match self.components.get_mut(&component) {
                Some(component) => component.files.push((path, text)),
                None => self.faults.push(Fault::of(path, "has no component.yaml beside it")),
            }
        }
        self.check_names();
        self.check_families();
        let unknown = self.components.values().flat_map(|component| {
            let missing = component.needs.iter().filter(|needed| !self.components.contains_key(*needed));
            missing.map(|needed| {
                Fault::of(
                    format!("manifests/{}/component.yaml", component.name),
                    format!("needs \"{needed}\", which does not exist"),
                )
            })
        });
        let unknown: Vec<_> = unknown.collect();
        self.faults.extend(unknown);
        let Self { components, profiles, certificates, values, retired, faults, .. } = self;
        let (needs, brings, images) = (Vec::new(), Vec::new(), Vec::new());
        unless(faults, Bundle { components, profiles, certificates, values, retired, needs, brings, images })
    }

    /// Every family can be switched off, and nothing outside it needs its components.
    fn check_families(&mut self) {
        for component in self.components.values() {
            let path = format!("manifests/{}/component.yaml", component.name);
            let is_bool = |name: &String| self.values.get(name).is_some_and(|value| value.spec.kind == Type::Bool);
            if let Some(switch) = component.switch().filter(|switch| !is_bool(switch)) {
                self.faults.push(Fault::of(&path, format!("its family needs a value \"{switch}\" of type bool")));
            }
            let needed = component.needs.iter().filter_map(|name| self.components.get(name));
            for other in needed.filter(|other| other.family.is_some() && other.family != component.family) {
                self.faults
                    .push(Fault::of(&path, format!("needs \"{}\", which belongs to another family", other.name)));
            }
        }
    }

    /// `a` and `a.b` cannot both be values: one is a group of the other.
    fn check_names(&mut self) {
        let owners: HashMap<&str, &str> =
            self.values.iter().map(|(name, declared)| (name.as_str(), declared.owner.as_str())).collect();
        for (name, declared) in &self.values {
            let groups = name.match_indices('.').map(|(at, _)| &name[..at]);
            for group in groups.filter(|group| owners.contains_key(group)) {
                let message = format!("value \"{name}\" lies within value \"{group}\"");
                self.faults.push(Fault::of(format!("manifests/{}", declared.owner), message));
            }
        }
    }
}
