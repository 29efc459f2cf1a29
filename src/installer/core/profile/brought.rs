//! What a family's switch adds to the values of other families. Pure.
//!
//! It comes after all layers and is not recorded, so it fits whatever lists the user gives, and goes with the family.

use bko_base::fault::Fault;
use serde_json::Value;

use super::values::{Source, Values};
use crate::bundle::Bundle;

/// The values that a family needs otherwise than they are, by name. A list has all its items.
pub type Brings = fn(&Values) -> Vec<(&'static str, Value)>;

impl Values {
    pub(super) fn bring(&mut self, bundle: &Bundle, faults: &mut Vec<Fault>) {
        for &(by, brings) in &bundle.brings {
            let switch = format!("{by}.enabled");
            if self.get(&switch) != Some(&Value::Bool(true)) {
                continue;
            }
            for (name, raw) in brings(self) {
                let Some(entry) = self.entries.get_mut(name) else { continue };
                match entry.spec.accept(&raw) {
                    Ok(value) => {
                        entry.value = value;
                        entry.source = Source::Brought { by, onto: Box::new(entry.source.clone()) };
                    }
                    Err(what) => faults.push(Fault::of(&switch, format!("cannot add to value \"{name}\": {what}"))),
                }
            }
        }
    }

    /// Warns of each setting of an installation that changes only by what a family brings. A list keeps the
    /// user's items, and needs no warning.
    pub fn warn_of_brought(&mut self, installed: &Self) {
        for (name, entry) in self.entries.iter().filter(|(_, entry)| !entry.value.is_array()) {
            let Some(before) = installed.entries.get(name).filter(|it| it.value != entry.value) else { continue };
            if let (Source::Brought { by, .. }, _) | (Source::Default, Source::Brought { by, .. }) =
                (&entry.source, &before.source)
            {
                let (from, to, meaning) = (&before.value, &entry.value, &entry.spec.description);
                let message = format!("changes value \"{name}\" of this installation from {from} to {to}. {meaning}");
                let switch = format!("{by}.enabled");
                let is_switched = self.get(&switch) != installed.get(&switch);
                self.warnings.push(Fault::of(if is_switched { switch.as_str() } else { "this run" }, message));
            }
        }
    }
}
