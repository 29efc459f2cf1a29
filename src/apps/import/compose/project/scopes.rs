//! The variables of a project and of those that it includes → one set of variables. Pure.
//!
//! An included project has its own `.env`. Where that gives a name another value than the rest of the files see, the
//! variable is renamed after the project's folder, as `TAG` is to `API_TAG`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::super::examples;
use super::super::interpolation::{Dotenv, split_name};
use super::{Part, at_mut, defined_mut};

pub(super) struct Scope {
    /// With the variables of the projects that include this one.
    pub(super) dotenv: Dotenv,
    pub(super) folder: String,
    /// The examples that stand in for its missing env files.
    pub(super) examples: Vec<String>,
}

/// Gives the new name of a variable, if it has one.
type Rename<'r> = &'r mut dyn FnMut(&str) -> Option<String>;

/// The first scope is that of the chosen files.
pub(super) fn unite(parts: &mut [Part], scopes: &[Scope], remarks: &mut Vec<String>) -> Dotenv {
    let Some(root) = scopes.first() else { return Dotenv::default() };
    let mut readers = BTreeMap::<String, BTreeSet<usize>>::new();
    for part in parts.iter_mut() {
        rename_all(&mut part.source.value, &mut |name| {
            readers.entry(name.to_owned()).or_default().insert(part.scope);
            None
        });
    }
    let (mut all, mut renamed) = (root.dotenv.clone(), BTreeMap::<(usize, String), String>::new());
    for (name, readers) in &readers {
        let values = Vec::from_iter(readers.iter().map(|scope| (*scope, scopes[*scope].dotenv.get(name))));
        let is_agreed = values.windows(2).all(|pair| pair[0].1 == pair[1].1);
        for (scope, value) in values.into_iter().filter(|_| root.dotenv.get(name).is_none()) {
            let Some(value) = value else { continue };
            let mut new = if is_agreed { name.clone() } else { format!("{}_{name}", prefix(&scopes[scope].folder)) };
            while !is_agreed && scopes.iter().map(|it| &it.dotenv).chain([&all]).any(|it| it.get(&new).is_some()) {
                new.insert(0, '_');
            }
            all.set(&new, value.clone());
            renamed.extend((new != *name).then(|| ((scope, name.clone()), new)));
        }
    }
    for scope in scopes {
        all.add_examples_of(&scope.dotenv);
        if !scope.examples.is_empty() && readers.keys().any(|name| scope.dotenv.examples().contains_key(name)) {
            remarks.push(examples::remark(&scope.examples.join(" and ")));
        }
    }
    for part in parts.iter_mut().filter(|_| !renamed.is_empty()) {
        rename_all(&mut part.source.value, &mut |name| renamed.get(&(part.scope, name.to_owned())).cloned());
    }
    all
}

fn prefix(folder: &str) -> String {
    let last = folder.rsplit('/').next().unwrap_or_default().trim_start_matches(|c: char| !c.is_ascii_alphabetic());
    let name = last.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_").to_ascii_uppercase();
    if name.is_empty() { "INCLUDED".into() } else { name }
}

fn rename_all(top: &mut Value, rename: Rename<'_>) {
    rename_in_texts(top, rename);
    for service in defined_mut(top, "services") {
        if let Some(pairs) = at_mut(service, "environment") {
            rename_bare(pairs, rename);
        }
        if let Some(pairs) = at_mut(service, "build").and_then(|build| at_mut(build, "args")) {
            rename_bare(pairs, rename);
        }
    }
    for key in ["configs", "secrets"] {
        for definition in defined_mut(top, key) {
            if let Some(Value::String(name)) = at_mut(definition, "environment")
                && let Some(new) = rename(name)
            {
                *name = new;
            }
        }
    }
}

/// A name without a value reads the variable of that name.
fn rename_bare(pairs: &mut Value, rename: Rename<'_>) {
    match pairs {
        Value::Array(items) => {
            for item in items {
                let name = item.as_str().filter(|name| !name.contains('='));
                if let Some(pair) = name.and_then(|name| Some(format!("{name}=${{{}}}", rename(name)?))) {
                    *item = pair.into();
                }
            }
        }
        Value::Object(entries) => {
            for (name, value) in entries.iter_mut().filter(|(_, value)| value.is_null()) {
                *value = rename(name).map(|new| format!("${{{new}}}")).into();
            }
        }
        _ => {}
    }
}

fn rename_in_texts(value: &mut Value, rename: Rename<'_>) {
    match value {
        Value::String(text) if text.contains('$') => *text = renamed(text, rename),
        Value::Array(items) => items.iter_mut().for_each(|item| rename_in_texts(item, rename)),
        Value::Object(entries) => entries.values_mut().for_each(|entry| rename_in_texts(entry, rename)),
        _ => {}
    }
}

fn renamed(mut rest: &str, rename: Rename<'_>) -> String {
    let mut text = String::new();
    while let Some((before, after)) = rest.split_once('$') {
        let (sign, after) = after.split_at(usize::from(after.starts_with(['$', '{'])));
        let (name, tail) = if sign == "$" { ("", after) } else { split_name(after) };
        let new = if name.is_empty() { None } else { rename(name) };
        text.extend([before, "$", sign, new.as_deref().unwrap_or(name)]);
        rest = tail;
    }
    text + rest
}
