//! Folders and databases of nine other tools. The folders are in `tests/delivery/tools`, and all give the same table.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{ADDRESS, Cluster, eventually, process};
use serde_json::json;

use super::{CANARY, POSTGRES, Site};
use crate::delivery::workloads::tenant::{KIND, ORDERS, distant};

const FOLDER: &str = "tests/delivery/tools";
const ROWS: &str = "1|small|Dear ${customer}\n2|large|{\"fragile\": true}";
/// What the first two files of each folder make.
const HALF: &str =
    "CREATE TYPE size AS ENUM ('small'); CREATE TABLE parcels (id int PRIMARY KEY, size size, note text);
    INSERT INTO parcels VALUES (1, 'small', 'Dear ${customer}')";

/// The tools that do not run here, with the columns of their tables that tell the state after those two files.
const TABLES: [(&str, &str); 7] = [
    (
        "atlas",
        "CREATE SCHEMA atlas_schema_revisions; CREATE TABLE atlas_schema_revisions.atlas_schema_revisions
         (version, type, applied, total) AS VALUES ('20260301120000', 2, 2, 2), ('20260302120000', 2, 1, 1)",
    ),
    ("dbmate", "CREATE TABLE schema_migrations (version) AS VALUES ('20260301120000'), ('20260302120000')"),
    ("diesel", "CREATE TABLE __diesel_schema_migrations (version) AS VALUES ('20260301120000'), ('20260302120000')"),
    (
        "flyway",
        "CREATE TABLE flyway_schema_history (installed_rank, version, type, success)
         AS VALUES (0, NULL, 'SCHEMA', true), (1, '1', 'SQL', true), (2, '1.2', 'SQL', true)",
    ),
    (
        "prisma",
        "CREATE TABLE _prisma_migrations (migration_name, finished_at, rolled_back_at)
         AS VALUES ('20260301120000_a_parcels', now(), NULL::timestamptz), ('20260301120000_b_greeting', now(), NULL)",
    ),
    (
        "sql-migrate",
        "CREATE TABLE gorp_migrations (id) AS VALUES ('20260301120000-parcels.sql'), ('20260302120000-greeting.sql')",
    ),
    (
        "sqlx",
        "CREATE TABLE _sqlx_migrations (version, success) AS VALUES (20260301120000, true), (20260302120000, true)",
    ),
];

impl Site {
    /// A database of the cell's user, named after the cell and a tool.
    pub(super) async fn database(&self, tool: &str) -> Result<String> {
        let name = format!("{}_{}", self.name, tool.replace('-', "_"));
        self.postgres.sql("postgres", &format!("CREATE DATABASE {name} OWNER {}", self.name)).await?;
        Ok(name)
    }

    /// Deploys a package that has the folder of each tool, for its database.
    async fn deploy_folders(&self, folders: &[(&str, String)]) -> Result<()> {
        let mut files = Vec::new();
        for (tool, database) in folders {
            let mut find = std::process::Command::new("find");
            find.args([&format!("{FOLDER}/{tool}"), "-type", "f", "-printf", "%P\n"]);
            for path in process::output(find).await?.lines() {
                let text = std::fs::read_to_string(format!("{FOLDER}/{tool}/{path}"))?;
                files.push((format!("migrations/warehouse/{database}/{path}"), text));
            }
        }
        let files = Vec::from_iter(files.iter().map(|(path, text)| (&**path, &**text)).chain([ORDERS[1]]));
        self.push("1.0.0", json!({}), &files).await?;
        self.deploy("a", "1.0.0", json!({"schedule": {"cron": distant()}})).await
    }

    /// Waits until the package is applied, and looks at the rows that an undo would have taken.
    async fn has_rows(&self, folders: &[(&str, String)]) -> Result<()> {
        self.until_condition(KIND, self.name, "a", "MigrationsApplied", "MigrationsApplied").await?;
        for (tool, database) in folders {
            assert_eq!(self.postgres.sql(database, "SELECT * FROM parcels ORDER BY id").await?, ROWS, "{tool}");
        }
        Ok(())
    }

    /// Waits until the migrations of a database are held back for a tool.
    async fn waits_for(&self, tool: &str, database: &str) -> Result<()> {
        let advice =
            format!("migrate baseline --from {tool} -n {} --store warehouse --database {database} ", self.name);
        eventually(&advice, async || {
            let objects = self.all(POSTGRES).await?;
            ensure!(objects.contains(&advice), "{objects:.2000}");
            Ok(())
        })
        .await
    }

