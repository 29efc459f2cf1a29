//! The server's configuration: the installation's values, as the server reads them.
//!
//! In: YAML or JSON. Out: [`Config`]. IO: none.

use std::collections::BTreeMap;
use std::str::FromStr;

use bko_base::value::strict;
use bko_base::{dns, yaml};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Everything that the server is told.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Config {
    /// The cells that the installation has made.
    pub cells: Vec<CellConfig>,
    /// The policy of every cell that has none of its own.
    pub signatures: Signatures,
    /// How registries are reached.
    pub registries: Registries,
    /// Pull secrets in the server's own namespace. They are tried last.
    pub pull_secrets: Vec<String>,
    /// Where lineage goes.
    pub lineage: Lineage,
    /// PackageDeployments that are reconciled at once.
    pub concurrency: usize,
}

impl Default for Config {
    fn default() -> Self {
        let (cells, signatures, registries, pull_secrets, lineage) = Default::default();
        Self { cells, signatures, registries, pull_secrets, lineage, concurrency: 16 }
    }
}

/// One item of `delivery.cells`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct CellConfig {
    /// Name of the Cell.
    pub name: String,
    /// Its namespace.
    pub namespace: String,
    /// Other namespaces whose PackageDeployments may target it.
    pub deploy_from: Vec<String>,
    /// The Cell's `spec.labels`.
    pub labels: BTreeMap<String, String>,
    /// Its default pull secrets, in its namespace.
    pub pull_secrets: Vec<String>,
    /// Its own policy. It replaces the installation's as a whole.
    pub signatures: Option<Signatures>,
}

/// Whose signatures are trusted, and what a package without one may do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Signatures {
    /// What happens without a trusted signature.
    pub mode: SignatureMode,
    /// Public keys, in PEM.
    pub keys: Vec<String>,
    /// Keyless signers.
    pub identities: Vec<Identity>,
    /// Sigstore's trusted root for `identities`, as JSON text.
    pub trusted_root: String,
}

/// What happens to a package without a trusted signature.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum SignatureMode {
    /// Nothing is verified.
    #[default]
    Off,
    /// It runs with a warning.
    Warn,
    /// It does not run.
    Require,
}

/// A keyless signer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The OIDC issuer.
    pub issuer: String,
    /// The identity in the certificate.
    pub subject: String,
}

/// How registries are reached.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Registries {
    /// Mirrors that are asked first, by registry.
    pub mirrors: BTreeMap<String, Vec<String>>,
    /// Registries that speak plain HTTP.
    pub http: Vec<String>,
    /// Authorities besides the public ones, in PEM.
    pub ca_bundle: String,
    /// Requests in flight to one registry.
    pub concurrency: usize,
    /// Requests a second to one registry; 0 sets no limit.
    pub rate: u32,
}

impl Default for Registries {
    fn default() -> Self {
        Self { mirrors: BTreeMap::new(), http: Vec::new(), ca_bundle: String::new(), concurrency: 8, rate: 0 }
    }
}

/// Where lineage goes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Lineage {
    /// Base URL of an OpenLineage server; empty sends nothing.
    pub url: String,
}

/// The first fault of a configuration, with its field.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ParseConfig(String);

impl FromStr for Config {
    type Err = ParseConfig;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let raw: Value = yaml::from_str(text).map_err(|error| ParseConfig(error.to_string()))?;
        let config: Self = strict::read(&raw).map_err(ParseConfig)?;
        check_cells(&config.cells).map_err(|fault| ParseConfig(format!("cells{fault}")))?;
        config.signatures.check().map_err(ParseConfig)?;
        if config.concurrency == 0 || config.registries.concurrency == 0 {
            return Err(ParseConfig("concurrency: expected at least 1".into()));
        }
        Ok(config)
    }
}

impl Config {
    /// The cell that has this namespace. Settings follow the namespace, so neither a second Cell nor
    /// a PackageDeployment without `cell` escapes them.
    pub fn cell_at(&self, namespace: &str) -> Option<&CellConfig> {
        self.cells.iter().find(|cell| cell.namespace == namespace)
    }

    /// The policy for workloads in this namespace.
    pub fn signatures_at(&self, namespace: &str) -> &Signatures {
        self.cell_at(namespace).and_then(|cell| cell.signatures.as_ref()).unwrap_or(&self.signatures)
    }
}

