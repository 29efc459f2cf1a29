//! What `app-agent fill` is told about the volumes of a pod.
//!
//! A running process keeps the agent of the version that started it, so fields may only be added, with defaults.

use serde::{Deserialize, Serialize};

/// One mount, which is prepared if it is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Fill {
    /// Where the agent finds the volume.
    pub folder: String,
    /// The folder of the image whose files it gets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Whether the agent may give files to other users. If not, all copies belong to its own user.
    pub keeps_owners: bool,
    /// The user and the group that get the folder, unless the image gives it to another user than root.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<(u32, u32)>,
}
