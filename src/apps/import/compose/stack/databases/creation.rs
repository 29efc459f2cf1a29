//! Whether own code creates databases or roles, as an app with a database for each tenant does. Pure.

use std::collections::BTreeSet;

use super::super::super::service::Service;
use crate::import::Folder;

/// The folders of a build that are searched.
const FOLDERS: &str = "src app apps lib internal pkg cmd server backend api migrations db database prisma";
const CODE: &str = ".py .js .mjs .ts .go .rb .php .java .kt .cs .rs .ex .exs .sql";
const STATEMENTS: [&str; 3] = ["CREATE DATABASE ", "CREATE ROLE ", "CREATE USER "];
const MOST_FILES: usize = 5000;

/// A file of these clients that does so.
pub(super) fn file<'s, 'a: 's>(clients: impl Iterator<Item = &'s Service<'a>>, folder: &Folder<'_>) -> Option<String> {
    let list = folder.list?;
    let builds = clients.flat_map(|client| &client.build);
    let folders = BTreeSet::from_iter(builds.flat_map(|build| FOLDERS.split(' ').map(|name| build.path(name))));
    let paths = folders.iter().flat_map(|path| list(path).into_iter().map(move |name| format!("{path}/{name}")));
    let is_code = |path: &String| {
        let lower = path.to_ascii_lowercase();
        let mut words = lower.split(['/', '.', '_', '-']);
        CODE.split(' ').any(|end| path.ends_with(end))
            && !path.contains("node_modules/")
            && !words.any(|word| ["test", "tests", "conftest", "spec", "e2e", "vendor"].contains(&word))
    };
    paths.filter(is_code).take(MOST_FILES).find(|path| {
        let text = folder.mounted_text(path).unwrap_or_default();
        let mut lines = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', '-', '/', '*']));
        // The add-on's own database exists.
        lines.any(|line| STATEMENTS.iter().any(|it| line.contains(it)) && !line.contains("DATABASE IF NOT EXISTS"))
    })
}
