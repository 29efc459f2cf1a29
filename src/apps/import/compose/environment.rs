//! `env_file` and `environment` → the variables of one service. Pure.

use std::collections::BTreeSet;

use indexmap::IndexMap;

use super::super::{Folder, Node};
use super::hosts;
use super::interpolation::{Dotenv, EnvFile, Scope, Text};
use super::merged::Merged;

pub(super) struct Entry {
    pub(super) value: Text,
}

#[derive(Default)]
pub(super) struct Environment {
    pub(super) entries: IndexMap<String, Entry>,
    /// Whether a required `env_file` is missing, so that it may have any other variable too.
    pub(super) lacks_file: bool,
    /// The host names in its values, in lower case.
    hosts: BTreeSet<String>,
}

impl Environment {
    pub(super) fn of(keys: &Merged<'_>, folder: &Folder<'_>, dotenv: &Dotenv) -> Self {
        let (mut all, mut scope) = (Self::default(), Scope::of_service(keys, dotenv));
        for file in keys.get("env_file").items() {
            all.file(file, folder, dotenv, &mut scope);
        }
        for (name, _, written) in keys.get("environment").pairs() {
            // A name alone is handed on from where Compose runs.
            let value = written.map(|written| dotenv.expand(&written)).or_else(|| dotenv.get(&name).cloned());
            match value {
                Some(value) => all.entries.insert(name, Entry { value }),
                None => all.entries.shift_remove(&name),
            };
        }
        let hosts = all.entries.iter().flat_map(|(name, entry)| hosts::in_variable(name, &entry.value.template));
        all.hosts = hosts.map(str::to_ascii_lowercase).collect();
        all
    }

    fn file(&mut self, from: Node<'_>, folder: &Folder<'_>, dotenv: &Dotenv, scope: &mut Scope) {
        let written = from.text().or_else(|| from.get("path").text());
        let path = written.and_then(|path| folder.path(&dotenv.expand(&path).plain()?));
        let file = path.and_then(|path| scope.read(folder, &path, &from.get("format")));
        if file.as_ref().is_none_or(|file| file.example.is_some()) {
            self.lacks_file |= from.peek()["required"] != false;
        } else {
            from.get("required").needless("the file exists");
        }
        for (name, value) in file.into_iter().flat_map(|EnvFile { variables, .. }| variables) {
            self.entries.insert(name, Entry { value });
        }
    }

    /// The host names in its values, in lower case.
    pub(super) fn hosts(&self) -> impl Iterator<Item = &str> {
        self.hosts.iter().map(String::as_str)
    }

    /// Whether a value has one of these host names.
    pub(super) fn addresses(&self, hosts: &[String]) -> bool {
        hosts.iter().any(|host| self.hosts.contains(&host.to_ascii_lowercase()))
    }

    /// The value of the first of these that is set.
    pub(super) fn find(&self, names: &[&str]) -> Option<&str> {
        names.iter().find_map(|name| self.entries.get(*name)).map(|entry| entry.value.template.as_str())
    }
}
