//! A Helm release that is adopted: what is read of it, and which of its values are kept. Pure.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use serde_json::Value;

use super::ownership::HelmRelease;

/// What is taken over of a release's values.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseValues {
    /// Whose they are.
    pub release: HelmRelease,
    /// The values.
    #[serde(flatten)]
    pub values: MappedValues,
    /// The warning, if the installation stays open to anybody. In JSON it is `true` or `false`.
    #[serde(serialize_with = "is_some")]
    pub open: Option<&'static str>,
}

impl ReleaseValues {
    /// What a person has to set by hand, or to do without, and what they should know.
    pub fn warnings(&self) -> Vec<String> {
        let unmapped = self.values.unmapped.join(", ");
        let what = "have no valid equivalent here: set the ones that you need with -f or --set";
        let unmapped = (!unmapped.is_empty()).then(|| format!("values of {} that {what}: {unmapped}", self.release));
        unmapped.into_iter().chain(self.open.map(str::to_owned)).collect()
    }
}

impl std::fmt::Display for ReleaseValues {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { release, values: MappedValues { mapped, unmapped }, open } = self;
        writeln!(f, "values of {release}")?;
        mapped.iter().try_for_each(|(name, value)| writeln!(f, "  taken      {name}: {value}"))?;
        unmapped.iter().try_for_each(|name| writeln!(f, "  left       {name}"))?;
        open.iter().try_for_each(|warning| writeln!(f, "  warning    {warning}"))
    }
}

/// Values of a release.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MappedValues {
    /// Ours, by name.
    #[serde(rename = "taken")]
    pub mapped: BTreeMap<String, Value>,
    /// Theirs that have no equal here, by name; never with their content, which
    /// may be secret.
    #[serde(rename = "left")]
    pub unmapped: Vec<String>,
}

/// What is read of a release.
#[derive(Clone, Debug, Default)]
pub struct Chart {
    /// What the user had set.
    pub config: Value,
    /// What the chart says where the user had set nothing.
    pub defaults: Value,
    /// The objects of the release.
    pub objects: Vec<Value>,
}

impl MappedValues {
    /// Whether the release was installed as its chart is.
    pub fn is_empty(&self) -> bool {
        self.mapped.is_empty() && self.unmapped.is_empty()
    }
}

fn is_some<S: Serializer>(warning: &Option<&str>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bool(warning.is_some())
}
