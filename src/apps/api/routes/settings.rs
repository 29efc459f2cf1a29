//! The settings of process types, and config vars from the text of a `.env` file.

use axum::http::Method;
use bko_api::{Call, Endpoint};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::changes::submit;
use super::{change, read};
use crate::api::console::open;
use crate::api::wire::check_text;
use crate::ops::process::{self, AppSettings, ProcessChange};
use crate::ops::{Order, Outcome, Submitted, dotenv, usage};

/// Config vars to set. It has no `Debug`, since it holds their values.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ConfigImport {
    /// The text of a `.env` file.
    dotenv: String,
    /// A note for the release.
    note: Option<String>,
}

/// Config vars that are written.
#[derive(Serialize, JsonSchema)]
struct ImportedConfig {
    /// Their release.
    #[serde(flatten)]
    submitted: Submitted,
    /// Their names.
    names: Vec<String>,
    /// Lines that were left out, or that may not mean what they were read as.
    warnings: Vec<String>,
}

pub(super) fn endpoints() -> Vec<Endpoint> {
    const PROCESS: &str = "/api/projects/{project}/processes/{process}";
    const IMPORT: &str = "/api/projects/{project}/secrets/import";
    let write = |method, path, id, label, summary| change(method, path, id, label, summary).versioned();
    let imports = "Sets the config vars of a `.env` file, in one release.";
    vec![
        read("/api/projects/{project}/settings", "getAppSettings", "Gives the settings of each process type.")
            .gives(answers!(settings)),
        write(Method::PATCH, PROCESS, "changeProcess", "Change a process type", "Changes a process type, or adds it.")
            .takes(answers!(change_process, body)),
        write(Method::DELETE, PROCESS, "resetProcess", "Reset a process type", "Drops the settings of a process type.")
            .gives(answers!(reset_process)),
        write(Method::POST, IMPORT, "importConfigVars", "Import config vars", imports).takes(answers!(import, body)),
    ]
}

async fn settings(call: Call) -> Outcome<AppSettings> {
    process::settings(&open(&call, drop).await?).await
}

async fn change_process(call: Call, body: ProcessChange) -> Outcome<Submitted> {
    check_text("note", body.note.as_ref())?;
    process::change(&open(&call, drop).await?, call.parameter("process"), body).await
}

async fn reset_process(call: Call) -> Outcome<Submitted> {
    process::reset(&open(&call, drop).await?, call.parameter("process")).await
}

async fn import(call: Call, body: ConfigImport) -> Outcome<ImportedConfig> {
    let (variables, warnings) = dotenv::parse(".env", &body.dotenv).map_err(usage)?;
    if variables.is_empty() {
        let hint = "write NAME=VALUE on each line; PORT and the platform's other variables are left out";
        return Err(usage("the text sets no variable").hint(hint));
    }
    let names = variables.keys().cloned().collect();
    let changes = variables.into_iter().map(|(name, value)| (name, Some(value))).collect();
    let submitted = submit(&call, Order::Config { changes, if_match: call.version() }, body.note).await?.value;
    Ok(ImportedConfig { submitted, names, warnings: warnings.iter().map(ToString::to_string).collect() })
}
