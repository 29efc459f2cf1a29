//! The operations of connected repositories, which the endpoints call.

pub(crate) mod connection;
pub(crate) mod credentials;
pub(crate) mod push;
pub(crate) mod webhook;
