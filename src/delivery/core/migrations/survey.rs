//! The tables of other tools: what they hold back, and a question about one.
//!
//! The question is an annotation that the status answers once. It changes no database.

use bko_base::{printable, shell};
use bko_sql_core::history::{History, Tool, Trace};
use bko_sql_core::{Ledger, Problem, Verb, fingerprint};
use serde::{Deserialize, Serialize};

use super::{Body, Step, request};
use crate::api::{MigrationSurvey, annotation};

/// The reason while another tool has applied what the ledger lacks.
pub const OTHER_TOOL: &str = "OtherTool";
const STRANGERS: usize = 10;

/// What is asked.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Survey {
    /// Whose table.
    pub tool: Tool,
    /// `[SCHEMA.]TABLE`, unless it is the tool's usual one.
    pub table: Option<String>,
}

impl Survey {
    /// Where to look, in this order.
    pub fn tables(&self) -> Vec<&str> {
        self.table.as_deref().map_or_else(|| self.tool.tables().to_vec(), |table| vec![table])
    }
}

/// The annotation, unless it is answered.
pub fn open(body: &Body) -> Option<&str> {
    body.annotation(annotation::SURVEY).filter(|text| answer_to(body, text).is_none())
}

/// The answer to this annotation.
pub fn answer_to<'a>(body: &'a Body, text: &str) -> Option<&'a MigrationSurvey> {
    body.status.survey.as_ref().filter(|answer| answer.request == fingerprint(text))
}

/// A migration as a tool would name it. One that was written by hand has only its order.
pub fn path(step: &Body) -> String {
    step.file_name().map_or_else(|| step.order().to_string(), str::to_owned)
}

/// The answer to an annotation. `steps` are those of one Store, lowest order first.
pub fn answer(text: &str, found: Result<(Tool, History), String>, steps: &[&Step]) -> MigrationSurvey {
    let (request, paths) = (fingerprint(text), Vec::from_iter(steps.iter().map(|step| path(step))));
    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
    match found.and_then(|(tool, history)| history.cover(tool, &paths)) {
        Ok(cover) => MigrationSurvey {
            request,
            order: steps[..cover.count].last().map(|step| step.order()),
            strangers: cover.strangers.iter().take(STRANGERS).map(|it| printable::line(it, 100)).collect(),
            refusal: None,
        },
        Err(why) => MigrationSurvey { request, refusal: Some(printable::line(&why, 1000)), ..Default::default() },
    }
}

/// The tools that may have applied a package's migration.
pub(crate) fn suspects(step: &Step) -> &'static [Tool] {
    step.file_name().map_or(&[], |file| Tool::behind(file, step.spec.migration.sql.as_deref().unwrap_or_default()))
}

/// Whether the tables of other tools count: no migration has changed the database, and nobody has said what it has.
pub fn is_undecided(steps: &[Step], ledger: &Ledger) -> bool {
    let mut decisions = steps.iter().filter_map(|step| request::decision(step).ok().flatten());
    ledger.highest().is_none() && !decisions.any(|it| matches!(it.verb, Verb::Baseline | Verb::RunAll))
}

/// What holds all migrations of a database back, if other tools have left a trace. `steps` come lowest order first.
pub fn held_back(traces: &[Trace], steps: &[Step]) -> Option<Problem> {
    let first = steps.first()?;
    let advice = match traces.iter().find_map(|trace| takeover(trace, steps)) {
        Some(advice) => advice,
        None => by_order(traces.first()?, first),
    };
    let tables: Vec<_> = traces.iter().map(|trace| format!("{:?}", trace.table.qualified())).collect();
    let message = format!(
        "{advice}; if the rows of {} do not belong to these migrations, run them all: {}",
        tables.join(", "),
        baseline("--none", first)
    );
    Some(Problem::new(OTHER_TOOL, message))
}

/// The advice for a table that lists the first file of its tool.
fn takeover(trace: &Trace, steps: &[Step]) -> Option<String> {
    let (tool, rows) = (trace.keeper.tool?, trace.rows.as_ref()?);
    let first = steps.iter().find(|step| suspects(step).contains(&tool))?;
    if !History::has_begun(tool, rows, &path(first)) {
        return None;
    }
    let mut advice = obstacle(tool, first).message;
    if !trace.table.is_default_of(tool) {
        advice += &format!(" --table {}", shell::quote(&trace.table.qualified()));
    }
    Some(advice)
}

/// The advice for a table from which no order can be taken.
fn by_order(Trace { table, keeper, rows }: &Trace, first: &Step) -> String {
    let found = match (keeper.tool, rows) {
        (_, None) => "cannot be read by the Store's user".to_owned(),
        (Some(tool), Some(rows)) if !History::has_begun(tool, rows, &path(first)) => {
            format!("has applied migrations, and no row matches the first one here, {}", path(first))
        }
        _ => "has applied migrations".to_owned(),
    };
    format!(
        "the table {:?} of {} {found}, so no migration runs; if the database already has these migrations under \
             any name, record the last one that it has: {}",
        table.qualified(),
        keeper.name,
        baseline("ORDER", first)
    )
}

/// What holds the migrations back that a tool has applied already.
pub fn obstacle(tool: Tool, first: &Step) -> Problem {
    let (name, command) = (tool.name(), baseline(&format!("--from {}", tool.name()), first));
    Problem::new(
        OTHER_TOOL,
        format!("{name} has migrated this database, so no migration runs; to take over from that tool: {command}"),
    )
}

/// The command that records a baseline of this migration's database.
pub fn baseline(arguments: &str, step: &Step) -> String {
    let (store, database) = step.place();
    let [namespace, store, database] = [step.namespace(), store, database].map(shell::quote);
    format!(
        "bko-install migrate baseline {arguments} -n {namespace} --store {store} --database {database} --reason WHY"
    )
}
