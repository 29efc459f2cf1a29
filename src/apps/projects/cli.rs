//! The verbs of projects.

pub(crate) mod health;
pub(crate) mod inspect;
pub(crate) mod kept;
pub(crate) mod lifecycle;
pub(crate) mod quota;
