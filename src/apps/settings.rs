//! Config vars, and the settings of an app and of its process types.

pub(crate) mod api;
pub(crate) mod cli;
pub mod ops;
