//! Asks the controller to change a database's major version. Shell.

use bko_apps_core::api::{PostgresSpec, PostgresStatus};
use bko_apps_core::bindings::AddonKind::Postgres;
use bko_apps_core::config::Config;
use bko_apps_data_core::postgres::upgrade::{Action, FORMAT, REQUEST, Request, progress};
use bko_apps_data_core::postgres::{self, Provider};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Resource;
use crate::data::ops::objects::{existing, patch};
use crate::ops::context::{Context, Outcome, refused, usage, uuid};

/// A change of a database's major version. It needs one of `version`, `deleteKept` and `cancel`.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct DatabaseUpgrade {
    /// The major version to run, such as `18`.
    pub(crate) version: Option<String>,
    /// Whether the database returns to the kept data of that version, which lacks all later writes.
    pub(crate) revert: bool,
    /// Whether the kept data is deleted. That needs the right to manage the project.
    pub(crate) delete_kept: bool,
    /// Whether an upgrade that is under way is cancelled.
    pub(crate) cancel: bool,
}

/// An upgrade that has been asked for.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct UpgradeRequest {
    /// Once the database's condition `UpgradeRequest` has this message, its condition `Upgrade` shows the progress.
    /// It is null if the database already runs that version, so that nothing was requested.
    pub(crate) request: Option<String>,
}

impl DatabaseUpgrade {
    fn action(&self) -> Outcome<Action> {
        let major =
            |text: &str| text.parse::<u32>().map_err(|_| usage("version: expected a major version, such as 18"));
        match (self.version.as_deref(), self.revert, self.delete_kept, self.cancel) {
            (Some(version), false, false, false) => major(version).map(Action::Upgrade),
            (Some(version), true, false, false) => major(version).map(Action::Revert),
            (None, false, true, false) => Ok(Action::DeleteKept),
            (None, false, false, true) => Ok(Action::Cancel),
            _ => Err(usage("expected exactly one of version, deleteKept and cancel; revert also requires version")),
        }
    }
}

/// Writes the request. If the same one is under way, that one is returned.
pub(crate) async fn request(ctx: &Context, name: &str, wanted: &DatabaseUpgrade) -> Outcome<UpgradeRequest> {
    let action = wanted.action()?;
    let object = existing(ctx, Postgres.into(), name).await?;
    let database = Resource::new(Postgres, &object, &[]);
    let status: PostgresStatus = database.status_as();
    check_provider(name, &status)?;
    let is_open = |request: &Request| progress(&status.addon, &request.id).is_none_or(|(stage, _)| !stage.has_ended());
    match Request::of(&object.metadata).filter(is_open) {
        Some(open) if open.action == action => return Ok(UpgradeRequest { request: Some(open.id) }),
        Some(_) if action != Action::Cancel => {
            let hint = format!("wait for the upgrade to finish, or run `bko-install app pg upgrade {name} --cancel`");
            return Err(refused(format!("another upgrade of Postgres {name} is in progress")).hint(hint));
        }
        None if database.phase == "Ready" && already_runs(action, &status) => {
            return Ok(UpgradeRequest { request: None });
        }
        _ => {}
    }
    // Without the installation's settings, which not everybody may read, the controller checks the version.
    let config = ctx.config().await.ok();
    if let (Action::Upgrade(version), Some(config)) = (action, config) {
        check_image(&version.to_string(), &config)?;
        let spec = PostgresSpec { version: Some(version.to_string()), ..database.spec_as() };
        postgres::check(&spec, &config).map_err(|state| usage(format!("Postgres {name}: {}", state.message)))?;
    }
    let request = Request { format: FORMAT, id: uuid()?, uid: object.metadata.uid.clone(), action };
    let annotation = bko_base::json::to_value(&request).to_string();
    let change = json!({"metadata": {"annotations": {REQUEST: annotation}}, "spec": {"version": null}});
    patch(ctx, Postgres.into(), name, change).await?;
    Ok(UpgradeRequest { request: Some(request.id) })
}

fn already_runs(action: Action, status: &PostgresStatus) -> bool {
    matches!(action, Action::Upgrade(version) if status.version == Some(version.to_string()))
}

fn check_image(version: &str, config: &Config) -> Outcome {
    let images = config.addons.postgres.iter().filter(|(_, image)| !image.is_empty());
    let offered = Vec::from_iter(images.map(|(major, _)| major.as_str()));
    if offered.contains(&version) {
        return Ok(());
    }
    let image = Config::default().addons.postgres.get(version).cloned().unwrap_or_else(|| "IMAGE".into());
    let command = format!("bko-install cluster init --set apps.addons.images.postgres.{version}={image}");
    let why = format!("this installation has no image for PostgreSQL {version}, only for {}", offered.join(", "));
    Err(usage(why).hint(format!("ask an administrator to add one with `{command}`")))
}

fn check_provider(name: &str, status: &PostgresStatus) -> Outcome {
    let pg = "bko-install app pg";
    let (why, hint) = match Provider::named(status.provider.as_deref()) {
        Some(Provider::Builtin) => return Ok(()),
        Some(Provider::Cnpg) => (
            "is managed by CloudNativePG",
            format!(
                "stop the app, and run `{pg} backup {name}` and `{pg} restore {name} --as NEW --version N --switch`"
            ),
        ),
        Some(Provider::External) => ("is hosted externally", "upgrade it at its provider".to_owned()),
        None => ("has not started yet", format!("see `{pg} info {name}`")),
    };
    Err(refused(format!("Postgres {name} {why}, so this command cannot upgrade it")).hint(hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_names_exactly_one_action() {
        let action = |body| bko_base::json::from_value::<DatabaseUpgrade>(&body).unwrap().action().ok();
        assert_eq!(action(json!({"version": "18"})), Some(Action::Upgrade(18)));
        assert_eq!(action(json!({"version": "15", "revert": true})), Some(Action::Revert(15)));
        for wrong in [json!({}), json!({"version": "18.1"}), json!({"version": "18", "deleteKept": true})] {
            assert_eq!(action(wrong), None);
        }
    }

    #[test]
    fn only_an_upgrade_to_the_running_version_needs_no_request() {
        let status = PostgresStatus { version: Some("15".into()), ..PostgresStatus::default() };
        let actions = [Action::Upgrade(15), Action::Upgrade(18), Action::DeleteKept];
        assert_eq!(actions.map(|action| already_runs(action, &status)), [true, false, false]);
    }

    #[test]
    fn a_missing_image_names_the_command_that_adds_it() {
        let mut config = Config::default();
        config.addons.postgres = [("15".into(), "postgres:15".into()), ("18".into(), String::new())].into();
        assert!(check_image("15", &config).is_ok());
        let problem = check_image("18", &config).unwrap_err().into_problem();
        assert_eq!(problem.error, "this installation has no image for PostgreSQL 18, only for 15");
        assert!(problem.hint.unwrap().contains("--set apps.addons.images.postgres.18=docker.io/library/postgres:18"));
    }
}
