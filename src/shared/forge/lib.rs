//! Git, and the APIs of GitHub, GitLab, Gitea and Forgejo. It depends on no family.
//!
//! In: a clone, and a forge's address and token. Out: commits, branches, pull requests, statuses, comments and
//! webhooks. IO: the `git` program, HTTP.
//!
//! Git never sees the forge's token. It pushes with its user's credentials, signing and hooks.

pub mod address;
mod cache;
mod client;
mod dialect;
pub mod files;
pub mod git;
mod guard;
mod rate_limit;
pub mod refs;
mod repository;
mod signature;
mod trouble;

pub use cache::Cache;
pub use client::{Error, Forge};
pub use dialect::{Description, Kind, PullRequest};
pub use guard::Guard;
pub use repository::{Check, Comparison, Download, Repository, Request, State, Status};
pub use signature::is_signed;
pub use trouble::Trouble;
