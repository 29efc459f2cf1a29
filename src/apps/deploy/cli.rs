//! The verbs of deploys.

pub(crate) mod archive;
pub(crate) mod deploy;
pub(crate) mod file;
pub(crate) mod follow;
pub(crate) mod init;
mod prediction;
pub(crate) mod promote;
pub(crate) mod releases;
pub(crate) mod rollback;
pub(crate) mod store;
pub(crate) mod update;
pub(crate) mod wait;
