//! The endpoints of deploys.

pub(crate) mod changes;
pub(crate) mod promotions;
pub(crate) mod updates;
