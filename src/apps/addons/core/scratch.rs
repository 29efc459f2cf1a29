//! What the controller tells our containers in the pods of a rehearsal, and what they answer. Pure.
//!
//! Each runs `bko-install app-agent rehearse STEP`. One that fails leaves a sentence as its termination message.
//!
//! | Step | Order | Where it runs |
//! |---|---|---|
//! | [`SERVE`] | [`Serve`] | in the image of PostgreSQL, as the scratch server and its watcher |
//! | [`HOLD`] | [`Hold`] | beside the release command, as a sidecar that starts before the proof |
//! | [`PROVE`] | [`Prove`] | as the last init container of each pod with the app's code |

use std::net::{IpAddr, SocketAddr};

use bko_apps_core::api::DatabaseFindings;
use serde::{Deserialize, Serialize};

/// The variable that holds a step's order as JSON.
pub const ORDER: &str = "BKO_REHEARSE";
/// The variable of [`SERVE`] that holds the password of the roles `app` and `bko_dump`.
pub const PASSWORD: &str = "PASSWORD";
/// The only folder that [`SERVE`] writes to.
pub const FOLDER: &str = "/scratch";

/// The step that runs a scratch server until it is stopped.
pub const SERVE: &str = "serve";
/// The step whose end tells scratch servers that the release command has ended.
pub const HOLD: &str = "hold";
/// The step that proves its pod's isolation.
pub const PROVE: &str = "prove";

/// Where a scratch server takes the words of [`HOLD`] and [`PROVE`]. It opens once a dump can be loaded.
pub const CONTROL_PORT: u16 = 5433;
/// Where a scratch server accepts any connection, and only the rule for egress keeps a rehearsal's pods away.
pub const WITNESS_PORT: u16 = 5434;

/// How the message of [`PROVE`] begins if, and only if, its pod reaches what it must not.
pub const NOT_ISOLATED: &str = "its pod is not isolated";

/// The order of a scratch server. Its database `app` belongs to the role `app`, and `bko_dump` may fill it.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Serve {
    /// The settings of the real server, by name.
    pub settings: Vec<(String, String)>,
    /// The extensions that a superuser makes before the dump is loaded.
    pub extensions: Vec<String>,
    /// Where it listens. Without one, at all addresses.
    pub address: Option<IpAddr>,
    /// PostgreSQL's port.
    pub port: u16,
    /// See [`CONTROL_PORT`].
    pub control_port: u16,
    /// See [`WITNESS_PORT`].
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

/// The order of the sidecar.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Hold {
    /// The control port of each scratch server.
    pub servers: Vec<SocketAddr>,
}

/// The order of a proof. It has only addresses, since its pod has no resolver.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Prove {
    /// What must accept a connection. Without that, silence would prove nothing.
    pub open: Vec<SocketAddr>,
    /// What must not, each with the words for it, such as `the database db`.
    pub closed: Vec<(String, SocketAddr)>,
    /// Before the release command: the servers of [`Hold`]. The step ends once all of them watch.
    pub begin: Vec<SocketAddr>,
    /// How long it tries, since policies reach a new pod late.
    pub patience_seconds: u32,
}

impl Default for Prove {
    fn default() -> Self {
        Self { open: Vec::new(), closed: Vec::new(), begin: Vec::new(), patience_seconds: 30 }
    }
}

/// The findings in the log of a scratch server. It prints them as one line, when the sidecar has ended.
pub fn findings(log: &str) -> Option<DatabaseFindings> {
    log.lines().filter(|line| line.starts_with('{')).find_map(|line| serde_json::from_str(line).ok())
}
