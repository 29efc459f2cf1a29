//! One entry of the inventory. Plans and records both hold it. No IO.

use bko_base::object::{ObjectId, Runlevel};
use serde::{Deserialize, Serialize};

/// One object that the installation owns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InventoryEntry {
    /// The object.
    #[serde(flatten)]
    pub id: ObjectId,
    /// Its UID; absent until its first apply has been answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
    /// Component that it belongs to.
    pub component: String,
    /// Level that it was applied in.
    pub runlevel: Runlevel,
    /// Digest of its manifest, Secret data left out.
    pub digest: String,
    /// The revision that created it; absent for the objects of a first installation, and for adopted ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub added: Option<u32>,
}