pub(crate) fn check_cells(cells: &[CellConfig]) -> Result<(), String> {
    let check = |(at, cell): (usize, &CellConfig)| cell.check(&cells[..at]).map_err(|fault| format!("[{at}].{fault}"));
    cells.iter().enumerate().try_for_each(check)
}

impl CellConfig {
    fn check(&self, earlier: &[Self]) -> Result<(), String> {
        let origins = self.deploy_from.iter().map(|name| ("deployFrom", name));
        let mut labels = [("name", &self.name), ("namespace", &self.namespace)].into_iter().chain(origins);
        if let Some((field, name)) = labels.find(|(_, name)| !dns::is_label(name)) {
            return Err(format!("{field}: expected a name of at most 63 of a-z, 0-9 and -, found {name:?}"));
        }
        if let Some(name) = self.pull_secrets.iter().find(|name| !dns::is_name(name)) {
            return Err(format!("pullSecrets: expected names of Secrets, found {name:?}"));
        }
        if self.namespace == "default" || self.namespace.starts_with("kube-") {
            return Err(format!(
                "namespace: {:?} belongs to Kubernetes; give the cell its own namespace",
                self.namespace
            ));
        }
        match earlier.iter().find(|other| other.name == self.name || other.namespace == self.namespace) {
            Some(other) if other.name == self.name => Err(format!("name: {:?} is given twice", self.name)),
            Some(other) => Err(format!("namespace: cell {:?} already uses {:?}", other.name, self.namespace)),
            None => self.signatures.as_ref().map_or(Ok(()), Signatures::check),
        }
    }
}

impl Signatures {
    fn check(&self) -> Result<(), String> {
        let trusts = !self.keys.is_empty() || !self.identities.is_empty();
        let fault = if self.keys.iter().any(|key| !key.contains("BEGIN PUBLIC KEY") || key.contains("PRIVATE KEY")) {
            "keys: expected public keys in PEM, found something else (not shown: it may be a private key)"
        } else if self.identities.is_empty() != self.trusted_root.is_empty() {
            "trustedRoot: identities and trustedRoot must be set together"
        } else if self.mode != SignatureMode::Off && !trusts {
            "mode: no signer is trusted; set keys or identities"
        } else if self.mode == SignatureMode::Off && trusts {
            "mode: off ignores keys and identities; use warn or require"
        } else {
            return Ok(());
        };
        Err(format!("signatures.{fault}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_names_its_field() {
        for (text, fault) in [
            ("cell: []", "cell: unknown field"),
            ("concurrency: 0", "concurrency: expected at least 1"),
            ("cells: [{name: a}]", "cells[0].namespace: expected a name"),
            ("cells: [{name: a, namespace: kube-system}]", "belongs to Kubernetes"),
            ("cells: [{name: a, namespace: a}, {name: a, namespace: b}]", "cells[1].name: \"a\" is given twice"),
            (
                "cells: [{name: a, namespace: a}, {name: b, namespace: a}]",
                "cells[1].namespace: cell \"a\" already uses",
            ),
            ("cells: [{name: a, namespace: a, signatures: {mode: require}}]", "cells[0].signatures.mode: no signer"),
            ("signatures: {keys: [BEGIN PUBLIC KEY]}", "off ignores keys"),
            ("signatures: {mode: warn, keys: [BEGIN PRIVATE KEY canary]}", "expected public keys"),
            ("signatures: {mode: warn, identities: [{issuer: a, subject: b}]}", "must be set together"),
        ] {
            let said = text.parse::<Config>().unwrap_err().to_string();
            assert!(said.contains(fault) && !said.contains("canary"), "{text}: {said}");
        }
    }

    #[test]
    fn a_policy_follows_the_namespace() {
        let text = "signatures: {mode: require, keys: [BEGIN PUBLIC KEY]}\n\
                    cells: [{name: a, namespace: lab, signatures: {mode: 'off'}}, {name: b, namespace: prod}]";
        let config: Config = text.parse().unwrap();
        let modes = ["lab", "prod", "a"].map(|namespace| config.signatures_at(namespace).mode);
        assert_eq!(modes, [SignatureMode::Off, SignatureMode::Require, SignatureMode::Require]);
    }
}
