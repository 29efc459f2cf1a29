//! A change that did not go live, after the App's settings have returned to those of the live release. Pure.
//!
//! The controller writes the settings, a `Baseline` and an [`Attempt`] in one update of the App. Both records are
//! annotations: a status is shown to viewers, who may not see the values of variables.

mod patch;
mod settings;

use bko_base::json;
use bko_base::names::{BACKUP_MANAGER, INSTALLER_MANAGER};
use kube_core::ResourceExt as _;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

pub use self::settings::ReleaseSettings;
use crate::api::annotation::{self, DEPLOYED_AT, PINNED_IMAGES, REBUILD_AT, REHEARSE, SUBJECT};
use crate::api::{App, Basis, MANAGER, ReadySubject, ReleaseSpec};
use crate::restore_point::Moves;
use crate::rollback::{ConfigChoice, Options};

/// The limit of each record, in bytes. All annotations of an object may have 256 KiB together.
const LARGEST: usize = 96 << 10;
/// The field managers of the controller, the console, the command line and a restore. After a restore, another tool is
/// known again once it has applied its settings.
const OWN_MANAGERS: [&str; 4] = [MANAGER, "bko-console", INSTALLER_MANAGER, BACKUP_MANAGER];
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

fn read<T: DeserializeOwned>(app: &App, key: &str) -> Option<T> {
    json::from_slice(app.annotations().get(key)?.as_bytes()).ok()
}

fn set(app: &mut App, key: &str, value: Option<String>) {
    match value {
        Some(value) => app.annotations_mut().insert(key.into(), value),
        None => app.annotations_mut().remove(key),
    };
}

/// Whether only the platform has written the App's release settings. Another tool would undo a change of them.
pub fn is_managed_here(app: &App) -> bool {
    let mut foreign = app.managed_fields().iter().filter(|entry| {
        let manager = entry.manager.as_deref().unwrap_or_default();
        !OWN_MANAGERS.contains(&manager)
    });
    let owns_settings =
        |fields: &Value| settings::FIELDS.iter().any(|name| !fields["f:spec"][format!("f:{name}")].is_null());
    !app.managed_fields().is_empty()
        && !app.annotations().contains_key(LAST_APPLIED)
        && !foreign.any(|entry| entry.fields_v1.as_ref().is_some_and(|fields| owns_settings(&fields.0)))
}

/// Whether a release that starts from `base` would include a change that `live` lacks. Config vars do not count.
pub fn is_pending(live: &ReleaseSpec, base: &ReleaseSpec) -> bool {
    base.number != live.number && (!runs_the_same(live, base) || live.basis.env != base.basis.env)
}

/// Whether two releases have the same images, processes and add-ons.
pub(crate) fn runs_the_same(one: &ReleaseSpec, other: &ReleaseSpec) -> bool {
    one.has_images_of(other) && one.processes == other.processes && one.bindings == other.bindings
}

/// Where the next release starts from, since the controller has rewritten the App's settings.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct Baseline {
    /// The latest release at that time. The record has no effect once there is a later one.
    pub(crate) after: u32,
    /// The release whose settings the App has got.
    pub(crate) to: u32,
    /// The hashes of the rewritten App. They replace those of that release, so the App asks for nothing new.
    pub(crate) basis: Basis,
}

impl Baseline {
    /// The last one of an App.
    pub(crate) fn of(app: &App) -> Option<Self> {
        read(app, annotation::BASELINE)
    }

    pub(crate) fn write(&self, app: &mut App) {
        set(app, annotation::BASELINE, Some(json!(self).to_string()));
    }
}

/// The request that repeats an attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Retry {
    /// A change of settings, with the image that runs.
    #[default]
    Settings,
    /// A deploy, which builds or resolves the image again.
    Deploy,
    /// The rollback that has made this release: see [`repeated_rollback`].
    Rollback(u32),
}

/// The release, the options and the moves that repeat the rollback which has made `failed`. The config vars were chosen
/// the first time, so today's stay.
pub fn repeated_rollback(failed: &ReleaseSpec) -> Option<(u32, Options, Moves)> {
    // Only the moves bring restored data into the App's settings, and so keep the next deploy on it.
    let (to, moves) = Moves::read(&failed.basis.rollback).ok()?;
    let images = Options::read(to).ok()?.1.images;
    Some((failed.rollback_to?, Options { images, config: Some(ConfigChoice::Keep), config_version: None }, moves))
}

