//! The condition of a database whose collations have changed their version. Each dump checks them. Pure.

use bko_base::{condition, json, printable};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::{Deserialize, Serialize};

/// The type of the condition. It exists only while it is false.
pub const CONDITION: &str = "Collations";

/// What the termination message of a dump's Job holds beside its report.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Findings {
    /// The names of the changed collations, for people. Empty if there are none, and `None` if they were not checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_collations: Option<String>,
}

/// Sets or removes the condition, given the termination message of a Job that has stored a dump.
pub(crate) fn record(conditions: &mut Vec<Condition>, termination: &str, now: Timestamp) {
    let Ok(Findings { changed_collations: Some(names) }) = json::from_slice(termination.as_bytes()) else { return };
    if names.is_empty() {
        conditions.retain(|condition| condition.type_ != CONDITION);
        return;
    }
    let names = printable::line(&names, 300);
    let message = format!("the version of the collations {names} has changed, so indexes on text may miss rows");
    condition::set(conditions, condition::new(CONDITION, false, "CollationChanged", &message, None, now));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_condition_lasts_until_a_check_finds_no_changed_collation() {
        let mut conditions = Vec::new();
        for (message, count) in [
            (r#"{"name": "a"}"#, 0),
            (r#"{"name": "b", "changedCollations": "de-x-icu"}"#, 1),
            (r#"{"name": "c"}"#, 1),
            (r#"{"name": "d", "changedCollations": ""}"#, 0),
        ] {
            record(&mut conditions, message, Timestamp::UNIX_EPOCH);
            assert_eq!(conditions.len(), count, "{message}");
            assert!(conditions.iter().all(|it| it.status == "False" && it.message.contains("de-x-icu")));
        }
    }
}
