//! What a name that somebody gives stands for: a value, a group, a part of a value, or something retired. Pure.

use bko_base::fault::Fault;
use bko_base::value::{Type, did_you_mean};

use super::values::Layers;

impl Layers<'_> {
    pub(super) fn is_known(&self, name: &str) -> bool {
        self.bundle.values.contains_key(name)
            || self.members(name).next().is_some()
            || self.part(name).is_some()
            || self.retired(name).is_some()
    }

    pub(super) fn members<'n>(&'n self, group: &'n str) -> impl Iterator<Item = &'n str> {
        let within = move |name: &&str| name.strip_prefix(group).is_some_and(|rest| rest.starts_with('.'));
        self.bundle.values.keys().map(String::as_str).filter(within)
    }

    /// The value of this name, or those of this group.
    pub(super) fn named(&self, name: &str) -> Result<Vec<String>, String> {
        let own = self.bundle.values.contains_key(name).then_some(name);
        let names: Vec<String> = own.into_iter().chain(self.members(name)).map(str::to_owned).collect();
        if names.is_empty() { Err(self.unknown(name)) } else { Ok(names) }
    }

    /// The map or list that a name leads into, and the path within it.
    pub(super) fn part<'n>(&self, name: &'n str) -> Option<(&'n str, &'n str)> {
        name.match_indices(['.', '[']).find_map(|(at, mark)| {
            match (self.bundle.values.get(&name[..at])?.spec.kind, mark) {
                (Type::Map, ".") => Some((&name[..at], &name[at + 1..])),
                (Type::List, "[") => Some(name.split_at(at)),
                _ => None,
            }
        })
    }

    fn retired(&self, name: &str) -> Option<&String> {
        let covers =
            |old: &str| name.strip_prefix(old).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
        self.bundle.retired.iter().find(|(old, _)| covers(old)).map(|(_, instead)| instead)
    }

    /// Whether only earlier releases had this name.
    pub(super) fn warn_if_retired(&mut self, name: &str, place: &Fault) -> bool {
        let Some(instead) = self.retired(name) else { return false };
        let message = format!("value \"{name}\" was removed and has no effect: {instead}");
        self.values.warnings.push(Fault { message, ..place.clone() });
        true
    }

    pub(super) fn unknown(&self, name: &str) -> String {
        let members: Vec<&str> = self.members(name).collect();
        if members.is_empty() {
            let values = self.bundle.values.keys().map(String::as_str);
            let groups = values.clone().filter_map(|value| Some(value.rsplit_once('.')?.0));
            // A group in the middle is easily left out, and makes the names too unlike.
            let deeper = name.rsplit_once('.').and_then(|(group, last)| {
                let end = format!(".{last}");
                self.members(group).filter(|value| value.ends_with(&end)).min_by_key(|value| value.len())
            });
            let hint = match deeper {
                Some(value) => format!("; did you mean \"{value}\"?"),
                None => did_you_mean(name, values.chain(groups)),
            };
            return format!("unknown value \"{name}\"{hint}");
        }
        format!("\"{name}\" is a group of values: expected a mapping of {}", members.join(", "))
    }
}
