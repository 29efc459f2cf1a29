//! Compose's interpolation → templates. What `.env` or a template sets is written out, and any other variable stays one
//! that the user can set as a config var. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::validate;
use bko_base::printable;
use serde_json::{Value, json};

use super::super::examples;
use super::super::interpolation::{Dotenv, Text, closing, split_name};
use super::super::routes::coolify_address;
use super::super::service::Service;
use super::member::Member;
use super::{coolify, template};
use crate::import::placeholder::is_placeholder;
use crate::import::secret::{is_for_secret, is_secret};
use crate::import::{Node, Plan};

/// Defaults within defaults.
const DEEPEST: usize = 16;
/// The bytes that all substitutions may produce. Variables that repeat each other grow exponentially.
const MOST_BYTES: usize = 16 << 20;
/// A longer note would be cut off.
const NAMES_PER_NOTE: usize = 6;
const IN_EXAMPLE: &str = "The example of its env file has only a placeholder.";
/// The start of the variables with the app's own address.
pub(super) const APP_ADDRESS: &str = "SHPYRD_APP";
/// The config var for an unset `${PORT}`. The platform reserves the name `PORT`.
pub(super) const UNSET_PORT: &str = "COMPOSE_PORT";

#[derive(Default)]
pub(super) struct Variables {
    pub(super) is_coolify: bool,
    /// The templates of the variables that are set.
    values: BTreeMap<String, String>,
    /// The entries of `config`. Only those that a process uses are written.
    declared: BTreeMap<String, Value>,
    /// Coolify gives a variable the first default that any service states. They are as written.
    shared_defaults: BTreeMap<String, String>,
    /// For each name in Coolify's address variables, the start of the variables with that address here.
    addresses: Vec<(String, String)>,
    /// The variables of Dokploy's `.env`, which exists only as a part of its template.
    pub(super) template_env: Option<Vec<String>>,
    /// The variables whose values are copied from an env file.
    copied: BTreeSet<String>,
    in_dotenv: BTreeSet<String>,
    /// The config vars that are generated although the file does not ask for that.
    generated: BTreeSet<String>,
    /// The variables of the example of a missing `.env`.
    examples: BTreeMap<String, Text>,
    /// The templates of the values that are not copied, by the config var that stands for each.
    hidden: BTreeMap<String, String>,
    /// The config vars in `hidden` whose values are from a real env file, and not from an example.
    real: BTreeSet<String>,
    /// The variables that have no value until the user sets them.
    unset: BTreeSet<String>,
    malformed: BTreeSet<String>,
    produced: usize,
}

impl Variables {
    pub(super) fn new(dotenv: &Dotenv, services: &[&Service<'_>], is_coolify: bool) -> Self {
        let mut variables = Self { is_coolify, examples: dotenv.examples().clone(), ..Self::default() };
        // An empty secret waits to be filled in.
        let is_set =
            |name: &str, value: &Text| !(value.is_unknown() || (value.template.is_empty() && is_for_secret(name)));
        for (name, value) in dotenv.all().iter().filter(|(name, value)| is_set(name, value)) {
            let value = if value.is_secret(name) {
                variables.real.insert(name.clone());
                variables.hide(name, value, "A secret of .env.")
            } else {
                variables.in_dotenv.insert(name.clone());
                // A variable that nothing sets stays an optional config var.
                template::replace(&value.template, |gap| format!("${{{}:-}}", gap.name))
            };
            variables.set(name, value);
        }
        let pairs = services.iter().filter(|_| is_coolify).flat_map(|one| one.keys.get("environment").pairs());
        for written in pairs.filter_map(|(_, _, written)| written) {
            let expression = written.strip_prefix("${").and_then(|inner| Some(&inner[..closing(inner)?]));
            let (name, operation) = split_name(expression.unwrap_or_default());
            if let Some(default) = variables.default_in(operation).filter(|default| !default.is_empty()) {
                variables.shared_defaults.entry(name.to_owned()).or_insert_with(|| default.to_owned());
            }
        }
        variables
    }

    /// Requires the variables that an `environment` has as `${NAME:?}`. They have a value wherever the file reads them,
    /// so no command may leave them out.
    pub(super) fn require_throughout(&mut self, services: &[&Service<'_>]) {
        let pairs = services.iter().flat_map(|one| one.keys.get("environment").pairs());
        for written in pairs.filter_map(|(_, _, written)| written) {
            let expression = written.strip_prefix("${").and_then(|inner| Some(&inner[..closing(inner)?]));
            let (name, operation) = split_name(expression.unwrap_or_default());
            let is_required = operation.strip_prefix(':').unwrap_or(operation).starts_with('?');
            if is_required && !name.is_empty() && self.value(name).is_none() {
                let value = self.substitute(expression.unwrap_or_default(), 0);
                self.set(name, value);
            }
        }
    }

    /// In Coolify, `${NAME:?value}` has a default too. A sentence in that place is a message, as in Compose.
    fn default_in<'w>(&self, operation: &'w str) -> Option<&'w str> {
        let operation = operation.strip_prefix(':').unwrap_or(operation);
        let is_default = |text: &&str| self.is_coolify && !text.is_empty() && !text.contains(' ');
        operation.strip_prefix('-').or_else(|| operation.strip_prefix('?').filter(is_default))
    }

