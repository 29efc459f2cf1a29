//! Migrations, which their paths describe. Pure.

use std::collections::BTreeMap;

use bko_base::fault::Fault;
use bko_base::{dns, text};
use bko_sql_core::Style;
use bko_sql_core::folder::{self, Folder};
use serde::{Deserialize, Serialize};

use super::{Files, Report};

/// A file below `migrations/<store>/<database>/` that runs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Migration {
    /// The technology of the store, if the source defined the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub engine: Option<String>,
    /// The name of the store.
    pub store: String,
    /// The database in it.
    pub database: String,
    /// Lower orders come first.
    pub order: u64,
    /// The path within the package.
    pub path: String,
    /// `false` if a file beside it says that it runs outside a transaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<bool>,
    /// `false` if it lies as a tool has it that knows no variables.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variables: Option<bool>,
}

/// What `dk.yaml` says of all migrations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct MigrationSettings {
    /// Whether `${NAME}` is a variable. Default: by the tool that a file was written for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variables: Option<bool>,
}

impl Migration {
    /// The migrations among files, in the order of execution. Reports what is wrong with their folders.
    pub(super) fn read(files: &Files, report: &mut Report) -> Vec<Self> {
        let mut folders = BTreeMap::<_, Vec<_>>::new();
        for (path, below) in files.keys().filter_map(|path| Some((path, path.strip_prefix("migrations/")?))) {
            let is_plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
            match below.splitn(3, '/').collect::<Vec<_>>()[..] {
                _ if folder::is_note(below) => {}
                [store, database, file] if dns::is_name(store) && is_plain(database) => {
                    folders.entry((store, database)).or_default().push(file);
                }
                _ => report.faults.push(Fault::of(path, "expected migrations/<store>/<database>/<order>[_name].sql")),
            }
        }
        let mut all = Vec::new();
        for ((store, database), paths) in folders {
            let whole = |path: &str| format!("migrations/{store}/{database}/{path}");
            let folder = Folder::read(&paths, &|path| text::decode(files.get(&whole(path))?).ok());
            let located = |(path, message): (&str, String)| Fault::of(whole(path), message);
            report.faults.extend(folder.faults.into_iter().map(located));
            report.warnings.extend(folder.warnings.into_iter().map(located));
            all.extend(folder.files.iter().map(|file| Self {
                engine: None,
                store: store.to_owned(),
                database: database.to_owned(),
                order: file.order,
                path: whole(file.path),
                transaction: file.style.transaction,
                variables: file.style.variables,
            }));
        }
        all
    }

    /// How it runs in a package with these settings.
    pub fn style(&self, settings: Option<&MigrationSettings>) -> Style {
        let variables = settings.and_then(|it| it.variables).or(self.variables);
        let (is_foreign, is_forward) = (folder::is_foreign(&self.path), folder::is_forward(self.file()));
        Style { transaction: self.transaction, variables, is_foreign, is_forward }
    }

    /// Its path within the folder of its database.
    pub fn file(&self) -> &str {
        self.path.splitn(4, '/').last().unwrap_or_default()
    }

    pub(super) fn position(&self) -> (&str, &str, u64) {
        (&self.store, &self.database, self.order)
    }
}
