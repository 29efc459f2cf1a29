//! The scratch app's database: a row goes in, and comes back from a backup. Shell.

use bko_apps::data::ops::addons::server::Server;
use bko_apps::data::ops::addons::spec::NewResource;
use bko_apps::data::ops::backups::restore::DatabaseRestore;
use bko_apps::deploy::ops::order::Order;
use bko_apps_core::api::{PostgresSpec, label};
use bko_apps_core::bindings::AddonKind::Postgres;
use bko_apps_core::config::Config;
use bko_apps_core::quantity::millis;
use bko_apps_data_core::dump::PROVED;
use bko_apps_data_core::postgres;
use bko_base::error::failed;
use bko_workload::fields::MetadataExt as _;
use serde_json::Map;

use super::app::App;
use super::obstacles::Watched;
use super::trial::{POLICY_TIMEOUT, persist};
use super::{Outcome, api, unavailable};

pub(super) const DATABASE: &str = "db";
const COPY: &str = "copy";
const SELECT: &str = "SELECT word FROM verify";

fn server(app: &App<'_>, name: &str) -> Watched {
    Watched::Labelled(app.scratch.project(), format!("{}%3D{name}", label::POSTGRES))
}

/// A size of 256 MiB, if there is one, so that the run fits beside the apps of a small server. Where the default size
/// is too small for a database, it is the smallest that a database can have.
fn size(config: &Config, version: &str) -> Option<String> {
    let suits = |size: Option<&String>| {
        let spec = PostgresSpec { size: size.cloned(), version: Some(version.into()), ..PostgresSpec::default() };
        postgres::check(&spec, config).is_ok()
    };
    let suiting = config
        .sizes
        .iter()
        .filter(|(name, size)| suits(Some(name)) && (!suits(None) || millis(&size.memory) == millis("256Mi")));
    suiting.min_by_key(|(_, size)| millis(&size.memory)).map(|(name, _)| name.clone())
}

pub(super) async fn create(app: &App<'_>) {
    let work = async {
        let mut spec = Map::from_iter([("version".to_owned(), app.version.as_str().into())]);
        spec.extend(size(&app.config, &app.version).map(|size| ("size".to_owned(), size.into())));
        // Its log is stored from the start.
        if app.config.backup.log {
            app.scratch.note_dumps(app.trial).await?;
        }
        app.backend.create_addon(NewResource { kind: Postgres, name: DATABASE.into(), spec, url: None }).await?;
        app.backend.until_ready(Postgres, DATABASE, app.trial.args.timeout).await?;
        Ok(format!("PostgreSQL {} is running on its disk", app.version))
    };
    app.trial.step("database", &[server(app, DATABASE)], work).await;
}

/// From the app's own instance, so it takes the binding, cluster DNS and the way through the policies.
pub(super) async fn write(app: &App<'_>) {
    if !app.trial.needs("row", &["deploy", "database"]) {
        return;
    }
    let work = async {
        app.release(Order::Attach(Postgres, DATABASE.into(), None)).await?;
        let create = format!("CREATE TABLE IF NOT EXISTS verify AS SELECT '{}'::text AS word", app.scratch.app());
        let script = r#"PGCONNECT_TIMEOUT=15 exec psql "$DATABASE_URL" -qAt -v ON_ERROR_STOP=1 -c "$1" -c "$2""#;
        let command = ["sh", "-c", script, "sh", &create, SELECT].map(str::to_owned);
        let (project, pod) = (app.scratch.project(), app.pod().await?);
        let attempt = async || api::exec(&app.trial.client, &project, pod.metadata.name(), command.to_vec()).await;
        let read = persist(POLICY_TIMEOUT, attempt).await;
        let hint =
            "the app must be able to reach cluster DNS, as set in networkPolicy.dnsPeers, and pods on other nodes";
        has_row(app, &read.map_err(|failure| if failure.hint.is_some() { failure } else { failure.hint(hint) })?)?;
        Ok("the app wrote a row into the attached database, and read it".into())
    };
    app.trial.step("row", &app.watched(), work).await;
}

fn has_row(app: &App<'_>, read: &str) -> Outcome {
    let want = app.scratch.app();
    if read == want { Ok(()) } else { Err(failed(format!("expected the row {want:?}, found {read:?}"))) }
}

/// Fails unless this database has the app's row, and no other.
pub(super) async fn expect_row(app: &App<'_>, database: &str) -> Outcome {
    let server = Server::of(&app.context, Postgres, database).await?;
    let command = server.client(["-qAt", "-c", SELECT].map(str::to_owned).into());
    has_row(app, &api::exec(&app.trial.client, &app.scratch.project(), &server.pod, command).await?)
}

pub(super) async fn back_up(app: &App<'_>) {
    let (trial, backend, limit) = (app.trial, &app.backend, app.trial.args.timeout);
    let back_up = async {
        app.scratch.note_dumps(trial).await?;
        let backup = backend.back_up(Postgres.into(), DATABASE, limit).await?;
        if backup.phase != PROVED {
            let why = backup.message.unwrap_or_default();
            return Err(failed(format!("the backup is {}: {why}", backup.phase)));
        }
        Ok("dumped, verified, stored and read back".into())
    };
    if let Some((why, hint)) = unavailable::backups(&app.config) {
        trial.skip("backup", why, hint);
    } else if trial.needs("backup", &["row"]) {
        trial.step("backup", &[app.scratch.dump_jobs()], back_up).await;
    }
}

pub(super) async fn restore(app: &App<'_>) {
    let (trial, backend, limit) = (app.trial, &app.backend, app.trial.args.timeout);
    let restore = async {
        let copy = DatabaseRestore { name: COPY.into(), ..DatabaseRestore::default() };
        backend.restore_database(Postgres, DATABASE, copy).await?;
        backend.until_ready(Postgres, COPY, limit).await?;
        expect_row(app, COPY).await?;
        Ok("a new database has the row from the backup".into())
    };
    if trial.needs("restore", &["backup"]) {
        trial.step("restore", &[server(app, COPY), app.scratch.dump_jobs()], restore).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_database_is_small_unless_the_installation_has_no_such_size() {
        let of = |default: &str| size(&Config { default_size: default.into(), ..Config::default() }, "17");
        assert_eq!([of("standard"), of("tiny")], [Some("shared-m".into()), Some("shared-m".into())]);
        let mut config = Config { default_size: "standard".into(), ..Config::default() };
        config.sizes.retain(|_, size| millis(&size.memory) != millis("256Mi"));
        assert_eq!(size(&config, "17"), None);
    }
}
