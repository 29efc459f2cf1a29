//! The contract between the controller and the agent, which is our own program in the pods of a rehearsal.
//!
//! Each container of the agent runs `bko-install app-agent rehearse STEP`. In: an order, which is the step's arguments
//! as JSON. Out: an exit code, an error as the termination message, and the findings in the log of [`SERVE`]. This
//! module has only the names and types, and does no IO.
//!
//! | Step | Order | Where it runs |
//! |---|---|---|
//! | [`SERVE`] | [`Serve`] | in the image of PostgreSQL, as the scratch server that holds the copy of a database |
//! | [`HOLD`] | [`Hold`] | as a sidecar of the release command, which starts before [`PROVE`] |
//! | [`PROVE`] | [`Prove`] | as the last init container of each pod with the app's code |
//! | [`NAMES`] | [`Names`] | for an update, as the name server by which its processes find each other |
//! | [`COUNT`] | [`Count`] | for an update, on the copy of a volume before and after the new images have started |
//!
//! A pod can start during the step before its own. [`PROVE`] then waits at a [`Gate`], which the scratch servers open.

use std::net::{IpAddr, SocketAddr};

use bko_apps_core::api::DatabaseFindings;
use serde::{Deserialize, Serialize};

/// The variable that holds a step's order as JSON.
pub const ORDER: &str = "BKO_REHEARSE";
/// The variable of [`SERVE`] that holds the password of the roles `app` and `bko_dump`.
pub const PASSWORD: &str = "PASSWORD";
/// The only folder that [`SERVE`] writes to, and the one that [`COUNT`] reads.
pub const FOLDER: &str = "/scratch";

/// The step that runs a scratch server until it is stopped.
pub const SERVE: &str = "serve";
/// The step that stays connected to the scratch servers, and notifies them when the release command has exited.
pub const HOLD: &str = "hold";
/// The step that verifies that its pod can reach only the scratch servers.
pub const PROVE: &str = "prove";
/// The step that answers DNS queries with the addresses that [`PROVE`] has announced.
pub const NAMES: &str = "names";
/// The step that counts the files in [`FOLDER`], and leaves a [`Census`] as its termination message.
pub const COUNT: &str = "count";

/// The port of a scratch server to which [`HOLD`] and [`PROVE`] connect. It opens once a dump can be restored.
pub const CONTROL_PORT: u16 = 5433;
/// A port on which a scratch server accepts every connection. Only the egress policy blocks it, so a pod that can
/// connect is not isolated.
pub const WITNESS_PORT: u16 = 5434;

/// The start of the message for people with which [`PROVE`] reports a reachable address that must be closed.
pub const NOT_ISOLATED: &str = "its pod is not isolated";

/// The arguments of a scratch server. Its database `app` belongs to the role `app`, and `bko_dump` may restore into it.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Serve {
    /// The settings of the real server, by name.
    pub settings: Vec<(String, String)>,
    /// The extensions that a superuser makes before the dump is loaded.
    pub extensions: Vec<String>,
    /// The address to listen on. The default is all addresses.
    pub address: Option<IpAddr>,
    /// PostgreSQL's port.
    pub port: u16,
    /// The port to which the sidecar and the isolation check connect.
    pub control_port: u16,
    /// The port that accepts every connection, and that the egress policy must block.
    pub witness_port: u16,
}

impl Default for Serve {
    fn default() -> Self {
        Self {
            settings: Vec::new(),
            extensions: Vec::new(),
            address: None,
            port: crate::postgres::PORT,
            control_port: CONTROL_PORT,
            witness_port: WITNESS_PORT,
        }
    }
}

/// The arguments of the release command's sidecar.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Hold {
    /// The control port of each scratch server.
    pub servers: Vec<SocketAddr>,
    /// Whether the restores may still be running. Each server then waits until its restore has announced its end.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_restore: bool,
}

/// A point in the work of a scratch server. They are reached in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// The dump is restored, and its rows are recorded for the comparison.
    Surveyed,
    /// The release command has exited, and the findings are printed.
    Compared,
}

/// What a pod that was started early waits for before the app's code runs.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct Gate {
    /// The control port of each database's scratch server.
    pub servers: Vec<SocketAddr>,
    /// The stage that all of them must have reached.
    pub until: Stage,
}

/// The arguments of the isolation check. They contain no host names, since the pod has no DNS.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Prove {
    /// Addresses that must accept a connection. Without them, a broken network would pass for isolation.
    pub open: Vec<SocketAddr>,
    /// Addresses that must be unreachable, each with a description such as `the real database db`.
    pub closed: Vec<(String, SocketAddr)>,
    /// Control ports of the servers that must be watching locks before the step succeeds. Only the pod of the new
    /// release command has any.
    pub begin: Vec<SocketAddr>,
    /// How long the check is retried, since network policies take effect some time after a pod starts.
    pub patience_seconds: u32,
    /// What to wait for after the check, and before `begin`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gate: Option<Gate>,
    /// The control port of [`NAMES`], and the host names that are to lead to this pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub announce: Option<(SocketAddr, Vec<String>)>,
}

impl Default for Prove {
    fn default() -> Self {
        Self {
            open: Vec::new(),
            closed: Vec::new(),
            begin: Vec::new(),
            patience_seconds: 30,
            gate: None,
            announce: None,
        }
    }
}

/// The arguments of the name server.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Names {
    /// The project's namespace, which may follow a host name as in `db.app-shop.svc`.
    pub namespace: String,
}

/// The arguments of a count of files.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Count {
    /// The files to list in [`Census::sample`]. Without any, the largest are listed.
    pub sample: Vec<u32>,
}

/// The files of a volume, without empty ones, caches, logs and temporary files.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Census {
    /// The number of files.
    pub files: u64,
    /// Their total size.
    pub bytes: u64,
    /// Some of the files, each as a hash of its path and its size.
    pub sample: Vec<(u32, u64)>,
}

/// Finds the line of JSON that a scratch server prints to its log after the release command has exited.
pub fn findings(log: &str) -> Option<DatabaseFindings> {
    log.lines().filter(|line| line.starts_with('{')).find_map(|line| serde_json::from_str(line).ok())
}
