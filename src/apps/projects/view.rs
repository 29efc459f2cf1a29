//! What the pages of projects show. Pure.

pub(crate) mod guide;
pub(crate) mod overview;
pub(crate) mod situation;
