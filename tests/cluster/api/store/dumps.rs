//! Dumps, loads, and the dump that is kept before a migration.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_api_core::audit::AuditEvent;
use bko_api_core::rights::Role;
use bko_api_store::{Loaded, Store};
use bko_testkit::{ADDRESS, Cluster, Test, test};

use super::{Database, PASSWORD, add};

/// A later release's. It loses data, as a wrong one might.
const SECOND: &str = "CREATE TABLE notes (id bigserial PRIMARY KEY, person uuid REFERENCES people);
  UPDATE people SET name = 'lost'";

pub(super) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_dump_is_loaded_whole_or_not_at_all).guard(),
        test!(a_migration_is_preceded_by_a_dump_to_go_back_to).guard(),
        test!(the_access_hash_follows_access_and_not_activity),
    ]
}

pub(super) fn whole(url: &str) -> Result<bko_api_store::Database> {
    Ok(bko_api_store::Database::of(|key| (key == "url").then(|| url.to_owned()))?)
}

/// With an owner whose name has all that `COPY` escapes, and a trail.
async fn filled(name: &'static str) -> Result<(Database, Store)> {
    let (database, store) = Database::migrated(name).await?;
    add(&store, "ada@example.org", Some(Role::Owner)).await?;
    database.sql(r"update people set name = E'\\.\n\\.\n\t é', groups = '{a,b}'").await?;
    store.append_audit(&[event(), event()]).await?;
    Ok((database, store))
}

async fn the_access_hash_follows_access_and_not_activity(_: Arc<Cluster>) -> Result<()> {
    let (database, store) = filled("access_hash").await?;
    let reader = whole(&database.url())?;
    let mut before = reader.access_hash().await?;
    store.append_audit(&[event()]).await?;
    for (statement, is_change) in [
        ("update people set signed_in_at = now()", false),
        ("update people set totp_last_step = 7", false),
        ("update people set totp_key = 'A'", true),
        ("update people set recovery_codes = '{a}'", true),
        ("update workspace set requires_two_factor = true", true),
        ("update people set disabled = true", true),
        ("delete from grants", true),
    ] {
        database.sql(statement).await?;
        let after = reader.access_hash().await?;
        ensure!((after != before) == is_change, "{statement}");
        before = after;
    }
    Ok(())
}

fn event() -> AuditEvent {
    AuditEvent { actor: "ada@example.org".into(), action: "deploy".into(), ..AuditEvent::default() }
}

async fn rows(database: &Database) -> Result<String> {
    let tables = ["workspace", "people", "grants", "audit", "audit_head"];
    let each = tables.map(|table| format!("select to_json(t)::text from {table} t"));
    database.sql(&format!("{} order by 1", each.join(" union all "))).await
}

async fn a_dump_is_loaded_whole_or_not_at_all(_: Arc<Cluster>) -> Result<()> {
    let ((source, _), mut dump) = (filled("store_dumped").await?, Vec::new());
    source.sql("create table of_others as select 1 as one; grant select on of_others to store_dumped").await?;
    let summary = whole(&source.url())?.dump(&mut dump).await?;
    assert_eq!((summary.version, summary.people, summary.audit_entries), (6, 1, 2));

    let (target, store) = Database::migrated("store_loaded").await?;
    add(&store, "bob@example.org", None).await?;
    let (to, before) = (whole(&target.url())?, rows(&target).await?);
    assert_eq!(to.load(&dump[..], false).await?, Loaded::Kept { people: 1, is_same: false });
    let edited = String::from_utf8(dump.clone())?.replacen("ada@", "eve@", 1);
    for (damaged, why) in
        [(&dump[..dump.len() - 65], "truncated"), (edited.as_bytes(), "checksum"), (&b""[..], "truncated")]
    {
        let error = to.load(damaged, true).await.unwrap_err().error;
        ensure!(error.contains(why), "want {why:?}: {error}");
    }
    assert_eq!(rows(&target).await?, before);

    assert_eq!(to.load(&dump[..], true).await?, Loaded::Replaced { summary, foreign: vec!["of_others".into()] });
    assert_eq!(rows(&target).await?, rows(&source).await?);
    let schema = async |of: &Database| {
        let all =
            "select pg_get_constraintdef(oid) from pg_constraint where connamespace = 'bko_console'::regnamespace";
        of.sql(&format!("{all} order by 1")).await
    };
    assert_eq!(schema(&target).await?, schema(&source).await?);
    assert_eq!(to.load(&dump[..], false).await?, Loaded::Kept { people: 1, is_same: true });
    // A console that has run all along goes on with the trail.
    store.append_audit(&[event()]).await?;
    let check = store.check_audit().await?;
    assert_eq!((check.entries, check.broken_at), (3, None));

    // No console has seen this one, and the later release's migrates it.
    let empty = Database::empty("store_filled").await?;
    whole(&empty.url())?.load(&dump[..], false).await?;
    assert_eq!(rows(&empty).await?, rows(&source).await?);
    empty.store().with_migration("notes", SECOND).connect().await?;
    assert_eq!(empty.sql("select count(*) from notes").await?, "0");
    Ok(())
}

async fn a_migration_is_preceded_by_a_dump_to_go_back_to(_: Arc<Cluster>) -> Result<()> {
    let (database, store) = filled("store_upgraded").await?;
    // More than one part.
    database
        .sql("insert into teams (name, description) select n, repeat('x', 500000) from generate_series(1, 5) n")
        .await?;
    let (before, later) = (rows(&database).await?, database.store().with_migration("notes", SECOND));
    let earlier = whole(&database.url())?;
    ensure!(earlier.revert().await.unwrap_err().error.contains("which this release can use"));

    // A table that it may not read makes the dump fail.
    database.sql("create table of_others ()").await?;
    let error = later.connect().await.unwrap_err().error;
    ensure!(
        error.contains("cannot be dumped first") && !error.contains(PASSWORD) && !error.contains(ADDRESS),
        "{error}"
    );
    assert_eq!(rows(&database).await?, before);
    database.sql("drop table of_others").await?;

    later.connect().await?;
    assert_eq!(database.sql("select name from people").await?, "lost");
    assert_eq!(database.sql("select count(*) from _bko_dumps where version = 6").await?, "3");
    let refusal = store.connect().await.unwrap_err();
    ensure!(refusal.hint.is_some_and(|hint| hint.contains("cluster database revert")), "{}", refusal.error);

    // A dump has the sequences, and is not loaded by a release that lacks its version.
    database.sql("insert into notes (person) select id from people").await?;
    let mut dump = Vec::new();
    earlier.dump(&mut dump).await?;
    ensure!(String::from_utf8_lossy(&dump).contains(r#""sequences":{"notes_id_seq":1}"#));
    ensure!(earlier.load(&dump[..], true).await.unwrap_err().error.contains("the dump has version 7"));

    ensure!(matches!(earlier.revert().await?, Loaded::Replaced { summary, .. } if summary.version == 6));
    store.connect().await?;
    assert_eq!(rows(&database).await?, before);
    assert_eq!(database.sql("select sum(length(description)), to_regclass('notes') from teams").await?, "2500000|");
    // The upgrade can be made again.
    later.connect().await?;
    assert_eq!(database.sql("select name from people").await?, "lost");
    Ok(())
}
