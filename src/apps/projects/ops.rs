//! The operations of projects, which the endpoints call.

pub(crate) mod claim;
pub(crate) mod grants;
pub(crate) mod health;
pub mod inspect;
pub(crate) mod kept;
pub mod lifecycle;
pub(crate) mod quota;
pub(crate) mod rights;
pub(crate) mod root;
pub(crate) mod snapshot;
