//! What a node's agent answers when the controller asks for its disk. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The path on the agent's metrics port. The caller's bearer token must be the UID of the agent's pod.
pub const PATH: &str = "/v1/disk";

/// The size and the free space of a file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Space {
    /// The size of the file system.
    pub capacity_bytes: u64,
    /// The space that an ordinary user can still write.
    pub available_bytes: u64,
}

/// The current figures of one node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Measurement {
    /// The file system that holds the folders.
    pub space: Space,
    /// The space that container images take, if the runtime reports it.
    pub image_bytes: Option<u64>,
    /// Why unused images cannot be removed, if that has been failing for a while.
    pub runtime_error: Option<String>,
    /// The provisioner's folders.
    pub folders: Vec<Folder>,
    /// The mark of every entry beside them, by its name. The agent of an earlier release has none.
    pub marks: Option<BTreeMap<String, Mark>>,
}

/// What the [marker](crate::data_loss::MARKER) in a folder says.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Mark {
    /// The folder is not a volume's, or its marker cannot be read or written.
    Unknown,
    /// The folder is empty, or has only just got its first files.
    Absent,
    /// The folder has not been wiped since this time.
    Since(Timestamp),
}

/// The folder of one PersistentVolume.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Folder {
    /// The folder's name. That of local-path is `VOLUME_NAMESPACE_CLAIM`.
    pub name: String,
    /// The result of the last walk, or `None` until the first has ended.
    pub usage: Option<Usage>,
    /// Why that walk has left files out, if it has.
    pub error: Option<String>,
}

/// The space that a folder took at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Usage {
    /// The allocated bytes.
    pub bytes: u64,
    /// The last time at which the figure was current, by the node's clock.
    pub at: Timestamp,
}

impl Space {
    /// The used share in percent, counted as the kubelet counts it.
    pub fn used_percent(self) -> u64 {
        let used = self.capacity_bytes.saturating_sub(self.available_bytes);
        used.saturating_mul(100).checked_div(self.capacity_bytes).unwrap_or_default()
    }
}

impl Folder {
    /// The name of the folder's PersistentVolume.
    pub fn volume(&self) -> &str {
        self.name.split('_').next().unwrap_or_default()
    }
}
