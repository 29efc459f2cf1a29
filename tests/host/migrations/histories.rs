//! The search for the histories of other tools.

use anyhow::Result;

use crate::migrations::support::Database;

/// Each table that holds migrations back, with its keeper and how many rows were read.
async fn found(database: &Database) -> Result<Vec<String>> {
    let mut engine = bko_sql::connect(&database.target, &database.scope).await?;
    let mut lines = Vec::new();
    for trace in bko_sql::traces(&mut *engine).await? {
        let rows = trace.rows.map_or("unreadable".to_owned(), |rows| rows.len().to_string());
        lines.push(format!("{}: {}, {rows}", trace.table.qualified(), trace.keeper.name));
    }
    Ok(lines)
}

pub(crate) async fn every_schema_is_searched_and_what_cannot_be_read_counts(mut database: Database) -> Result<()> {
    database.scope.search_path = vec!["sales".to_owned()];
    let unused = "SET ROLE app; CREATE SCHEMA sales; INSERT INTO t VALUES ('a');
        CREATE TABLE alembic_version (version_num text);
        CREATE TABLE goose_db_version (id, version_id, is_applied) AS VALUES (1, 0, true)";
    database.sql(unused).await?;
    assert_eq!(found(&database).await?, [""; 0]);

    let used = r#"SET ROLE app; CREATE SCHEMA drizzle; CREATE SCHEMA "o'dd.""one";
        CREATE TABLE sales.gorp_migrations (id) AS VALUES ('2024-01-10.0-fees.sql'), ('2024-02-20.0-to-cents.sql');
        CREATE TABLE drizzle.__drizzle_migrations AS SELECT generate_series(1, 50) AS id;
        CREATE TABLE "o'dd.""one".versions (id, version_id, is_applied) AS VALUES (1, 7, true);
        RESET ROLE; CREATE SCHEMA closed;
        CREATE TABLE closed.databasechangelog (id) AS VALUES (1);
        CREATE TABLE "SequelizeMeta" (name) AS VALUES ('a.js');
        CREATE TABLE knex_migrations (name) AS VALUES ('a.js');
        GRANT SELECT ON knex_migrations TO app; ALTER TABLE knex_migrations ENABLE ROW LEVEL SECURITY"#;
    database.sql(used).await?;
    let wanted = [
        "sales.gorp_migrations: sql-migrate, 2",
        "closed.databasechangelog: Liquibase, unreadable",
        "drizzle.__drizzle_migrations: Drizzle, 2",
        "o'dd.\"one.versions: goose, 1",
        "public.SequelizeMeta: Sequelize, unreadable",
        "public.knex_migrations: Knex, unreadable",
    ];
    assert_eq!(found(&database).await?, wanted);
    Ok(())
}

pub(crate) async fn clickhouse_is_searched(database: Database) -> Result<()> {
    for sql in [
        "CREATE TABLE versions (version_id Int64, is_applied UInt8) ENGINE = MergeTree() ORDER BY version_id",
        "INSERT INTO versions VALUES (0, 1)",
        "CREATE TABLE schema_migrations (version Int64, dirty UInt8, sequence UInt64) ENGINE = TinyLog",
    ] {
        database.sql(sql).await?;
    }
    assert_eq!(found(&database).await?, [""; 0]);

    database.sql("INSERT INTO versions VALUES (20240110, 1)").await?;
    database.sql("INSERT INTO schema_migrations VALUES (2, 0, 100)").await?;
    let name = &database.target.database;
    let wanted = [format!("{name}.schema_migrations: golang-migrate, 1"), format!("{name}.versions: goose, 2")];
    assert_eq!(found(&database).await?, wanted);
    Ok(())
}
