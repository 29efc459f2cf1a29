//! The settings of an app and of its process types, and config vars from the text of a `.env` file.

use axum::http::Method;
use bko_api::{Call, Endpoint, Right};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ops::app_settings::{self, EnvChange, SettingsChange};
use super::ops::dotenv;
use super::ops::process::{self, AppSettings, ProcessChange};
use crate::api::console::open;
use crate::api::routes::{change, read};
use crate::deploy::api::changes::submit;
use crate::deploy::ops::order::{Order, Submitted};
use crate::deploy::wire::changes::check_text;
use crate::ops::{Event, Outcome, usage};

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

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const SETTINGS: &str = "/api/projects/{project}/settings";
    const ENV: &str = "/api/projects/{project}/env";
    const PROCESS: &str = "/api/projects/{project}/processes/{process}";
    const IMPORT: &str = "/api/projects/{project}/secrets/import";
    let write = |method, path, id, label, summary| change(method, path, id, label, summary).versioned();
    let imports = "Sets the config vars of a `.env` file, in one release.";
    let changes = "Changes `build`, `rollout`, `allow` or `edge`.";
    let sets = "Sets and unsets variables of `env` or of `build.env`.";
    vec![
        read(SETTINGS, "getAppSettings", "Returns the settings of an app and of each process type.")
            .gives(answers!(settings)),
        write(Method::PATCH, SETTINGS, "changeAppSettings", "Change an app's settings", changes)
            .takes(answers!(change_settings, body)),
        write(Method::PATCH, ENV, "changeEnv", "Change plain variables", sets).takes(answers!(change_env, body)),
        write(Method::PATCH, PROCESS, "changeProcess", "Change a process type", "Changes a process type, or adds it.")
            .takes(answers!(change_process, body)),
        write(
            Method::DELETE,
            PROCESS,
            "resetProcess",
            "Reset a process type",
            "Resets the settings of a process type.",
        )
        .gives(answers!(reset_process)),
        write(Method::POST, IMPORT, "importConfigVars", "Import config vars", imports).takes(answers!(import, body)),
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
