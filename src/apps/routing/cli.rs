//! The verbs of routing.

pub(crate) mod access;
pub(crate) mod domains;
pub(crate) mod entrances;
pub(crate) mod exposure;
pub(crate) mod open;
