//! A safe default as plans and exports name it. Pure.

use std::fmt;

use serde::Serialize;
use serde_json::Value;

/// A protection that a run switches on in an installation that lacked it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SafeDefault {
    /// The name of the value, or of the protection if no value switches it.
    pub name: String,
    /// The new default of that value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// What changes, and what restarts.
    pub effect: String,
}

impl fmt::Display for SafeDefault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.value.as_ref().map(|value| format!("={}", bko_base::emit::to_flow(value))).unwrap_or_default();
        write!(f, "{}{value}: {}", self.name, self.effect)
    }
}
