//! What every server shares.
//!
//! In: flags, a client, handlers and signals. Out: passes of controllers, and served connections.
//! IO: the API server, sockets, signals and files.
//!
//! | | |
//! |---|---|
//! | [`server`], [`flags`], [`admin`], [`shutdown`] | the shell: its flags, probes and end |
//! | [`election`], [`lease`], [`cluster_time`] | who leads, and one clock for all replicas |
//! | [`controller`], [`watches`], [`queue`] | the loop of a controller, its caches, and the order of its passes |
//! | [`backoff`], [`read_timeout`] | pauses between attempts, and when one has failed by silence |
//! | [`requests`], [`writer`], [`events`], [`reason`] | what a pass reads and writes, and why that failed |
//! | [`mod@http`], [`accept`], [`crowd`], [`listen`], [`source`], [`tls`], [`internal`] | serving connections |
//! | [`http_client`], [`s3`] | making them |
//! | [`port_forward`], [`pod_log`] | a pod's ports and its log, through the API server |
//! | [`mod@file`] | files that a person names |
//! | [`os`], [`descriptors`], [`telemetry`], [`duration`] | the process, its logs and its flags' durations |

pub mod accept;
pub mod admin;
pub mod backoff;
pub mod cluster_time;
pub mod controller;
pub mod crowd;
pub mod descriptors;
pub mod duration;
pub mod election;
pub mod events;
pub mod file;
pub mod flags;
pub mod http;
pub mod http_client;
pub mod internal;
pub mod lease;
pub mod listen;
mod liveness;
pub mod os;
pub mod pod_log;
pub mod port_forward;
pub mod queue;
pub mod read_timeout;
pub mod reason;
pub mod requests;
pub mod s3;
pub mod server;
pub mod shutdown;
pub mod source;
pub mod telemetry;
pub mod tls;
pub mod watches;
pub mod writer;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Locks a mutex, also after a panic of its holder: a pass that panics must not stop all others.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
