//! What can be told of a migration's file before it is pushed.

use bko_core::fault::Fault;
use bko_sql_core::{SIZE_LIMIT, Script};

use super::{ENGINES, engine};
use crate::manifest::{Migration, Report};

/// A file as the text of an object.
pub fn text(bytes: &[u8]) -> Result<&str, &'static str> {
    if bytes.len() > SIZE_LIMIT {
        return Err("the file is larger than 900 KiB; split it into several");
    }
    std::str::from_utf8(bytes).map_err(|_| "the file is not UTF-8")
}

/// Adds the faults and warnings of one file.
pub fn check(migration: &Migration, bytes: &[u8], report: &mut Report) {
    let path = &migration.path;
    match script(migration, bytes) {
        Err(message) => report.faults.push(Fault::of(path, message)),
        Ok(None) => report
            .warnings
            .push(Fault::of(path, "its engine is not known; define the store in store/ for a full check")),
        Ok(Some(script)) => {
            let message = "this statement cannot be repeated, so a lost connection may need `migrate resolve`; \
                           use IF [NOT] EXISTS or OR REPLACE where it has such a form";
            let once = script.statements.iter().filter(|it| !it.form.transactional && !it.form.repeatable);
            report.warnings.extend(once.map(|statement| Fault::at(path, statement.line, message)));
        }
    }
}

/// `None` if only the cell knows the engine, and one of them can read the text.
fn script(migration: &Migration, bytes: &[u8]) -> Result<Option<Script>, String> {
    let sql = text(bytes)?;
    let parse = |engine| Script::parse(engine, sql).and_then(|it| it.runnable().cloned()).map_err(|it| it.message);
    let Some(connector) = &migration.engine else {
        let [one, other] = ENGINES.map(parse);
        return one.or(other).map(|_| None);
    };
    let other = || format!("store {:?} is {connector:?}; migrations are for postgres and clickhouse", migration.store);
    parse(engine(connector).ok_or_else(other)?).map(Some)
}