    pub(super) fn set(&mut self, name: &str, value: String) {
        self.values.insert(name.to_owned(), value);
    }

    /// Adds an entry to `config`, and returns the template that reads it.
    pub(super) fn declare(&mut self, name: &str, entry: Value) -> String {
        self.declared.entry(name.to_owned()).or_insert(entry);
        template::variable(name)
    }

    pub(super) fn require(&mut self, name: &str, description: &str) -> String {
        let name = if validate::RESERVED.contains(&name) { format!("COMPOSE_{name}") } else { name.to_owned() };
        let mut entry = json!({"required": true});
        if !description.is_empty() {
            entry["description"] = printable::line(description, 200).into();
        }
        self.declare(&name, entry)
    }

    /// Requires a config var instead of a value that must not be copied.
    fn hide(&mut self, name: &str, value: &Text, description: &str) -> String {
        self.hidden.entry(name.to_owned()).or_insert_with(|| value.template.clone());
        self.require(name, description)
    }

    pub(super) fn hidden(&self) -> &BTreeMap<String, String> {
        &self.hidden
    }

    /// Stops asking for a config var.
    pub(super) fn waive(&mut self, name: &str) {
        self.declared.remove(name);
    }

    pub(super) fn has_real_value(&self, name: &str) -> bool {
        self.real.contains(name) && !self.hidden.get(name).is_some_and(|value| is_placeholder(value))
    }

    /// The template for a name without a value, which stays unset until the user sets its config var.
    pub(super) fn hand_on(&mut self, name: &str) -> String {
        self.unset.insert(name.to_owned());
        format!("${{{name}-}}")
    }

    /// Whether the user would be asked for this config var.
    pub(super) fn is_open(&self, name: &str) -> bool {
        self.declared.get(name).map_or(self.unset.contains(name), |entry| entry["required"] == true)
    }

    /// Lets a deploy create a config var that the user would be asked for, and returns the template that reads it.
    pub(super) fn generate(&mut self, name: &str, entry: Value) -> String {
        self.declared.insert(name.to_owned(), entry);
        self.generated.insert(name.to_owned());
        template::variable(name)
    }

    /// The template for a variable that is a secret by its use. Its value in `.env` is not copied, whatever its name.
    pub(super) fn secret(&mut self, name: &str) -> String {
        if self.in_dotenv.contains(name) {
            self.require(name, "A secret of .env.")
        } else {
            self.expand(&format!("${{{name}:?}}"))
        }
    }

    /// Requires a config var for the content of a file, and returns its name. Each path has one of its own.
    pub(super) fn require_file(&mut self, name: &str, path: &str) -> String {
        let words = name.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let mut name = format!("FILE_{}", Vec::from_iter(words).join("_").to_ascii_uppercase());
        let entry = json!({"required": true, "description": printable::line(&format!("The content of {path}."), 200)});
        while self.values.contains_key(&name) || self.declared.get(&name).is_some_and(|other| *other != entry) {
            name.push_str("_2");
        }
        self.declare(&name, entry);
        name
    }

    /// The template for a variable of an `env_file`. A secret must be set as a config var instead.
    pub(super) fn of_env_file(&mut self, process: &str, name: &str, value: &Text) -> String {
        if value.template.is_empty() && is_for_secret(name) {
            return self.optional(name, "", 0);
        }
        if !value.is_secret(name) {
            self.copied.insert(name.to_owned());
            return self.expand(&value.template);
        }
        let stored = self.stored_name(process, name, value);
        self.real.insert(stored.clone());
        self.hide(&stored, value, &format!("The secret {name} of an env file."))
    }

