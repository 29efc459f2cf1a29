//! Connections, migrations and outages.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_api_core::problem::{Problem, Reason};
use bko_api_store::Store;
use bko_testkit::{ADDRESS, Cluster, ROOT, Test, eventually, test};

use super::{Database, PASSWORD, add};

pub(super) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(two_stores_migrate_an_empty_database_once),
        test!(a_store_names_an_interrupted_migration_and_a_later_version),
        test!(a_store_tells_of_an_outage_and_outlasts_it).variant(),
        test!(a_store_checks_certificates_as_its_url_says),
        test!(a_store_works_behind_a_pooler).variant(),
    ]
}

/// Fails unless a call has failed with these words in its error or its hint.
fn tells<T>(outcome: Result<T, Problem>, words: &str) -> Result<()> {
    let said = format!("{:?}", outcome.as_ref().err());
    let is_typed = outcome.is_err_and(|problem| problem.reason == Reason::DatabaseUnavailable);
    ensure!(is_typed && said.contains(words) && !said.contains(PASSWORD), "want {words:?}: {said}");
    Ok(())
}

/// Looks at a store while it runs.
async fn running(store: &Store, look: impl Future<Output = Result<()>>) -> Result<()> {
    tokio::select! {
        () = store.run() => anyhow::bail!("the store has ended"),
        seen = look => seen,
    }
}

async fn works(store: &Store) -> Result<()> {
    eventually("the store works", async || Ok(store.workspace().await.map(drop)?)).await
}

async fn two_stores_migrate_an_empty_database_once(_: Arc<Cluster>) -> Result<()> {
    let database = Database::empty("store_twice").await?;
    let (one, other) = (database.store(), database.store());
    tokio::try_join!(running(&one, works(&one)), running(&other, works(&other)))?;
    assert_eq!(one.workspace().await?, other.workspace().await?);
    assert_eq!(database.sql("select count(*) from _bko_migrations").await?, "6");
    assert_eq!(database.sql("select count(*) from pg_tables where schemaname = 'public'").await?, "0");
    let epoch = database.sql("select epoch from _bko_lock").await?;
    database.connected().await?;
    assert_eq!(database.sql("select epoch from _bko_lock").await?, epoch, "a later start takes no lock");
    Ok(())
}

async fn a_store_names_an_interrupted_migration_and_a_later_version(_: Arc<Cluster>) -> Result<()> {
    let database = Database::empty("store_interrupted").await?;
    database.sql("create schema bko_console authorization store_interrupted").await?;
    // The migration waits at its last table.
    let (obstacle, store) = (database.hold("CREATE TABLE audit_head ()").await?, database.store());
    let waits = "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
    let blocked = eventually("the migration waits", async || {
        ensure!(database.sql(waits).await? == "1", "not yet");
        Ok(())
    });
    running(&database.store(), blocked).await?;
    drop(obstacle);
    // Its lock is made to last, however slow this test is.
    database.sql("update _bko_lock set until = now() + interval '1 hour'").await?;
    assert_eq!(database.sql("select to_regclass('people')").await?, "");
    tells(store.connect().await, "migration 1 (people), which is running or was interrupted")?;
    tells(store.workspace().await, "migration 1 (people)")?;
    database.sql("update _bko_lock set until = now()").await?;
    store.connect().await?;

    database.sql("update _bko_migrations set state = 'unknown'").await?;
    tells(store.connect().await, "migration 1 (people) was interrupted, and may be half done")?;
    tells(store.workspace().await, "DELETE FROM bko_console._bko_migrations")?;
    let later = "update _bko_migrations set state = 'applied';
        insert into _bko_migrations select epoch, 9, 99, 'later', '', state, statement, by, at, detail from _bko_migrations limit 1";
    database.sql(later).await?;
    tells(store.connect().await, "has version 99, which a later release wrote")
}

