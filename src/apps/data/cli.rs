//! The verbs of add-ons and volumes.

pub(crate) mod addons;
pub(crate) mod backups;
mod deletion;
pub(crate) mod download;
mod restore;
pub(crate) mod safety;
pub(crate) mod tunnel;
pub(crate) mod volumes;
