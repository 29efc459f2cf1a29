//! Upgrades of custom resource definitions: what they would do to live
//! objects, and moving those out of a version that goes.

use bko_base::names::INSTALLER_MANAGER;
use bko_base::object::{Object, ObjectId};
use bko_core::plan::{self, Consent, Tightened, Tightening};
use kube::api::{Patch, PatchParams, PostParams};
use kube::core::DynamicObject;
use serde_json::{Value, json};

use super::request::Target;
use super::{Cluster, Event, RequestError};

/// Looks at what an upgrade would do to live objects: an error when one of them
/// would no longer be accepted or would lose data, and the stored versions that objects have to be
/// moved out of first.
pub(super) async fn examine(
    cluster: &Cluster,
    object: &Object,
    live: &Value,
    consent: Consent,
) -> Result<Vec<String>, RequestError> {
    let refused = |message: String| RequestError::Refused {
        object: Box::new(object.id.clone()),
        message,
        code: 422,
        causes: Vec::new(),
    };
    let stored = plan::dropped_stored(live, &object.body);
    if let Some(storage) = plan::storage(live)
        && stored.iter().any(|version| version == storage)
    {
        return Err(refused(format!(
            "the storage version {storage} is missing from the new definition: first install a definition that \
                 has both versions"
        )));
    }
    let tightened = plan::tightened(live, &object.body);
    if !tightened.is_empty() {
        judge(cluster, &object.id, live, &tightened, consent).await?;
    }
    for version in plan::dropped_served(live, &object.body) {
        let message = format!("{}: version {version} is no longer served; requests for it get a 404", object.id);
        cluster.report(Event::Warning { message });
    }
    Ok(stored)
}

/// The API server refuses no object for a field that the schema lacks: it drops the field. A status is the
/// controller's to write again, but anything else is what somebody has asked for.
async fn judge(
    cluster: &Cluster,
    definition: &ObjectId,
    live: &Value,
    tightened: &[Tightening],
    consent: Consent,
) -> Result<(), RequestError> {
    let instances = cluster.instances(live).await?;
    let (mut broken, mut lost) = (Vec::new(), Vec::new());
    for (id, instance) in &instances {
        let value = serde_json::to_value(instance).unwrap_or_default();
        for tightening in tightened.iter().filter(|tightening| plan::violates(&value, tightening)) {
            let is_status = tightening.path.first().is_some_and(|name| name == "status");
            if tightening.what != Tightened::Removed {
                broken.push(format!("{id}: {tightening}"));
            } else if !is_status && plan::holds_data(live, &value, &tightening.path) {
                lost.push(format!("{id}: {tightening}"));
            }
        }
    }
    if !broken.is_empty() {
        return Err(RequestError::Unfit { object: Box::new(definition.clone()), broken });
    }
    if !lost.is_empty() && !consent.prune {
        return Err(RequestError::Lossy { object: Box::new(definition.clone()), lost });
    }
    let places: Vec<String> = tightened.iter().map(ToString::to_string).collect();
    let drops = tightened.iter().any(|tightening| tightening.what == Tightened::Removed);
    let loss = match lost.len() {
        0 if drops => ", and lose only status fields and defaults".to_owned(),
        0 => String::new(),
        count => format!(", and lose {count} values that were set in those fields"),
    };
    let (places, count) = (places.join(", "), instances.len());
    let message =
        format!("{definition}: the schema becomes stricter ({places}); all {count} live objects are accepted{loss}");
    cluster.report(Event::Warning { message });
    Ok(())
}

impl Cluster {
    /// Moves every live object into the version that is stored, by writing it
    /// as it is, and notes that the others are not stored any more.
    pub(super) async fn migrate(&self, definition: &ObjectId) -> Result<(), RequestError> {
        let Some(live) = self.get(definition).await? else { return Ok(()) };
        let instances = self.instances(&live).await?;
        let count = instances.len();
        for (id, instance) in instances {
            self.rewrite(&id, instance).await?;
        }
        let resource = self.resource(definition).await?;
        let target = Target { verb: "update", object: definition, resource: &resource };
        let stored: Vec<&str> = plan::storage(&live).into_iter().collect();
        let patch = json!({"status": {"storedVersions": stored}});
        let params = PatchParams { field_manager: Some(INSTALLER_MANAGER.into()), ..PatchParams::default() };
        let built = target.collection().patch_subresource("status", &definition.name, &params, &Patch::Merge(patch));
        self.send(&target, built).await?;
        let message = format!("{definition}: {count} objects were moved to version {}", stored.join(""));
        self.report(Event::Warning { message });
        Ok(())
    }

    async fn rewrite(&self, id: &ObjectId, mut instance: DynamicObject) -> Result<(), RequestError> {
        let resource = self.resource(id).await?;
        let target = Target { verb: "rewrite", object: id, resource: &resource };
        instance.types = Some(kube::core::TypeMeta { api_version: id.api_version(), kind: id.kind.clone() });
        for _ in 0..5 {
            let bytes = serde_json::to_vec(&instance).unwrap_or_default();
            let params = PostParams { field_manager: Some(INSTALLER_MANAGER.into()), ..PostParams::default() };
            match self.send(&target, target.collection().replace(&id.name, &params, bytes)).await {
                Ok(_) | Err(RequestError::Refused { code: 404, .. }) => return Ok(()),
                // The object was written meanwhile, perhaps not in the stored version. Try again.
                Err(RequestError::Refused { code: 409, .. }) => {}
                Err(error) => return Err(error),
            }
            let Some(live) = self.get(id).await? else { return Ok(()) };
            let Ok(live) = bko_base::json::from_value(&live) else { return Ok(()) };
            instance = live;
        }
        Ok(())
    }
}
