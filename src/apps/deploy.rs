//! From a source or an image to a release: builds, rollouts, rollbacks, promotions and updates of images.
//!
//! The folders `builder` and `registry` are crates of their own.

pub(crate) mod api;
pub(crate) mod cli;
mod client;
pub mod ops;
pub(crate) mod view;
