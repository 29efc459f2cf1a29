//! The one list of what outlives `app destroy`, and of what ends with the app. Pure.
//!
//! The messages of `destroy` and `create` and the pages of the dashboard are made of it. A test holds the table in
//! `docs/apps/destroy.md` equal to it.

use std::fmt::{self, Display, Formatter};

use bko_apps_core::consequences::Consequences;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    Stays,
    Ends,
}

/// What a project has of one part: nothing, or the part with the names of its objects.
type Look = fn(&Found) -> Option<Vec<String>>;

const ADDONS: &str = "add-ons, which keep running and keep their data";
const VOLUMES: &str = "volumes";
const BACKUP_KEY: &str = "the key of its database backups";
const CACHE: &str = "the build cache, and the images for one week";
const RELEASES: &str = "instances, releases and builds";
/// The parts that stay, and that the next app can set up again if they are deleted.
const SETTINGS: [&str; 3] = ["access", "exposure", "RoleBindings created with kubectl"];

/// What becomes of the backups of a project that is deleted with its key.
pub(crate) const ORPHANED_BACKUPS: &str = "any backups stay at the backup location until somebody deletes them there, but \
     a later app with this name can neither list nor restore them; an administrator can still open them with the \
     private key of `backup.recipients`";

const PARTS: [(Fate, &str, Look); 19] = [
    (Fate::Stays, "config vars", |found| named(&found.config_vars)),
    (Fate::Stays, VOLUMES, |found| named(&found.volumes)),
    (Fate::Stays, ADDONS, |found| named(&found.addons)),
    (Fate::Stays, "the data of deleted add-ons", |found| named(&found.addon_data)),
    (Fate::Stays, BACKUP_KEY, |found| present(found.has_backup_key)),
    (Fate::Stays, "other Secrets, such as uploaded certificates", |found| named(&found.secrets)),
    (Fate::Stays, CACHE, |found| present(found.has_id)),
    (Fate::Stays, "access", |found| named(found.access.as_slice())),
    (Fate::Stays, "exposure", |found| named(found.exposure.as_slice())),
    (Fate::Stays, "RoleBindings created with kubectl", |found| named(&found.role_bindings)),
    (Fate::Ends, RELEASES, |found| present(found.has_app)),
    (Fate::Ends, "all other settings, and the attachments of add-ons", |found| present(found.has_app)),
    (Fate::Ends, "custom domains, whose DNS records you should remove", |found| named(&found.domains)),
    (Fate::Ends, "log drains, with their headers", |found| named(&found.drains)),
    (Fate::Ends, "credentials for Git servers and registries", |found| named(&found.credentials)),
    (Fate::Ends, "the permission to run as root", |found| present(found.may_be_root)),
    (Fate::Ends, "granted public ports", |found| named(&found.ports)),
    (Fate::Ends, "roles in the console, and tokens that are limited to the project", |found| present(found.has_app)),
    (Fate::Ends, "access to the audit trail, except for the platform's admins", |found| present(found.has_app)),
];

/// The most names that a message gives for one part.
const MOST_SHOWN: usize = 12;

/// What a project has. Each list holds names, and never a value.
#[derive(Debug, Default)]
pub(super) struct Found {
    pub(super) has_app: bool,
    pub(super) has_id: bool,
    pub(super) config_vars: Vec<String>,
    pub(super) volumes: Vec<String>,
    pub(super) addons: Vec<String>,
    pub(super) addon_data: Vec<String>,
    pub(super) has_backup_key: bool,
    pub(super) secrets: Vec<String>,
    pub(super) access: Option<String>,
    pub(super) exposure: Option<String>,
    pub(super) role_bindings: Vec<String>,
    pub(super) domains: Vec<String>,
    pub(super) drains: Vec<String>,
    pub(super) credentials: Vec<String>,
    pub(super) may_be_root: bool,
    pub(super) ports: Vec<String>,
}

/// What outlives an app, and what does not.
#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
pub struct Remains {
    /// What is kept for the next app of its name.
    pub stays: Vec<ProjectPart>,
    /// What ends with the app. Of one that is gone, it is what has not been removed yet, and no new app gets it.
    pub ends: Vec<ProjectPart>,
    /// What destroying the app would do. It is absent from what a new app has inherited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destruction: Option<DestructionChoices>,
}

/// What each way to destroy an app would do.
#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DestructionChoices {
    /// Without `deleteData`.
    pub plain: Consequences,
    /// With `deleteData`.
    pub with_data: Consequences,
}

/// One kind of thing that a project has.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
pub struct ProjectPart {
    /// For people, such as `config vars`.
    pub what: String,
    /// The names of its objects, if they have any.
    pub names: Vec<String>,
}

