//! The folder of a database's migrations, as we or another tool lay it out: which files run, and in which order.
//!
//! An order follows from a file's own name, so that it stays the same while the history grows.

mod flyway;
mod numbered;
mod sql_migrate;
mod stamped;
mod strangers;

use std::borrow::Cow;

use crate::Style;

pub(crate) use flyway::version as flyway_version;

/// Follows every advice to rename a file, since other tools know a migration by its name or number.
pub const AFTER_RENAMING: &str =
    "if another tool has applied it, its table keeps the old name, so take over with `migrate baseline ORDER`";

/// Gives the text of a file, if it exists and is text.
pub type Read<'a> = dyn Fn(&str) -> Option<Cow<'a, str>> + 'a;

/// A file that runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File<'a> {
    /// Its path within the folder.
    pub path: &'a str,
    /// At most `i64::MAX`.
    pub order: u64,
    /// What its place, and the files beside it, say.
    pub style: Style,
}

/// What a folder holds.
#[derive(Debug, Default)]
pub struct Folder<'a> {
    /// Lowest order first. Two may have the same.
    pub files: Vec<File<'a>>,
    /// Paths, each with what keeps the folder from running as its tool runs it.
    pub faults: Vec<(&'a str, String)>,
    /// Paths, each with what its author should know.
    pub warnings: Vec<(&'a str, String)>,
}

/// How a file is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Layout {
    /// `1_name.sql`: ours, and that of goose, dbmate, golang-migrate, Atlas, sqlx and sql-migrate.
    Numbered,
    /// `V1.2__name.sql`.
    Flyway,
    /// `20260301120000_name/migration.sql`.
    Prisma,
    /// `2026-03-01-120000_name/up.sql`.
    Diesel,
}

impl Layout {
    /// The layout in which a file at this path would run.
    pub fn of(path: &str) -> Option<Self> {
        let is_numbered = path.starts_with(|c: char| c.is_ascii_digit());
        match path.split_once('/') {
            _ if flyway_version(path).is_some() => Some(Self::Flyway),
            Some((_, "migration.sql")) if is_numbered => Some(Self::Prisma),
            Some((_, "up.sql")) if is_numbered => Some(Self::Diesel),
            None if is_numbered && numbered::fits(path) => Some(Self::Numbered),
            _ => None,
        }
    }
}

impl<'a> Folder<'a> {
    /// Reads the paths below a folder.
    pub fn read(paths: &[&'a str], read: &Read<'_>) -> Self {
        let (mut folder, mut own, mut first) = (Self::default(), Vec::new(), None);
        let mut others = Vec::new();
        for path in paths.iter().copied().filter(|path| !is_note(path)) {
            // sql-migrate takes any name.
            let is_sql_migrate = || !path.contains('/') && path.ends_with(".sql") && sql_migrate::is_marked(path, read);
            match Layout::of(path).or_else(|| is_sql_migrate().then_some(Layout::Numbered)) {
                Some(layout) if first.get_or_insert((layout, path)).0 == layout => own.push(path),
                Some(_) => {
                    let other = first.map_or("", |(_, path)| path);
                    let advice = format!("use one naming scheme for all files; {AFTER_RENAMING}");
                    folder.fault(path, format!("this file is named for a different tool than {other}; {advice}"));
                }
                None => others.push(path),
            }
        }
        folder.faults.extend(strangers::faults(&others, paths, read));
        match first {
            Some((Layout::Numbered, _)) => numbered::add(&mut folder, &own, paths.contains(&"atlas.sum"), read),
            Some((Layout::Flyway, _)) => flyway::add(&mut folder, &own, read),
            Some((layout, _)) => stamped::add(&mut folder, &own, layout, read),
            None => {}
        }
        if let Some(path) = others.first().filter(|_| folder.files.is_empty() && folder.faults.is_empty()) {
            folder.fault(path, strangers::NO_MIGRATION.to_owned());
        }
        folder.files.sort_by_key(|file| (file.order, file.path));
        folder
    }

    fn fault(&mut self, path: &'a str, message: String) {
        self.faults.push((path, message));
    }
}

fn name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Whether a file is named for golang-migrate or sqlx, which have no variables.
pub fn is_foreign(path: &str) -> bool {
    path.ends_with(".up.sql")
}

/// Whether a file is named for a tool that runs all of it, and keeps its undo in another file.
pub fn is_forward(path: &str) -> bool {
    path.ends_with(".up.sql") || Layout::of(path).is_some_and(|layout| layout != Layout::Numbered)
}

/// Whether a file among migrations is for people or for Git.
pub fn is_note(path: &str) -> bool {
    path.ends_with(".md") || path.starts_with('.') || path.contains("/.") || name(path).starts_with("README")
}

/// Whether a file of `key = value` lines switches something off.
fn is_off(text: &str, key: &str) -> bool {
    let mut pairs = text.lines().filter_map(|line| line.split('#').next()?.split_once('='));
    pairs.any(|(name, value)| name.trim() == key && value.trim().eq_ignore_ascii_case("false"))
}

fn digits(text: &str) -> &str {
    &text[..text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len())]
}
