//! The volumes that an App asks for.

use bko_base::dns;

use super::{Problem, invalid, short_label};
use crate::api::AppSpec;
use crate::quantity;

/// The volumes that an app may declare.
pub const MOST_VOLUMES: usize = 32;

/// Checks the name of a volume.
///
/// # Errors
/// What is expected.
pub fn volume_name(name: &str) -> Result<(), String> {
    short_label(name, 59, "a volume")
}

pub(crate) fn check(spec: &AppSpec) -> Result<(), Problem> {
    if spec.volumes.len() > MOST_VOLUMES {
        return invalid(format!("volumes: expected at most {MOST_VOLUMES}"));
    }
    for (name, volume) in &spec.volumes {
        volume_name(name).or_else(|fault| invalid(format!("volumes: {fault}")))?;
        if let Err(fault) = quantity::bytes(&volume.size, quantity::MI) {
            return invalid(format!("volumes.{name}.size: {fault}"));
        }
        if volume.storage_class.as_ref().is_some_and(|class| !dns::is_name(class)) {
            return invalid(format!("volumes.{name}.storageClass: expected the name of a storage class"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_volume_that_import_or_a_person_asks_for_is_checked() {
        for (volumes, want) in [
            (json!({"Data": {"size": "1Gi"}}), "volumes: \"Data\" is not a valid name"),
            (json!({"data": {"size": "5"}}), "volumes.data.size: expected a number with the unit"),
            (json!({"data": {"size": "1Gi", "storageClass": "a/b"}}), "volumes.data.storageClass"),
        ] {
            let said = check(&bko_base::json::from_value(&json!({"volumes": volumes})).unwrap()).unwrap_err().message;
            assert!(said.starts_with(want), "{said}");
        }
    }
}
