//! The installer's shell, and what the servers of every family need. It names no family.
//!
//! In: a command line and a [`cli::platform::Platform`]. Out: an installation, and an exit code. IO: the API server,
//! files, sockets, the terminal.
//!
//! | | |
//! |---|---|
//! | [`os`], [`mod@http`], [`telemetry`] | signals, an HTTP client, logs |
//! | [`runtime`] | listeners, leader election, shutdown |
//! | [`image`] | the running executable as an OCI image |
//! | [`cluster`] | observe, apply, wait, record |
//! | [`collect`] | reads what the preflight checks judge |
//! | [`install`] | observe → plan → record → (apply → wait)* → record |
//! | [`cli`] | the kit for verbs: flags, output, failures, the contract |
//! | [`commands`] | the installer's verbs, and dispatch |

pub mod cli;
pub mod cluster;
pub mod collect;
pub mod commands;
pub mod http;
pub mod image;
pub mod install;
pub mod os;
pub mod runtime;
pub mod telemetry;
