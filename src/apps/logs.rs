//! The logs of instances and builds, live or stored, and log drains.
//!
//! The folder `drains` is the crate of the server that forwards and stores logs.

pub(crate) mod api;
pub(crate) mod cli;
mod client;
pub(crate) mod colour;
pub mod ops;
