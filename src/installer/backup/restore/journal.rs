//! How far a restore has come, so that the next run goes on from there.

use bko_base::object::ObjectId;
use serde::{Deserialize, Serialize};

use super::shape::Classes;

/// What was begun.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Journal {
    /// The archive's name in its place.
    pub(super) name: String,
    pub(super) asked: Asked,
    /// Is on each object that it has written.
    pub(super) mark: String,
    /// Whether the cluster had no installation.
    pub(super) is_fresh: bool,
    /// Those that it holds, or will.
    pub(super) leases: Vec<ObjectId>,
    /// The API paths of the objects that it annotates instead, when it restores single projects.
    #[serde(default)]
    pub(super) held: Vec<String>,
    pub(super) reached: Reached,
}

/// What a later run must ask for too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Asked {
    /// When the archive was begun.
    pub(super) archive: String,
    pub(super) projects: Vec<String>,
    pub(super) classes: Classes,
    #[serde(default)]
    pub(super) drill: bool,
    /// The own components that a drill installs.
    #[serde(default)]
    pub(super) components: Vec<String>,
}

impl std::fmt::Display for Asked {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the archive of {}", self.archive)?;
        if self.drill {
            f.write_str(" --drill")?;
        }
        self.components.iter().try_for_each(|name| write!(f, " --with-component {name}"))?;
        self.projects.iter().try_for_each(|project| write!(f, " --project {project}"))?;
        self.classes.iter().try_for_each(|(old, new)| write!(f, " --map-storage-class {old}={new}"))
    }
}

/// What is never done again, because others may have changed it since.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Reached {
    Nothing,
    /// Keys and record are back, and the installer may renew certificates.
    Keys,
    /// Objects and data are back, and controllers may act.
    Data,
}
