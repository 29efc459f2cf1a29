//! Secrets of own components whose data is not at hand, because the cluster's copy of the profile was used.
//! IO: reads those Secrets.

use std::sync::Arc;

use bko_base::object::Object;
use bko_core::manifest::is_own_secret;
use bko_core::plan::MASK;
use serde_json::Value;

use super::error::InstallError;
use crate::cluster::{Cluster, Event};

/// Gives each such Secret its live data. A Secret or a key that is gone is left out with a warning, since an empty one
/// would hide the loss.
pub(super) async fn with_live_data(cluster: &Cluster, objects: &[Object]) -> Result<Vec<Object>, InstallError> {
    let mut complete = Vec::with_capacity(objects.len());
    for mut object in objects.iter().cloned() {
        if lacks_data(&object) {
            let live = cluster.get(&object.id).await.map_err(|error| InstallError::Observe(vec![error]))?;
            let Some(live) = live else {
                warn(cluster, &object, "does not exist");
                continue;
            };
            for key in fill(&mut object, &live) {
                warn(cluster, &object, &format!("has no key \"{key}\""));
            }
        }
        complete.push(object);
    }
    Ok(complete)
}

fn lacks_data(object: &Object) -> bool {
    is_own_secret(object) && object.body["data"].as_object().is_some_and(|data| data.values().any(|it| it == MASK))
}

/// Returns the keys that the live Secret lacks.
fn fill(secret: &mut Object, live: &Value) -> Vec<String> {
    let mut lost = Vec::new();
    if let Some(Value::Object(data)) = Arc::make_mut(&mut secret.body).get_mut("data") {
        data.retain(|key, value| {
            *value = live["data"][key].clone();
            if value.is_null() {
                lost.push(key.clone());
            }
            !value.is_null()
        });
    }
    lost
}

fn warn(cluster: &Cluster, secret: &Object, problem: &str) {
    let message = format!(
        "{} {problem}, and the cluster's copy of the profile has no data for it: run `bko-install cluster init` with \
         the files of component \"{}\"",
        secret.id, secret.component
    );
    cluster.report(Event::Warning { message });
}
