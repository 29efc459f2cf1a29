//! Reads the tables of other tools. IO: databases.

use std::collections::BTreeMap;

use bko_delivery_core::api::MigrationSurvey;
use bko_delivery_core::migrations::Step;
use bko_delivery_core::migrations::survey::{self, Survey};
use bko_delivery_core::migrations::wanted::Inputs;
use bko_sql::Engine;
use bko_sql_core::Problem;
use bko_sql_core::history::{History, Tool};
use serde_json::Value;

/// By the name of their Store.
type Engines = BTreeMap<String, Box<dyn Engine>>;

/// The answers to open surveys, by the name of the object that has asked.
pub(super) async fn answers(steps: &[Step], engines: &mut Engines) -> BTreeMap<String, MigrationSurvey> {
    let mut answers = BTreeMap::new();
    for step in steps {
        let (Some(text), Some(engine)) = (survey::open(step), engines.get_mut(step.place().0)) else { continue };
        let own: Vec<_> = steps.iter().filter(|it| it.place() == step.place()).collect();
        answers.insert(step.name().to_owned(), survey::answer(text, history(&mut **engine, text).await, &own));
    }
    answers
}

async fn history(engine: &mut dyn Engine, annotation: &str) -> Result<(Tool, History), String> {
    let asked: Survey = serde_json::from_str(annotation).map_err(|_| "the annotation does not name a known tool")?;
    let missing = || format!("the database has no table {:?}; choose another with --table", asked.tables()[0]);
    let rows = rows(engine, &asked).await.map_err(|problem| problem.message)?.ok_or_else(missing)?;
    Ok((asked.tool, History::read(asked.tool, &rows)?))
}

async fn rows(engine: &mut dyn Engine, asked: &Survey) -> Result<Option<Vec<Value>>, Problem> {
    for table in asked.tables() {
        if let Some(rows) = engine.rows(table).await? {
            return Ok(Some(rows));
        }
    }
    Ok(None)
}

/// Before anything has run: whether another tool has migrated the database.
pub(super) async fn other_tool(inputs: &Inputs, engines: &mut Engines) -> Result<Option<Problem>, Problem> {
    let Some(first) = inputs.steps.first().filter(|_| survey::is_undecided(&inputs.steps, &inputs.ledger)) else {
        return Ok(None);
    };
    let Some(engine) = engines.get_mut(first.place().0) else { return Ok(None) };
    Ok(survey::held_back(&bko_sql::traces(&mut **engine).await?, &inputs.steps))
}