    /// The same for a variable of the example of a missing `env_file`. Every one is a config var.
    pub(super) fn of_example_file(&mut self, process: &str, name: &str, value: &Text) -> String {
        match examples::default(name, value) {
            Some(default) => self.optional(name, &default, 0),
            None => {
                let stored = self.stored_name(process, name, value);
                self.hide(&stored, value, IN_EXAMPLE)
            }
        }
    }

    /// The config var for a value of an env file that is not copied. Two files may give one name different values.
    fn stored_name(&mut self, process: &str, name: &str, value: &Text) -> String {
        // No expression can name this key.
        let first = self.values.entry(format!("env_file {name}")).or_insert_with(|| value.template.clone());
        if *first == value.template {
            name.to_owned()
        } else {
            format!("{}_{name}", process.to_ascii_uppercase().replace('-', "_"))
        }
    }

    /// `address` is the start of the variables that hold it here. The first one is the stack's main address.
    pub(super) fn add_address(&mut self, name: &str, address: &str) {
        self.addresses.push((name.to_owned(), address.to_owned()));
    }

    pub(super) fn main_address(&self) -> Option<&str> {
        self.addresses.first().map(|(_, address)| address.as_str())
    }

    /// The template of a variable that is set or generated.
    pub(super) fn value(&mut self, name: &str) -> Option<String> {
        if let Some(value) = self.values.get(name) {
            self.copied.extend(self.in_dotenv.get(name).cloned());
            return Some(value.clone());
        }
        if name.starts_with("SHPYRD_APP_") || name.starts_with("SHPYRD_SITE_") {
            return Some(template::variable(name));
        }
        if !self.is_coolify {
            return None;
        }
        if let Some((wanted, port)) = coolify_address(name) {
            let find = |key: &str| self.addresses.iter().find(|(name, _)| name == key).map(|(_, it)| it.as_str());
            let with_port = port.and_then(|port| find(&format!("{wanted}_{port}")));
            let address = with_port.or_else(|| find(wanted)).or(self.main_address())?;
            let part = if name.starts_with("SERVICE_URL_") { "URL" } else { "HOST" };
            return Some(template::variable(&format!("{address}_{part}")));
        }
        let entry = coolify::generated(name)?;
        if let Some(key) = entry["token"]["signedWith"].as_str() {
            self.value(key);
        }
        Some(self.declare(name, entry))
    }

    /// A variable's value, or else the default that it has in the whole file.
    pub(super) fn value_or_default(&mut self, name: &str) -> Option<String> {
        let has_default = self.shared_defaults.contains_key(name) || self.examples.contains_key(name);
        self.value(name).or_else(|| has_default.then(|| self.substitute(name, 0)))
    }

    pub(super) fn expand(&mut self, written: &str) -> String {
        let text = self.expand_at(written, 0);
        self.with_urls(text)
    }

    /// A setting that cannot refer to variables, such as an image or a path.
    pub(super) fn plain(&mut self, written: &str) -> Option<String> {
        template::plain(&self.expand(written))
    }

    /// Only the platform knows the scheme of a public host.
    pub(super) fn with_urls(&self, mut text: String) -> String {
        if !text.contains("://${SHPYRD_") {
            return text;
        }
        for (_, address) in &self.addresses {
            for scheme in ["http", "https"] {
                text = text.replace(&format!("{scheme}://${{{address}_HOST}}"), &format!("${{{address}_URL}}"));
            }
        }
        text
    }

    /// Counts produced bytes, and tells whether more may follow.
    pub(super) fn may_produce(&mut self, bytes: usize) -> bool {
        self.produced = self.produced.saturating_add(bytes + 1);
        self.produced <= MOST_BYTES
    }

    fn expand_at(&mut self, mut rest: &str, depth: usize) -> String {
        let mut text = String::new();
        while let Some((before, after)) = rest.split_once('$') {
            text.push_str(before);
            let (name, tail) = split_name(after);
            let added;
            (added, rest) = match after.strip_prefix('{').map(|inner| (inner, closing(inner))) {
                Some((inner, Some(end))) => (self.substitute(&inner[..end], depth), &inner[end + 1..]),
                Some((inner, None)) => (self.malformed(split_name(inner).0, &format!("${after}")), ""),
                None if name.is_empty() => ("$$".to_owned(), after.strip_prefix('$').unwrap_or(after)),
                None => (self.substitute(name, depth), tail),
            };
            if !self.may_produce(added.len()) {
                return text;
            }
            text.push_str(&added);
        }
        text + rest
    }

    fn malformed(&mut self, name: &str, written: &str) -> String {
        self.malformed.insert(format!("${{{name}…"));
        template::literal(written)
    }

