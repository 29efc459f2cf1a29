//! The first and the last message of each socket. Pure.

use bko_api::socket::WindowSize;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ops::one_off::Input;

/// A command, and what it is joined to.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct CommandStart {
    /// Its words. One that has a space in it is a line for a shell. For an add-on, the arguments of its client.
    pub command: Vec<String>,
    /// What it gets as input.
    pub input: Input,
    /// The size of the terminal, if it gets one.
    pub size: Option<WindowSize>,
    /// Only of a shell: an instance such as `web.2`, or a process type.
    pub instance: Option<String>,
    /// Only of a one-off command: the process type whose image, variables, user and files it gets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
}

/// How a command has ended.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CommandEnd {
    /// Its exit code. It is 126 or 127 for a program that cannot be run or found.
    pub exit_code: i32,
    /// Why it could not start.
    pub error: Option<String>,
    /// Where it ran.
    pub pod: String,
    /// Of a shell: the name of that instance.
    pub instance: Option<String>,
    /// Of a one-off command: the release that it ran in.
    pub release: Option<u32>,
}

/// The formats of `pg_dump`. A MariaDB is always exported and imported as SQL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema, clap::ValueEnum)]
#[serde(rename_all = "camelCase")]
pub(crate) enum DumpFormat {
    /// A compressed archive, for pg_restore
    #[default]
    Custom,
    /// SQL, for psql
    Plain,
}

/// An export of a database.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ExportStart {
    /// What the output is.
    pub format: DumpFormat,
}

/// An import into a database.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ImportStart {
    /// What the input is. SQL runs as it is, in a transaction that the end of the input commits.
    pub format: DumpFormat,
    /// Whether all that the database holds is dropped first. Otherwise it must have no table.
    #[serde(default)]
    pub replace: bool,
}

/// An import that is committed.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct ImportEnd {
    /// What the database was sent.
    pub bytes: u64,
    /// What may make it answer differently from the dump's source.
    pub warnings: Vec<String>,
}

/// A message that has nothing to say.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct NoDetails {}

/// How an add-on is signed in to.
#[derive(Deserialize, Serialize, JsonSchema)]
pub(crate) struct AddonLogin {
    /// Its address inside the cluster, with its password.
    pub url: String,
}
