//! Faults and warnings about the keys of a file, each with its line. Pure.

use crate::validate;
use bko_base::document::{self, Document};
use bko_base::fault::Fault;
use serde_json::{Value, json};

/// A file that is being read.
pub(super) struct Reader<'a> {
    pub(super) place: &'a str,
    pub(super) text: &'a str,
    pub(super) document: Document,
    pub(super) warnings: Vec<Fault>,
}

impl Reader<'_> {
    pub(super) fn fault(&self, path: &[&str], message: &str) -> Fault {
        Fault::at(self.place, self.document.line(path), format!("{}: {message}", path.join(".")))
    }

    pub(super) fn warn(&mut self, path: &[&str], message: &str) {
        self.warnings.push(self.fault(path, message));
    }

    /// Turns a number or a boolean into text, if it stands in its line as a program would get it. `1.10`, `0x1F` and
    /// `True` do not.
    pub(super) fn as_written(&self, path: &[&str], value: &mut Value) -> Result<(), Fault> {
        if value.is_number() || value.is_boolean() {
            let line = self.text.lines().nth(self.document.line(path).saturating_sub(1)).unwrap_or_default();
            let text = value.to_string();
            if !line.split([' ', '\t', ',', '}', '[', ']']).any(|word| word == text) {
                return Err(self.fault(path, &format!("YAML reads this as {value}; put it in quotes")));
            }
            *value = text.into();
        }
        Ok(())
    }

    /// `{A: a}` → `[{name: A, value: a}]`.
    pub(super) fn list_variables(&self, path: &[&str], env: &mut Value) -> Result<(), Fault> {
        if env.as_array().is_some_and(|entries| entries.iter().any(Value::is_string)) {
            return Err(self.fault(path, "expected lines such as `NAME: value`, not a list of NAME=value"));
        }
        let Some(map) = env.as_object_mut() else { return Ok(()) };
        for (name, value) in map.iter_mut() {
            self.as_written(&[path, &[name]].concat(), value)?;
        }
        *env = map.iter().map(|(name, value)| json!({"name": name, "value": value})).collect();
        Ok(())
    }

    /// Takes a text out of the mapping that the last key of the path is in.
    pub(super) fn take(&self, parent: Option<&mut Value>, path: &[&str]) -> Result<Option<String>, Fault> {
        match parent.and_then(|parent| parent.as_object_mut()?.shift_remove(*path.last()?)) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(other) => Err(self.fault(path, &format!("expected a string, found {}", document::describe(&other)))),
        }
    }

    pub(super) fn name(&self, raw: &mut Value) -> Result<Option<String>, Fault> {
        let mut found = None;
        for key in ["name", "project", "app"] {
            let Some(name) = self.take(Some(raw), &[key])? else { continue };
            validate::name(&name).map_err(|why| self.fault(&[key], &why))?;
            if let Some(other) = found.replace(name.clone()).filter(|other| *other != name) {
                return Err(self.fault(&[key], &format!("the app is also named \"{other}\"; keep one of the two")));
            }
        }
        Ok(found)
    }
}
