//! What an upgrade does with the database: the rehearsal of its migrations, and the downgrade that undoes them.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_api_core::audit::AuditEvent;
use bko_api_core::rights::Role;
use bko_api_store::{Hash, Via};
use bko_testkit::{Cluster, Test, test};

use super::dumps::whole;
use super::{Database, KEY, add};

const TOTP_KEY: &str = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ";

/// A faulty release's migration: it locks everybody out, and no session can start.
const FAULTY: &str = "UPDATE people SET disabled = true; CREATE TABLE notes (id bigint PRIMARY KEY);
  ALTER TABLE bko_console.sessions ADD CONSTRAINT broken CHECK (false) NOT VALID";

pub(super) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_migration_is_rehearsed_and_undone_without_losing_later_changes)]
}

async fn a_migration_is_rehearsed_and_undone_without_losing_later_changes(_: Arc<Cluster>) -> Result<()> {
    let (database, store) = Database::migrated("store_downgraded").await?;
    add(&store, "ada@example.org", Some(Role::Owner)).await?;
    add(&store, "bob@example.org", None).await?;
    let token = "select gen_random_uuid(), email, id, 'ci', now() + interval '1 day' from people";
    database.sql(&format!("insert into tokens (id, hash, person, name, expires_at) {token}")).await?;
    database.sql(&format!("update people set totp_key = '{TOTP_KEY}' where email like 'ada%'")).await?;
    rehearsals_change_nothing(&database).await?;

    let earlier = whole(&database.url())?;
    assert_eq!(earlier.downgrade(6, KEY.as_bytes()).await?, None);
    let later = database.store().with_migration("faulty", FAULTY);
    later.connect().await?;
    add(&later, "eve@example.org", None).await?;
    database
        .sql("update people set name = 'Bob' where email like 'bob%'; delete from tokens where hash like 'ada%'")
        .await?;
    let by_token = AuditEvent { token_id: "1".into(), token_name: "ci".into(), ..AuditEvent::default() };
    later.append_audit(&[AuditEvent::default(), by_token, AuditEvent::default()]).await?;

    let downgraded = earlier.downgrade(6, KEY.as_bytes()).await?.context("nothing was undone")?;
    assert_eq!((downgraded.from, downgraded.losses.len()), (7, 0), "{downgraded:?}");
    assert_eq!(earlier.downgrade(6, KEY.as_bytes()).await?, None);
    store.connect().await?;
    // Only Ada's row was last written by the migration.
    let people = "select string_agg(concat_ws(':', left(email, 3), name, disabled), ' ' order by email) from people";
    assert_eq!(database.sql(people).await?, "ada::f bob:Bob:t eve::f");
    assert_eq!(database.sql("select hash, to_regclass('notes') from tokens").await?, "bob@example.org|");

    // Sessions start again, and the console removes the person of a check that was killed.
    let session = earlier.add_test_person(None).await?.session.context("no session")?;
    let caller = store.caller(&Hash::of(&session), &Via::Cookie).await?.context("the session is refused")?;
    ensure!(caller.grants.is_empty());
    database.sql("update people set created_at = now() - interval '3 minutes'").await?;
    store.sweep().await?;
    assert_eq!(database.sql("select count(*), (select count(*) from sessions) from people").await?, "3|0");

    // A version without deployers.
    let grant =
        "insert into grants (person, project, role) select id, 'shop', 'deployer' from people where name = 'Bob'";
    database
        .sql(&format!(r#"{grant}; update tokens set ceiling = '{{"role": "deployer", "project": "shop"}}'"#))
        .await?;
    let downgraded = earlier.downgrade(5, KEY.as_bytes()).await?.context("nothing was undone")?;
    ensure!(
        matches!(&downgraded.losses[..], [loss] if loss.contains("(2) now have the role viewer")),
        "{downgraded:?}"
    );
    let roles = "select role, ceiling->>'role', ceiling->>'project' from grants, tokens where project = 'shop'";
    assert_eq!(database.sql(roles).await?, "viewer|viewer|shop");

    // The version of 0.3.0, of which no dump is kept.
    let downgraded = earlier.downgrade(2, KEY.as_bytes()).await?.context("nothing was undone")?;
    ensure!(matches!(&downgraded.losses[..], [loss] if loss.contains("from number 2 on")), "{downgraded:?}");
    assert_eq!(database.sql("select totp_key from people where email like 'ada%'").await?, TOTP_KEY);
    let pending = earlier.rehearse().await?.migrations;
    assert_eq!(pending, ["0003_lifetimes", "0004_origins", "0005_receipts", "0006_deployer"]);
    store.connect().await?;
    let trail = store.check_audit().await?;
    assert_eq!((trail.entries, trail.broken_at), (3, None));
    assert_eq!(database.sql(people).await?, "ada::f bob:Bob:t eve::f");
    Ok(())
}

async fn rehearsals_change_nothing(database: &Database) -> Result<()> {
    let state = "select (select json_agg(p order by email) from people p),
        (select json_agg(nspname order by nspname) from pg_namespace)";
    let before = database.sql(state).await?;
    // A console is in the middle of a change, and neither waits for the other.
    let console = database.hold("UPDATE people SET name = 'held'; DELETE FROM sessions").await?;
    let rehearse =
        async |sql: &'static str| anyhow::Ok(whole(&database.url())?.with_migration("next", sql).rehearse().await?);
    ensure!(whole(&database.url())?.rehearse().await?.migrations.is_empty());
    assert_eq!(rehearse(FAULTY).await?.migrations, ["0007_next"]);
    for (sql, why) in [
        ("ALTER TABLE people ADD COLUMN team text NOT NULL", "SQLSTATE 23502"),
        ("ALTER TABLE people ADD COLUMN n int; UPDATE people SET n = email::int", "SQLSTATE 22P02"),
        ("DELETE FROM tokens", "deletes rows of the table tokens"),
    ] {
        let error = rehearse(sql).await.err().context("it has passed")?.to_string();
        ensure!(error.contains("migration 7 (next)") && error.contains(why) && !error.contains('@'), "{error}");
    }
    drop(console);
    assert_eq!(database.sql(state).await?, before);
    Ok(())
}
