//! Creates and grows the persistent volume claim that holds an add-on's data.
//!
//! In: the live claim and the desired size, in thousandths of a byte. Out: writes in the plan, and a remark to append
//! to the add-on's status message. The remark is empty if the disk has the desired size. IO: none.

use bko_apps_core::api::annotation::UNFILLED;
use bko_apps_core::quantity::show;
use bko_base::json;
use bko_base::write::Write;
use bko_workload::fields::MetadataExt as _;
use bko_workload::{capacity, parts};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use serde_json::Value;

use crate::pass::{Pass, Phase, State};

/// The installation's storage class for add-ons, or `None` for the cluster's default.
pub(crate) fn storage_class<'a>(pass: &Pass<'a>) -> Option<&'a str> {
    Some(pass.config.addons.storage_class.as_str()).filter(|class| !class.is_empty())
}

/// Creates the add-on's claim with these annotations, or updates the live claim. Returns the remark for the status.
pub(crate) fn keep(
    pass: &mut Pass<'_>,
    live: Option<&PersistentVolumeClaim>,
    size: i128,
    annotations: &[(&str, &str)],
) -> Result<String, State> {
    let name = pass.kind.claim(pass.name);
    let Some(live) = live else {
        let spec = parts::claim_spec(&show("storage", size), storage_class(pass));
        let mut metadata = pass.kept(name);
        metadata.annotations = Some(parts::string_map(annotations));
        pass.write(Write::create(&PersistentVolumeClaim { metadata, spec: Some(spec), status: None }));
        return Ok(String::new());
    };
    if live.metadata.deletion_timestamp.is_some() {
        return Err(State::new(Phase::Pending, "Starting", format!("the earlier claim \"{name}\" is being deleted")));
    }
    // `UNFILLED` marks a disk that a restore may overwrite, so it is removed before a server writes there.
    let awaits_restore = annotations.iter().any(|(key, _)| *key == UNFILLED);
    if live.metadata.annotation(UNFILLED).is_some() && !awaits_restore {
        let restored = changed_claim(pass, &name, serde_json::json!({"metadata": {"annotations": {UNFILLED: null}}}));
        pass.plan.writes.extend(restored.map(Write::Update));
        return Ok(String::new());
    }
    Ok(grow(pass, live, size))
}

/// Tries to grow a claim to `size`, and returns the remark for the status.
/// A disk that cannot grow stops neither the server nor its backups.
pub(crate) fn grow(pass: &mut Pass<'_>, claim: &PersistentVolumeClaim, size: i128) -> String {
    if bko_apps_core::claims::is_folder(claim) {
        return String::new();
    }
    let requested = capacity::requested_size(claim).unwrap_or(size);
    let actual = capacity::actual_size(claim).unwrap_or(requested);
    let (current, desired) = (show("storage", actual), show("storage", size));
    if requested < size && capacity::is_bound(claim) {
        let grown = changed_claim(pass, claim.metadata.name(), json::to_value(&capacity::resize(&desired)));
        pass.plan.writes.extend(grown.map(Write::Attempt));
    }
    if actual < size {
        format!(
            "; the disk is still {current} instead of {desired}: the storage class and the quota must allow it to grow"
        )
    } else if requested > size {
        format!("; the disk stays at {current}, because a disk cannot shrink")
    } else {
        String::new()
    }
}

/// The JSON of a live claim with `changes` merged in, which keeps the fields that our types do not know.
fn changed_claim(pass: &Pass<'_>, name: &str, changes: Value) -> Option<Value> {
    let mut claim = pass.project.object("PersistentVolumeClaim", name)?.clone();
    json::merge(&mut claim, changes);
    Some(claim)
}
