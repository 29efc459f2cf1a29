//! How the user chooses another file or another service, and how a database runs. Pure.

use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How a database of a Compose file runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RunsAs {
    /// From its own image.
    Process,
    /// As an add-on of the platform.
    Addon,
}

/// A service for whose kind there is an add-on.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "StackDatabase")]
pub(crate) struct Database {
    /// Its name in the Compose file.
    pub(crate) service: String,
    /// The kind of that add-on.
    pub(crate) kind: String,
    /// How it runs.
    pub(crate) runs_as: RunsAs,
    /// Why it is no add-on.
    pub(crate) reason: Option<String>,
}

/// What the user has chosen for some services, by their names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Databases(pub(crate) BTreeMap<String, RunsAs>);

impl FromStr for Databases {
    type Err = String;

    /// Such as `db:process,cache:addon`. The last entry for a service counts.
    fn from_str(list: &str) -> Result<Self, String> {
        let entries = list.split(',').filter(|entry| !entry.is_empty()).map(|entry| match entry.split_once(':') {
            Some((service, "process")) => Ok((service.to_owned(), RunsAs::Process)),
            Some((service, "addon")) => Ok((service.to_owned(), RunsAs::Addon)),
            _ => Err("databases: expected SERVICE:process or SERVICE:addon, separated by commas".to_owned()),
        });
        entries.collect::<Result<_, _>>().map(Self)
    }
}

/// A line about the foreign files that are not read, if there are any.
pub(crate) fn of_files(unread: &[String]) -> String {
    let remedy = "delete shpyrd.yaml and pass --from";
    match unread {
        [] => String::new(),
        // An override file cannot be imported alone.
        [file] if !file.contains("override") => format!("Skipped {file}. To import it, {remedy} {file}.\n"),
        files => format!("Skipped {}. To choose another file, {remedy} FILE.\n", files.join(", ")),
    }
}

/// What to do about a name that no app can have.
pub(crate) fn of_name(name: &str) -> &'static str {
    if Path::new(name).extension().is_some_and(|end| ["json", "toml", "yaml", "yml"].iter().any(|known| end == *known))
    {
        "the argument is the app's name; to read a file, run `bko-install app init --from FILE`"
    } else {
        "name the app: `bko-install app init NAME`"
    }
}

/// How a service that is another app gets its own file.
pub(super) fn of_service(name: &str) -> String {
    format!("rename the first shpyrd.yaml, and run `bko-install app init --service {name}` with a new app name")
}
