//! A hash of the installation's state, which differs after each change that is worth a save. IO: the API server, and
//! what the families read.

use anyhow::{Context as _, Result};
use bko_backup::Recipient;
use bko_base::object::Live;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::contract::Contributor;
use crate::installation::{Found, Installation};
use crate::{blobs, keys};

/// The hash is stored unencrypted. It covers the installation's random keys, so it cannot be used to guess a secret.
pub(super) async fn read(
    installation: &Installation,
    found: &Found,
    contributors: &[Contributor],
    recipients: &[Recipient],
) -> Result<String> {
    let mut objects = Vec::new();
    for contributor in contributors.iter().filter(|it| installation.rendered.families.contains(it.family)) {
        let observed = (contributor.observe)(installation).await;
        objects.extend(observed.with_context(|| format!("cannot read the family {}", contributor.family))?);
    }
    objects.retain(|saved| !Live(&saved.object).is_terminating());
    let keys = keys::collect(installation, &found.record, &Vec::from_iter(&objects)).await?;
    let settings = json!({
        "settings": found.record.run.settings,
        "values": installation.values.tree(),
        "recipients": blobs::tag(recipients),
    });
    let profile = found.stored.as_ref().map(|stored| Value::from(stored.text.as_str()));
    Ok(hash(objects.into_iter().map(|saved| saved.object).chain(keys).chain([settings]).chain(profile)))
}

fn hash(objects: impl IntoIterator<Item = Value>) -> String {
    let mut hasher = Sha256::new();
    for mut object in objects {
        if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
            // The other fields change with every write, even with one of the status.
            metadata.retain(|field, _| ["name", "namespace", "uid", "labels", "annotations"].contains(&field.as_str()));
        }
        object.sort_all_objects();
        hasher.update(object.to_string());
    }
    hex::encode(hasher.finalize())
}
