//! The endpoints of projects.

pub(crate) mod bodies;
pub(crate) mod guide;
pub(crate) mod health;
pub(crate) mod kept;
pub(crate) mod projects;
pub(crate) mod quota;
pub(crate) mod views;
