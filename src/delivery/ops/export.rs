//! What brings an environment of the tree into its cluster. IO: reads the tree, and may write rendered files.

use std::collections::BTreeSet;
use std::path::Path;

use bko_base::emit;
use bko_base::fault::{Fault, Faults};
use bko_core::manifest::export::{Argo, Flux};
use bko_delivery_core::policy::{Cell, Environment};
use bko_delivery_core::tree::{Place, cell_folder, export, render, stores};
use bko_forge::files;

use super::tree::Tree;
use super::{Failure, Notice, Notify, usage};

/// Who applies the objects.
pub enum Applier {
    /// The caller, who gets the objects themselves.
    Caller,
    /// Flux, which gets a Kustomization for each cell.
    Flux(Flux),
    /// Argo CD, which gets an Application for each cell.
    Argocd(Argo),
}

/// The documents of the environment `name` in the folder that holds `gitops/`, or of only one cell, as YAML.
///
/// With `may_render` it renders each `values.yaml` that has changed, instead of failing.
pub fn documents(
    dir: &Path,
    name: &str,
    only: Option<&str>,
    applier: &Applier,
    may_render: bool,
    notify: Notify<'_>,
) -> Result<Vec<String>, Failure> {
    let tree = Tree { folder: dir, commit: None };
    let policy = tree.policy()?;
    let environment = policy.environment(name).map_err(usage)?;
    let cells = match only {
        None => &environment.cells[..],
        named => std::slice::from_ref(environment.cell(named).map_err(usage)?),
    };
    if only.is_none() {
        for warning in unlisted(environment, &files::list(dir, cell_folder(name, "").trim_end_matches('/'))?) {
            notify(Notice::Warning(warning.to_string()));
        }
    }
    let mut documents = Vec::new();
    for cell in cells {
        let objects = objects(&tree, environment, cell, may_render, notify)?;
        match applier {
            Applier::Caller => documents.extend(objects),
            Applier::Flux(flux) => documents.push(export::flux(name, cell, flux)),
            Applier::Argocd(argo) => documents.push(export::argocd(name, cell, argo)),
        }
    }
    Ok(documents)
}

/// The objects of a cell as YAML. Fails unless the rendered files agree with their values.
fn objects(
    tree: &Tree<'_>,
    environment: &Environment,
    cell: &Cell,
    may_render: bool,
    notify: Notify<'_>,
) -> Result<Vec<String>, Failure> {
    let (folder, stores) = (cell_folder(&environment.name, &cell.name), tree.stores(&environment.name, cell)?);
    for warning in stores.warnings.into_iter().chain(strays(&folder, &files::list(tree.folder, &folder)?)) {
        notify(Notice::Warning(warning.to_string()));
    }
    let mut objects: Vec<String> = stores.objects.iter().map(emit::to_yaml).collect();
    let apps = folder + "/apps";
    let (paths, mut faults, mut changes) = (files::list(tree.folder, &apps)?, Vec::new(), Vec::new());
    for package in packages(&apps, &paths) {
        let place = Place::new(&environment.name, &cell.name, package);
        match render::again(environment, &place, &tree.files(&place)?) {
            Ok(Some(rendered)) => {
                rendered.warnings.iter().for_each(|warning| notify(Notice::Warning(warning.to_string())));
                objects.push(emit::to_yaml(&rendered.object));
                changes.extend(rendered.changes);
            }
            Ok(None) => notify(Notice::Warning(format!("{} has no appVersion; Flux fails on it", place.values()))),
            Err(Faults(found)) => faults.extend(found),
        }
    }
    if !may_render {
        faults
            .extend(changes.drain(..).map(|change| Fault::of(change.path, "is out of date; update it with --render")));
    }
    if !faults.is_empty() {
        return Err(usage(Faults(faults)));
    }
    for change in changes {
        files::write(tree.folder, &change.path, &change.after)?;
        notify(Notice::Progress(format!("rendered {}", change.path)));
    }
    Ok(objects)
}

/// A rendered file counts without its values too: Flux and Argo CD apply it.
fn packages<'a>(apps: &str, paths: &'a [String]) -> BTreeSet<&'a str> {
    let files = paths.iter().filter_map(|path| path[apps.len() + 1..].rsplit_once('/'));
    files.filter(|(_, file)| ["values.yaml", "packagedeployment.yaml"].contains(file)).map(|(name, _)| name).collect()
}

/// The folders among an environment's cells that it does not list.
fn unlisted(environment: &Environment, paths: &[String]) -> Vec<Fault> {
    let cells = cell_folder(&environment.name, "");
    let names: BTreeSet<_> =
        paths.iter().filter_map(|path| Some(path.strip_prefix(&cells)?.split_once('/')?.0)).collect();
    let names = names
        .into_iter()
        .filter(|name| !name.starts_with('.') && environment.cells.iter().all(|cell| cell.name != *name));
    names.map(|name| Fault::of(format!("{cells}{name}"), "is skipped; environments.yaml has no such cell")).collect()
}

/// The YAML files of a cell that lie where none is read, such as `store/a.yaml` or `apps/a/values.yml`.
fn strays(cell: &str, paths: &[String]) -> Vec<Fault> {
    let is_known = |path: &str| {
        let steps: Vec<_> = path[cell.len() + 1..].split('/').collect();
        matches!(
            steps[..],
            ["stores", ..] | ["apps", _, "values.yaml" | "packagedeployment.yaml"] | [.., "kustomization.yaml"]
        )
    };
    let strays = paths.iter().filter(|path| stores::is_read(path) && !is_known(path));
    strays
        .map(|path| Fault::of(path, "is skipped; a cell may contain only stores/*.yaml and apps/PACKAGE/values.yaml"))
        .collect()
}
