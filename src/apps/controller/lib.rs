//! The controller of apps: the shell of [`bko_apps_core::reconcile::plan`]. It decides nothing.
//!
//! In: the cluster's objects. Out: writes. IO: the API server, registries, Git servers, DNS, the edge, its own files.
//!
//! | | |
//! |---|---|
//! | `args`, `server`, `parting` | flags, a term as leader, and what the last controller does as it ends |
//! | `caches`, `projects`, `readings`, `context` | what is watched and remembered, and what queues an App |
//! | `hosts`, `edge` | whose a host is; the edge's namespace, and DNS and its traffic in the background |
//! | `pass` | observe, plan, write; and the same for a waking alone |
//! | `reports` | the log of a running build, whose report queues its App |
//! | `environment`, `files` | all that is not the API server, and the real one |
//! | `images`, `git`, `traefik` | the answers of registries, Git servers and the edge's pods |
//! | `guarded` | keeps the reads of Git servers and registries away from private addresses |
//! | `registries` | the same guard for backups and `app update`, which read registries too |
//! | `forge`, `notices` | the answers of a connected forge; the statuses that its commits get, in the background |
//! | `previews`, `pull_requests` | the loop that keeps a project for each pull request; what it asks of a forge |
//! | `disks` | the loop that reports the nodes' disks, and stops an app that fills one |
//! | `layers`, `root` | files in an image; whether a project may have root |
//! | `evicted_pods` | deletes the pods that Deployments leave behind |
//! | `metrics` | counters |

mod args;
mod caches;
mod context;
mod disks;
mod edge;
mod environment;
mod evicted_pods;
mod files;
mod forge;
mod git;
mod guarded;
mod hosts;
mod images;
mod layers;
mod metrics;
mod mirrors;
mod notices;
mod notifications;
mod parting;
mod pass;
mod previews;
mod projects;
mod public_ports;
mod pull_requests;
mod readings;
mod registries;
mod reports;
mod root;
mod server;
mod traefik;

pub use args::{ROLE, ServerArgs};
pub use environment::{DnsAnswer, Environment, Lookup};
pub use metrics::Metrics;
pub use registries::Registries;
pub use server::run;
