//! The request and response bodies of deploys. Pure.

pub(crate) mod changes;
pub(crate) mod no_cache;
