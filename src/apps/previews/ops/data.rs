//! The consent of an app's admin that the previews of an app begin with its data. Shell.

use bko_apps_core::api::{App, Postgres};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::preview::data::{self, CONSENTS, Consent};
use bko_apps_core::{preview, project, validate};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{Api, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::ops::context::{Context, Outcome, Reason, ask, because, refused, timestamp, unless, usage};
use crate::projects::ops::lifecycle::{self, existing_namespace};

/// In bytes. All annotations of a namespace may have four times as many.
const LONGEST_SQL: usize = 64 << 10;

/// Whose previews may begin with the data of an app.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct PreviewData {
    /// By the app and the database.
    pub(crate) consents: Vec<DataConsent>,
}

/// An admin's word that the previews of one app may begin with one database, once it is scrubbed.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DataConsent {
    /// That app.
    pub(crate) app: String,
    /// The database that is copied.
    pub(crate) database: String,
    /// The database of the previews that gets the copy.
    pub(crate) into: String,
    /// The SHA-256 of the SQL that scrubs it.
    pub(crate) scrub_sha256: String,
    /// Whose word it is.
    pub(crate) by: Option<String>,
    /// When it was given.
    pub(crate) at: Option<Time>,
    /// Why no preview gets a copy at present.
    pub(crate) problem: Option<String>,
}

/// A consent to give. It replaces an earlier one for the same app and database.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewDataConsent {
    /// The database to copy. Default: the only one.
    pub(crate) database: Option<String>,
    /// The database of the previews that gets the copy. Default: the one of the same name, or the only one.
    pub(crate) into: Option<String>,
    /// The SQL that scrubs the copy, in one transaction.
    pub(crate) scrub: String,
}

async fn other(ctx: &Context, name: &str) -> Outcome<App> {
    Context::new(ctx.client.clone(), name, drop)?.app().await
}

/// The consents of this app.
pub(crate) async fn list(ctx: &Context) -> Outcome<PreviewData> {
    let (mut consents, own) = (Vec::new(), &ctx.name);
    let space = existing_namespace(ctx).await?;
    for Consent { app, uid, database, into, scrub, by, at } in data::consents(&space.metadata) {
        let is_void = match other(ctx, &app).await {
            Ok(parent) => parent.uid() != Some(uid),
            Err(failure) => failure.into_problem().reason == Reason::NotFound,
        };
        let is_proved = |found: &Postgres| found.status.as_ref().is_some_and(|it| it.last_good_backup.is_some());
        let problem = match ctx.get::<Postgres>(&database).await? {
            _ if is_void => Some(format!(
                "the app {app} that was allowed to use the data no longer exists: allow it again, or revoke the \
                 permission"
            )),
            None => Some(format!("database {database} no longer exists")),
            Some(found) if is_proved(&found) => None,
            Some(_) => {
                Some(format!("{database} has no verified backup: run `bko-install app pg backup {database} -a {own}`"))
            }
        };
        let scrub_sha256 = hex::encode(Sha256::digest(&scrub));
        consents.push(DataConsent { app, database, into, scrub_sha256, by, at, problem });
    }
    Ok(PreviewData { consents })
}

/// Lets the previews of `app` begin with a database of this one.
pub(crate) async fn allow(ctx: &Context, app: &str, asked: NewDataConsent) -> Outcome<PreviewData> {
    check_sql(&asked.scrub)?;
    let (space, parent) = (existing_namespace(ctx).await?, other(ctx, app).await?);
    if let Some(its) = preview::parent(&parent.metadata) {
        return Err(usage(format!("{app} is a preview")).hint(format!("specify its parent app, {its}")));
    }
    let own = Vec::from_iter(ctx.list::<Postgres>("").await?.iter().map(|database| database.name_any()));
    let database = choose(("database", &ctx.name), asked.database, &own)?;
    let bound = parent.spec.bindings.iter().filter(|binding| binding.addon_kind() == Some(AddonKind::Postgres));
    let bound = Vec::from_iter(bound.map(|binding| binding.name.clone()));
    let into = choose(("into", app), asked.into.or(bound.contains(&database).then(|| database.clone())), &bound)?;
    let mut all = data::consents(&space.metadata);
    let uid = parent.uid().unwrap_or_default();
    all.retain(|old| old.app != app || (old.uid == uid && old.database != database && old.into != into));
    let (by, at) = (ctx.acting_as_caller().await.actor, Some(Time(timestamp())));
    all.push(Consent { app: app.into(), uid, database, into, scrub: asked.scrub, by, at });
    all.sort_by_key(|one| (one.app.clone(), one.database.clone()));
    store(ctx, &space, &all).await
}

