//! The endpoints of deploys.

pub(crate) mod bodies;
pub(crate) mod changes;
pub(crate) mod promotions;
pub(crate) mod requests;
pub(crate) mod updates;
