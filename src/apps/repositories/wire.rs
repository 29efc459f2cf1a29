//! The request and response bodies of connected repositories. Pure.

pub(crate) mod connection;
pub(crate) mod credentials;
