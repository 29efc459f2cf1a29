//! An app as a whole: creating, listing, inspecting and destroying it, and its quota.

pub(crate) mod api;
pub(crate) mod cli;
mod client;
pub mod ops;
pub(crate) mod view;
