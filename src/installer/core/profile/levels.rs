//! The files of some profiles, those that they extend, and the runlevels that come of them.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::document::{Document, kind_of, parse_mapping};
use bko_base::fault::Fault;
use bko_base::object::Runlevel;
use bko_base::value::suggest::did_you_mean;
use serde_json::{Map, Value, json};

use super::ProfileSource;
use super::own::COMPONENTS;
use super::pack::{Pack, Part};
use super::values::{Layers, Source};
use crate::bundle::Bundle;
use crate::manifest::customize;

/// Profiles and their bases, each once and after its bases. Those of the bundle come before files.
pub(super) struct Chain {
    pub(super) name: String,
    pub(super) description: String,
    pub(super) links: Vec<Link>,
    /// The files that the profiles name, if they name any.
    pub(super) pack: Option<Pack>,
    /// The bundle's profiles that the user names, in a list or in a file.
    chosen: BTreeSet<String>,
}

/// One file of a chain.
pub(super) struct Link {
    pub(super) place: String,
    pub(super) map: Map<String, Value>,
    pub(super) document: Document,
    /// Its name, if it is the bundle's.
    name: Option<String>,
    description: String,
}

/// A component within a level, and where a profile says so.
type Placed = (String, Fault);

impl ProfileSource {
    /// Several profiles as one. If there are files among them, it is a file that holds their texts.
    pub fn combined(parts: Vec<Self>) -> Self {
        let name = parts.iter().map(Self::name).collect::<Vec<_>>().join(",");
        if parts.iter().all(|part| matches!(part, Self::Named(_))) {
            return Self::Named(name);
        }
        if let [only] = parts.as_slice() {
            return only.clone();
        }
        let base = |part: Self| match part {
            Self::Named(name) => json!(name),
            Self::File { path, text } => json!({"path": path, "text": text}),
        };
        let bases: Vec<Value> = parts.into_iter().map(base).collect();
        Self::File { path: name, text: bko_base::emit::to_yaml(&json!({"extends": bases})) }
    }

    fn name(&self) -> &str {
        match self {
            Self::Named(name) | Self::File { path: name, .. } => name,
        }
    }
}

/// Reads profiles, each after its bases. Its methods return the description.
struct Reader<'a> {
    bundle: &'a Bundle,
    faults: &'a mut Vec<Fault>,
    links: Vec<Link>,
    /// The profiles whose bases are being read.
    open: Vec<String>,
    chosen: BTreeSet<String>,
}

impl Reader<'_> {
    /// One of the bundle's, or several with commas between them.
    fn named(&mut self, names: &str, asked: &Fault) -> String {
        let names: Vec<&str> = names.split(',').collect();
        last_mentions(&names).map(|name| self.bundled(name, asked)).collect::<Vec<_>>().join(" + ")
    }

    fn bundled(&mut self, name: &str, asked: &Fault) -> String {
        if self.open.is_empty() {
            self.chosen.insert(name.to_owned());
        }
        if let Some(link) = self.links.iter().find(|link| link.name.as_deref() == Some(name)) {
            return link.description.clone();
        }
        let bundle = self.bundle;
        let message = match bundle.profiles.get(name) {
            None => unknown_profile(bundle, name),
            Some(_) if self.open.iter().any(|open| open == name) => format!("profile \"{name}\" extends itself"),
            Some(text) => {
                self.open.push(name.to_owned());
                let description = self.file(Some(name), &place_of(name), text);
                self.open.pop();
                return description;
            }
        };
        self.faults.push(Fault { message, ..asked.clone() });
        String::new()
    }

    fn file(&mut self, name: Option<&str>, place: &str, text: &str) -> String {
        let Some(link) = Link::read(place.to_owned(), text, self.faults) else { return String::new() };
        let bases = link.map.get("extends").map_or(&[][..], |bases| match bases {
            Value::Array(several) => several.as_slice(),
            one => std::slice::from_ref(one),
        });
        let asked = link.fault(&["extends"], "");
        let of_bases: Vec<String> = last_mentions(bases).map(|base| self.base(base, &asked)).collect();
        // Without bases it is required, so that an empty file is not taken for a profile that installs nothing.
        let is_inherited = !bases.is_empty() && !link.map.contains_key("description");
        let description = if is_inherited { of_bases.join(" + ") } else { link.description(self.faults) };
        self.links.push(Link { name: name.map(str::to_owned), description: description.clone(), ..link });
        description
    }

    fn packed(&mut self, pack: &Pack) -> String {
        let describe = |part: &Part| match &part.text {
            Some(text) => self.file(None, &part.name, text),
            None => self.named(&part.name, &Fault::of("--profile", "")),
        };
        last_mentions(&pack.parts).map(describe).collect::<Vec<_>>().join(" + ")
    }

    /// A name, or a file as [`ProfileSource::combined`] has put it there.
    fn base(&mut self, base: &Value, asked: &Fault) -> String {
        match (base, base["path"].as_str().zip(base["text"].as_str())) {
            (Value::String(names), _) => self.named(names, asked),
            (_, Some((path, text))) => self.file(None, path, text),
            _ => {
                let message = format!("expected the name of a profile, found {}", kind_of(base));
                self.faults.push(Fault { message, ..asked.clone() });
                String::new()
            }
        }
    }
}

