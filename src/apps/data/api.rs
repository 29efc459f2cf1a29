//! The endpoints of add-ons and volumes.

pub(crate) mod addons;
pub(crate) mod backups;
mod data_loss;
pub(crate) mod predictions;
pub(crate) mod restore_points;
pub(crate) mod sockets;
pub(crate) mod volumes;
