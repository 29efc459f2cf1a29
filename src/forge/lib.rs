//! Git, and pull requests at GitHub, GitLab and Gitea. It names no family.
//!
//! In: a clone, and a forge's address and token. Out: commits, branches, pull requests. IO: the `git` program, HTTP.
//!
//! Git never sees the forge's token. It pushes with its user's credentials, signing and hooks.

pub mod address;
mod client;
mod dialect;
pub mod files;
pub mod git;

pub use client::{Error, Forge};
pub use dialect::{Description, Kind, PullRequest};