/// Later profiles win, so one that a list repeats counts at its last place.
fn last_mentions<T: PartialEq>(all: &[T]) -> impl Iterator<Item = &T> {
    all.iter().enumerate().filter(move |&(at, one)| !all[at + 1..].contains(one)).map(|(_, one)| one)
}

/// The volumes of one cloud and the load balancer of another would work on neither.
fn two_clouds(links: &[Link]) -> Option<Fault> {
    let has_cloud = |link: &&Link| link.map.get("values").is_some_and(|values| values.get("cloud").is_some());
    let mut clouds = links.iter().filter(has_cloud).filter_map(|link| link.name.as_deref());
    let (one, other) = (clouds.next()?, clouds.next()?);
    Some(Fault::of("--profile", format!("profiles \"{one}\" and \"{other}\" are for different clouds: use only one")))
}

impl Chain {
    pub(super) fn read(bundle: &Bundle, source: &ProfileSource, faults: &mut Vec<Fault>) -> Self {
        let mut reader = Reader { bundle, faults, links: Vec::new(), open: Vec::new(), chosen: BTreeSet::new() };
        let mut pack = None;
        let description = match source {
            ProfileSource::Named(names) => reader.named(names, &Fault::of("--profile", "")),
            ProfileSource::File { path, text } if Pack::is_packed(text) => {
                pack = Pack::read(path, text).map_err(|fault| reader.faults.push(fault)).ok();
                pack.as_ref().map(|pack| reader.packed(pack)).unwrap_or_default()
            }
            ProfileSource::File { path, text } => reader.file(None, path, text),
        };
        let (mut links, chosen) = (reader.links, reader.chosen);
        // No list of the user's is replaced by a profile that a later part names or extends.
        links.sort_by_key(|link| link.name.is_none());
        faults.extend(two_clouds(&links));
        Self { name: source.name().to_owned(), description, links, pack, chosen }
    }

    /// A list of built-in profiles is their sum, so one of them does not switch off a family that the others have.
    pub(super) fn restore_families(&self, layers: &mut Layers<'_>) {
        if self.chosen.len() < 2 {
            return;
        }
        // Every family has an entry there.
        for switch in layers.bundle.brings.iter().map(|(family, _)| format!("{family}.enabled")) {
            let Some(entry) = layers.values.entries.get_mut(&switch) else { continue };
            let is_chosen = |path: &String| self.chosen.iter().any(|name| place_of(name) == *path);
            if entry.value == false && matches!(&entry.source, Source::File { path, .. } if is_chosen(path)) {
                (entry.value, entry.source) = (entry.spec.default.clone(), Source::Default);
            }
        }
    }