    /// What stands between the braces.
    fn substitute(&mut self, expression: &str, depth: usize) -> String {
        let (name, operation) = split_name(expression);
        // After a colon, an empty value counts as none.
        let value = self.value(name).filter(|value| !value.is_empty() || !operation.starts_with(':'));
        let mut letters = operation.strip_prefix(':').unwrap_or(operation).chars();
        let (operator, default) = (letters.next(), self.default_in(operation));
        match (operator, value) {
            _ if name.is_empty() || depth > DEEPEST || operator.is_some_and(|sign| !"-+?".contains(sign)) => {
                self.malformed(name, &template::variable(expression))
            }
            (Some('+'), Some(_)) => self.expand_at(letters.as_str(), depth + 1),
            (Some('+'), None) => String::new(),
            (_, Some(value)) => value,
            (None | Some('?'), None) if self.examples.get(name).is_some_and(|it| !it.template.is_empty()) => {
                let example = self.examples.get(name).cloned().unwrap_or_default();
                match examples::default(name, &example) {
                    Some(default) if default.is_empty() && operator.is_some() => self.require(name, letters.as_str()),
                    Some(default) => self.optional(name, &default, depth),
                    None => self.hide(name, &example, IN_EXAMPLE),
                }
            }
            (Some('?'), None) if default.is_none() => self.require(name, letters.as_str()),
            (_, None) if name == "PWD" => ".".into(),
            (_, None) => self.optional(name, default.unwrap_or_default(), depth),
        }
    }

    fn optional(&mut self, name: &str, default: &str, depth: usize) -> String {
        // It is taken out meanwhile, since a default may refer to its own variable.
        let shared = self.shared_defaults.remove(name);
        let default = self.expand_at(shared.as_deref().unwrap_or(default), depth + 1);
        self.shared_defaults.extend(shared.map(|written| (name.to_owned(), written)));
        let name = if name == "PORT" && default.is_empty() { UNSET_PORT } else { name };
        if default.is_empty() {
            self.unset.insert(name.to_owned());
        }
        let has_brace = template::replace(&default, |_| String::new()).contains(['{', '}']);
        if has_brace || validate::variable(name).is_err() { default } else { format!("${{{name}:-{default}}}") }
    }

    /// Writes the entries of `config` that the members use. Remarks are made at `about`.
    pub(super) fn write(self, about: &Node<'_>, members: &[Member<'_, '_>], plan: &mut Plan) -> Result<(), String> {
        if self.produced > MOST_BYTES {
            return Err(format!("its variables expand to more than {} MiB", MOST_BYTES >> 20));
        }
        let mut used = BTreeSet::from_iter(members.iter().flat_map(Member::variables));
        let keys = used.iter().filter_map(|name| self.declared.get(name)?["token"]["signedWith"].as_str());
        let keys = Vec::from_iter(keys.map(str::to_owned));
        used.extend(keys);
        let optional = self.unset.intersection(&used).filter(|name| !self.declared.contains_key(*name));
        plan.optional = optional.cloned().collect();
        let mut entries = Vec::from_iter(self.declared.into_iter().filter(|(name, _)| used.contains(name)));
        if entries.len() > validate::MOST_VARIABLES {
            return Err(format!(
                "it needs {} config vars, and an app has at most {}",
                entries.len(),
                validate::MOST_VARIABLES
            ));
        }
        // A token is valid only after its key.
        entries.sort_by_key(|(_, entry)| entry["token"].is_object());
        for (name, entry) in entries {
            plan.put(about, &["config", &name], entry);
        }
        let secrets = members.iter().flat_map(|member| &member.env).filter(|(name, (_, value))| {
            template::plain(value).is_some_and(|text| !text.is_empty() && is_secret(name, &text))
        });
        let secrets = BTreeSet::from_iter(secrets.map(|(name, _)| name.clone()));
        for (names, remark) in [
            (secrets, "these look like secrets, and are copied from the Compose file or the template"),
            (self.copied, "copied from .env or an env_file, so look for secrets before you commit"),
            (
                self.generated.intersection(&used).cloned().collect(),
                "only the app's own services need these secrets, so a deploy generates them unless you set them",
            ),
            (self.malformed, "Compose cannot substitute these, so they are kept as text"),
        ] {
            for names in Vec::from_iter(names).chunks(NAMES_PER_NOTE) {
                about.remark(&format!("{remark}: {}", names.join(", ")));
            }
        }
        Ok(())
    }
}
