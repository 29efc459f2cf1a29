//! The `pkg` verbs against real registries, signers and forges on loopback.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod forge;
mod hosted;
mod package;
mod promotion;
mod registry;
mod sdk;
mod signatures;
mod support;
