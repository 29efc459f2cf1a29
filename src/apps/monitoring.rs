//! Metrics and disk usage.
//!
//! The folders `metrics` (the server that reads them) and `notify` (alerts by mail and webhook) are crates of their own.

pub(crate) mod api;
pub(crate) mod cli;
pub(crate) mod ops;
