//! Deploys from Git: connected repositories, their webhooks, `git push`, and the credentials for private sources.

pub(crate) mod api;
pub(crate) mod cli;
pub(crate) mod ops;