async fn a_store_tells_of_an_outage_and_outlasts_it(_: Arc<Cluster>) -> Result<()> {
    tells(Store::new(None, b"key")?.workspace().await, "is not configured")?;
    let (database, store) = Database::migrated("store_outage").await?;
    let lock = database.hold("LOCK TABLE workspace").await?;
    tells(store.workspace().await, "has not answered within")?;
    drop(lock);
    add(&store, "ada@example.org", None).await?;

    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    std::fs::write(&database.url_file, format!("postgres://u:{PASSWORD}@{}/d", silent.local_addr()?))?;
    tells(store.connect().await, "no answer within")?;
    std::fs::write(&database.url_file, database.url())?;

    let outage = async {
        works(&store).await?;
        let end = "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'store_outage'";
        database.sql("alter role store_outage password 'another'").await?;
        eventually("the store knows the cause", async || {
            database.sql(end).await?;
            tells(store.workspace().await, "the server rejected the login")
        })
        .await?;
        std::fs::write(&database.url_file, database.url().replace(PASSWORD, "another"))?;
        works(&store).await?;
        assert_eq!(store.person("ada@example.org").await?.email, "ada@example.org");
        Ok(())
    };
    running(&store, outage).await
}

async fn a_store_checks_certificates_as_its_url_says(_: Arc<Cluster>) -> Result<()> {
    let database = Database::empty("store_tls").await?;
    std::fs::write(format!("{ROOT}/store-ca.crt"), &database.postgres.ca)?;
    let (store, url) = (database.store(), database.url().replace("?sslmode=prefer", ""));
    let unnamed = url.replace(ADDRESS, "127.0.0.2");
    for (url, query, is_trusted) in [
        (&url, "", false),
        (&url, "sslrootcert=store-ca.crt", true),
        (&url, "sslmode=verify-full", false),
        (&unnamed, "sslmode=verify-full&sslrootcert=store-ca.crt", false),
        (&unnamed, "sslmode=verify-ca&sslrootcert=store-ca.crt", true),
        (&url, "sslmode=verify-full&sslrootcert=store-ca.crt", true),
        (&url, "sslmode=require", true),
    ] {
        std::fs::write(&database.url_file, format!("{url}?{query}\n"))?;
        if is_trusted {
            store.connect().await?;
            store.workspace().await?;
            let plain =
                "select bool_and(ssl) from pg_stat_ssl join pg_stat_activity using (pid) where usename = 'store_tls'";
            assert_eq!(database.sql(plain).await?, "t", "{query}");
        } else {
            tells(store.connect().await, "the TLS handshake failed")?;
        }
    }
    // What `cluster init` asks before an upgrade.
    let tried = async |query: &str| {
        let read = |key: &str| Some(if key == "url" { format!("{url}?{query}") } else { database.postgres.ca.clone() });
        bko_api_store::Database::of(read)?.try_default_tls().await
    };
    let hint = tried("").await.unwrap_err().hint.unwrap_or_default();
    ensure!(hint.contains("sslrootcert=ca.crt"), "{hint}");
    tried("sslrootcert=ca.crt").await?;
    Ok(tried("sslmode=require").await?)
}

/// PgBouncer offers no TLS here, which only an explicit `sslmode` accepts.
async fn a_store_works_behind_a_pooler(_: Arc<Cluster>) -> Result<()> {
    let database = Database::empty("store_pooled").await?;
    let port = database.postgres.pooler(database.name, PASSWORD).await?;
    let url = format!("postgres://store_pooled:{PASSWORD}@{ADDRESS}:{port}/store_pooled");
    std::fs::write(&database.url_file, &url)?;
    tells(database.store().connect().await, "cannot be reached")?;
    std::fs::write(&database.url_file, format!("{url}?sslmode=prefer"))?;
    let store = database.connected().await?;
    tokio::try_join!(add(&store, "ada@example.org", None), add(&store, "bob@example.org", None))?;
    assert_eq!(database.sql("select count(*) from people").await?, "2");
    Ok(())
}
