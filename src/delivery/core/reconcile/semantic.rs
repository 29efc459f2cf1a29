//! A semantic package: one immutable ConfigMap per digest, announced to the Deployments that follow it.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::ConfigMap;

use super::build::{Desired, hash, json};
use super::history;
use super::observed::{annotated, name, uid};
use super::plan::{Object, Plan, Write};
use super::verdict::{PROGRESSING, Verdict};
use crate::api::reason;

/// On the pods of a follower: the name of the current ConfigMap.
pub const ANNOUNCEMENT: &str = "datakit.infoblox.dev/semantic-revision";
/// The API server stores 1 MiB.
const LARGEST: usize = 900 * 1024;

/// The name of the current ConfigMap.
pub fn revision(desired: &Desired<'_>) -> String {
    format!("{}-semantic-{}", desired.name(), hash(json(&[uid(&desired.observed.object.metadata), desired.digest()])))
}

/// The ConfigMap that a follower was told of.
pub fn announced(cube: &Deployment) -> Option<&str> {
    annotated(cube.spec.as_ref()?.template.metadata.as_ref()?, ANNOUNCEMENT)
}

/// The next step.
pub fn converge(desired: &Desired<'_>, plan: &mut Plan) -> Result<Verdict, Verdict> {
    let (revision, live) = (revision(desired), &desired.observed.live);
    if !live.config_maps.iter().any(|map| desired.is_here(map) && name(map) == revision) {
        let map = content(&desired.pulled.package.semantic)
            .map_err(|fault| Verdict::stalled(reason::GENERATION_FAILED, fault))?;
        plan.writes
            .push(Write::Create(Object::ConfigMap(ConfigMap { metadata: desired.metadata(&revision), ..map }.into())));
        return Ok(Verdict::waiting(PROGRESSING, format!("waiting for ConfigMap {revision:?} to be written")));
    }
    let mut verdict = None;
    for cube in live.cubes.iter().filter(|cube| desired.is_here(&cube.metadata) && announced(cube) != Some(&revision)) {
        let follower = name(&cube.metadata);
        // Two objects of one name from two namespaces would restart the follower by turns.
        if live.namesakes.iter().any(|map| announced(cube) == Some(name(map))) {
            let message = format!("Deployment {follower:?} follows another PackageDeployment of this name: rename one");
            return Err(Verdict::stalled("NameTaken", message));
        }
        plan.writes.push(Write::Announce(cube.metadata.clone().into(), revision.clone()));
        verdict = Some(Verdict::waiting(PROGRESSING, format!("waiting for Deployment {follower:?} to be annotated")));
    }
    Ok(verdict.unwrap_or_else(|| {
        plan.proven = true;
        history::record_revision(desired, &mut plan.status);
        Verdict::ready("Published", format!("the model is in ConfigMap {revision:?}"))
    }))
}

/// The files as keys. A key cannot hold `/`, so that becomes `__`.
fn content(files: &BTreeMap<String, Vec<u8>>) -> Result<ConfigMap, String> {
    let size: usize = files.iter().map(|(path, bytes)| path.len() + bytes.len()).sum();
    if files.is_empty() {
        return Err("the package has no files in semantic/".into());
    }
    if size > LARGEST {
        return Err(format!(
            "semantic/ has {} KiB, and 900 KiB fit a ConfigMap: split the package",
            size.div_ceil(1024)
        ));
    }
    let mut map = ConfigMap { immutable: Some(true), ..ConfigMap::default() };
    let mut paths = BTreeMap::new();
    for (path, bytes) in files {
        let key = path.replace('/', "__");
        if let Some(other) = paths.insert(key.clone(), path) {
            return Err(format!("{other:?} and {path:?} in semantic/ would both be the key {key:?}: rename one"));
        }
        match String::from_utf8(bytes.clone()) {
            Ok(text) => _ = map.data.get_or_insert_default().insert(key, text),
            Err(binary) => _ = map.binary_data.get_or_insert_default().insert(key, ByteString(binary.into_bytes())),
        }
    }
    Ok(map)
}
