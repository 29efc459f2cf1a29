//! The endpoints of connected repositories.

pub(crate) mod connection;
pub(crate) mod credentials;
pub(crate) mod git;
pub(crate) mod webhook;
