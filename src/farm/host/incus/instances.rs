//! Finds and removes a farm's instances, and what else it has in Incus. Nothing without its marks is touched.
#![expect(clippy::disallowed_methods, reason = "shell: reads the note of the state folder")]

use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::sleep;

use super::api::{Api, ApiError, Instance};
use super::bridge;
use super::error::IncusError;
use super::owner::Owner;
use crate::certificates::replace;
use crate::layout::Layout;
use crate::record::ProcessId;
use crate::{chain, files, procfs};

/// Incus refuses both a stop and a deletion while it cleans up after an instance that has ended by itself.
const TRIES: u32 = 300;
const PAUSE: Duration = Duration::from_millis(100);

const VERSION: u32 = 1;

/// What a farm has in one Incus.
#[derive(Debug)]
pub(super) struct Instances {
    pub(super) api: Api,
    pub(super) owner: Owner,
    /// The file that names this Incus while the farm has something there.
    note: PathBuf,
}

#[derive(Serialize, Deserialize)]
struct Note {
    version: u32,
    socket: PathBuf,
}

impl Instances {
    pub(super) fn new(socket: PathBuf, layout: &Layout) -> Result<Self, IncusError> {
        let state = layout.root().canonicalize().map_err(IncusError::file(layout.root()))?;
        Ok(Self { api: Api::new(socket), owner: Owner::new(&state), note: layout.incus() })
    }

    /// Lets the next `up` find them, whichever runtime it has.
    pub(super) fn note(&self) -> Result<(), IncusError> {
        let note = serde_json::to_vec(&Note { version: VERSION, socket: self.api.socket().to_owned() });
        note.map_err(io::Error::from).and_then(|note| replace(&self.note, &note)).map_err(IncusError::file(&self.note))
    }

    /// Each with its project's key.
    pub(super) async fn all(&self) -> Result<Vec<(String, Instance)>, IncusError> {
        let all = self.api.instances().await?.into_iter();
        Ok(all.filter_map(|instance| Some((self.owner.key(&instance)?.to_owned(), instance))).collect())
    }

    pub(super) fn path(&self, key: &str) -> String {
        format!("/instances/{}", self.owner.instance(key))
    }

    /// The first process of a container, or the QEMU of a virtual machine; `None` if it has ended.
    pub(super) async fn process(&self, key: &str) -> Result<Option<ProcessId>, IncusError> {
        let state: serde_json::Value = self.api.get(&format!("{}/state", self.path(key))).await?;
        let pid = state["pid"].as_u64().and_then(|pid| u32::try_from(pid).ok());
        Ok(pid.and_then(procfs::one).map(|process| process.id))
    }

    /// Kills an instance and deletes it. Returns once it has gone.
    pub(super) async fn remove(&self, key: &str) -> Result<(), IncusError> {
        let (path, mut tries) = (self.path(key), 0);
        while let Some(instance) = self.api.find::<Instance>(&path).await? {
            if self.owner.key(&instance).is_none() {
                break;
            }
            let mut removed = Ok(());
            if instance.status != "Stopped" {
                let stop = json!({"action": "stop", "force": true});
                removed = self.api.send(Method::PUT, &format!("{path}/state"), &stop).await;
            }
            if removed.is_ok() {
                removed = self.api.delete(&path).await;
            }
            match removed {
                Err(ApiError::Refused { .. }) if tries < TRIES => sleep(PAUSE).await,
                removed => return Ok(removed?),
            }
            tries += 1;
        }
        Ok(())
    }

    /// As [`Self::remove_all`], where a failure can only be told.
    pub(super) async fn close(&self) {
        if let Err(error) = self.remove_all().await {
            tracing::warn!(
                error = chain(&error),
                "cannot remove this farm's resources from Incus; the next `up` removes them"
            );
        }
    }

    /// Removes all but the image, which the next `up` would have to pull again.
    pub(super) async fn remove_all(&self) -> Result<(), IncusError> {
        let all = self.all().await?;
        futures::future::try_join_all(all.iter().map(|(key, _)| self.remove(key))).await?;
        bridge::remove(&self.api, &self.owner).await?;
        files::or_absent(fs::remove_file(&self.note)).map_err(IncusError::file(&self.note))
    }
}

/// Removes what a killed `up` has left in an Incus, unless this one goes on with the socket `kept`. Its daemons would
/// write to the caches beside the new ones.
///
/// # Errors
/// That Incus cannot be asked, or refuses.
pub async fn leave(layout: &Layout, kept: Option<PathBuf>) -> Result<(), IncusError> {
    let file = layout.incus();
    let text = match fs::read(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        text => text.map_err(IncusError::file(&file))?,
    };
    let unsure = |why: String| {
        let hint =
            format!("start Incus; or, if none of this farm's instances is running, remove \"{}\"", file.display());
        IncusError::lacks(format!("daemons of this state folder may still be running under Incus: {why}"), hint)
    };
    let note = bko_base::json::from_slice::<Note>(&text).ok().filter(|note| note.version == VERSION);
    let note =
        note.ok_or_else(|| unsure("the record of them is damaged, or was written by a newer release".to_owned()))?;
    if kept.as_ref() == Some(&note.socket) {
        return Ok(());
    }
    tracing::warn!("stopping the daemons that the last `up` ran under the Incus on \"{}\"", note.socket.display());
    Instances::new(note.socket, layout)?.remove_all().await.map_err(|error| unsure(chain(&error)))
}
