//! What profile files add to the bundle: components of the user's own, patches and labels. Pure.

use bko_base::document::{Document, kind_of};
use bko_base::fault::Fault;
use bko_base::json;
use bko_base::names::dns_label;
use bko_base::object::Runlevel;
use bko_base::readiness::{self, Declared};
use bko_base::value::ValueSpec;
use bko_base::value::syntax::{self, ImageProblem};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::pack::{Content, File, Pack};
use crate::bundle::policy::DeclaredPolicy;
use crate::manifest::customize::Customizations;
use crate::plan::{FieldPolicy, Loss};

/// The profile's key for own components, and the group of their values.
pub(crate) const COMPONENTS: &str = "components";

/// The value that moves the images of own components wherever they are named. Earlier releases moved only those of
/// containers, so a mirror of that time may lack the others. It exists only in a profile with own components.
pub const MIRROR_ALL: &str = "components.mirrorAllImages";

/// Most entries of a component's `images`, and of its `notImages`.
const MAX_IMAGES: usize = 500;

/// The additions of all profiles of a chain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Additions {
    pub(crate) components: Vec<OwnComponent>,
    pub(crate) customizations: Customizations,
    /// The files that the profiles name.
    pub(crate) pack: Option<Pack>,
    /// The text of a profile that is a file and names no others.
    pub(crate) plain_text: Option<String>,
    /// Patch files that do not exist. Only rendering reports them, because the cluster may have a copy.
    pub(crate) missing: Vec<Fault>,
}

/// An own component, and where it is declared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OwnComponent {
    pub(crate) declared: Declaration,
    /// The profile's file and the line, without a message.
    pub(crate) place: Fault,
}

/// One entry of `components`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", expecting = "a mapping with name, path and runlevel")]
pub(crate) struct Declaration {
    pub(crate) name: String,
    pub(crate) path: String,
    pub(crate) runlevel: Runlevel,
    /// The namespace of objects that need one and name none.
    pub(crate) namespace: Option<String>,
    #[serde(default)]
    pub(crate) readiness: Vec<Declared>,
    #[serde(default)]
    values: Map<String, Value>,
    /// Kinds without a namespace whose definitions are not in the profile.
    #[serde(default)]
    pub(crate) cluster_scoped: Vec<String>,
    #[serde(default)]
    pub(crate) conflicts: Vec<FieldPolicy>,
    #[serde(default)]
    pub(crate) recreate: Loss,
    /// Images that the manifests do not name, or name in a way that leaves doubt.
    #[serde(default)]
    pub(crate) images: Vec<String>,
    /// Texts that only look like images.
    #[serde(default)]
    pub(crate) not_images: Vec<String>,
}

impl OwnComponent {
    /// A fault at the component's entry.
    pub(crate) fn fault(&self, message: impl std::fmt::Display) -> Fault {
        Fault { message: format!("component \"{}\": {message}", self.declared.name), ..self.place.clone() }
    }

    /// Its values, by their full names.
    pub(super) fn values(&self, faults: &mut Vec<Fault>) -> Vec<(String, ValueSpec)> {
        let mut specs = Vec::new();
        for (key, raw) in &self.declared.values {
            match value_spec(key, raw) {
                Ok(spec) => specs.push((format!("{COMPONENTS}.{}.{key}", self.declared.name), spec)),
                Err(problem) => faults.push(self.fault(format!("value \"{key}\": {problem}"))),
            }
        }
        specs
    }

    fn problems(&self) -> Vec<String> {
        let Declaration { name, namespace, readiness, conflicts, recreate, images, not_images, .. } = &self.declared;
        let names = [Some(name), namespace.as_ref()].into_iter().flatten();
        let mut problems: Vec<String> = names.filter_map(|name| Some(dns_label(name).err()?.to_string())).collect();
        let policy = DeclaredPolicy { conflicts: conflicts.clone(), recreate: *recreate, ..DeclaredPolicy::default() };
        problems.extend(policy.fault());
        for Declared { group, kind, ready, failed, .. } in readiness {
            if readiness::has_rule(group, kind) && !(ready.is_empty() && failed.is_empty()) {
                problems.push(format!("readiness: a {kind} is awaited by a built-in rule, so remove its conditions"));
            }
        }
        if images.len().max(not_images.len()) > MAX_IMAGES {
            problems.push(format!("images and notImages may have at most {MAX_IMAGES} entries each"));
            return problems;
        }
        for image in images {
            if syntax::image(image) == Err(ImageProblem::Malformed) {
                problems.push(format!("images: {image:?} is not an image reference"));
            } else if not_images.contains(image) {
                problems.push(format!("{image:?} is in both images and notImages"));
            }
        }
        problems
    }
}

