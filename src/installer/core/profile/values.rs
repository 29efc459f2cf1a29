//! Values in layers: component default < kept default < profile chain < recorded overrides <
//! values files < `--set` < `--image`.

mod mirror;
mod null;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bko_base::document::{Document, kind_of, parse_mapping};
use bko_base::fault::Fault;
use bko_base::value::ValueSpec;
use indexmap::IndexMap;
use serde_json::{Map, Value};

use super::{ARCHITECTURE, ARCHITECTURES, IMAGE};
use crate::bundle::{Bundle, Declared};
use crate::plan::SafeDefault;

/// The images that a family's controllers and commands can use with these values. Each comes with a few words on what
/// uses it.
pub type ControllerImages = fn(&Values) -> Vec<(String, &'static str)>;

/// Where a value comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// Its component's default.
    Default,
    /// The default that the installation began with, which is no longer its component's.
    EarlierDefault,
    /// The default that was read from the cluster.
    Cluster,
    /// The image of this executable.
    Executable,
    /// An override of an earlier run.
    Recorded,
    /// A profile or values file.
    File {
        /// Path.
        path: String,
        /// Line.
        line: usize,
    },
    /// `--set` or `--image`.
    Argument(&'static str),
    /// A family that is switched on has set it, or added to it.
    Brought {
        /// The family's name.
        by: &'static str,
        /// Where it came from before.
        onto: Box<Source>,
    },
}

/// `default`, `profiles/dev.yaml:12`, `--set`.
impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::EarlierDefault => f.write_str("earlier default"),
            Self::Cluster => f.write_str("the cluster"),
            Self::Executable => f.write_str("this executable"),
            Self::Recorded => f.write_str("recorded"),
            Self::File { path, line } => write!(f, "{path}:{line}"),
            Self::Argument(flag) => f.write_str(flag),
            Self::Brought { by, onto } if **onto == Self::Default => write!(f, "{by}.enabled"),
            Self::Brought { by, onto } => write!(f, "{onto} and {by}.enabled"),
        }
    }
}

/// One value, resolved.
#[derive(Clone, Debug)]
pub struct ResolvedValue {
    /// Component that declares it, or `global`.
    pub owner: String,
    /// Its declaration.
    pub spec: ValueSpec,
    /// The value.
    pub value: Value,
    /// Where the value comes from.
    pub source: Source,
}

/// Every value of the bundle, resolved.
#[derive(Clone, Debug)]
pub struct Values {
    pub(super) entries: IndexMap<String, ResolvedValue>,
    overrides: BTreeMap<String, Value>,
    pub(super) defaults: BTreeMap<String, Value>,
    pub(super) safe_defaults: Vec<SafeDefault>,
    pub(super) remembered: BTreeMap<String, Value>,
    pub(super) forgotten: Vec<String>,
    pub(super) warnings: Vec<Fault>,
    /// The images that have moved to the mirror: the name of the value, and the image as it was.
    moved: Vec<(String, String)>,
}

impl Values {
    /// All values, in the order of their declaration.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &ResolvedValue)> {
        self.entries.iter().map(|(name, entry)| (name.as_str(), entry))
    }

    /// One value.
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.entries.get(name).map(|entry| &entry.value)
    }

    /// The overrides that the record keeps: those recorded before and those
    /// given now. Never a secret, nothing of the profile.
    pub fn overrides(&self) -> &BTreeMap<String, Value> {
        &self.overrides
    }

    /// What holds only because an earlier run was given it. Of a map that this run changes, the other entries.
    pub fn remembered(&self) -> &BTreeMap<String, Value> {
        &self.remembered
    }

    /// What was accepted, and may not do what was meant.
    pub fn warnings(&self) -> &[Fault] {
        &self.warnings
    }

    /// Recorded overrides that this version has no value for.
    pub fn forgotten(&self) -> &[String] {
        &self.forgotten
    }

    /// As templates see them: `server.replicas` is `replicas` within `server`.
    pub fn tree(&self) -> Value {
        let mut root = Map::new();
        for (name, entry) in &self.entries {
            insert(&mut root, name, entry.value.clone());
        }
        Value::Object(root)
    }
}

fn insert(map: &mut Map<String, Value>, name: &str, value: Value) {
    match name.split_once('.') {
        None => {
            map.insert(name.to_owned(), value);
        }
        Some((group, rest)) => {
            let inner = map.entry(group).or_insert_with(|| Value::Object(Map::new()));
            if let Value::Object(inner) = inner {
                insert(inner, rest, value);
            }
        }
    }
}

