//! Plans the backups and restores of all kinds of data.

pub(crate) mod dump;
pub(crate) mod health;
pub(crate) mod history;
pub mod restic;
pub(crate) mod schedule;
