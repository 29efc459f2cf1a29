//! The forwarder of log drains. IO: the API server, DNS, and the receivers that projects name.
//!
//! Each drain has streams, a buffer and positions of its own, so drains never wait for each other:
//!
//! ```text
//! pod ─ reader ─┐
//! pod ─ reader ─┼─ buffer ─ delivery ─ receiver
//! pod ─ reader ─┘              └─ ledger ─ status
//! ```
//!
//! | | |
//! |---|---|
//! | `args`, `server`, `drain` | flags, a term as leader, and the tasks of one drain |
//! | `reader`, `containers`, `cursor` | one pod's log: its requests, which container is next, and which lines are new |
//! | `absence` | a time in which no forwarder ran |
//! | `format`, `frames`, `buffer` | lines as a receiver wants them, and where they wait |
//! | `delivery`, `receiver`, `syslog`, `verdict` | what becomes of a batch, the connections, and what an answer means |
//! | `advice` | which of a drain's settings may have caused a failure |
//! | [`target`], `guard` | what a drain may name, and which addresses may be dialled |
//! | `ledger`, `position`, `metrics` | what a receiver has taken |
//! | `store` | the log store, which gets the lines of every app, and its searches |
//! | `story` | what only the store gets: crashes, releases, the logs of add-ons, and failed requests |

mod absence;
mod advice;
mod args;
mod buffer;
mod containers;
mod cursor;
mod delivery;
mod drain;
mod format;
mod frames;
mod guard;
mod ledger;
mod metrics;
mod position;
mod reader;
mod receiver;
mod server;
pub mod store;
mod story;
mod syslog;
pub mod target;
mod verdict;

pub use args::ForwarderArgs;
