//! The operations of add-ons and volumes, which the endpoints call.

pub mod addons;
pub mod backups;
pub(crate) mod bindings;
pub(crate) mod deleted;
pub(crate) mod deletion;
pub(crate) mod disk_limit;
pub(crate) mod objects;
pub(crate) mod restore_points;
pub(crate) mod safety;
pub(crate) mod switches;
pub(crate) mod volumes;
