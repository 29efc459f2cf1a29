//! The load of apps, as Prometheus keeps it: what it scrapes, and the queries that we run.
//!
//! One server of ours stands before Prometheus. A project's token opens that project's figures, and nothing else.
//!
//! | | |
//! |---|---|
//! | [`wire`] | what is asked and answered |
//! | `series`, `traffic`, `usage`, `capacity`, `disks`, `targets` | samples and objects → figures and targets. Pure |
//! | `samples` | the memory of all pods, and the use of all claims |
//! | `prometheus` | its HTTP API |
//! | `queries` | all PromQL |
//! | `routes`, `args` | the server |

mod args;
mod capacity;
mod disks;
mod kills;
mod prometheus;
mod queries;
mod routes;
pub mod samples;
mod series;
mod targets;
mod traffic;
mod usage;
pub mod wire;

pub use args::ServerArgs;
pub use disks::reported_disks;