/// Takes back all that the previews of `app` were allowed. The copies that they have stay.
pub(crate) async fn revoke(ctx: &Context, app: &str) -> Outcome<PreviewData> {
    validate::name(app).map_err(usage)?;
    let space = existing_namespace(ctx).await?;
    let (gone, kept): (Vec<_>, Vec<_>) = data::consents(&space.metadata).into_iter().partition(|one| one.app == app);
    if gone.is_empty() {
        let failure =
            because(Reason::NotFound, format!("the previews of {app} are not allowed to use the data of {}", ctx.name));
        return Err(failure.hint("`bko-install app previews data` lists the apps whose previews are allowed to"));
    }
    store(ctx, &space, &kept).await
}

/// With the version that was read, so that no consent which was revoked meanwhile comes back.
async fn store(ctx: &Context, space: &Namespace, all: &[Consent]) -> Outcome<PreviewData> {
    let text = (!all.is_empty()).then(|| json!(all).to_string());
    let metadata = json!({"resourceVersion": space.metadata.resource_version, "annotations": {CONSENTS: text}});
    lifecycle::patch_namespace(ctx, metadata).await?;
    list(ctx).await
}

/// The database that a field names among `all` of an app, or the only one.
fn choose((field, app): (&str, &str), named: Option<String>, all: &[String]) -> Outcome<String> {
    let hint = format!("choose one of {} with --{field}", all.join(", "));
    match (named, all) {
        (_, []) => {
            let hint = format!("create a database with `bko-install app pg create db -a {app}`, and attach it");
            Err(refused(format!("app {app} does not use a database")).hint(hint))
        }
        (Some(name), _) if all.contains(&name) => Ok(name),
        (Some(name), _) => Err(usage(format!("{field}: app {app} does not use a database named {name:?}")).hint(hint)),
        (None, [only]) => Ok(only.clone()),
        (None, _) => Err(usage(format!("{field}: app {app} uses more than one database")).hint(hint)),
    }
}

/// Finds what would otherwise fail only in the first preview. The server has the last word.
fn check_sql(sql: &str) -> Outcome {
    if sql.lines().map(str::trim).all(|line| line.is_empty() || line.starts_with("--")) {
        return Err(usage("scrub: the SQL has no statement").hint("if the data needs no scrubbing, write `SELECT 1;`"));
    }
    if sql.len() > LONGEST_SQL || sql.contains('\0') {
        return Err(usage(format!("scrub: expected text of at most {} KiB", LONGEST_SQL >> 10)));
    }
    let ends = ["begin;", "commit;", "rollback;", "start transaction;"];
    match (1..).zip(sql.lines()).find(|(_, line)| ends.contains(&line.trim().to_lowercase().as_str())) {
        Some((number, line)) => Err(usage(format!("scrub: line {number}: `{}` cannot be used", line.trim()))
            .hint("remove that statement: the whole file runs in one transaction")),
        None => Ok(()),
    }
}

/// Why the new previews of a parent begin without the data of `source`. A caller who may not look is told nothing.
pub(crate) async fn obstacle(ctx: &Context, parent: &App, source: &str) -> Outcome<Option<String>> {
    if let Err(fault) = validate::name(source) {
        return Ok(Some(fault));
    }
    let (all, name, own) = (Api::<Namespace>::all(ctx.client.clone()), project::namespace(source), &ctx.name);
    let found = ask(format!("read namespace {name}"), unless(403, all.get_opt(&name))).await?;
    let is_missing = found.is_some_and(|found| data::given_to(parent, &found.unwrap_or_default().metadata).is_empty());
    Ok(is_missing.then(|| {
        format!(
            "the previews of {own} are not allowed to use the data of {source}: an admin of {source} can allow \
                 it with `bko-install app previews data allow {own} --scrub FILE -a {source}`"
        )
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sql_that_cannot_scrub_is_refused_with_its_line() {
        let said = |sql: &str| check_sql(sql).unwrap_err().into_problem().error;
        assert_eq!(said("-- later\n\n"), "scrub: the SQL has no statement");
        assert_eq!(said("TRUNCATE mail;\r\n Rollback;\r\n"), "scrub: line 2: `Rollback;` cannot be used");
        assert_eq!(said(&"SELECT 1;".repeat(8000)), "scrub: expected text of at most 64 KiB");
        assert!(check_sql("DO $$\nBEGIN\n  TRUNCATE mail;\nEND $$;").is_ok());
    }

    #[test]
    fn a_database_is_guessed_only_where_there_is_one() {
        let of = |named: Option<&str>, all: &[&str]| {
            let all = Vec::from_iter(all.iter().map(|name| (*name).to_owned()));
            choose(("into", "shop"), named.map(String::from), &all).map_err(|it| it.into_problem().error)
        };
        assert_eq!([of(None, &["db"]), of(Some("db"), &["a", "db"])], [Ok("db".into()), Ok("db".into())]);
        assert_eq!(of(None, &["a", "b"]).unwrap_err(), "into: app shop uses more than one database");
        assert_eq!(of(Some("c"), &["a"]).unwrap_err(), "into: app shop does not use a database named \"c\"");
        assert_eq!(of(None, &[]).unwrap_err(), "app shop does not use a database");
    }
}
