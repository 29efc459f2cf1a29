//! The settings of an app and of its process types, and config vars from the text of a `.env` file.

use bko_api::need::{DEPLOYER, DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation, Right};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ops::app_settings::{self, EnvChange, SettingsChange};
use super::ops::dotenv;
use super::ops::process::{self, AppSettings, ProcessChange};
use crate::api::console::open;
use crate::deploy::api::bodies::check_text;
use crate::deploy::api::changes::submit;
use crate::deploy::ops::order::{Order, Submitted};
use crate::ops::{Event, Outcome, usage};

/// Config vars to set. It has no `Debug`, since it holds their values.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ConfigImport {
    /// The text of a `.env` file.
    dotenv: String,
    /// A note for the release.
    note: Option<String>,
}

/// Config vars that are written.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ImportedConfig {
    /// Their release.
    #[serde(flatten)]
    submitted: Submitted,
    /// Their names.
    names: Vec<String>,
    /// Lines that were left out, or that may not mean what they were read as.
    warnings: Vec<String>,
}

pub(crate) const GET_APP_SETTINGS: Operation<(), (), AppSettings> =
    Operation::get("/api/projects/{project}/settings", "getAppSettings", VIEWER)
        .summary("Returns the settings of an app and of each process type.");
pub(crate) const CHANGE_APP_SETTINGS: Operation<(), SettingsChange, Submitted> =
    Operation::patch("/api/projects/{project}/settings", "changeAppSettings", DEVELOPER)
        .summary("Changes `build`, `rollout`, `allow` or `edge`.")
        .audited_as("Change an app's settings")
        .versioned();
pub(crate) const CHANGE_ENV: Operation<(), EnvChange, Submitted> =
    Operation::patch("/api/projects/{project}/env", "changeEnv", DEVELOPER)
        .summary("Sets and unsets variables of `env` or of `build.env`.")
        .audited_as("Change plain variables")
        .versioned();
pub(crate) const CHANGE_PROCESS: Operation<(), ProcessChange, Submitted> =
    Operation::patch("/api/projects/{project}/processes/{process}", "changeProcess", DEVELOPER)
        .summary("Changes a process type, or adds it.")
        .audited_as("Change a process type")
        .versioned();
pub(crate) const RESET_PROCESS: Operation<(), (), Submitted> =
    Operation::delete("/api/projects/{project}/processes/{process}", "resetProcess", DEVELOPER)
        .summary("Resets the settings of a process type.")
        .audited_as("Reset a process type")
        .versioned();
pub(crate) const IMPORT_CONFIG_VARS: Operation<(), ConfigImport, ImportedConfig> =
    Operation::post("/api/projects/{project}/secrets/import", "importConfigVars", DEPLOYER)
        .summary("Sets the config vars of a `.env` file, in one release.")
        .audited_as("Import config vars")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_APP_SETTINGS.serve(settings),
        CHANGE_APP_SETTINGS.serve(change_settings),
        CHANGE_ENV.serve(change_env),
        CHANGE_PROCESS.serve(change_process),
        RESET_PROCESS.serve(reset_process),
        IMPORT_CONFIG_VARS.serve(import),
    ]
}

async fn settings(call: Call) -> Outcome<AppSettings> {
    let settings = process::settings(&open(&call, drop).await?).await?;
    let may_change = call.caller.may(Right::Change, Some(call.parameter("project")));
    Ok(if may_change { settings } else { settings.without_values() })
}

async fn change_settings(call: Call, body: SettingsChange) -> Outcome<Submitted> {
    check_text("note", body.note.as_ref())?;
    app_settings::change(&open(&call, drop).await?, body).await
}

async fn change_env(call: Call, body: EnvChange) -> Outcome<Submitted> {
    check_text("note", body.note.as_ref())?;
    app_settings::change_env(&open(&call, drop).await?, body).await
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
        let hint = "write NAME=VALUE on each line; PORT and the platform's other variables are skipped";
        return Err(usage("the text does not set any variables").hint(hint));
    }
    let names = variables.keys().cloned().collect();
    let changes = variables.into_iter().map(|(name, value)| (name, Some(value))).collect();
    let answer = submit(&call, Order::Config { changes, if_match: call.version() }, body.note).await?;
    let hidden = answer.events.into_iter().filter_map(|event| match event {
        Event::Warning(text) => Some(text),
        _ => None,
    });
    let warnings = warnings.iter().map(ToString::to_string).chain(hidden).collect();
    Ok(ImportedConfig { submitted: answer.value, names, warnings })
}
