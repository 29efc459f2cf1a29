//! A package's migrations as objects, and whether its workload may start.
//!
//! The last object of each database carries the release annotation. It is written after all other changes, and
//! its status repeats it once the ledger was read again. So `ahead` is never judged by an older reading. That status
//! also says whether all are applied, so the workload does not wait for the statuses of a long history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bko_base::json::to_value;
use bko_base::write::Write;
use bko_sql_core::Style;
use serde_json::json;

use super::build::{self, Desired, annotate};
use super::observed::annotated;
use super::plan::{Kind, Plan};
use super::verdict::{PROGRESSING, Verdict};
use crate::api::{Migration, Mode, SchemaPolicy, annotation, condition, reason};
use crate::manifest;
use crate::migrations::{self, Body, Step, lint};

/// The annotations that follow the package.
const MARKS: [&str; 3] = [annotation::FILE, annotation::AFTER, annotation::RELEASE];

/// Plans the objects. The verdict is that of `MigrationsApplied`.
pub fn converge(desired: &Desired<'_>, plan: &mut Plan) -> Result<Verdict, Verdict> {
    let wanted = objects(desired)?;
    let live: BTreeMap<_, _> = desired.observed.live.migrations.iter().map(|step| (identity(step), step)).collect();
    let before = plan.writes.len();
    let witnesses = prune(desired, &wanted, plan);
    let mut own = Vec::new();
    for step in wanted {
        match live.get(&identity(&step)).copied() {
            None => plan.writes.push(Write::Create(to_value(&step))),
            Some(live) => {
                plan.writes.extend(revised(live, &step).map(|step| Write::Update(to_value(&step))));
                own.push(live);
            }
        }
    }
    if plan.writes.len() > before {
        let writing = || Verdict::waiting(PROGRESSING, "waiting for the package's migrations");
        return Err(desired.observed.refusal.clone().unwrap_or_else(writing));
    }
    let complete: BTreeSet<_> = own.iter().filter(|step| step.is_complete()).map(|step| step.place()).collect();
    // A status that is still to be written. One that tells of a new trouble counts.
    let lags = |step: &Step| {
        complete.contains(&step.place()) && !condition::is_true(&step.status.conditions, condition::STALLED)
    };
    let open = own.iter().filter(|step| !step.is_ready() && !lags(step));
    match open.min_by_key(|step| !condition::is_true(&step.status.conditions, condition::STALLED)) {
        Some(step) => Err(held_back(step)),
        None => ahead(desired, &own, &witnesses),
    }
}

fn identity(step: &Step) -> (String, String, migrations::Engine) {
    (step.name().to_owned(), step.namespace().to_owned(), step.engine)
}

/// In the order of execution.
fn objects(desired: &Desired<'_>) -> Result<Vec<Step>, Verdict> {
    let files = &desired.pulled.package.migrations;
    if !files.is_empty() && desired.settings.mode != Mode::Semantic {
        // Nothing is undone, so a package that can never start must not change a schema.
        desired.pod()?;
    }
    let mut all: Vec<Step> = Vec::new();
    for (at, file) in files.iter().enumerate() {
        let next = files.get(at + 1).filter(|next| (&next.store, &next.database) == (&file.store, &file.database));
        if let Some(twin) = next.filter(|next| next.order == file.order) {
            let message = format!("{:?} and {:?} have the same order number: renumber one", file.path, twin.path);
            return Err(Verdict::stalled("DuplicateOrder", message));
        }
        let mut step = object(desired, file, next.is_none())?;
        if let Some(lower) = all.last().filter(|lower| lower.place() == step.place()) {
            annotate(&mut Arc::make_mut(&mut step.body).metadata, annotation::AFTER, lower.name());
        }
        all.push(step);
    }
    Ok(all)
}

fn object(desired: &Desired<'_>, file: &manifest::Migration, is_last: bool) -> Result<Step, Verdict> {
    let (manifest::Migration { store, database, order, path, .. }, owner) = (file, &desired.observed.object.metadata);
    let connector = desired.observed.connectors.get(store).ok_or_else(|| {
        let message = format!("{path:?}: namespace {:?} has no Store {store:?}", desired.namespace);
        Verdict::waiting(reason::STORE_NOT_FOUND, message)
    })?;
    let written_for = file.engine.as_deref().and_then(migrations::engine);
    let engine = migrations::engine(connector).filter(|engine| written_for.is_none_or(|meant| meant == *engine));
    let engine = engine.ok_or_else(|| {
        let meant = file.engine.as_deref().unwrap_or("postgres or clickhouse");
        let message = format!("{path:?} is for {meant}, but Store {store:?} has the connector {connector:?}");
        Verdict::stalled(migrations::WRONG_ENGINE, message)
    })?;
    let sql = lint::decoded(desired.pulled.package.sql.get(path).map_or(&[], Vec::as_slice))
        .map_err(|why| Verdict::stalled(reason::GENERATION_FAILED, format!("{path:?}: {why}")))?;
    let place = build::hash(json!([owner.namespace, owner.name, store, database]));
    let mut body =
        Body { metadata: desired.metadata(&format!("{}-{order}-{place}", desired.name())), ..Body::default() };
    annotate(&mut body.metadata, annotation::FILE, path);
    if is_last {
        let release = build::hash(json!([owner.generation, desired.digest()]));
        annotate(&mut body.metadata, annotation::RELEASE, &release);
    }
    let (store, database, order) = (store.clone(), database.clone(), order.cast_signed());
    let Style { transaction, variables, .. } = file.style(desired.pulled.package.transform.spec.migrations.as_ref());
    body.spec.migration = Migration {
        store,
        database,
        order,
        sql: Some(sql.into_owned()),
        transaction,
        variables,
        ..Migration::default()
    };
    Ok(Step { engine, body: body.into() })
}

