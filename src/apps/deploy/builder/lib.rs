//! The program of a build's Job. It runs no code of the project: that happens in the farm.
//!
//! In: a [`bko_apps_core::job::Order`] and mounted credentials. Out: a pushed image, a log, and a
//! [`bko_apps_core::job::Report`]. IO: files, the source store, the registry, and `bko-install build` as a child.
//!
//! | | |
//! |---|---|
//! | `args`, `run` | the command lines; fetch → choose → build → report |
//! | `download`, `unpack`, `git`, `lfs`, `tree` | the source, and paths that stay inside it |
//! | `packs`, `pushed` | a source that came by `git push`; its files |
//! | `declared` | how open its `shpyrd.yaml` lets the app be |
//! | `choose`, `buildpacks` | the strategy; Dockerfiles that run buildpacks |
//! | `static_site` | the Dockerfile that builds a static site, and the nginx that serves it |
//! | `recipe`, `index`, `registry` | the image of one architecture; that of several; the Job's own requests for them |
//! | `images`, `inputs` | the images of processes, side by side; whether an earlier build has made one of them |
//! | `push`, `user` | the build that pushes; a user for an image that names none |
//! | `standby` | the wait for an order, in a pod that was started ahead of its build |
//! | `farm`, `progress`, `verdict` | one build as a child; its output; why it failed |
//! | `log`, `report` | what people read; what the controller reads |
//! | `awaited` | a program of its own: the wait of a run for its add-ons |
//! | `fill` | a program of its own: the files of an image for an empty volume |

mod args;
mod awaited;
mod buildpacks;
mod choose;
mod declared;
mod download;
mod farm;
mod fill;
mod git;
mod images;
mod index;
mod inputs;
mod lfs;
mod log;
mod packs;
mod progress;
mod push;
mod pushed;
mod recipe;
mod registry;
mod report;
mod run;
mod source_file;
mod standby;
mod static_site;
mod tree;
mod unpack;
mod user;
mod verdict;

pub use args::{BuildArgs, InstallArgs};
pub use awaited::AwaitArgs;
pub use fill::FillArgs;
pub use packs::Packs;
