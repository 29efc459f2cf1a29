//! The installer's verbs and components that need every family, and so are part of the executable's own crate.
//!
//! The folders `core`, `engine` and `backup` are crates of their own, which name no family.

pub(crate) mod backup_verbs;
pub(crate) mod monitors;
pub(crate) mod upgrade;
pub(crate) mod verify;
