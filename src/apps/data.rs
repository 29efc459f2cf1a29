//! Databases, Redis, buckets and volumes, with their backups and restores.
//!
//! The folders `core` (decisions), `controller` and `jobs` (the programs inside backup Jobs) are crates of their own.

pub(crate) mod api;
pub(crate) mod cli;
mod client;
pub mod ops;
