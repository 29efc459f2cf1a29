//! What the pages of deploys show. Pure.

pub(crate) mod builds;
pub(crate) mod releases;
pub(crate) mod request;
