//! Whether the values of a place fit the package that goes there, as the controller will judge it. IO: none.

use bko_core::fault::Fault;
use bko_core::{document, text};
use serde::Deserialize as _;
use serde_json::Value;

use crate::api::PackageDeployment;
use crate::package::Package;
use crate::reconcile::settings::Settings;
use crate::tree::{Files, Place};

/// Holds a rendered `PackageDeployment` against its package.
///
/// # Errors
/// The controller would stall. The fault has the line of `values.yaml` if a key of it is the cause.
pub fn check(place: &Place, files: &Files, object: &Value, package: &Package) -> Result<(), Fault> {
    let path = place.values();
    let object = PackageDeployment::deserialize(object).map_err(|error| Fault::of(&path, error.to_string()))?;
    let Err(verdict) = Settings::merge(&object, package) else { return Ok(()) };
    let Some(message) = verdict.message.strip_prefix("spec.") else {
        return Err(Fault::of(format!("{} {}", package.name(), package.version()), verdict.message));
    };
    let values = files.values.as_deref().unwrap_or_default().trim_start_matches(text::MARK);
    let key = message.split([' ', '.', ':']).next().unwrap_or_default();
    let line = document::parse_mapping(&path, values)?.1.line(&[key]);
    // The keys of the values are the fields of the spec.
    Err(Fault::at(&path, line, message.replace(&format!("spec.{key}"), key)))
}
