//! How visitors reach an app: domains, public ports, the sign-in and the maintenance page.
//!
//! The folders `certificates` and `gate` (the sign-in check, and waking an app) are crates of their own.

pub(crate) mod api;
pub(crate) mod cli;
mod client;
pub mod ops;
