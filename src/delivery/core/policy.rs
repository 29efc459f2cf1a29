//! The environments of a GitOps tree, and what each demands of a promotion.
//!
//! In: the text of [`FILE`]. Out: a [`Policy`], or all its faults. IO: none.

use std::time::Duration;

use bko_base::fault::{Fault, Faults};
use bko_base::value::did_you_mean;
use bko_base::value::strict::{self, FieldFault};
use bko_base::{dns, document};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::config::{SignatureMode, Signatures};

/// Where the policy lies, from the root of the tree.
pub const FILE: &str = "gitops/environments.yaml";
const DEFAULT_CELL: &str = "c0";

/// All environments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// In the order of promotion.
    pub environments: Vec<Environment>,
}

/// A stage of delivery.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Environment {
    /// The name of its folder.
    pub name: String,
    /// `HOST[/PREFIX]` from which it pulls packages.
    pub registry: String,
    /// The kubeconfig context of its cluster.
    pub context: Option<String>,
    /// Its cells; never empty.
    pub cells: Vec<Cell>,
    /// Whether a version alone is refused, because its tag can move.
    pub require_digest: bool,
    /// Who must have signed. Keys and the trusted root are paths below `gitops/`.
    pub signatures: Signatures,
    /// The earlier environment in which a digest must have run.
    pub require_run_in: Option<String>,
    /// How long ago it must have run there.
    pub min_age: Option<String>,
    /// What proves that run; the cluster by default.
    pub evidence: Option<Evidence>,
}

/// A cell of an environment.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Cell {
    /// The name of its folder and of its `Cell`.
    pub name: String,
    namespace: Option<String>,
}

/// What proves a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Evidence {
    /// The status of the `PackageDeployment`.
    Cluster,
    /// The digest was merged.
    Git,
}

impl Cell {
    /// The namespace of its `PackageDeployment`s.
    pub fn namespace(&self) -> String {
        self.namespace.clone().unwrap_or_else(|| format!("dk-{}", self.name))
    }
}

impl Policy {
    /// Reads and checks the file.
    pub fn parse(text: &str) -> Result<Self, Faults> {
        let (root, document) = document::parse_mapping(FILE, text).map_err(|fault| Faults(vec![fault]))?;
        let mut faults = Vec::new();
        for key in root.keys().filter(|key| *key != "environments") {
            faults.push(Fault::at(FILE, document.line(&[key]), format!("{key}: unknown field, expected environments")));
        }
        let items = root.get("environments").and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        if items.is_empty() {
            faults.push(Fault::of(FILE, "environments: expected a list, such as [{name: dev, registry: HOST/PREFIX}]"));
        }
        let mut environments = Vec::new();
        for (index, item) in items.iter().enumerate() {
            let (environment, found) = Environment::read(item, &environments);
            for fault in found {
                let field = fault.path.split(['.', '[']).next().unwrap_or_default();
                let line = document.line(&["environments", &index.to_string(), field]);
                faults.push(Fault::at(FILE, line, fault.to_string()));
            }
            environments.push(environment);
        }
        if faults.is_empty() { Ok(Self { environments }) } else { Err(Faults(faults)) }
    }

    /// The environment of this name.
    pub fn environment(&self, name: &str) -> Result<&Environment, Fault> {
        let found = self.environments.iter().find(|environment| environment.name == name);
        found.ok_or_else(|| unknown("environment", name, self.environments.iter().map(|known| &*known.name).collect()))
    }

    /// Whether a promotion between these environments goes against their order.
    pub fn is_backwards(&self, from: &str, to: &str) -> bool {
        let position = |name| self.environments.iter().position(|environment| environment.name == name);
        position(from) > position(to)
    }
}

impl Environment {
    /// The cell of this name. Without a name: the only cell, else `c0`.
    pub fn cell(&self, name: Option<&str>) -> Result<&Cell, Fault> {
        if let (None, [only]) = (name, self.cells.as_slice()) {
            return Ok(only);
        }
        let name = name.unwrap_or(DEFAULT_CELL);
        let found = self.cells.iter().find(|cell| cell.name == name);
        found.ok_or_else(|| unknown("cell", name, self.cells.iter().map(|cell| &*cell.name).collect()))
    }

    /// `minAge`, or zero.
    pub fn age(&self) -> Duration {
        self.min_age.as_deref().map_or(Duration::ZERO, |age| humantime::parse_duration(age).unwrap_or(Duration::MAX))
    }

    fn read(item: &Value, earlier: &[Self]) -> (Self, Vec<FieldFault>) {
        match strict::read_fields::<Self>(item) {
            Ok(mut read) => {
                if read.cells.is_empty() {
                    read.cells.push(Cell { name: DEFAULT_CELL.to_owned(), namespace: None });
                }
                let faults = [read.place_faults(earlier), read.gate_faults(earlier)].concat();
                (read, faults)
            }
            Err(mut fault) => {
                let field = fault.path.rsplit('.').next().unwrap_or_default();
                fault.what += &did_you_mean(field, fault.known.iter().map(String::as_str));
                let name = item["name"].as_str().unwrap_or_default().to_owned();
                (Self { name, ..Self::default() }, vec![fault])
            }
        }
    }

