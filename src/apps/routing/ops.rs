//! The operations of routing, which the endpoints call.

pub(crate) mod access;
pub mod domains;
pub(crate) mod maintenance;
pub(crate) mod public_ports;
