//! The endpoints of imports.

pub(crate) mod stacks;
pub(crate) mod templates;
