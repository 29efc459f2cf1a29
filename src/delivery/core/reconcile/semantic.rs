//! A semantic package: one immutable ConfigMap per digest, announced to or mounted in the Deployments that follow it.

use std::collections::BTreeMap;

use bko_base::write::Write;
use bko_workload::deployment::{self, Rollout};
use k8s_openapi::ByteString;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

use super::build::{Desired, hash, json};
use super::history;
use super::mount::{self, Mount};
use super::observed::{annotated, name, uid};
use super::plan::Plan;
use super::verdict::{PROGRESSING, State, Verdict};
use crate::api::reason;
use crate::model_files;

/// On the pods of a follower: the name of the current ConfigMap.
pub const ANNOUNCEMENT: &str = "datakit.infoblox.dev/semantic-revision";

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
        plan.writes.push(Write::create(&ConfigMap { metadata: desired.metadata(&revision), ..map }));
        return Ok(Verdict::waiting(PROGRESSING, format!("waiting for ConfigMap {revision:?} to be written")));
    }
    let followers = live.cubes.iter().filter(|cube| desired.is_here(&cube.metadata));
    // One that is at fault holds back no other.
    let open: Vec<Verdict> = followers.filter_map(|cube| follow(desired, cube, &revision, plan)).collect();
    Ok(open.into_iter().max_by_key(|verdict| verdict.state == State::Stalled).unwrap_or_else(|| {
        plan.proven = true;
        history::record_revision(desired, &mut plan.status);
        Verdict::ready("Published", format!("the model is in ConfigMap {revision:?}"))
    }))
}

/// The next step of one follower, and what it still lacks.
fn follow(desired: &Desired<'_>, cube: &Deployment, revision: &str, plan: &mut Plan) -> Option<Verdict> {
    let follower = format!("Deployment {:?}", name(&cube.metadata));
    // Two objects of one name from two namespaces would restart the follower by turns.
    if desired.observed.live.namesakes.iter().any(|map| announced(cube) == Some(name(map))) {
        let message = format!("{follower} already uses another PackageDeployment of this name: rename one of the two");
        return Some(Verdict::stalled("NameTaken", message));
    }
    let path = match mount::wanted(cube) {
        Ok(path) => path,
        Err(fault) => return Some(Verdict::stalled(reason::VALIDATION_FAILED, format!("{follower}: {fault}"))),
    };
    let files = desired.pulled.package.semantic.keys().cloned().collect();
    let mount = Mount { revision: revision.to_owned(), path, files };
    if !mount.is_in(cube) {
        plan.writes.push(Write::edit(cube, move |cube| hand_over(cube, &mount)));
        return Some(Verdict::waiting(PROGRESSING, format!("waiting for the volumes of {follower} to be changed")));
    }
    if announced(cube) != Some(revision) {
        let fields = json!({"spec": {"template": {"metadata": {"annotations": {ANNOUNCEMENT: revision}}}}});
        plan.writes.push(Write::patch(cube, fields));
        return Some(Verdict::waiting(PROGRESSING, format!("waiting for {follower} to be annotated")));
    }
    // Pods that fetch the model themselves say nothing of it by running.
    match mount.path.map(|_| deployment::rollout(cube))? {
        Rollout::Complete => None,
        Rollout::Progressing(missing) => {
            Some(Verdict::waiting(PROGRESSING, format!("waiting for {follower}: {missing}")))
        }
        Rollout::Failed(missing) => {
            let message =
                format!("{follower} has exceeded its progress deadline: {missing}; see the Events of its new pod");
            Some(Verdict::stalled("RolloutFailed", message))
        }
    }
}

/// Gives a follower, as JSON, the volume and the announcement together, so that its pods are replaced once.
fn hand_over(cube: &mut Value, mount: &Mount) {
    let template = &mut cube["spec"]["template"];
    template["metadata"]["annotations"][ANNOUNCEMENT] = mount.revision.as_str().into();
    mount.put_into(&mut template["spec"]);
}

/// The files as keys.
fn content(files: &BTreeMap<String, Vec<u8>>) -> Result<ConfigMap, String> {
    if files.is_empty() {
        return Err("the package has no files in semantic/".into());
    }
    if let Some(fault) = model_files::faults(files.iter().map(|(path, bytes)| (path.as_str(), bytes.len()))).first() {
        return Err(fault.to_string());
    }
    let mut map = ConfigMap { immutable: Some(true), ..ConfigMap::default() };
    for (path, bytes) in files {
        let key = model_files::key(path);
        match String::from_utf8(bytes.clone()) {
            Ok(text) => _ = map.data.get_or_insert_default().insert(key, text),
            Err(binary) => _ = map.binary_data.get_or_insert_default().insert(key, ByteString(binary.into_bytes())),
        }
    }
    Ok(map)
}
