//! The GitOps tree: which files a package has in a cell, and what they hold.
//!
//! In: the text of files. Out: their new text. IO: none.

mod chart;
mod check;
pub mod export;
pub mod render;
pub mod stores;
pub mod values;

use std::fmt;

use serde::Serialize;
use similar::TextDiff;

/// A package in a cell of an environment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Place {
    /// The environment.
    pub environment: String,
    /// The cell.
    pub cell: String,
    /// The package's name, without its namespace.
    pub package: String,
}

/// The folder that holds a cell's `apps/` and `stores/`.
pub fn cell_folder(environment: &str, cell: &str) -> String {
    format!("gitops/envs/{environment}/cells/{cell}")
}

impl Place {
    /// From its three names.
    pub fn new(environment: &str, cell: &str, package: &str) -> Self {
        Self { environment: environment.to_owned(), cell: cell.to_owned(), package: package.to_owned() }
    }

    /// The folder of its files.
    pub fn folder(&self) -> String {
        format!("{}/apps/{}", cell_folder(&self.environment, &self.cell), self.package)
    }

    /// The file that people edit.
    pub fn values(&self) -> String {
        self.folder() + "/values.yaml"
    }

    /// The `PackageDeployment` that is rendered from it.
    pub fn rendered(&self) -> String {
        self.folder() + "/packagedeployment.yaml"
    }

    /// The file that keeps Flux from reading the values as an object.
    pub fn kustomization(&self) -> String {
        self.folder() + "/kustomization.yaml"
    }
}

/// `dev/c0`.
impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.environment, self.cell)
    }
}

/// What is promoted to a place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Pin {
    /// `appVersion`.
    pub version: String,
    /// Absent in a file that another tool wrote.
    pub digest: Option<String>,
}

/// `1.2.0@sha256:…`.
impl fmt::Display for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.version)?;
        self.digest.iter().try_for_each(|digest| write!(f, "@{digest}"))
    }
}

/// The files of a place, where they exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Files {
    /// See [`Place::values`].
    pub values: Option<String>,
    /// See [`Place::rendered`].
    pub rendered: Option<String>,
    /// See [`Place::kustomization`].
    pub kustomization: Option<String>,
}

/// A file that must be written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// From the root of the tree.
    pub path: String,
    /// Its text now.
    pub before: Option<String>,
    /// Its new text.
    pub after: String,
}

impl Change {
    /// A unified diff that `git apply` takes.
    pub fn diff(&self) -> String {
        let old = if self.before.is_some() { format!("a/{}", self.path) } else { "/dev/null".to_owned() };
        let diff = TextDiff::from_lines(self.before.as_deref().unwrap_or_default(), self.after.as_str());
        diff.unified_diff().header(&old, &format!("b/{}", self.path)).to_string()
    }
}
