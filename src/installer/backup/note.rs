//! What backups note in the cluster: ConfigMaps beside the installation's record, each with one versioned document.

use anyhow::{Context as _, Result, bail};
use bko_base::json;
use bko_base::object::{Live, ObjectId};
use bko_workload::parts;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::Client;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::api;

/// The version that this executable writes.
const VERSION: u64 = 1;

/// The field that every document has.
#[derive(Serialize, Deserialize)]
struct Versioned {
    version: Option<u64>,
}

/// One such ConfigMap.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Note {
    pub(crate) name: &'static str,
    key: &'static str,
}

/// The values `backup.*`, which the installer writes.
pub(crate) const PLACE: Note = Note { name: "bko-backup", key: "place.json" };
/// What came of the last backups.
pub(crate) const OUTCOME: Note = Note { name: "bko-backup-outcome", key: "outcome.json" };
/// How the saves of changes stand. It shares a ConfigMap with [`OUTCOME`], so that the same readers see it.
pub(crate) const CHANGES: Note = Note { key: "changes.json", ..OUTCOME };
/// How far a restore has come. It is there only until that has ended.
pub(crate) const JOURNAL: Note = Note { name: "bko-backup-restore", key: "restore.json" };
/// For which installation the pods of backups write. It is in their namespace.
pub(crate) const WRITER: Note = Note { name: "bko-backup-writer", key: "writer.json" };

impl Note {
    pub(crate) fn path(self, namespace: &str) -> String {
        format!("/api/v1/namespaces/{namespace}/configmaps/{}", self.name)
    }

    /// Reads the document, if there is one. A document of a later version is an error.
    pub(crate) async fn read<T: DeserializeOwned>(self, client: &Client, namespace: &str) -> Result<Option<T>> {
        let Some(text) = self.read_text(client, namespace).await? else { return Ok(None) };
        json::from_slice(text.as_bytes()).map(Some).with_context(|| self.unreadable(namespace))
    }

    async fn read_text(self, client: &Client, namespace: &str) -> Result<Option<String>> {
        let Some(answer) = api::find(client, &self.path(namespace)).await? else { return Ok(None) };
        let text = answer.decode::<ConfigMap>()?.data.unwrap_or_default().remove(self.key);
        if self.key == CHANGES.key && text.is_none() {
            return Ok(None);
        }
        let text = text.unwrap_or_default();
        let document: Versioned = json::from_slice(text.as_bytes()).with_context(|| self.unreadable(namespace))?;
        if document.version > Some(VERSION) {
            bail!(
                "ConfigMap {namespace}/{} was written by a later version of bko-install: use that version",
                self.name
            );
        }
        Ok(Some(text))
    }

    fn unreadable(self, namespace: &str) -> String {
        format!("cannot parse ConfigMap {namespace}/{}", self.name)
    }

    /// Writes the document. With an `owner`, the ConfigMap is deleted together with that object.
    pub(crate) async fn write(
        self,
        client: &Client,
        namespace: &str,
        note: &impl Serialize,
        owner: Option<&Value>,
    ) -> Result<()> {
        let map = self.config_map(namespace, serde_json::to_value(note)?, owner)?;
        // With one field manager, each of two notes in a ConfigMap would remove the other.
        let manager = if self.key == CHANGES.key { "bko-backup-changes" } else { api::MANAGER };
        api::apply(client, &self.path(namespace), manager, &json::to_value(&map)).await
    }

    fn config_map(self, namespace: &str, mut document: Value, owner: Option<&Value>) -> Result<ConfigMap> {
        json::merge(&mut document, json::to_value(&Versioned { version: Some(VERSION) }));
        let mut metadata = parts::metadata(namespace, self.name, &[]);
        metadata.owner_references = Some(Vec::from_iter(owner.map(reference_to).transpose()?));
        let data = [(self.key.to_owned(), document.to_string())];
        Ok(ConfigMap { metadata, data: Some(data.into()), ..ConfigMap::default() })
    }
}

fn reference_to(owner: &Value) -> Result<OwnerReference> {
    let id = ObjectId::of(owner)?;
    let uid = Live(owner).uid().unwrap_or_default().to_owned();
    Ok(OwnerReference { api_version: id.api_version(), kind: id.kind, name: id.name, uid, ..OwnerReference::default() })
}
