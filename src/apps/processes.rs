//! Running instances: shells, one-off commands and cron jobs.

pub(crate) mod api;
pub(crate) mod cli;
pub(crate) mod ops;
