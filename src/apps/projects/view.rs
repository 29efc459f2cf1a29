//! What the pages of projects show. Pure.

pub(crate) mod overview;
pub(crate) mod situation;
