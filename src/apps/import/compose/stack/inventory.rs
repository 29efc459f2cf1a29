//! Lists the parts of the resolved project for its account: each service, key, port, label, variable and mounted file.
//! It runs after all readers, and first gives the keys that none of them has claimed their reasons. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::super::merged::Merged;
use super::super::service::Service;
use super::attributes::{self, Context};
use super::member::Member;
use super::{File, mounts};
use crate::import::account::Part;
use crate::import::{Node, Plan};

/// Mappings, or lists of `NAME=value`.
const PAIRS: [&str; 3] = ["labels", "deploy.labels", "build.args"];
/// Mappings whose keys are names that the user has chosen.
const NAMED: [&str; 7] = ["networks", "depends_on", "ulimits", "sysctls", "extra_hosts", "annotations", "models"];
/// Lists that may be written as their only item.
const LISTS: [&str; 3] = ["env_file", "tmpfs", "dns"];
/// Lists whose items are one value together.
const COMMANDS: [&str; 3] = ["command", "entrypoint", "healthcheck.test"];
/// The top-level keys whose entries the services refer to.
const DEFINITIONS: [&str; 4] = ["volumes", "networks", "secrets", "configs"];

/// The parts of one service.
struct Inventory<'c, 's, 'a> {
    context: Context<'c, 's, 'a>,
    /// What all of them have in common.
    common: Part,
    /// Whether a loss is named at the service, as that of a route is. Its labels for a proxy then share that note.
    has_loss: bool,
    parts: Vec<Part>,
}

pub(super) fn write<'s, 'a>(file: &File<'s, 'a>, members: &[Member<'s, 'a>], plan: &mut Plan) {
    for service in file.all {
        let member = members.iter().find(|member| member.service.name == service.name);
        let is_addon = member.is_none() && plan.has_addon_for(&service.node);
        if is_addon {
            attributes::name_those_of_addon(service);
        }
        let common = Part {
            service: Some(service.name.clone()),
            origin: service.node.origin(),
            omitted_with: (member.is_none() && !is_addon).then(|| service.node.origin()),
            ..Part::default()
        };
        let context = Context { file, members, service };
        let mut inventory =
            Inventory { context, has_loss: plan.has_loss_at(&service.node), parts: vec![common.clone()], common };
        // The resolved service has the keys that it inherits, instead of `extends`.
        for (key, value) in service.keys.entries().iter().filter(|(key, _)| key != "extends") {
            inventory.attribute(key, value);
        }
        inventory.variables(service, member);
        member.into_iter().for_each(|member| inventory.mounted_files(member));
        plan.account_for(inventory.parts);
    }
    plan.account_for(top_level(file.files));
}

/// A top-level key that nobody has claimed gets its note with the rest of its file.
fn top_level(files: &Merged<'_>) -> Vec<Part> {
    let mut parts = Vec::new();
    for node in files.nodes().flat_map(Node::children).filter(|node| node.key() != "services") {
        let part = |from: &Node<'_>, item: Option<&str>| Part {
            attribute: Some(node.key().to_owned()),
            item: item.map(str::to_owned),
            origin: from.origin(),
            is_empty: !node.says_something() || !node.exists(),
            ..Part::default()
        };
        let definitions = if DEFINITIONS.contains(&node.key()) { node.children() } else { Vec::new() };
        parts.extend(definitions.is_empty().then(|| part(&node, None)));
        parts.extend(definitions.iter().map(|definition| part(definition, Some(definition.key()))));
    }
    parts
}

/// None for a text that is no name, since it may be a secret value that has slipped in.
fn plain_name(name: &str) -> Option<String> {
    name.chars().all(|letter| letter.is_ascii_alphanumeric() || "_.-/[]".contains(letter)).then(|| name.to_owned())
}

