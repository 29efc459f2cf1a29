//! `pkg promote`, `rollback` and `export` against real Git, a real Gitea and real registries.

mod checks;
mod first_steps;
mod folder;
mod forges;
mod git;
mod gitea;
mod init;
mod stores;
mod tree;
mod values;
