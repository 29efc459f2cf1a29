//! What the simulations share. A family adds its cluster, its people and its invariants.
//!
//! | | |
//! |---|---|
//! | `model`, `kind`, `traces` | the API server, and its comparison with a real one |
//! | `history`, `entropy` | one seed: its time, its chance and its record |
//! | `cluster` | what a family's world tells the network, and how it reaches the model |
//! | `network`, `call`, `watch`, `node`, `trap` | a `kube::Client` with faults: drawn ones, and aimed ones |
//! | `seeds`, `suite` | many seeds; the tests that play them |
//! | `sql` | a model of the databases that migrations run on, and texts for them |
#![expect(clippy::disallowed_methods, reason = "tests read clocks and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, missing_docs, reason = "tests")]

mod call;
mod cluster;
pub mod entropy;
mod history;
mod kind;
mod model;
mod network;
mod node;
pub mod seeds;
pub mod sql;
mod suite;
pub mod traces;
mod trap;
mod watch;

pub use call::Call;
pub use cluster::{Cluster, Weather};
pub use history::*;
pub use kind::Kind;
pub use model::*;
pub use network::{LONGEST_DELAY_MS, connect, travel};
pub use node::{Condition, Node};
pub use suite::{Regression, Series, Story, Suite};
pub use trap::{Held, Hold, trap};
