//! The decisions of `pkg promote` and `pkg rollback`.
//!
//! In: what the tree, its history and the clusters show. Out: refusals, and the words of commits and pull requests.
//! IO: none.

pub mod gates;
pub mod history;

use std::str::FromStr;

use bko_base::dns;
use jiff::Timestamp;
use serde::Serialize;

use crate::tree::{Pin, Place};

/// `[NAMESPACE/]NAME` of a package.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackageName {
    /// `metadata.namespace` of its `dk.yaml`.
    pub namespace: Option<String>,
    /// `metadata.name`.
    pub name: String,
}

impl FromStr for PackageName {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (namespace, name) = text.split_once('/').map_or((None, text), |(namespace, name)| (Some(namespace), name));
        if !dns::is_label(name) || !namespace.is_none_or(dns::is_label) {
            return Err("expected NAME or NAMESPACE/NAME, each at most 63 of a-z, 0-9 and -");
        }
        Ok(Self { namespace: namespace.map(str::to_owned), name: name.to_owned() })
    }
}

/// One step of a package to a place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Promotion {
    /// Where it goes.
    #[serde(flatten)]
    pub place: Place,
    /// What goes there.
    #[serde(flatten)]
    pub pin: Pin,
    /// What was there.
    pub previous: Option<Pin>,
    /// Whether it goes back to an earlier digest.
    pub rollback: bool,
}

impl Promotion {
    /// How the branches of all promotions to this place begin.
    pub fn branch_prefix(&self) -> String {
        format!("promote/{}/{}/", self.place.package, self.place)
    }

    /// The name of a new branch; the time is UTC.
    pub fn branch(&self, now: Timestamp) -> String {
        format!("{}{}/{}", self.branch_prefix(), self.pin.version, now.strftime("%Y%m%d-%H%M%S"))
    }

    /// The message of the commit.
    pub fn message(&self) -> String {
        let digest = self.pin.digest.as_deref().unwrap_or_default();
        format!("{} at version {}\n\nDigest: {digest}", self.action(self.rollback), self.pin.version)
    }

    /// Whether a commit with this subject is a promotion to the same place. A hook may have added to the subject.
    pub fn is_like(&self, subject: &str) -> bool {
        [false, true].into_iter().any(|rollback| subject.contains(&format!("{} at version ", self.action(rollback))))
    }

    /// The title of the pull request.
    pub fn title(&self) -> String {
        format!("{}: {}", self.action(self.rollback), self.pin.version)
    }

    /// The body of the pull request, with what the gates found.
    pub fn body(&self, findings: &[String]) -> String {
        let previous = self.previous.as_ref().map_or("nothing".to_owned(), |pin| format!("`{pin}`"));
        let (package, place, pin) = (&self.place.package, &self.place, &self.pin);
        let findings = findings.join("\n- ");
        format!("`{package}` in `{place}`\n\n- Before: {previous}\n- After: `{pin}`\n\nGates:\n\n- {findings}\n")
    }

    /// The labels of the pull request.
    pub fn labels(&self) -> [String; 4] {
        let Place { environment, cell, package } = &self.place;
        let labels =
            ["promotion".into(), format!("env:{environment}"), format!("cell:{cell}"), format!("package:{package}")];
        // GitHub refuses longer names.
        labels.map(|label| label.chars().take(50).collect())
    }

    /// Whether somebody has put something else at the place since this promotion was planned.
    pub fn is_overtaken_by(&self, current: Option<&Pin>) -> bool {
        current != self.previous.as_ref() && current != Some(&self.pin)
    }

    fn action(&self, rollback: bool) -> String {
        let (verb, preposition) = if rollback { ("Roll back", "in") } else { ("Promote", "to") };
        format!("{verb} {} {preposition} {}", self.place.package, self.place)
    }
}
