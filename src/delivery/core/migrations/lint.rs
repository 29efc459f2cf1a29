//! What can be told of a migration's file before it is pushed.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bko_base::fault::Fault;
use bko_sql_core::folder::Layout;
use bko_sql_core::{NO_TRANSACTION, Problem, Remark, SIZE_LIMIT, Script, Style, undo};

use super::{ENGINES, engine};
use crate::manifest::{Contents, Files, Migration, MigrationSettings, Report};

const TOO_LARGE: &str = "the file is larger than 900 KiB; split it into several";

/// A file in UTF-8 as the text of an object.
pub fn text(bytes: &[u8]) -> Result<&str, &'static str> {
    if bytes.len() > SIZE_LIMIT {
        return Err(TOO_LARGE);
    }
    std::str::from_utf8(bytes).map_err(|_| "the file is not UTF-8")
}

/// A file in UTF-8 or UTF-16 as the text of an object.
pub fn decoded(bytes: &[u8]) -> Result<Cow<'_, str>, Problem> {
    match bko_base::text::transcode(bytes) {
        Ok(text) if text.len() > SIZE_LIMIT => Err(Problem::new("TooLarge", TOO_LARGE)),
        Ok(text) => Ok(text),
        Err(error) => Err(Problem::at("Unsplittable", error.line, &error.to_string())),
    }
}

/// Whether a file's name says that it is an undo, and nothing else says that it is none.
pub(crate) fn is_undo<'a>(
    file: &str,
    beside: impl IntoIterator<Item = &'a str>,
    is_marked_up: impl Fn() -> bool,
) -> bool {
    let is_dotted = file.to_ascii_lowercase().contains(".down.");
    Layout::of(file).is_none_or(|layout| layout == Layout::Numbered)
        && undo::is_file(file, beside)
        && (is_dotted || !is_marked_up())
}

/// Refuses each undo that has an order of its own, and returns the other migrations.
pub(crate) fn forward(all: Vec<Migration>, files: &Files, report: &mut Report) -> Vec<Migration> {
    let is_undo = |it: &Migration| {
        let beside = all.iter().filter(|other| (&other.store, &other.database) == (&it.store, &it.database));
        let is_marked = |sql: Cow<'_, str>| {
            ENGINES.iter().flat_map(|engine| Script::parse(*engine, &sql)).any(|it| it.is_marked_up())
        };
        is_undo(it.file(), beside.map(Migration::file), || decoded(&files[&it.path]).is_ok_and(is_marked))
    };
    let (undos, forward): (Vec<_>, _) = all.iter().cloned().partition(is_undo);
    report.faults.extend(undos.iter().map(|it| Fault::of(&it.path, undo::file_problem().message)));
    forward
}

/// Adds the findings of all migrations of a package.
pub(crate) fn check_all(contents: &Contents, files: &Files, report: &mut Report) {
    let settings = contents.transform.spec.migrations.as_ref();
    for of_store in contents.migrations.chunk_by(|a, b| a.store == b.store) {
        for (index, migration) in of_store.iter().enumerate() {
            check(migration, settings, &files[&migration.path], index == 0, report);
        }
    }
}

/// Adds the faults and warnings of one file. Those about a whole store are added only for its first file.
fn check(
    migration: &Migration,
    settings: Option<&MigrationSettings>,
    bytes: &[u8],
    is_first: bool,
    report: &mut Report,
) {
    let path = &migration.path;
    let located = |problem: &Problem| match problem.located() {
        Some((line, message)) => Fault::at(path, line, message),
        None => Fault::of(path, &problem.message),
    };
    let script = match script(migration, migration.style(settings), bytes) {
        Ok(script) => script,
        Err(problems) => return report.faults.extend(problems.iter().map(located)),
    };
    if migration.engine.is_none() {
        let message = "the store's engine is not known; define the store in store/ for a full check";
        report.warnings.extend(is_first.then(|| Fault::of(path, message)));
    } else {
        let message = "this statement cannot be safely repeated, so a lost connection may need `migrate resolve`; use IF \
             [NOT] EXISTS or OR REPLACE if the statement supports it";
        let once = script.statements.iter().filter(|it| !it.form.transactional && !it.form.repeatable);
        report.warnings.extend(once.map(|statement| Fault::at(path, statement.line, message)));
    }
    remark(migration, settings.is_some_and(|it| it.variables.is_some()), &script, report);
}

/// `is_chosen`: `dk.yaml` says whether there are variables, so nothing about them is a surprise.
fn remark(migration: &Migration, is_chosen: bool, script: &Script, report: &mut Report) {
    let has_placeholders = Layout::of(migration.file()) == Some(Layout::Flyway) && migration.variables.is_none();
    let (mut named, is_chosen) = (BTreeSet::new(), is_chosen || script.chooses_variables());
    for (line, remark) in script.remarks() {
        let (findings, message) = match remark {
            Remark::Variable(name) if named.insert(name) => (
                &mut report.notes,
                format!(
                    "needs the variable {name} from the Store's migrations.envFrom; if it is literal text, \
                         write `-- bko:no-variables`"
                ),
            ),
            Remark::KeptEscape if named.insert("") => (
                &mut report.notes,
                "$${ is sent unchanged while no variable is substituted; to send it as ${, write `-- bko:variables`"
                    .to_owned(),
            ),
            Remark::Optional(name) if named.insert(name) => (
                &mut report.warnings,
                format!(
                    "${{{name}}} is sent unchanged, unless the Store has migrations.envFrom; write `-- \
                         bko:variables` or `-- bko:no-variables` to choose"
                ),
            ),
            Remark::Unfilled(name) if !is_chosen && named.insert(name) => (
                &mut report.notes,
                format!(
                    "${{{name}}} is sent unchanged, as the file's original tool does; to substitute it, write \
                         `-- bko:variables`"
                ),
            ),
            Remark::Escape if !is_chosen => (
                &mut report.warnings,
                "$${ is sent as ${; write `-- bko:variables` if that is meant, or `-- bko:no-variables` to keep it"
                    .to_owned(),
            ),
            Remark::Misnamed(name) if has_placeholders && !is_chosen => (
                &mut report.faults,
                format!(
                    "the placeholder ${{{name}}} would not be substituted; write its value, or a name of \
                         letters, digits and _"
                ),
            ),
            Remark::NewValue(value) => (
                &mut report.warnings,
                format!(
                    "an enum's new value {value} cannot be used before its COMMIT; add a COMMIT, or \
                         `{NO_TRANSACTION}`"
                ),
            ),
            _ => continue,
        };
        findings.push(Fault::at(&migration.path, line, bko_base::printable::line(&message, 300)));
    }
}

/// If only the cell knows the engine, it is enough that one of them can read the text.
fn script(migration: &Migration, style: Style, bytes: &[u8]) -> Result<Script, Vec<Problem>> {
    let sql = decoded(bytes).map_err(|problem| vec![problem])?;
    let read = |engine| {
        let script = Script::read(engine, &sql, style)?;
        if script.refusals().is_empty() { Ok(script) } else { Err(script.refusals().to_vec()) }
    };
    let Some(connector) = &migration.engine else {
        let [one, other] = ENGINES.map(read);
        return one.or(other);
    };
    let message =
        || format!("store {:?} is {connector:?}; migrations are for postgres and clickhouse", migration.store);
    read(engine(connector).ok_or_else(|| vec![Problem::new(super::WRONG_ENGINE, message())])?)
}