/// The last change that has failed, was refused or was cancelled.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Attempt {
    /// The App's `shpyrd.io/request` when it ended.
    pub request: String,
    /// Who asked for it.
    pub actor: Option<String>,
    /// What the list of releases calls it.
    pub subject: Option<String>,
    /// Why it ended, in one word.
    pub reason: String,
    /// Why it ended, in a sentence.
    pub message: String,
    /// What to change or to type.
    pub hint: Option<String>,
    /// What that message is about.
    pub about: Option<ReadySubject>,
    /// The App's latest release when it ended.
    pub latest_release: Option<u32>,
    /// The App's latest build when it ended.
    pub latest_build: Option<u32>,
    /// How it is repeated.
    pub retry: Retry,
    /// Its `shpyrd.io/pinned-images`, if it was an update.
    pub(crate) pins: Option<String>,
    /// `true` or `false`, if its deploy has asked for a rehearsal or declined one.
    pub(crate) rehearse: Option<String>,
    /// A merge patch from the returned [`ReleaseSettings`] to its own. So a retry keeps other changes made since.
    pub(crate) changes: Value,
    /// A hash of what a retry would overwrite.
    pub(crate) replaces: String,
}

impl Attempt {
    /// The one that can be retried. A deploy or a build ends that, and so does a change of one of its own settings.
    pub fn of(app: &App) -> Option<Self> {
        let latest_build = app.status.as_ref().and_then(|status| status.latest_build);
        let is_open = |own: &Self| own.latest_build == latest_build && own.replaces == own.replaced_in(app);
        read(app, annotation::FAILED_CHANGE).filter(is_open)
    }

    fn replaced_in(&self, app: &App) -> String {
        let deploy = [DEPLOYED_AT, REBUILD_AT].map(|key| app.annotations().get(key));
        let values = patch::touched(&self.changes, &json!(ReleaseSettings::of(app)));
        hex::encode(&Sha256::digest(json!([deploy, values]).to_string())[..8])
    }

    /// Records on `returned` how `attempted` differs from it. None if that is too large.
    pub(crate) fn write(mut self, attempted: &App, returned: &mut App) -> Option<()> {
        let annotated = |key: &str| attempted.annotations().get(key).cloned();
        let flag = annotated(REHEARSE).unwrap_or_default();
        let flag = flag.split_once('@').filter(|(_, deploy)| annotated(DEPLOYED_AT).as_deref() == Some(*deploy));
        self.rehearse = flag.map(|(word, _)| word.to_owned());
        let [from, to] = [&*returned, attempted].map(|app| json!(ReleaseSettings::of(app)));
        self.changes = patch::between(&from, &to);
        self.replaces = self.replaced_in(returned);
        let text = Some(json!(self).to_string()).filter(|text| text.len() <= LARGEST)?;
        set(returned, annotation::FAILED_CHANGE, Some(text));
        Some(())
    }

    /// The settings that a retry would give this App.
    pub fn settings(&self, app: &App) -> Option<ReleaseSettings> {
        let mut settings = json!(ReleaseSettings::of(app));
        patch::apply(&mut settings, &self.changes);
        json::from_value(&settings).ok()
    }

    /// Makes the change again, with its [`Self::settings`], in an App that has the stamp of the new request.
    pub fn repeat(&self, settings: &ReleaseSettings, app: &mut App) {
        settings.write(app, |_| false);
        set(app, annotation::FAILED_CHANGE, None);
        set(app, SUBJECT, self.subject.clone());
        set(app, PINNED_IMAGES, self.pins.clone());
        let deploy = app.annotations().get(DEPLOYED_AT).cloned().unwrap_or_default();
        if self.retry == Retry::Deploy {
            set(app, REHEARSE, self.rehearse.as_ref().map(|word| format!("{word}@{deploy}")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_app_is_managed_here_unless_another_tool_has_written_its_release_settings() {
        let with = |manager: &str, field: &str| {
            let entry = |manager: &str| json!({"manager": manager, "fieldsV1": {"f:spec": {field: {}}}});
            let app = json!({"metadata": {"managedFields": [entry("bko-console"), entry(manager)]}, "spec": {}});
            is_managed_here(&json::from_value(&app).unwrap())
        };
        assert!(
            with("bko-install", "f:image") && with("bko-backup", "f:image") && with("kubectl-edit", "f:maintenance")
        );
        assert!(!with("kubectl-edit", "f:image") && !with("kustomize-controller", "f:processes"));
        assert!(!is_managed_here(&App::default()));
    }

    #[test]
    fn the_retry_of_a_rollback_with_data_moves_the_app_to_the_same_copies() {
        let mut failed = ReleaseSpec { rollback_to: Some(3), ..ReleaseSpec::default() };
        failed.basis.rollback = "previous+images+restore-config=7,db=db2,volume/data=data2@token".into();
        let (to, options, moves) = repeated_rollback(&failed).unwrap();
        assert_eq!(moves.request(&format!("{to}{options}")), "3+images+keep-config,db=db2,volume/data=data2@");
    }
}
