//! On which nodes daemons run, as configured. Pure.

use std::collections::BTreeMap;
use std::str::FromStr;

use bko_base::arch::Arch;
use bko_base::document::describe;
use bko_base::value::strict;
use k8s_openapi::api::core::v1::{Affinity, Toleration};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Placement of all daemons.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Scheduling {
    /// Labels that a node must have.
    pub node_selector: BTreeMap<String, String>,
    /// Taints that daemons tolerate.
    pub tolerations: Vec<Toleration>,
    /// Finer rules.
    pub affinity: Option<Affinity>,
    /// Whether a daemon runs only on nodes of its architecture.
    pub pin_arch: bool,
}

/// Label of a node's architecture.
const ARCH: &str = "kubernetes.io/arch";

impl Default for Scheduling {
    fn default() -> Self {
        Self { node_selector: BTreeMap::new(), tolerations: Vec::new(), affinity: None, pin_arch: true }
    }
}

impl Scheduling {
    /// The labels that the node of a daemon for `arch` must have. The build's architecture wins
    /// over a selector for all: a build on the wrong architecture is uselessly slow.
    pub fn selector(&self, arch: Arch) -> BTreeMap<String, String> {
        let mut selector = self.node_selector.clone();
        if self.pin_arch {
            selector.insert(ARCH.to_owned(), arch.as_str().to_owned());
        }
        selector
    }
}

/// Why a text is not a valid placement.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseScheduling {
    /// It is no JSON.
    #[error("expected a JSON object: {0}")]
    Json(String),
    /// A field is wrong.
    #[error("{0}")]
    Field(String),
}

impl FromStr for Scheduling {
    type Err = ParseScheduling;

    fn from_str(json: &str) -> Result<Self, Self::Err> {
        if json.trim().is_empty() {
            return Ok(Self::default());
        }
        let syntax = |error: serde_json::Error| ParseScheduling::Json(error.to_string());
        let raw: Value = serde_json::from_str(json).map_err(syntax)?;
        // Serde would read a list as the fields in order.
        if !raw.is_object() {
            return Err(ParseScheduling::Field(format!("expected a mapping, found {}", describe(&raw))));
        }
        let asked = strict::read(&raw).map_err(ParseScheduling::Field)?;
        // Parse the text again to catch duplicate fields, which the JSON value has lost.
        serde_json::from_str::<Self>(json).map_err(syntax)?;
        Ok(asked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_builds_architecture_wins_over_a_selector_for_all() {
        let asked: Scheduling =
            r#"{"nodeSelector": {"pool": "builds", "kubernetes.io/arch": "arm64"}}"#.parse().unwrap();
        let selector = asked.selector(Arch::Amd64);
        assert_eq!((selector["pool"].as_str(), selector[ARCH].as_str()), ("builds", "amd64"));
        let loose: Scheduling = r#"{"pinArch": false}"#.parse().unwrap();
        assert!(loose.selector(Arch::Amd64).is_empty());
        assert_eq!("".parse::<Scheduling>().unwrap(), Scheduling::default());
    }

    #[test]
    fn a_misspelt_field_is_refused() {
        let error = r#"{"nodeselector": {}}"#.parse::<Scheduling>().unwrap_err().to_string();
        assert!(error.contains("nodeselector") && error.contains("nodeSelector"), "{error}");
    }

    #[test]
    fn a_wrong_field_is_named_however_deep() {
        for (json, want) in [
            ("{", "expected a JSON object: EOF"),
            ("[]", "expected a mapping, found a list"),
            (r#"{"pinArch": true, "pinArch": false}"#, "duplicate field `pinArch`"),
            (r#"{"pinArch": "false"}"#, "pinArch: expected true or false, found \"false\""),
            (r#"{"nodeSelector": {"gpu": true}}"#, "nodeSelector.gpu: expected a string in quotes, found true"),
            (r#"{"tolerations": [{"kee": "a"}]}"#, "tolerations[0].kee: unknown field"),
            (r#"{"affinity": {"nodeAfinity": {}}}"#, "affinity.nodeAfinity: unknown field"),
        ] {
            let error = json.parse::<Scheduling>().unwrap_err().to_string();
            assert!(error.contains(want), "{json}: {error}");
        }
    }
}
