//! What `migrate status`, `migrate plan` and `pkg promote` print. No text here has a variable's value.

use std::collections::BTreeMap;

use bko_base::printable;
use bko_base::table::{self, Line};
use bko_sql_core::Script;
use serde::Serialize;

use super::{Step, lint, request, resource};
use crate::package::Package;

/// One migration.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row<'a> {
    kind: String,
    namespace: &'a str,
    name: &'a str,
    file: Option<&'a str>,
    store: &'a str,
    database: &'a str,
    order: i64,
    state: &'a str,
    message: &'a str,
    applied: bool,
    applied_at: Option<String>,
    by: Option<&'a str>,
    query_id: Option<&'a str>,
    ahead: &'a [i64],
    hosts: &'a BTreeMap<String, String>,
    command: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    statements: Option<Vec<Planned>>,
}

#[derive(Debug, Serialize)]
struct Planned {
    line: usize,
    text: String,
    done: bool,
    /// Statements with the same number commit together.
    transaction: Option<usize>,
    repeatable: bool,
}

impl<'a> Row<'a> {
    /// Without its statements.
    pub fn of(step: &'a Step) -> Self {
        let ((store, database), (state, message), status) = (step.place(), step.state(), &step.status);
        Self {
            kind: resource(step.engine).kind,
            namespace: step.namespace(),
            name: step.name(),
            file: step.file(),
            store,
            database,
            order: step.order(),
            state,
            message,
            applied: status.applied,
            applied_at: status.applied_at.as_ref().map(|time| time.0.to_string()),
            by: status.by.as_deref(),
            query_id: status.query_id.as_deref(),
            ahead: &status.ahead,
            hosts: &status.hosts,
            command: request::command(step),
            statements: None,
        }
    }

    /// With its statements.
    pub fn planned(step: &'a Step) -> Self {
        let done = usize::try_from(step.status.statement.unwrap_or_default()).unwrap_or_default();
        let (mut statements, mut transactions) = (Vec::new(), 0);
        if let Some(script) = step.script().ok().filter(|script| script.runnable().is_ok()) {
            for segment in script.segments() {
                transactions += usize::from(script.statements[segment.start].form.transactional);
                statements.extend(segment.map(|at| (at, &script.statements[at])).map(|(at, statement)| Planned {
                    line: statement.line,
                    text: statement.text.clone(),
                    done: at < done || step.status.applied,
                    transaction: statement.form.transactional.then_some(transactions),
                    repeatable: statement.form.repeatable,
                }));
            }
        }
        Self { statements: Some(statements), ..Self::of(step) }
    }

    fn line(&self) -> Line {
        let (database, order) = (format!("{}/{}", self.store, self.database), self.order.to_string());
        let (at, by) = (self.applied_at.as_deref().unwrap_or("-"), self.by.unwrap_or("-"));
        let cells = [self.namespace, &database, &order, self.name, self.state, at, by].map(str::to_owned).into();
        let mut notes = Vec::from_iter((self.state != crate::api::condition::APPLIED).then(|| self.message.to_owned()));
        notes.extend(self.command.iter().map(|command| format!("to resolve: {command}")));
        notes.extend((!self.ahead.is_empty()).then(|| format!("the ledger also has the orders {:?}", self.ahead)));
        notes.extend(self.hosts.iter().map(|(host, state)| format!("host {host}: {state}")));
        Line { cells, notes }
    }
}

/// The table of `migrate status`.
pub fn table(rows: &[Row<'_>], width: usize) -> String {
    if rows.is_empty() {
        return "no migration was found".to_owned();
    }
    let lines: Vec<_> = rows.iter().map(Row::line).collect();
    table::render(&["NAMESPACE", "DATABASE", "ORDER", "NAME", "STATE", "APPLIED", "BY"], &lines, width)
}

/// The text of `migrate plan`.
pub fn plan(rows: &[Row<'_>]) -> String {
    let mut text = String::new();
    for Row { namespace, name, store, database, order, state, message, statements, .. } in rows {
        text += &format!("-- {store}/{database}, order {order} ({namespace}/{name})\n-- {state}: {message}\n");
        for statement in statements.iter().flatten() {
            let form = match statement.transaction {
                _ if statement.done => "does not run again".to_owned(),
                Some(number) => format!("in transaction {number}"),
                None if statement.repeatable => "repeatable".to_owned(),
                None => "not repeatable".to_owned(),
            };
            text += &format!("-- line {}, {form}\n{};\n", statement.line, statement.text);
        }
        text.push('\n');
    }
    if text.is_empty() { "nothing is left to apply".to_owned() } else { printable::printable(&text) }
}

/// What a host of a cluster lacks.
pub fn host(is_reachable: bool, lacks: &[String]) -> String {
    match lacks {
        _ if !is_reachable => "is not responding".to_owned(),
        [] => "is in sync with the other hosts".to_owned(),
        _ => printable::line(&format!("lacks {}", lacks.join(", ")), 500),
    }
}

/// What a package will apply in a cell. `live` are the cell's objects, if they can be read.
pub fn promotion(package: &Package, live: Option<&[Step]>) -> Vec<String> {
    /// A pull request's text is limited.
    const LISTED: usize = 100;
    let mut lines = Vec::new();
    for file in &package.migrations {
        let mut here = live.into_iter().flatten().filter(|step| step.place() == (&*file.store, &*file.database));
        let order = file.order.cast_signed();
        let has_text = |step: &Step| {
            let sql = lint::decoded(package.sql.get(&file.path)?).ok()?;
            Some(Script::parse(step.engine, &sql).ok()?.has_checksum(step.status.checksum.as_deref()?))
        };
        let fate = match here.clone().find(|step| step.order() == order && step.status.applied) {
            Some(step) if has_text(step) == Some(true) => continue,
            Some(_) => "will block the package: its order number was applied with different SQL",
            None if here.clone().any(|step| step.status.ahead.contains(&order)) => "is already in the ledger",
            None if here.clone().next().is_none() => "will be applied, unless the ledger has it",
            None if here.any(|step| step.order() > order && step.status.applied) => {
                "will block the package: a higher order number is already applied"
            }
            None => "will be applied",
        };
        lines.push(format!("migration: `{}` {fate}", printable::line(&file.path, 300).replace('`', "'")));
    }
    match lines.len() {
        0 => lines.push("migrations: all are applied".to_owned()),
        count if count > LISTED => drop(lines.splice(LISTED.., [format!("migrations: and {} more", count - LISTED)])),
        _ => {}
    }
    lines
}
