//! A person's account: what the provider has said of it, and where it is signed in.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::people::Person;

/// A person, with what a list of people leaves out.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct Account {
    /// The person.
    #[serde(flatten)]
    pub person: Person,
    /// The groups that the provider sent at the latest sign-in with it. A team must spell one exactly so.
    #[serde(default)]
    pub groups: Vec<String>,
}

/// What has signed in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum SignInKind {
    /// A browser.
    Browser,
    /// A command line, by `login`.
    CommandLine,
}

/// A session that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OpenSession {
    /// Its uuid, which is no secret.
    pub id: String,
    /// What has signed in.
    pub kind: SignInKind,
    /// The browser and its system, or the command line's machine, as the client has claimed them. It may be empty.
    #[serde(default)]
    pub device: String,
    /// The address that it has signed in from. It may be empty.
    #[serde(default)]
    pub source: String,
    /// Whether it is the one that asks.
    pub is_current: bool,
    /// The hosts of the apps that this browser has signed in to. They end with it.
    pub hosts: Vec<String>,
    /// When it began.
    #[schemars(with = "String")]
    pub created_at: Timestamp,
    /// When it ends by itself.
    #[schemars(with = "String")]
    pub expires_at: Timestamp,
}

/// What has become of a person's other sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndedSessions {
    /// How many were ended.
    pub ended_sessions: usize,
}

/// A link that signs one browser in with the admin token.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AdminLink {
    /// What to add to any address of the console. It is a secret.
    pub path: String,
    /// How long it can be used.
    pub expires_in_seconds: i64,
}

/// A link on which the first owner signs up.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OwnerLink {
    /// What to add to any address of the console. It is a secret.
    pub path: String,
    /// How long it can be used.
    pub expires_in_seconds: i64,
}

/// A success, of which there is nothing more to say.
#[derive(Deserialize, Serialize, JsonSchema)]
pub struct Done {}
