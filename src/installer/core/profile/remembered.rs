//! The layer of what earlier runs were given, and how it is forgotten. Pure.

use std::collections::BTreeMap;

use bko_base::fault::Fault;
use serde_json::Value;

use super::nest::{nest, nested};
use super::set_syntax::unescape;
use super::values::{Kept, Layers, Source};

impl Layers<'_> {
    pub(super) fn recorded(&mut self, overrides: &BTreeMap<String, Value>) {
        self.keep_as_base();
        for (name, raw) in overrides {
            match self.bundle.values.get(name).map(|declared| declared.spec.accept(raw)) {
                None => self.values.forgotten.push(name.clone()),
                Some(Ok(value)) => self.assign(name, value, Source::Recorded, Kept::Yes),
                Some(Err(problem)) => {
                    let message = format!("value \"{name}\": {problem}; set it again with --set, or --unset it");
                    self.stale.insert(name.clone(), Fault::of("recorded override", message));
                }
            }
        }
    }

    /// `--unset`: a value, a group, or a key of a map. What is not remembered is no fault, so the same command can
    /// be run twice.
    pub(super) fn unset(&mut self, name: &str) {
        let place = Fault::of(format!("--unset {name}"), "");
        if self.warn_if_retired(name, &place) {
            return;
        }
        let result = match self.part(name) {
            Some((whole, path)) => self.unset_part(whole, path, &place),
            None => self.named(name).map(|names| names.iter().for_each(|name| self.reset(name))),
        };
        self.faults.extend(result.err().map(|message| Fault { message, ..place }));
    }

    fn unset_part(&mut self, name: &str, path: &str, place: &Fault) -> Result<(), String> {
        let (spec, (base, source)) = (&self.bundle.values[name].spec, self.base_of(name));
        if base.is_array() {
            return Err(format!("a list can only be unset as a whole: --unset {name}"));
        }
        let Some(mut value) = self.values.remembered.get(name).cloned() else { return Ok(()) };
        match (&mut value, spec.items) {
            (Value::Object(map), Some(_)) => {
                let key = unescape(path);
                map.shift_remove(&key);
                // A map is recorded whole, which does not tell whether it once replaced the one below it.
                if base.get(&key).is_some() {
                    let message = format!(
                        "the key is kept, and is reset to its value from {source}; --set {name}.{path}=null \
                             removes it"
                    );
                    self.values.warnings.push(Fault { message, ..place.clone() });
                }
                map.extend(base.get(&key).map(|item| (key, item.clone())));
            }
            (value, _) => nest(value, path, nested(&base, path)?.clone())?,
        }
        if value == base {
            self.reset(name);
        } else {
            self.assign(name, spec.accept(&value)?, Source::Recorded, Kept::Yes);
        }
        Ok(())
    }
}
