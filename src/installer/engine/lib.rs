//! The installer's shell, and the kit for verbs. It names no family.
//!
//! In: a command line and a [`cli::platform::Platform`]. Out: an installation, and an exit code. IO: the API server,
//! files, sockets, the terminal.
//!
//! | | |
//! |---|---|
//! | [`image`] | the running executable as an OCI image |
//! | `airgap` | all images of an installation in one file |
//! | [`cluster`] | observe, apply, wait, record |
//! | [`k3s`] | installs k3s, and gives it and its host their settings |
//! | [`collect`] | reads what the preflight checks judge |
//! | [`install`] | observe → plan → record → (apply → wait)* → record |
//! | [`cli`] | the kit for verbs: flags, output, failures, the contract |
//! | [`inspect`] | what an account that only reads can tell of an installation |
//! | [`commands`] | the installer's verbs, and dispatch |

pub mod airgap;
pub mod cli;
pub mod cluster;
pub mod collect;
pub mod commands;
pub mod image;
pub mod inspect;
pub mod install;
pub mod k3s;
mod sha256;