    /// A level that a profile gives replaces its base's.
    pub(super) fn runlevels(&self, bundle: &Bundle, faults: &mut Vec<Fault>) -> BTreeMap<Runlevel, Vec<String>> {
        let mut levels: BTreeMap<Runlevel, Vec<Placed>> = BTreeMap::new();
        for link in &self.links {
            levels.extend(link.runlevels(bundle, faults));
        }
        let mut level_of: BTreeMap<&str, Runlevel> = BTreeMap::new();
        for (level, placed) in &levels {
            for (component, place) in placed {
                if let Some(first) = level_of.insert(component, *level) {
                    let message = format!("component \"{component}\" is in {first} already");
                    faults.push(Fault { message, ..place.clone() });
                }
            }
        }
        for (level, placed) in &levels {
            for (component, place) in placed {
                let needs = bundle.components.get(component).map_or(&[][..], |component| &component.needs);
                for needed in needs.iter().filter(|needed| level_of.get(needed.as_str()).is_none_or(|at| at > level)) {
                    let message = format!("component \"{component}\" needs \"{needed}\" in {level} or before it");
                    faults.push(Fault { message, ..place.clone() });
                }
            }
        }
        levels.into_iter().map(|(level, placed)| (level, placed.into_iter().map(|(name, _)| name).collect())).collect()
    }
}

impl Link {
    fn read(place: String, text: &str, faults: &mut Vec<Fault>) -> Option<Self> {
        let known = || ["description", "extends", "runlevels", "values", COMPONENTS].into_iter().chain(customize::KEYS);
        let (map, document) = parse_mapping(&place, text).map_err(|fault| faults.push(fault)).ok()?;
        let link = Self { place, map, document, name: None, description: String::new() };
        for key in link.map.keys().filter(|key| known().all(|name| name != key.as_str())) {
            let near = did_you_mean(key, known());
            let hint = if near.is_empty() { "; pass a file of values with --values" } else { near.as_str() };
            let message = format!("unknown key \"{key}\" of a profile{hint}");
            faults.push(link.fault(&[key], message));
        }
        Some(link)
    }

    fn fault(&self, path: &[&str], message: impl Into<String>) -> Fault {
        Fault::at(self.place.clone(), self.document.line(path), message)
    }

    fn description(&self, faults: &mut Vec<Fault>) -> String {
        match self.map.get("description") {
            Some(Value::String(text)) => return text.clone(),
            Some(other) => {
                faults.push(self.fault(&["description"], format!("expected a string, found {}", kind_of(other))))
            }
            None => faults.push(Fault::of(self.place.clone(), "has no description")),
        }
        String::new()
    }

    fn runlevels(&self, bundle: &Bundle, faults: &mut Vec<Fault>) -> BTreeMap<Runlevel, Vec<Placed>> {
        let mut levels = BTreeMap::new();
        let given = match self.map.get("runlevels") {
            None => return levels,
            Some(Value::Object(given)) => given,
            Some(other) => {
                let message = format!("expected a mapping of rc0 to rc4, found {}", kind_of(other));
                faults.push(self.fault(&["runlevels"], message));
                return levels;
            }
        };
        for (name, components) in given {
            let Some(level) = Runlevel::ALL.into_iter().find(|level| level.to_string() == *name) else {
                faults.push(
                    self.fault(&["runlevels", name], format!("unknown runlevel \"{name}\": expected rc0 to rc4")),
                );
                continue;
            };
            let Some(components) = components.as_array() else {
                let message = format!("expected a list of components, found {}", kind_of(components));
                faults.push(self.fault(&["runlevels", name], message));
                continue;
            };
            let placed = components.iter().enumerate().filter_map(|(position, component)| {
                let place = self.fault(&["runlevels", name, &position.to_string()], String::new());
                known_component(bundle, component, place, faults)
            });
            levels.insert(level, placed.collect());
        }
        levels
    }
}

fn known_component(bundle: &Bundle, component: &Value, place: Fault, faults: &mut Vec<Fault>) -> Option<Placed> {
    let message = match component.as_str() {
        Some(name) if bundle.components.contains_key(name) => return Some((name.to_owned(), place)),
        Some(name) => {
            let hint = did_you_mean(name, bundle.components.keys().map(String::as_str));
            format!("unknown component \"{name}\"{hint}")
        }
        None => format!("expected the name of a component, found {}", kind_of(component)),
    };
    faults.push(Fault { message, ..place });
    None
}

fn place_of(profile: &str) -> String {
    format!("profiles/{profile}.yaml")
}

fn unknown_profile(bundle: &Bundle, name: &str) -> String {
    let names = || bundle.profiles.keys().map(String::as_str);
    let hint = did_you_mean(name, names());
    format!("unknown profile \"{name}\": there are {}{hint}", names().collect::<Vec<_>>().join(", "))
}
