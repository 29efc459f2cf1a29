//! Gives different things different names, even where shortening a name has removed the difference.

use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Names {
    /// The name of each thing, by its kind and by what identifies it in the foreign file.
    given: BTreeMap<&'static str, BTreeMap<String, String>>,
}

impl Names {
    /// The name that `identity` has already, or else `wanted`, with a number if another thing of its kind has that.
    /// A name with a number has at most `longest` characters.
    pub(super) fn unique(&mut self, kind: &'static str, identity: &str, wanted: &str, longest: usize) -> String {
        let given = self.given.entry(kind).or_default();
        let (mut name, mut number) = (wanted.to_owned(), 1);
        while given.values().any(|other| *other == name) {
            number += 1;
            let suffix = format!("-{number}");
            let start: String = wanted.chars().take(longest - suffix.len()).collect();
            name = format!("{}{suffix}", start.trim_end_matches('-'));
        }
        given.entry(identity.to_owned()).or_insert(name).clone()
    }
}
