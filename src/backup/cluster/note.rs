//! What backups note in the cluster: ConfigMaps beside the installation's record, each with one versioned document.

use anyhow::{Context as _, Result, bail};
use kube::Client;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::api;

/// The version that this executable writes.
const VERSION: u64 = 1;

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

    pub(crate) async fn read<T: DeserializeOwned>(self, client: &Client, namespace: &str) -> Result<Option<T>> {
        let Some(map) = api::get(client, &self.path(namespace)).await? else { return Ok(None) };
        let unread = || format!("cannot understand ConfigMap {namespace}/{}", self.name);
        if self.key == CHANGES.key && map["data"][self.key].is_null() {
            return Ok(None);
        }
        let text = map["data"][self.key].as_str().unwrap_or_default();
        let note: Value = serde_json::from_str(text).with_context(unread)?;
        if note["version"].as_u64() > Some(VERSION) {
            bail!("ConfigMap {namespace}/{} is of a later version of bko-install: use that version", self.name);
        }
        serde_json::from_value(note).map(Some).with_context(unread)
    }

    /// With an `owner`, the note goes when that object does.
    pub(crate) async fn write(
        self,
        client: &Client,
        namespace: &str,
        note: &impl Serialize,
        owner: Option<&Value>,
    ) -> Result<()> {
        let mut note = serde_json::to_value(note)?;
        note["version"] = VERSION.into();
        let owner = owner.map(|owner| {
            let (name, uid) = (&owner["metadata"]["name"], &owner["metadata"]["uid"]);
            json!({"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": name, "uid": uid})
        });
        let map = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": self.name, "namespace": namespace, "ownerReferences": Vec::from_iter(owner)},
            "data": {self.key: note.to_string()},
        });
        // With one field manager, each of two notes in a ConfigMap would remove the other.
        let manager = if self.key == CHANGES.key { "bko-backup-changes" } else { api::MANAGER };
        api::apply(client, &self.path(namespace), manager, &map).await.map(drop)
    }
}
