//! Reads the GitOps tree, from a folder or from a commit. Only the files that are asked for are read.

use std::path::Path;

use bko_base::fault::Fault;
use bko_delivery_core::policy::{self, Cell, Policy};
use bko_delivery_core::promotion::history::Merged;
use bko_delivery_core::tree::stores::{self, Stores};
use bko_delivery_core::tree::{Files, Place, cell_folder, values};
use bko_forge::files;
use bko_forge::git::{self, Git};

use super::{Failure, usage};

/// How many changes of one `values.yaml` are looked at.
const CHANGES: usize = 100;

pub(super) struct Tree<'a> {
    pub(super) folder: &'a Path,
    /// Read instead of the folder's files.
    pub(super) commit: Option<(&'a Git, &'a str)>,
}

impl Tree<'_> {
    pub(super) fn policy(&self) -> Result<Policy, Failure> {
        let hint = "`bko-install pkg init-tree` creates a tree; set --dir to the folder that contains gitops/";
        let text = self.read(policy::FILE)?.ok_or_else(|| self.lacks(policy::FILE).hint(hint))?;
        Policy::parse(&text).map_err(usage)
    }

    pub(super) fn files(&self, place: &Place) -> Result<Files, Failure> {
        Ok(Files {
            values: self.read(&place.values())?,
            rendered: self.read(&place.rendered())?,
            kustomization: self.read(&place.kustomization())?,
        })
    }

    /// The Stores and DataSets of a cell, with a warning of everything else in their folder.
    pub(super) fn stores(&self, environment: &str, cell: &Cell) -> Result<Stores, Failure> {
        let folder = cell_folder(environment, &cell.name) + "/stores";
        let paths = match self.commit {
            Some((git, commit)) => git.list(commit, &folder)?,
            None => files::list(self.folder, &folder)?,
        };
        let (read, others): (Vec<_>, Vec<_>) = paths.iter().map(String::as_str).partition(|path| stores::is_read(path));
        let texts = read.iter().map(|path| self.needed(path)).collect::<Result<Vec<_>, _>>()?;
        let mut found = stores::read(read.into_iter().zip(texts.iter().map(String::as_str)), cell).map_err(usage)?;
        let visible = others.into_iter().filter(|path| !path.contains("/."));
        found.warnings.extend(visible.map(|path| Fault::of(path, "is skipped; only *.yaml and *.yml are read")));
        Ok(found)
    }

    pub(super) fn needed(&self, path: &str) -> Result<String, Failure> {
        self.read(path)?.ok_or_else(|| self.lacks(path))
    }

    fn lacks(&self, path: &str) -> Failure {
        match self.commit {
            Some(_) => usage(format!("the remote's branch has no {path}")),
            None => usage(format!("{:?} has no {path}", self.folder)),
        }
    }

    fn read(&self, path: &str) -> Result<Option<String>, Failure> {
        let read = match self.commit {
            Some((git, commit)) => git.read(commit, path),
            None => files::read(self.folder, path).map_err(git::Error::File),
        };
        read.map_err(|error| match error {
            git::Error::File(files::Error::Encoding(_)) => usage(error),
            _ => error.into(),
        })
    }
}

/// What a place has pinned up to a commit, newest first. A file that was broken or absent pinned nothing.
pub(super) fn log(git: &Git, commit: &str, place: &Place) -> Result<Vec<Merged>, git::Error> {
    let path = place.values();
    let merged = |change: git::Commit| {
        let pin = git.read(&change.id, &path)?.and_then(|text| values::pin(&path, &text).ok()?);
        Ok(Merged { pin, time: change.time })
    };
    git.changes(commit, &path, CHANGES)?.into_iter().map(merged).collect()
}
