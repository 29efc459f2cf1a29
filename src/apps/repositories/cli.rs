//! The verbs of connected repositories.

pub(crate) mod connect;
pub(crate) mod credentials;
