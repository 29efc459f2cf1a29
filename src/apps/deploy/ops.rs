//! The operations of deploys, which the endpoints call.

pub(crate) mod cache;
pub(crate) mod cancel;
pub mod cause;
pub mod change;
pub mod deploy;
pub(crate) mod follow;
pub(crate) mod hidden;
pub(crate) mod image_updates;
pub(crate) mod limits;
pub mod order;
pub(crate) mod promote;
pub(crate) mod retry;
pub mod rollback;
pub(crate) mod store;
pub(crate) mod unsaved;
pub(crate) mod unused;
pub(crate) mod variables;