impl Additions {
    /// Adds what one profile declares.
    pub(super) fn add(&mut self, place: &str, map: &Map<String, Value>, document: &Document, faults: &mut Vec<Fault>) {
        match map.get(COMPONENTS) {
            None | Some(Value::Null) => {}
            Some(Value::Array(entries)) => {
                for (position, entry) in entries.iter().enumerate() {
                    let line = document.line(&[COMPONENTS, position.to_string().as_str()]);
                    self.add_component(Fault::at(place, line, ""), entry, faults);
                }
            }
            Some(other) => {
                let message = format!("expected a list of components, found {}", kind_of(other));
                faults.push(Fault::at(place, document.line(&[COMPONENTS]), message));
            }
        }
        let mut map = map.clone();
        if let Some(Value::Array(patches)) = map.get_mut("patches") {
            let line = document.line(&["patches"]);
            patches.retain_mut(|patch| self.read_patch(Fault::at(place, line, ""), patch));
        }
        self.customizations.add_profile(place, &map, faults);
    }

    fn add_component(&mut self, place: Fault, entry: &Value, faults: &mut Vec<Fault>) {
        let component = match json::from_value::<Declaration>(entry) {
            Ok(declared) => OwnComponent { declared, place },
            Err(error) => return faults.push(Fault { message: format!("{COMPONENTS}: {error}"), ..place }),
        };
        faults.extend(component.problems().into_iter().map(|problem| component.fault(problem)));
        match self.components.iter().find(|first| first.declared.name == component.declared.name) {
            Some(OwnComponent { place: first, .. }) => {
                faults.push(component.fault(format!(
                    "is declared in {}:{} already",
                    first.place,
                    first.line.unwrap_or(1)
                )));
            }
            None => self.components.push(component),
        }
    }

    /// Replaces a patch's `path` with the file's text. Returns false if the file does not exist.
    fn read_patch(&mut self, place: Fault, patch: &mut Value) -> bool {
        let Some(entry) = patch.as_object_mut().filter(|entry| !entry.contains_key("patch")) else { return true };
        let Some(path) = entry.get("path").and_then(Value::as_str).map(str::to_owned) else { return true };
        match self.pack.as_ref().and_then(|pack| pack.files(&place.place, &path)) {
            Some([File { path: source, content: Content::Patch(text) }]) => {
                entry.shift_remove("path");
                entry.insert("patch".to_owned(), text.as_str().into());
                entry.insert("source".to_owned(), source.as_str().into());
                true
            }
            _ => {
                self.missing.push(Fault { message: format!("patches: {}", not_found(&path)), ..place });
                false
            }
        }
    }
}

/// The message for a path of a profile that does not exist.
pub(crate) fn not_found(path: &str) -> String {
    format!("\"{path}\" does not exist; a path is relative to the profile's file")
}

/// The declaration of [`MIRROR_ALL`].
pub(super) fn mirror_all_spec() -> Result<ValueSpec, String> {
    let description =
        "Whether images.registry also applies to the images that own components name outside of containers";
    let fields: [(&str, Value); 3] =
        [("type", "bool".into()), ("default", true.into()), ("description", description.into())];
    value_spec("mirrorAllImages", &fields.into_iter().collect())
}

/// A value is declared by its default alone, or by a mapping with `type` and `default`.
fn value_spec(key: &str, raw: &Value) -> Result<ValueSpec, String> {
    let is_name = key.starts_with(|first: char| first.is_ascii_alphabetic());
    if !is_name || !key.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_') {
        return Err("a name must begin with a letter, and may have only letters, digits and _".into());
    }
    let of_type = |kind: &str| Map::from_iter([("type".to_owned(), kind.into()), ("default".to_owned(), raw.clone())]);
    let mut declaration = match raw {
        Value::Object(map) if map.contains_key("type") && map.contains_key("default") => map.clone(),
        Value::Object(_) => of_type("map"),
        Value::Array(_) => of_type("list"),
        Value::String(_) => of_type("string"),
        Value::Bool(_) => of_type("bool"),
        Value::Number(number) if number.is_i64() => of_type("int"),
        _ => return Err("expected a string, an integer, a boolean, a list or a mapping as its default".into()),
    };
    declaration.entry("description").or_insert_with(|| "A value of an own component".into());
    let spec = json::from_value::<ValueSpec>(&declaration.into()).map_err(|error| error.to_string())?;
    if spec.secret {
        return Err("a value cannot be secret, because the cluster stores it: put it into a Secret".into());
    }
    let mut spec = spec.bind(&[])?;
    spec.default = spec.accept(&spec.default)?;
    Ok(spec)
}
