//! The endpoints of routing.

pub(crate) mod launcher;
pub(crate) mod public_ports;
pub(crate) mod resources;
