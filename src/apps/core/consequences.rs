//! What an action does to data, in the words that pages and the command line show before and after it. Pure.

use std::fmt::{self, Display, Formatter};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a deletion, a destruction or a restore keeps and loses. Each entry is a phrase for people.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct Consequences {
    /// What still exists afterwards.
    pub kept: Vec<String>,
    /// What is removed, and can be restored or set up again.
    pub lost: Vec<String>,
    /// What is removed, and cannot return.
    pub irreversible: Vec<String>,
}

/// A heading and indented lines for each list that has entries. Every line starts with a line break.
impl Display for Consequences {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let lists = [("Lost for good", &self.irreversible), ("Removed", &self.lost), ("Kept", &self.kept)];
        for (heading, entries) in lists.into_iter().filter(|(_, entries)| !entries.is_empty()) {
            write!(f, "\n{heading}:")?;
            entries.iter().try_for_each(|entry| write!(f, "\n  {entry}"))?;
        }
        Ok(())
    }
}