/// Values while layers are laid on one another.
pub(super) struct Layers<'a> {
    pub(super) bundle: &'a Bundle,
    default_image: &'a str,
    pub(super) values: Values,
    pub(super) faults: &'a mut Vec<Fault>,
    /// Recorded overrides that this version cannot take, unless somebody gives them anew.
    pub(super) stale: BTreeMap<String, Fault>,
    /// What the profile sets.
    base: BTreeMap<String, (Value, Source)>,
    /// Names that this run has given a value.
    given: BTreeSet<String>,
}

/// Whether a layer is an override that the record keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kept {
    Yes,
    No,
}

/// One mapping that is read: whose it is, and where its nodes are.
struct Reading<'a> {
    place: &'a str,
    document: &'a Document,
    kept: Kept,
    given: BTreeMap<String, usize>,
}

impl<'a> Layers<'a> {
    pub(super) fn new(bundle: &'a Bundle, default_image: &'a str, faults: &'a mut Vec<Fault>) -> Self {
        let entry = |(name, declared): (&String, &Declared)| {
            let (owner, spec) = (declared.owner.clone(), declared.spec.clone());
            (name.clone(), ResolvedValue { owner, value: spec.default.clone(), spec, source: Source::Default })
        };
        let entries = bundle.values.iter().map(entry).collect();
        let values = Values {
            entries,
            overrides: BTreeMap::new(),
            defaults: BTreeMap::new(),
            safe_defaults: Vec::new(),
            remembered: BTreeMap::new(),
            forgotten: Vec::new(),
            warnings: Vec::new(),
            moved: Vec::new(),
        };
        Self {
            bundle,
            default_image,
            values,
            faults,
            stale: BTreeMap::new(),
            base: BTreeMap::new(),
            given: BTreeSet::new(),
        }
    }

    /// The `values` of a profile.
    pub(super) fn mapping(&mut self, place: &str, values: &Value, document: &Document, at: &[&str]) {
        let at: Vec<String> = at.iter().map(|step| (*step).to_owned()).collect();
        if values.is_null() {
            return;
        }
        let Value::Object(map) = values else {
            let message = format!("expected a mapping of values, found {}", kind_of(values));
            self.faults.push(Fault::at(place, document.line(&at), message));
            return;
        };
        let mut reading = Reading { place, document, kept: Kept::No, given: BTreeMap::new() };
        self.group(&mut reading, "", &at, map);
    }

    /// The profile is complete: what is forgotten later returns to this.
    pub(super) fn keep_as_base(&mut self) {
        let set = self.values.entries.iter().filter(|(_, entry)| entry.source != Source::Default);
        self.base = set.map(|(name, entry)| (name.clone(), (entry.value.clone(), entry.source.clone()))).collect();
    }

    /// A declared value without any override.
    pub(super) fn base_of(&self, name: &str) -> (Value, Source) {
        self.base.get(name).cloned().unwrap_or_else(|| (self.bundle.values[name].spec.default.clone(), Source::Default))
    }

    /// Takes every override of a declared value back.
    pub(super) fn reset(&mut self, name: &str) {
        let (value, source) = self.base_of(name);
        self.assign(name, value, source, Kept::No);
        self.values.overrides.remove(name);
        self.stale.remove(name);
        self.given.remove(name);
    }

    pub(super) fn is_given(&self, name: &str) -> bool {
        self.given.contains(name)
    }

    /// A values file of the user's.
    pub(super) fn file(&mut self, path: &str, text: &str) {
        match parse_mapping(path, text) {
            Ok((map, document)) => {
                let mut reading = Reading { place: path, document: &document, kept: Kept::Yes, given: BTreeMap::new() };
                self.group(&mut reading, "", &[], &map);
            }
            Err(fault) => self.faults.push(fault),
        }
    }

    pub(super) fn image(&mut self, image: &str) {
        let Some(entry) = self.values.entries.get(IMAGE) else { return };
        self.stale.remove(IMAGE);
        match entry.spec.accept(&image.into()) {
            Ok(value) => self.assign(IMAGE, value, Source::Argument("--image"), Kept::Yes),
            Err(problem) => self.faults.push(Fault::of("--image", problem)),
        }
    }

    pub(super) fn finish(mut self) -> Values {
        self.faults.extend(std::mem::take(&mut self.stale).into_values());
        if let Some(entry) = self.values.entries.get_mut(IMAGE)
            && entry.value == ""
        {
            entry.value = self.default_image.into();
            entry.source = Source::Executable;
            self.bind_to_own_architecture();
        }
        self.relocate();
        self.values
    }

