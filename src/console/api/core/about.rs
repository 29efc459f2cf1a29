//! What a console reports about itself.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// That the console answers. It says nothing about the database.
#[derive(Serialize, JsonSchema)]
pub struct Health {
    /// Always `ok`.
    pub status: &'static str,
}

/// How one can sign in.
#[derive(Deserialize, Serialize, JsonSchema)]
pub struct Config {
    /// The console's public address, which may be empty.
    pub url: String,
    /// Whether people can sign in with a local password.
    pub passwords: bool,
    /// Whether they can with an OpenID provider.
    pub oidc: bool,
    /// Tells this console from that of another cluster: the uid of the admin token's Secret.
    pub instance: String,
}

/// The installation.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Cluster {
    /// The console's version.
    pub version: &'static str,
    /// The families that are installed.
    pub families: Vec<String>,
    /// The state of the control-plane database.
    pub database: DatabaseState,
    /// Why it is not ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database_error: Option<String>,
}

/// Whether the control-plane database can be used.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DatabaseState {
    /// It has just answered.
    Ready,
    /// It is away, or not migrated.
    Unavailable,
    /// None is configured.
    Absent,
}
