//! What an earlier release has stored. `tests/delivery/released/README.md` tells how it was recorded.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::Cluster;
use serde_json::json;

use super::Site;
use crate::delivery::workloads::tenant::{KIND, registry};

const FOLDER: &str = "tests/delivery/released/6ca6f3f";

pub(super) async fn a_package_and_its_database_go_on(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::shared(&cluster, "mreleased").await?;
    let connection =
        json!({"port": site.postgres.port.to_string(), "username": site.name, "sslmode": "disable", "schema": "sales"});
    site.store("warehouse", "postgres", connection).await?;
    let push = async |folder: &str, flags: &[&str]| {
        let run = site.bko(&[&["pkg", "push", folder, "--registry", &registry().prefix()], flags].concat()).await?;
        ensure!(run.code == 0, "{run:?}");
        Ok(run.out)
    };
    let deploy = async |version| {
        site.deploy("a", version, json!({"schemaPolicy": "refuse"})).await?;
        site.until_condition(KIND, site.name, "a", "MigrationsApplied", "MigrationsApplied").await
    };
    site.sql(&std::fs::read_to_string(format!("{FOLDER}/database.sql"))?).await?;
    let state = "select (select json_agg(r) from public.runs r), (select json_agg(m) from public._bko_migrations m)";
    let before = site.sql(state).await?;
    let stored = push(&format!("{FOLDER}/layout"), &[]).await?;
    assert_eq!(deploy("1.0.0").await?, "4 of 4 are applied");
    assert_eq!(site.sql(state).await?, before);
    assert_eq!(push(&format!("{FOLDER}/source"), &[]).await?, stored, "the same source gives the same digest");

    // An editor has ended a file with a line end, and a new file has no schema in its names.
    let next = tempfile::tempdir()?;
    let script = format!(
        "cp -r {FOLDER}/source/. $0 && cd $0/migrations/warehouse/mreleased && echo >>1_runs.sql &&
         echo \"INSERT INTO runs VALUES ('new')\" >5_new.sql"
    );
    ensure!(std::process::Command::new("sh").args(["-c", &script]).arg(next.path()).status()?.success());
    push(next.path().to_str().unwrap(), &["--package-version", "2.0.0"]).await?;
    assert_eq!(deploy("2.0.0").await?, "5 of 5 are applied");
    assert_eq!(site.sql("select string_agg(what, ' ' order by what) from public.runs").await?, "${kept} first new up");
    assert_eq!(site.sql("select count(*) from pg_tables where schemaname = 'sales'").await?, "0");
    Ok(())
}