    /// The image of this executable runs where this executable does.
    fn bind_to_own_architecture(&mut self) {
        if let Some(entry) = self.values.entries.get_mut(ARCHITECTURES)
            && entry.value.as_array().is_some_and(Vec::is_empty)
        {
            entry.value = Value::from(vec![ARCHITECTURE]);
            entry.source = Source::Executable;
        }
    }

    fn group(&mut self, reading: &mut Reading<'_>, prefix: &str, at: &[String], map: &Map<String, Value>) {
        for (key, raw) in map {
            let name = if prefix.is_empty() { key.clone() } else { format!("{prefix}.{key}") };
            let at: Vec<String> = at.iter().chain([key]).cloned().collect();
            let line = reading.document.line(&at);
            match self.values.entries.get(&name) {
                Some(entry) if raw.is_null() && entry.spec.restricts => {
                    let empty = &entry.spec.default;
                    let message = format!("value \"{name}\" is blank: give it a value, or {empty} for no restriction");
                    self.faults.push(Fault::at(reading.place, line, message));
                }
                Some(_) if raw.is_null() && !reading.given.contains_key(&name) => {
                    self.null_in_file(&name, reading.place, line, reading.kept);
                    reading.given.insert(name, line);
                }
                Some(entry) => match entry.spec.accept(&without_null_entries(&entry.spec, raw)) {
                    Ok(_) if reading.given.contains_key(&name) => {
                        let message = format!("value \"{name}\" is given in line {} already", reading.given[&name]);
                        self.faults.push(Fault::at(reading.place, line, message));
                    }
                    Ok(value) => {
                        if reading.kept == Kept::Yes {
                            self.stale.remove(&name);
                        }
                        // A key without a value may be meant as an empty label.
                        for key in
                            raw.as_object().into_iter().flat_map(Map::keys).filter(|key| value.get(*key).is_none())
                        {
                            let message = format!(
                                "value \"{name}\": \"{key}\" is null and is ignored; write \"\" for an empty \
                                     string"
                            );
                            self.values.warnings.push(Fault::at(reading.place, line, message));
                        }
                        let source = Source::File { path: reading.place.to_owned(), line };
                        self.assign(&name, value, source, reading.kept);
                        reading.given.insert(name, line);
                    }
                    Err(problem) => {
                        self.faults.push(Fault::at(reading.place, line, format!("value \"{name}\": {problem}")));
                    }
                },
                None => match raw {
                    Value::Object(inner) if self.members(&name).next().is_some() => {
                        self.group(reading, &name, &at, inner);
                    }
                    Value::Null if self.members(&name).next().is_some() => {
                        // In a profile it has never had an effect, and the cluster keeps that text.
                        for amount in self.amounts_of(&name) {
                            if reading.kept == Kept::Yes && !reading.given.contains_key(&amount) {
                                self.null_in_file(&amount, reading.place, line, reading.kept);
                            }
                        }
                    }
                    // A place for anchors, as in Compose files.
                    _ if name.starts_with("x-") => {}
                    _ if self.warn_if_retired(&name, &Fault::at(reading.place, line, "")) => {}
                    _ => {
                        let message = self.unknown(&name);
                        self.faults.push(Fault::at(reading.place, line, message));
                    }
                },
            }
        }
    }

    pub(super) fn assign(&mut self, name: &str, value: Value, source: Source, kept: Kept) {
        let Some(entry) = self.values.entries.get_mut(name) else { return };
        if kept == Kept::Yes && !entry.spec.secret {
            self.values.overrides.insert(name.to_owned(), value.clone());
        }
        self.values.remembered.remove(name);
        if source == Source::Recorded {
            self.values.remembered.insert(name.to_owned(), entry.spec.show(&value));
        } else if kept == Kept::Yes {
            self.given.insert(name.to_owned());
        }
        entry.value = value;
        entry.source = source;
    }

    /// Assigns what was changed in parts: the untouched entries of a map are still remembered ones.
    pub(super) fn amend(&mut self, name: &str, value: Value, source: Source) {
        let before = self.values.remembered.get(name).and_then(Value::as_object).into_iter().flatten();
        let left: Map<String, Value> = before
            .filter(|(key, item)| value.get(key) == Some(item))
            .map(|(key, item)| (key.clone(), item.clone()))
            .collect();
        self.assign(name, value, source, Kept::Yes);
        if !left.is_empty() {
            self.values.remembered.insert(name.to_owned(), left.into());
        }
    }
}

/// As with Helm, null leaves an entry out of a map of texts.
fn without_null_entries(spec: &ValueSpec, raw: &Value) -> Value {
    let mut raw = raw.clone();
    if let (Value::Object(map), Some(_)) = (&mut raw, spec.items) {
        map.retain(|_, item| !item.is_null());
    }
    raw
}