    fn place_faults(&self, earlier: &[Self]) -> Vec<FieldFault> {
        let plain = |c: char| c.is_ascii_alphanumeric() || "._-:/[]".contains(c);
        let is_registry = self.registry.chars().all(plain) && !self.registry.split('/').any(str::is_empty);
        // Any other name would mean an account on Docker Hub, which anybody may own.
        let has_host =
            self.registry.split('/').next().is_some_and(|host| host == "localhost" || host.contains(['.', ':']));
        let mut faults = broken(&[
            (dns::is_label(&self.name), "name", "expected at most 63 of a-z, 0-9 and -"),
            (earlier.iter().all(|other| other.name != self.name), "name", "another environment already has this name"),
            (is_registry, "registry", "expected HOST[/PREFIX], without scheme or credentials"),
            (has_host || !is_registry, "registry", "expected a host with a dot or a port, such as registry:5000"),
        ]);
        let neighbours = earlier.iter().filter(|other| other.context.is_some() && other.context == self.context);
        for (index, cell) in self.cells.iter().enumerate() {
            let mut others = neighbours.clone().flat_map(|other| &other.cells).chain(&self.cells[..index]);
            if !dns::is_label(&cell.name) || !dns::is_label(&cell.namespace()) {
                let what = "expected a name and a namespace of at most 63 of a-z, 0-9 and -";
                faults.push(FieldFault::new(&format!("cells[{index}]"), what));
            } else if others.any(|other| other.name == cell.name || other.namespace() == cell.namespace()) {
                let what = format!("{:?} shares its name or namespace with a cell of the same cluster", cell.name);
                faults.push(FieldFault::new("cells", &what));
            }
        }
        faults
    }

    fn gate_faults(&self, earlier: &[Self]) -> Vec<FieldFault> {
        let Signatures { mode, keys, identities, trusted_root } = &self.signatures;
        let (checks, trusts) = (*mode != SignatureMode::Off, !keys.is_empty() || !identities.is_empty());
        let is_below = |path: &String| !path.starts_with('/') && !path.contains("..") && !path.contains('\n');
        let before = self.require_run_in.as_ref();
        let is_earlier = before.is_none_or(|name| earlier.iter().any(|other| other.name == *name));
        broken(&[
            (trusts || !checks, "signatures.mode", "no signer is trusted; set keys or identities"),
            (checks || !trusts, "signatures.mode", "off ignores keys and identities; use warn or require"),
            (
                identities.is_empty() == trusted_root.is_empty(),
                "signatures",
                "identities and trustedRoot must be set together",
            ),
            (keys.iter().chain([trusted_root]).all(is_below), "signatures", "expected paths of files below gitops/"),
            (is_earlier, "requireRunIn", "expected an environment that is listed before this one"),
            (self.age() != Duration::MAX, "minAge", "expected a duration such as 30m or 24h"),
            (before.is_some() || self.min_age.is_none(), "minAge", "has no effect without requireRunIn"),
            (before.is_some() || self.evidence.is_none(), "evidence", "has no effect without requireRunIn"),
        ])
    }
}

/// The faults of the rules that do not hold. A rule is its outcome, its field and what is wrong if it fails.
fn broken(rules: &[(bool, &str, &str)]) -> Vec<FieldFault> {
    rules.iter().filter(|(holds, ..)| !holds).map(|(_, path, what)| FieldFault::new(path, what)).collect()
}

fn unknown(what: &str, name: &str, known: Vec<&str>) -> Fault {
    let near = did_you_mean(name, known.iter().copied());
    Fault::of(FILE, format!("unknown {what} {name:?}, expected one of {}{near}", known.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_names_its_line_and_field() {
        for (field, want) in [
            ("requireDigets: true", "did you mean \"requireDigest\"?"),
            ("requireRunIn: prod", "listed before"),
            ("minAge: 1h", "no effect"),
            ("evidence: git", "no effect"),
            ("minAge: soon\n  requireRunIn: dev", "expected a duration"),
            ("cells: [{name: ../x}]", "cells[0]: expected a name"),
            ("cells: [{name: a, namespace: dk-c0}]\n  context: one", "same cluster"),
            ("signatures: {mode: require}", "no signer is trusted"),
            ("signatures: {keys: [a]}", "off ignores"),
            ("signatures: {mode: warn, keys: [../a]}", "below gitops/"),
            ("signatures: {mode: warn, identities: [{issuer: a, subject: b}]}", "must be set together"),
        ] {
            let text = format!(
                "environments:\n- {{name: dev, registry: r.io, context: one}}\n- name: prod\n  registry: r.io\n  {field}"
            );
            let said = Policy::parse(&text).unwrap_err().to_string();
            assert!(said.starts_with("gitops/environments.yaml:5: ") && said.contains(want), "{field}: {said}");
        }
        let text = "other: 1\nenvironments: [{name: a}, {name: a, registry: 'https://r'}]";
        assert_eq!(Policy::parse(text).unwrap_err().0.len(), 4);
    }
}
