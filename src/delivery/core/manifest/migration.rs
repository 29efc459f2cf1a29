//! Migrations, which their paths describe. Pure.

use bko_core::dns;
use bko_sql_core::undo;
use serde::{Deserialize, Serialize};

/// A file `migrations/<store>/<database>/<order>[_name].sql`.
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
}

impl Migration {
    /// The migration at a path, if the path has that form.
    pub(super) fn at(path: &str) -> Option<Self> {
        let ["migrations", store, database, file] = path.split('/').collect::<Vec<_>>()[..] else { return None };
        let digits = file.strip_suffix(".sql")?.split('_').next()?;
        // Kubernetes has no unsigned integers.
        let order = digits.parse::<i64>().ok()?.unsigned_abs();
        let plain = database.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        (plain && dns::is_name(store) && digits.bytes().all(|byte| byte.is_ascii_digit())).then(|| Self {
            engine: None,
            store: store.to_owned(),
            database: database.to_owned(),
            order,
            path: path.to_owned(),
        })
    }

    /// Whether a file must be a migration. Notes and hidden files may lie among them.
    pub(super) fn is_expected(path: &str) -> bool {
        path.starts_with("migrations/") && !path.ends_with(".md") && !path.contains("/.")
    }

    /// The migrations among files, in the order of execution. An undo with the order of a migration is left out.
    pub(super) fn all(files: &super::Files) -> Vec<Self> {
        let mut all: Vec<_> = files.keys().filter_map(|path| Self::at(path)).collect();
        all.sort_by(|a, b| a.position().cmp(&b.position()));
        let is_left_out = |it: &Self, twins: &[Self]| twins.iter().any(|twin| undo::takes_back(it.file(), twin.file()));
        let by_order = all.chunk_by(|a, b| a.position() == b.position());
        by_order.flat_map(|twins| twins.iter().filter(|it| !is_left_out(it, twins))).cloned().collect()
    }

    /// Whether its name says that it takes a migration back.
    pub(super) fn is_undo(&self, all: &[Self]) -> bool {
        let beside = all.iter().filter(|it| (&it.store, &it.database) == (&self.store, &self.database));
        undo::is_file(self.file(), beside.map(Self::file))
    }

    fn file(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    pub(super) fn position(&self) -> (&str, &str, u64) {
        (&self.store, &self.database, self.order)
    }
}
