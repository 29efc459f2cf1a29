//! The program of a build's Job. It runs no code of the project: that happens in the farm.
//!
//! In: a [`bko_apps_core::job::Order`] and mounted credentials. Out: a pushed image, a log, and a
//! [`bko_apps_core::job::Report`]. IO: files, the source store, and `bko-install build` as a child.
//!
//! | | |
//! |---|---|
//! | `args`, `run` | the command lines; fetch → choose → build → report |
//! | `download`, `unpack`, `git`, `tree` | the source, and paths that stay inside it |
//! | `choose`, `procfile`, `buildpacks` | the strategy; the process types; Dockerfiles that run buildpacks |
//! | `farm`, `progress`, `verdict` | one build as a child; its output; why it failed |
//! | `log`, `report` | what people read; what the controller reads |

mod args;
mod buildpacks;
mod choose;
mod download;
mod farm;
mod git;
mod log;
mod procfile;
mod progress;
mod report;
mod run;
mod tree;
mod unpack;
mod verdict;

pub use args::{BuildArgs, InstallArgs};
