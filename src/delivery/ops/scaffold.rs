//! Creates the files of a new package, or of a new GitOps tree. Files that exist are kept. IO: files.

#![expect(clippy::disallowed_methods, reason = "writes the files of a new package")]

use std::fs;
use std::path::Path;

use anyhow::Context as _;
use bko_base::fault::{Fault, Faults};
use bko_base::{document, emit, text};
use bko_delivery_core::manifest::scaffold::Scaffold;
use bko_delivery_core::manifest::{Metadata, ROOT};
use bko_delivery_core::policy::{self, Cell, Policy};
use bko_delivery_core::tree::{cell_folder, stores};
use bko_forge::files;
use serde_json::Value;

use super::build::check_registry;
use super::{Failure, Notice, Notify, refused, usage};
use crate::package::source::{Source, folder_of};

/// What a new tree shall have.
#[derive(Debug)]
pub struct NewTree<'a> {
    /// `HOST[/PREFIX]`, from which the environments pull packages.
    pub registry: &'a str,
    /// In the order of promotion.
    pub environments: &'a [String],
    /// The cell of each.
    pub cell: &'a str,
    /// The kubeconfig context of the first.
    pub context: Option<&'a str>,
    /// The source of a package whose Stores each cell gets.
    pub package: Option<&'a Path>,
}

/// Creates a package in `folder`.
pub fn package(folder: &Path, scaffold: &Scaffold, notify: Notify<'_>) -> Result<(), Failure> {
    if folder.join(ROOT).symlink_metadata().is_ok() {
        return Err(refused(format!("{:?} already exists", folder.join(ROOT))));
    }
    for (path, content) in scaffold.files() {
        let path = folder.join(path);
        create(&path, notify, || {
            let written = fs::create_dir_all(path.parent().unwrap_or(folder)).and_then(|()| fs::write(&path, content));
            written.with_context(|| format!("cannot write {path:?}"))
        })?;
    }
    Ok(())
}

/// Creates `gitops/` in `root`. Returns the metadata of the package that was named.
pub fn tree(root: &Path, new: &NewTree<'_>, notify: Notify<'_>) -> Result<Option<Metadata>, Failure> {
    check_registry(new.registry)?;
    let names = new.environments;
    if let Some(name) = names.iter().find(|name| names.iter().filter(|other| other == name).count() > 1) {
        return Err(usage(format!("--env {name} is given twice")));
    }
    if root.join(policy::FILE).symlink_metadata().is_ok() {
        let error = format!("{:?} already exists", root.join(policy::FILE));
        return Err(refused(error).hint("edit that file to add an environment"));
    }
    let described = new.environments_file();
    let policy = Policy::parse(&described).map_err(usage)?;
    let source = new.package.map(|path| read_package(&folder_of(path.to_owned()))).transpose()?;
    let mut planned = Vec::new();
    for environment in &policy.environments {
        for cell in &environment.cells {
            let copies = source.as_ref().map(|source| copies(source, cell)).transpose();
            let mut copies = copies.map_err(usage)?.unwrap_or_default();
            if copies.is_empty() {
                // Git keeps no empty folder.
                copies.push((".gitkeep".to_owned(), String::new()));
            }
            let folder = cell_folder(&environment.name, &cell.name);
            planned.extend(copies.into_iter().map(|(name, text)| (format!("{folder}/stores/{name}"), text)));
        }
    }
    // It comes last, so that a run that fails can be repeated.
    planned.push((policy::FILE.to_owned(), described));
    for (path, text) in planned {
        create(&root.join(&path), notify, || Ok(files::write(root, &path, &text)?))?;
    }
    Ok(source.map(|source| source.report.linted.contents.transform.metadata))
}

fn create(path: &Path, notify: Notify<'_>, write: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let exists = path.symlink_metadata().is_ok();
    if !exists {
        write()?;
    }
    notify(Notice::Progress(format!("{} {}", if exists { "kept" } else { "created" }, path.display())));
    Ok(())
}

impl NewTree<'_> {
    fn environments_file(&self) -> String {
        let (registry, cell) = (scalar(self.registry.trim_end_matches('/')), scalar(self.cell));
        let mut file = "# In the order of promotion.\nenvironments:\n".to_owned();
        for (index, name) in self.environments.iter().enumerate() {
            file += &format!("  - name: {}\n    registry: {registry}\n", scalar(name));
            // Two environments cannot have the same cell in one cluster.
            if let Some(context) = self.context.filter(|context| index == 0 && !context.is_empty()) {
                file += &format!("    context: {}\n", scalar(context));
            }
            file += &format!("    cells:\n      - name: {cell}\n");
        }
        file
    }
}

fn read_package(folder: &Path) -> Result<Source, Failure> {
    let source = Source::read(folder);
    if source.report.faults.is_empty() {
        return Ok(source);
    }
    Err(usage(Faults(source.report.faults)).hint(format!("fix the package {folder:?}, or omit --package")))
}

/// The package's Stores as files of a cell, by their names there.
fn copies(source: &Source, cell: &Cell) -> Result<Vec<(String, String)>, Faults> {
    let mut copies = Vec::new();
    for (path, bytes) in source.stores().filter(|(path, _)| stores::is_read(path)) {
        let text = text::decode(bytes).map_err(|error| Faults(vec![Fault::at(path, error.line, error.to_string())]))?;
        // A copy keeps its comments, unless it has to change.
        let copy = match stores::read([(path, &*text)], cell) {
            Ok(_) => text.into_owned(),
            Err(faults) => {
                let copy = without_package_metadata(path, &text);
                stores::read([(path, copy.as_str())], cell).map_err(|_| faults)?;
                copy
            }
        };
        copies.push((path.split_once('/').map_or(path, |(_, name)| name).to_owned(), copy));
    }
    Ok(copies)
}

/// In a package, `namespace` names a team. A cluster knows neither that nor `version`.
fn without_package_metadata(path: &str, text: &str) -> String {
    let objects = document::parse(path, text).0.into_iter().map(|mut document| {
        if let Some(metadata) = document.value.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.retain(|key, _| key != "namespace" && key != "version");
        }
        emit::to_yaml(&document.value)
    });
    objects.collect::<Vec<_>>().join("---\n")
}

/// A string for YAML, in quotes only where it needs them.
pub(crate) fn scalar(text: &str) -> String {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:@".contains(c));
    let is_itself = is_plain && document::parse_value(text).is_ok_and(|value| value == text);
    if is_itself && text != "-" { text.to_owned() } else { emit::to_flow(&text.into()) }
}
