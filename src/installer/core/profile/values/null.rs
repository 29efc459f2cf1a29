//! What `null` means for a whole value. Pure.
//!
//! Helm removes the value's default. Here only an optional amount, such as a limit, can be absent, so every other value
//! returns to its default, with a warning.

use bko_base::emit::to_flow;
use bko_base::fault::Fault;
use bko_base::value::{Type, ValueSpec};
use serde_json::{Map, Value};

use super::{Kept, Layers, Source};

impl Layers<'_> {
    /// A value that a file leaves blank or sets to null.
    pub(super) fn null_in_file(&mut self, name: &str, place: &str, line: usize, kept: Kept) {
        let was_overridden = self.values.overrides.contains_key(name);
        self.reset(name);
        let spec = &self.bundle.values[name].spec;
        let (base, place_of_key) = (self.base_of(name).0, Fault::at(place, line, ""));
        // The cluster keeps the text of a profile, which must go on meaning what it meant when it was installed.
        if kept == Kept::Yes && is_optional_amount(spec) && base != "" {
            self.assign(name, "".into(), Source::File { path: place.to_owned(), line }, kept);
        } else if was_overridden {
            let message = format!("value \"{name}\" is blank or null, so its earlier contents are dropped");
            self.values.warnings.push(Fault { message, ..place_of_key });
        } else {
            self.warn_of_kept_default(name, &place_of_key);
        }
    }

    /// `--set NAME=null` returns to the profile's value. Helm's users write it to remove a limit.
    pub(in crate::profile) fn warn_of_kept_limit(&mut self, name: &str, place: &Fault) {
        if self.bundle.values.get(name).is_some_and(|declared| is_optional_amount(&declared.spec)) {
            self.warn_of_kept_default(name, place);
        }
    }

    /// The values of a group such as `limits`, if it has only amounts. Any other blank group has only lost its lines.
    pub(super) fn amounts_of(&self, group: &str) -> Vec<String> {
        let has_only_amounts = self.members(group).all(|name| is_amount(&self.bundle.values[name].spec));
        self.members(group).filter(|_| has_only_amounts).map(str::to_owned).collect()
    }

    fn warn_of_kept_default(&mut self, name: &str, place: &Fault) {
        let (spec, base) = (&self.bundle.values[name].spec, self.base_of(name).0);
        let empty = match spec.kind {
            Type::List => Value::Array(Vec::new()),
            Type::Map => Value::Object(Map::new()),
            Type::Bool => Value::Bool(false),
            _ => Value::from(""),
        };
        if base == empty {
            return;
        }
        let advice = if spec.accept(&empty).is_ok() { format!("set it to {empty}") } else { "give it a value".into() };
        let default = to_flow(&spec.show(&base));
        let message = format!("value \"{name}\" is blank or null, so it keeps its default {default}; {advice} instead");
        self.values.warnings.push(Fault { message, ..place.clone() });
    }
}

fn is_amount(spec: &ValueSpec) -> bool {
    matches!(spec.kind, Type::Quantity | Type::Size)
}

fn is_optional_amount(spec: &ValueSpec) -> bool {
    spec.optional && is_amount(spec)
}
