//! The endpoints of processes.

pub(crate) mod schedules;
pub(crate) mod sockets;