    async fn run_tool(&self, tool: &str, database: &str, half: bool) -> Result<()> {
        let (name, port, folder) = (self.name, self.postgres.port, format!("{FOLDER}/{tool}"));
        let url = format!("postgres://{name}:{CANARY}@{ADDRESS}:{port}/{database}?sslmode=disable");
        let mut command = std::process::Command::new(tool.trim_start_matches("golang-"));
        match tool {
            "goose" => command.args(["-dir", &folder, "postgres", &url, if half { "up-to" } else { "up" }]),
            _ => command.args(["-path", &folder, "-database", &url, "up"]),
        };
        command.args(half.then_some("2"));
        process::output(command).await.map(drop)
    }
}

pub(super) async fn the_folder_of_each_tool_applies_unchanged(cluster: Arc<Cluster>) -> Result<()> {
    let (site, mut folders) = (Site::shared(&cluster, "mnine").await?, Vec::new());
    for tool in TABLES.map(|(tool, _)| tool).into_iter().chain(["goose", "golang-migrate"]) {
        folders.push((tool, site.database(tool).await?));
    }
    site.deploy_folders(&folders).await?;
    site.has_rows(&folders).await
}

pub(super) async fn goose_and_golang_migrate_are_taken_over_halfway(cluster: Arc<Cluster>) -> Result<()> {
    let (site, mut folders) = (Site::shared(&cluster, "mhalf").await?, Vec::new());
    for tool in ["goose", "golang-migrate"] {
        folders.push((tool, site.database(tool).await?));
        site.run_tool(tool, &folders[folders.len() - 1].1, true).await?;
    }
    site.postgres.sql(&folders[1].1, "UPDATE schema_migrations SET dirty = true").await?;
    site.deploy_folders(&folders).await?;
    for (tool, database) in &folders {
        site.waits_for(tool, database).await?;
    }
    site.migrate(2, "baseline --from goose --reason=moved").await?;
    assert!(site.migrate(2, "baseline --from goose --database any").await?.contains("--reason"));
    let baseline = |tool: &str, database: &str| format!("baseline --from {tool} --database {database} --reason=moved");
    assert!(site.migrate(5, &baseline("golang-migrate", &folders[1].1)).await?.contains("dirty: 2 has failed"));
    assert!(site.migrate(5, &baseline("flyway", &folders[0].1)).await?.contains("no table \"flyway_schema_history\""));
    site.postgres.sql(&folders[1].1, "UPDATE schema_migrations SET dirty = false").await?;
    for (tool, database) in &folders {
        let shown = site.migrate(0, &format!("baseline --from {tool} --database {database} --dry-run")).await?;
        assert!(shown.contains("02_greeting") && !shown.contains("03_large"), "{shown}");
        assert_eq!(site.postgres.sql(database, "SELECT to_regclass('_bko_migrations')").await?, "");
        assert!(
            site.migrate(0, &baseline(tool, database)).await?.contains("2 are recorded as applied, and 2 are left")
        );
    }
    site.has_rows(&folders).await?;
    for (tool, database) in &folders {
        let alone = site.database(&format!("{tool}_alone")).await?;
        site.run_tool(tool, &alone, false).await?;
        let schema = async |database| {
            let dump = site.postgres.schema(database, &["_bko_*"]).await?;
            anyhow::Ok(Vec::from_iter(dump.lines().filter(|line| !line.starts_with('\\')).map(str::to_owned)))
        };
        assert_eq!(schema(database).await?, schema(&alone).await?, "{tool}");
    }
    Ok(())
}

pub(super) async fn the_tables_of_the_other_tools_are_taken_over(cluster: Arc<Cluster>) -> Result<()> {
    let (site, mut folders) = (Site::shared(&cluster, "mtables").await?, Vec::new());
    for (tool, table) in TABLES {
        let database = site.database(tool).await?;
        site.postgres.sql(&database, &format!("SET ROLE mtables; {HALF}; {table}")).await?;
        folders.push((tool, database));
    }
    site.deploy_folders(&folders).await?;
    for (tool, database) in &folders {
        site.waits_for(tool, database).await?;
        let said = site.migrate(0, &format!("baseline --from {tool} --database {database} --reason=moved")).await?;
        assert!(said.contains("2 are recorded as applied"), "{said}");
    }
    site.has_rows(&folders).await
}