/// The live object as it should be, if it differs. A new version alone rewrites no applied object.
fn revised(live: &Step, wanted: &Step) -> Option<Step> {
    let differs = |key| annotated(&live.metadata, key) != annotated(&wanted.metadata, key);
    let (old, new) = (&live.spec.migration, &wanted.spec.migration);
    let is_stale = (&old.sql, old.transaction, old.variables) != (&new.sql, new.transaction, new.variables)
        || MARKS.into_iter().any(differs)
        || (!live.status.applied && differs(annotation::DIGEST));
    is_stale.then(|| {
        let mut step = live.clone();
        let body = Arc::make_mut(&mut step.body);
        body.metadata.annotations.get_or_insert_default().retain(|key, _| !MARKS.contains(&key.as_str()));
        body.metadata = build::overlaid(&body.metadata, wanted.metadata.clone());
        body.spec.migration.sql.clone_from(&new.sql);
        (body.spec.migration.transaction, body.spec.migration.variables) = (new.transaction, new.variables);
        body.spec.migration.statements.clear();
        step
    })
}

/// Deletes what the package lacks.
///
/// Returns the applied objects of databases that the package has no file for. They stay, since nothing else would
/// tell that such a database is ahead.
fn prune<'a>(desired: &Desired<'a>, wanted: &[Step], plan: &mut Plan) -> Vec<&'a Step> {
    let (live, kept) = (desired.observed.live.migrations.iter(), BTreeSet::from_iter(wanted.iter().map(identity)));
    let (witnesses, surplus): (Vec<_>, Vec<_>) =
        live.filter(|live| !kept.contains(&identity(live))).partition(|live| {
            live.status.applied
                && desired.is_here(&live.metadata)
                && wanted.iter().all(|step| step.place() != live.place())
        });
    surplus.iter().for_each(|step| plan.delete(Kind::of(step.engine), &step.metadata));
    witnesses
}

fn held_back(step: &Step) -> Verdict {
    let (state, why) = step.state();
    let message = format!("{} ({}) is {state}: {why}", step.file().unwrap_or_default(), step.name());
    match state {
        migrations::PENDING | migrations::RUNNING => Verdict::waiting(PROGRESSING, message),
        _ if condition::is_true(&step.status.conditions, condition::STALLED) => {
            Verdict::stalled("MigrationStalled", message)
        }
        _ => Verdict::waiting("WaitingForMigration", message),
    }
}

fn ahead(desired: &Desired<'_>, own: &[&Step], witnesses: &[&Step]) -> Result<Verdict, Verdict> {
    let refuses = desired.observed.object.spec.schema_policy == Some(SchemaPolicy::Refuse);
    let mut orders: BTreeSet<_> = witnesses.iter().map(|step| (step.place(), step.order())).collect();
    for last in own.iter().filter(|step| step.release().is_some()) {
        if last.release() == last.status.release.as_deref() {
            orders.extend(last.status.ahead.iter().map(|order| (last.place(), *order)));
        } else if refuses {
            let message =
                format!("schemaPolicy is refuse, so the ledger is read first; {}: {}", last.name(), last.state().1);
            return Err(Verdict::waiting(PROGRESSING, message));
        }
    }
    let orders: Vec<_> =
        orders.iter().take(10).map(|((store, database), order)| format!("{store}/{database}/{order}")).collect();
    let found = format!("the ledger has migrations that are missing from this version: {}", orders.join(", "));
    match own.len() {
        0 if orders.is_empty() => Ok(Verdict::ready("NoMigrations", "the package has no migrations")),
        count if orders.is_empty() => {
            Ok(Verdict::ready("MigrationsApplied", format!("{count} of {count} are applied")))
        }
        _ if refuses => {
            let message = format!("{found}; promote a version that has them, or set schemaPolicy to allow-ahead");
            Err(Verdict::stalled("SchemaAhead", message))
        }
        _ => Ok(Verdict::ready("SchemaAhead", found)),
    }
}
