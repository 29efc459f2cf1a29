//! Databases as teams and providers run them.

use std::sync::{Arc, Mutex};

use anyhow::{Result, ensure};
use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode, Uri};
use bko_sql_core::history::{History, Tool};
use bko_testkit::ADDRESS;
use tokio::net::TcpListener;

use crate::migrations::support::Database;

pub(crate) async fn migrations_and_ledger_follow_the_schema(mut database: Database) -> Result<()> {
    let name = database.target.database.clone();
    database.sql(&format!("ALTER DATABASE {name} OWNER TO postgres; REVOKE ALL ON SCHEMA public FROM public")).await?;
    let wanted = database.wanted(&["SET search_path = pg_catalog; RESET search_path; CREATE TABLE parcels (id int); CREATE INDEX CONCURRENTLY ON parcels (id)", "RESET ALL; ALTER TABLE parcels ADD n int"]);
    for schema in ["sales", "Post $$ 'Office\""] {
        database.scope.search_path = vec!["$user".to_owned(), schema.to_owned()];
        database.expect(&wanted, "PermissionDenied", "run: CREATE SCHEMA \"").await?;
        database.sql(&format!("CREATE SCHEMA \"{}\" AUTHORIZATION app", schema.replace('"', "\"\""))).await?;
        database.apply(&wanted).await?;
        let own = format!("pg_tables WHERE schemaname = '{}'", schema.replace('\'', "''"));
        let tables = database.sql(&format!("SELECT string_agg(tablename, ' ' ORDER BY tablename) FROM {own}")).await?;
        assert_eq!(tables, "_bko_lock _bko_migrations parcels");
    }
    Ok(())
}

pub(crate) async fn a_history_that_began_in_public_goes_on_there(mut database: Database) -> Result<()> {
    let (old, name) = (database.wanted(&["CREATE TABLE a ()", "CREATE TABLE b ()"]), database.target.database.clone());
    database.apply(&old[..1]).await?;
    // As an executable wrote it that knew no schemas.
    database.sql("UPDATE _bko_migrations SET detail = (detail::jsonb - 'trimmed')::json").await?;
    database.sql(&format!("GRANT CREATE ON DATABASE {name} TO app")).await?;
    let mut new = database.wanted(&["CREATE TABLE c ()"]);
    new[0].name = "other".to_owned();
    database.scope.search_path = vec!["sales".to_owned()];
    for wanted in [new, old] {
        database.scope.migrations = wanted.iter().map(|it| (it.order, it.name.clone())).collect();
        database.apply(&wanted).await?;
    }
    let tables = "SELECT string_agg(schemaname || '.' || tablename, ' ' ORDER BY tablename) FROM pg_tables
                  WHERE tablename IN ('a', 'b', 'c')";
    assert_eq!(database.sql(tables).await?, "public.a public.b sales.c");
    Ok(())
}

pub(crate) async fn default_grants_do_not_open_the_ledger(database: Database) -> Result<()> {
    database.sql("CREATE ROLE anon; ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT ALL ON TABLES TO anon, public").await?;
    database.apply(&database.wanted(&["CREATE TABLE parcels ()"])).await?;
    let open = "SELECT tablename FROM pg_tables WHERE schemaname = 'public'
                AND has_table_privilege('anon', format('%I.%I', schemaname, tablename), 'SELECT, INSERT, UPDATE, DELETE, TRUNCATE')";
    assert_eq!(database.sql(open).await?, "parcels");
    Ok(())
}

pub(crate) async fn another_tool_s_table_is_read(database: Database) -> Result<()> {
    let mut engine = bko_sql::connect(&database.target, &bko_sql::Scope::default()).await?;
    ensure!(engine.rows("schema_migrations").await?.is_none() && engine.rows("no'such.\"ta`ble").await?.is_none());
    if database.clickhouse().is_some() {
        database
            .sql("CREATE TABLE schema_migrations (version Int64, dirty UInt8, sequence UInt64) ENGINE = TinyLog")
            .await?;
        database.sql("INSERT INTO schema_migrations VALUES (2, 0, 100), (2, 1, 99), (1, 0, 98)").await?;
    } else {
        database
            .sql("SET ROLE app; CREATE TABLE schema_migrations AS SELECT 2::bigint AS version, false AS dirty")
            .await?;
    }
    let history = History::read(Tool::GolangMigrate, &engine.rows("schema_migrations").await?.unwrap()).unwrap();
    assert_eq!(history.cover(Tool::GolangMigrate, &["1_a.up.sql", "2_b.up.sql", "3_c.up.sql"]).unwrap().count, 2);
    Ok(())
}

/// No server that runs here has the engine `Replicated`. A relay says that the database has it, refuses a table with
/// a path as `checkTableEngine` of ClickHouse does, and gives the real server an ordinary table in its place.
pub(crate) async fn a_replicated_database_gets_a_ledger_without_a_path(database: Database) -> Result<()> {
    let (listener, port) = (TcpListener::bind((ADDRESS, 0)).await?, database.target.addresses[0].1);
    let (relayed, shards, tags) =
        (database.at(listener.local_addr()?.port()), Arc::new(Mutex::new("1\n2\n")), Arc::new(Mutex::new(Vec::new())));
    let (told, seen) = (shards.clone(), tags.clone());
    let client =
        reqwest::Client::builder().no_proxy().tls_backend_preconfigured(bko_registry::tls_config(b"")?).build()?;
    let relay = move |uri: Uri, headers: HeaderMap, body: Bytes| async move {
        seen.lock().unwrap().push(headers["x-clickhouse-replica-tag"].clone());
        let mut sql = String::new();
        std::io::Read::read_to_string(&mut flate2::read::GzDecoder::new(&body[..]), &mut sql).unwrap();
        let canned = match &sql {
            it if it.contains("ReplicatedMergeTree(") => {
                return (StatusCode::BAD_REQUEST, "Code: 80. Explicit zookeeper_path".to_owned());
            }
            it if it.contains("shard_num") => Some(*told.lock().unwrap()),
            it if it.starts_with("SYSTEM SYNC") => Some(""),
            it if it.contains("system.replicas") => Some("0"),
            _ => None,
        };
        if let Some(text) = canned {
            return (StatusCode::OK, text.to_owned());
        }
        let sql =
            sql.replace("version(), engine", "version(), 'Replicated'").replace("ReplicatedMergeTree", "MergeTree()");
        let answer = client.post(format!("http://{ADDRESS}:{port}{uri}")).body(sql).send().await.unwrap();
        (answer.status(), answer.text().await.unwrap())
    };
    let server = tokio::spawn(axum::serve(listener, axum::Router::new().fallback(relay)).into_future());
    let wanted = relayed.wanted(&["INSERT INTO t VALUES ('1')"]);
    relayed.expect(&wanted, "ServerUnsupported", "several shards").await?;
    *shards.lock().unwrap() = "1\n";
    relayed.apply(&wanted).await?;
    server.abort();
    ensure!(database.count("t").await? == 1);
    let mut tags = tags.lock().unwrap().clone();
    tags.dedup();
    ensure!(tags.len() == 1, "{tags:?}");
    Ok(())
}