fn named(names: &[String]) -> Option<Vec<String>> {
    (!names.is_empty()).then(|| names.to_vec())
}

fn present(is_there: bool) -> Option<Vec<String>> {
    is_there.then(Vec::new)
}

impl Found {
    pub(super) fn remains(&self) -> Remains {
        let with_fate = |wanted: Fate| {
            let parts = PARTS.iter().filter(|(fate, ..)| *fate == wanted);
            parts.filter_map(|(_, what, look)| Some(ProjectPart { what: (*what).into(), names: look(self)? })).collect()
        };
        Remains { stays: with_fate(Fate::Stays), ends: with_fate(Fate::Ends), destruction: None }
    }

    /// Whether an app has been here. Other Secrets do not show that, since some clusters copy them into each namespace.
    pub(super) fn shows_use(&self) -> bool {
        let lists = [&self.config_vars, &self.volumes, &self.addons, &self.addon_data, &self.drains];
        self.has_id || self.has_backup_key || self.may_be_root || lists.iter().any(|names| !names.is_empty())
    }
}

impl Remains {
    /// Adds what destroying the app would do to these parts.
    pub(super) fn with_destruction(self) -> Self {
        let choices = DestructionChoices { plain: self.consequences(false), with_data: self.consequences(true) };
        Self { destruction: Some(choices), ..self }
    }

    fn consequences(&self, deletes_data: bool) -> Consequences {
        let mut all = Consequences::default();
        for part in &self.ends {
            let list = if part.what == RELEASES { &mut all.irreversible } else { &mut all.lost };
            list.push(part.to_string());
        }
        for part in &self.stays {
            let reworded = |what: &str| ProjectPart { what: what.into(), names: part.names.clone() }.to_string();
            match part.what.as_str() {
                _ if !deletes_data => all.kept.push(part.to_string()),
                VOLUMES => all.irreversible.push(reworded("volumes with their files, without a final backup")),
                ADDONS => {
                    all.irreversible.push(reworded("add-ons with their data in the cluster, without a final backup"))
                }
                BACKUP_KEY => {
                    all.irreversible.push("the project's key for its backups".into());
                    all.kept.push(ORPHANED_BACKUPS.into());
                }
                CACHE => all.lost.push("the build cache".into()),
                what if SETTINGS.contains(&what) => all.lost.push(part.to_string()),
                _ => all.irreversible.push(part.to_string()),
            }
        }
        all
    }
}

impl Display for ProjectPart {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        let (shown, others) = self.names.split_at(self.names.len().min(MOST_SHOWN));
        if !shown.is_empty() {
            write!(f, ": {}", shown.join(", "))?;
        }
        if !others.is_empty() {
            write!(f, " and {} more", others.len())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_the_same_list() {
        let page = include_str!("../../../../../docs/apps/destroy.md");
        let row = |line: &'static str| match line.split('|').map(str::trim).collect::<Vec<_>>()[..] {
            ["", what, "stays", ..] => Some((Fate::Stays, what)),
            ["", what, "ends", ..] => Some((Fate::Ends, what)),
            _ => None,
        };
        assert_eq!(Vec::from_iter(page.lines().filter_map(row)), PARTS.map(|(fate, what, _)| (fate, what)));
    }

    #[test]
    fn deleting_the_data_keeps_only_backups_that_no_later_app_can_open() {
        let (volumes, addons) = (vec!["uploads".to_owned()], vec!["Postgres db".to_owned()]);
        let remains = Found { has_app: true, has_backup_key: true, volumes, addons, ..Found::default() }.remains();
        let DestructionChoices { plain, with_data } = remains.with_destruction().destruction.unwrap();
        assert_eq!(
            plain.kept,
            ["volumes: uploads".to_owned(), format!("{ADDONS}: Postgres db"), BACKUP_KEY.to_owned()]
        );
        assert_eq!(plain.irreversible, [RELEASES]);
        assert_eq!(with_data.kept, [ORPHANED_BACKUPS]);
        assert_eq!(
            with_data.irreversible,
            [
                RELEASES,
                "volumes with their files, without a final backup: uploads",
                "add-ons with their data in the cluster, without a final backup: Postgres db",
                "the project's key for its backups",
            ]
        );
    }

    #[test]
    fn only_what_a_project_has_is_named_and_a_long_list_is_cut() {
        let config_vars = Vec::from_iter(('A'..='N').map(String::from));
        let Remains { stays, ends, .. } = Found { config_vars, may_be_root: true, ..Found::default() }.remains();
        let said = Vec::from_iter(stays.iter().chain(&ends).map(ToString::to_string));
        assert_eq!(
            said,
            ["config vars: A, B, C, D, E, F, G, H, I, J, K, L and 2 more", "the permission to run as root"]
        );
    }
}
