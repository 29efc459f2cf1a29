//! `env_file` and `environment` → the variables of one service. Pure.

use bko_apps_core::validate;
use indexmap::IndexMap;

use super::super::secret::is_secret;
use super::super::wiring::{Source, Variable};
use super::super::{Folder, Node};
use super::interpolation::{Dotenv, Scope, Text};
use super::merged::Merged;
use super::service::Service;

/// A longer note would be cut off.
const NAMES_PER_NOTE: usize = 6;

pub(super) struct Entry<'a> {
    pub(super) from: Node<'a>,
    pub(super) value: Text,
}

#[derive(Default)]
pub(super) struct Environment<'a> {
    pub(super) entries: IndexMap<String, Entry<'a>>,
    /// Whether a required `env_file` is missing, so that it may have any other variable too.
    pub(super) lacks_file: bool,
    /// What has no value here. It is said only of a service that is carried over.
    left: Vec<(Node<'a>, String)>,
}

/// Names the variables whose values go from an env file into the file that the user commits.
pub(super) fn name_copied(about: &Node<'_>, processes: &[&Service<'_>], variables: &[Variable<'_>]) {
    let copied = variables.iter().filter(|Variable { name, source, .. }| {
        let entry = processes.iter().find_map(|process| process.environment.entries.get(name));
        let is_written = matches!(source, Source::Text(value) if !value.is_empty() && !is_secret(name, value));
        is_written && validate::variable(name).is_ok() && entry.is_some_and(|entry| entry.value.is_from_file)
    });
    for names in Vec::from_iter(copied.map(|variable| variable.name.as_str())).chunks(NAMES_PER_NOTE) {
        let names = names.join(", ");
        about.remark(&format!("copied from .env or an env_file, so look for secrets before you commit: {names}"));
    }
}

impl<'a> Environment<'a> {
    pub(super) fn of(keys: &Merged<'a>, folder: &Folder<'_>, dotenv: &Dotenv) -> Self {
        let (mut all, mut scope) = (Self::default(), Scope::of_service(keys, dotenv));
        for file in keys.get("env_file").items() {
            all.file(file, folder, dotenv, &mut scope);
        }
        for (name, from, written) in keys.get("environment").pairs() {
            // A name alone is handed on from where Compose runs.
            match written.map(|written| dotenv.expand(&written)).or_else(|| dotenv.get(&name).cloned()) {
                Some(value) => drop(all.entries.insert(name, Entry { from, value })),
                None if all.entries.contains_key(&name) => from.take(),
                None => {
                    // What is no name may be a value.
                    let shown = if validate::variable(&name).is_ok() { name.as_str() } else { "it" };
                    let advice =
                        format!("{shown} takes its value from your shell; set it with `bko-install app config set`");
                    all.left.push((from, advice));
                }
            }
        }
        all
    }

    fn file(&mut self, from: Node<'a>, folder: &Folder<'_>, dotenv: &Dotenv, scope: &mut Scope) {
        let written = from.text().or_else(|| from.get("path").text());
        let path = written.and_then(|path| folder.path(&dotenv.expand(&path).plain()?));
        let Some(variables) = path.and_then(|path| scope.read(folder, &path, &from.get("format"))) else {
            self.lacks_file |= from.peek()["required"] != false;
            let advice =
                "the file is not in this folder; set its variables with `bko-install app config set --from-file`";
            return self.left.push((from, advice.into()));
        };
        from.get("required").needless("the file exists");
        for (name, value) in variables {
            self.entries.insert(name, Entry { from: from.clone(), value });
        }
    }

    /// The value of the first of these that is set.
    pub(super) fn find(&self, names: &[&str]) -> Option<&str> {
        names.iter().find_map(|name| self.entries.get(*name)).map(|entry| entry.value.template.as_str())
    }

    pub(super) fn report(&self) {
        for (from, advice) in &self.left {
            from.leave(advice);
        }
    }
}
