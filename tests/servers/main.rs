//! The tests that start real registries, signers, forges and BuildKit on loopback.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod builder;
mod packages;
mod registry;
