//! The endpoints of routing.

pub(crate) mod hosts;
pub(crate) mod launcher;
pub(crate) mod public_ports;
