//! `app-agent registry` with real Distribution on loopback, and `app-agent node` on folders.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod access;
mod cluster;
mod collection;
mod copies;
mod node;
mod orders;
mod relay;
mod released;
mod sources;
mod supervision;
mod support;
mod transfer;
mod trimming;