impl<'s, 'a> Inventory<'_, 's, 'a> {
    fn add(&mut self, attribute: &str, item: Option<String>, from: &Node<'_>) -> Option<&mut Part> {
        self.parts.push(Part {
            attribute: Some(attribute.to_owned()),
            item,
            origin: from.origin(),
            unclaimed: from.unclaimed(),
            is_empty: !from.says_something(),
            ..self.common.clone()
        });
        self.parts.last_mut()
    }

    /// The keys of an omitted service share its reason, and need none of their own.
    fn judge(&self, attribute: &str, item: Option<&str>, from: &Node<'_>) {
        if self.common.omitted_with.is_none() && !from.is_claimed() {
            attributes::judge(attribute, item, from, &self.context);
        }
    }

    fn attribute(&mut self, attribute: &str, value: &Merged<'a>) {
        let Some(last) = value.nodes().last() else { return };
        let is_list = LISTS.contains(&attribute) || value.nodes().any(|node| node.peek().is_array());
        let is_collection = is_list || value.nodes().any(|node| node.peek().is_object());
        if COMMANDS.contains(&attribute) || !is_collection {
            // Asking for the last value names the earlier ones as replaced, which an omitted service does not need.
            let last = self.common.omitted_with.is_none().then(|| value.last()).flatten().unwrap_or(last.clone());
            self.judge(attribute, None, &last);
            self.add(attribute, None, &last);
            return;
        }
        value.nodes().for_each(|node| self.judge(attribute, None, node));
        if value.nodes().all(|node| !node.says_something()) {
            self.add(attribute, None, last);
        } else if attribute == "environment" {
            // The valid entries are listed with the variables of the env files.
            for entry in value.nodes().flat_map(Node::children).filter(|entry| !entry.unclaimed().is_empty()) {
                self.add(attribute, None, &entry);
            }
        } else if PAIRS.contains(&attribute) {
            for (name, from, _) in value.pairs() {
                let name = self.expand(&name);
                if self.has_loss && attributes::is_for_proxy(attribute, &name) {
                    let service = Some(self.common.origin.clone());
                    if let Some(part) = self.add(attribute, plain_name(&name), &from) {
                        part.omitted_with = service;
                    }
                } else {
                    self.judge(attribute, Some(&name), &from);
                    self.add(attribute, plain_name(&name), &from);
                }
            }
        } else if is_list || NAMED.contains(&attribute) {
            self.items(attribute, value);
        } else if value.nodes().any(Node::is_seen) && !last.is_named() {
            for (key, inner) in value.entries() {
                self.attribute(&format!("{attribute}.{key}"), &inner);
            }
        } else {
            self.add(attribute, None, last);
        }
    }

    fn items(&mut self, attribute: &str, value: &Merged<'a>) {
        // A later file may have replaced an item.
        let has_layers = value.nodes().count() > 1 && value.nodes().all(|node| node.peek().is_array());
        let kept = match attribute {
            "depends_on" => Some(BTreeSet::from_iter(value.names().iter().map(|(_, from)| from.origin()))),
            _ => has_layers.then(|| BTreeSet::from_iter(value.items().iter().map(Node::origin))),
        };
        let is_kept = |from: &&Node<'a>| kept.as_ref().is_none_or(|kept| kept.contains(&from.origin()));
        for node in value.nodes().filter(|node| node.says_something()) {
            let is_mapping = node.peek().is_object();
            let items = if node.children().is_empty() { node.items() } else { node.children() };
            for from in items.iter().filter(|from| from.peek().get("!reset").is_none()).filter(is_kept) {
                let name = if is_mapping { Some(from.key().to_owned()) } else { self.name_of(attribute, from) };
                self.judge(attribute, Some(name.as_deref().unwrap_or_default()), from);
                for option in from.children().iter().filter(|_| !from.is_named()) {
                    self.judge(&format!("{attribute}.{}", option.key()), None, option);
                }
                if from.is_named() {
                    node.see();
                }
                // A list that was read as one value has no claims on its items.
                let is_read = !is_mapping && node.unclaimed().is_empty();
                if let Some(part) = self.add(attribute, name, from) {
                    part.is_empty = false;
                    part.unclaimed.retain(|_| !is_read);
                }
            }
        }
    }

    fn expand(&self, written: &str) -> String {
        self.context.file.dotenv.expand(written).template
    }

    /// What tells an item of a list from the others.
    fn name_of(&self, attribute: &str, from: &Node<'_>) -> Option<String> {
        let text = |value: &Value| match value {
            Value::String(text) => Some(self.expand(text)),
            Value::Number(number) => Some(number.to_string()),
            _ => None,
        };
        let (line, field) = (text(from.peek()), |key: &str| text(&from.peek()[key]));
        match attribute {
            "ports" => {
                let line = line.or_else(|| Some(field("target")? + "/" + &field("protocol").unwrap_or_default()))?;
                let (mapping, protocol) = line.split_once('/').unwrap_or((&line, ""));
                let protocol = if protocol.is_empty() { "tcp" } else { protocol };
                Some(format!("{}/{}", mapping.rsplit(':').next()?, protocol.to_ascii_lowercase()))
            }
            "volumes" => {
                let target = line.map(|line| mounts::split(&line).1.to_owned()).or_else(|| field("target"))?;
                Some(mounts::normalized(&target))
            }
            _ => Some(line.or_else(|| field("source")).or_else(|| field("path"))?.split('=').next()?.to_owned()),
        }
    }

    /// Lists the variables of `environment` and of each `env_file`. Each is carried over only if the process has it.
    fn variables(&mut self, service: &Service<'a>, member: Option<&Member<'s, 'a>>) {
        let written = service.keys.get("environment").pairs().into_iter();
        let mut places = BTreeMap::from_iter(written.map(|(name, from, _)| (name, from)));
        let env_file = service.keys.get("env_file").items().pop().unwrap_or(service.node.clone());
        for name in service.environment.entries.keys() {
            places.entry(name.clone()).or_insert_with(|| env_file.clone());
        }
        for (name, place) in &places {
            let carried = member.and_then(|member| member.env.get(name)).map(|(from, _)| from);
            let has_value = service.environment.entries.contains_key(name);
            if let Some(part) = self.add("environment", plain_name(name), carried.unwrap_or(place)) {
                part.is_empty = carried.is_none() && !has_value;
                part.unclaimed = Vec::from_iter((carried.is_none() && has_value).then(|| place.origin()));
            }
        }
    }

    /// The files of its mounted folders. The folders themselves are items of `volumes`.
    fn mounted_files(&mut self, member: &Member<'s, 'a>) {
        let folders = self.parts.iter().filter(|part| part.attribute.as_deref() == Some("volumes"));
        let folders = BTreeMap::from_iter(folders.map(|part| (part.origin.clone(), part.item.clone())));
        for mount in member.mounts.iter().filter(|mount| mount.text().is_some()) {
            if folders.get(&mount.from.origin()).is_some_and(|folder| folder.as_ref() != Some(&mount.target)) {
                self.add("volumes", Some(mount.target.clone()), &mount.from);
            }
        }
    }
}
