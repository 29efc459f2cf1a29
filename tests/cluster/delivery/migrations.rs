//! The controller of migrations with real databases. The engines have their own tests, without Kubernetes.

mod faults;
mod histories;
mod objects;
mod packages;
mod released;
mod tools;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_testkit::clickhouse::ClickHouse;
use bko_testkit::executable::executable;
use bko_testkit::postgres::Postgres;
use bko_testkit::{ADDRESS, Cluster, Part, Test, eventually, test};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::delivery::workloads::tenant::Tenant;
use bko_testkit::delivery::{Delivery, resource};

const POSTGRES: &str = "PostgresMigration";
const CLICKHOUSE: &str = "ClickHouseMigration";
/// Every secret here holds it.
const CANARY: &str = "goldfinch";

macro_rules! named {
    ($function:path) => {
        test(concat!("migrations::", stringify!($function)), $function)
    };
}

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    let leader = named!(faults::a_leader_ends_its_statement_and_the_next_one_rests).variant();
    // In a soak it watches the next leader for ten minutes.
    let leader = if Part::is_soak() { leader.limit(Duration::from_secs(1500)) } else { leader };
    vec![
        named!(the_guide_works),
        named!(objects::bad_input_is_one_condition).variant(),
        named!(objects::two_stores_share_one_order_and_keep_their_logins).variant().guard(),
        named!(objects::a_restore_is_told_and_a_lost_ledger_runs_nothing).variant(),
        named!(objects::the_last_source_of_a_variable_wins),
        named!(objects::no_secret_is_told).guard(),
        named!(packages::the_workload_waits_and_a_rollback_meets_its_policy),
        named!(packages::no_undo_runs_whoever_published_it),
        named!(packages::a_long_history_runs_in_order_before_its_workload).variant(),
        named!(tools::the_folder_of_each_tool_applies_unchanged).variant(),
        named!(tools::goose_and_golang_migrate_are_taken_over_halfway).variant(),
        named!(tools::the_tables_of_the_other_tools_are_taken_over).variant(),
        named!(histories::nothing_runs_until_a_person_decides),
        named!(histories::a_decision_to_run_all_outlasts_a_failure_and_a_failure_is_no_decision).variant(),
        named!(released::a_package_and_its_database_go_on),
        named!(faults::a_lost_statement_is_resolved_once),
        named!(faults::the_status_tells_of_each_host).variant(),
        leader.serial().also_in(Part::Soak),
    ]
}

/// A cell with a database of its name in both engines: the Stores `warehouse` and `events`.
struct Site {
    tenant: Tenant,
    postgres: &'static Postgres,
    clickhouse: &'static ClickHouse,
}

impl Deref for Site {
    type Target = Tenant;

    fn deref(&self) -> &Tenant {
        &self.tenant
    }
}

impl Site {
    async fn shared(cluster: &Cluster, name: &'static str) -> Result<Self> {
        Box::pin(Self::of(Delivery::shared(cluster).await?, name)).await
    }

    async fn of(delivery: Delivery, name: &'static str) -> Result<Self> {
        static SERVERS: OnceCell<(Postgres, ClickHouse)> = OnceCell::const_new();
        let (postgres, clickhouse) =
            SERVERS.get_or_try_init(async || tokio::try_join!(Postgres::start(), ClickHouse::start(CANARY))).await?;
        postgres.create(name, CANARY).await?;
        clickhouse.sql(&format!("CREATE DATABASE {name}")).await?;
        let site = Self { tenant: Tenant::of(delivery, name).await?, postgres, clickhouse };
        site.secret("login", json!({"P": CANARY})).await?;
        site.store(
            "warehouse",
            "postgres",
            json!({"port": postgres.port.to_string(), "username": name, "ca": postgres.ca}),
        )
        .await?;
        site.store(
            "events",
            "clickhouse",
            json!({"http_port": clickhouse.https_port.to_string(), "ca": clickhouse.ca}),
        )
        .await?;
        Ok(site)
    }

    async fn secret(&self, name: &str, data: Value) -> Result<()> {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
        self.put(self.name, &secret).await.map(drop)
    }

    async fn store(&self, name: &str, connector: &str, connection: Value) -> Result<()> {
        let secrets = json!({"host": ADDRESS, "password": "${P}"});
        let spec = json!({"connector": connector, "connection": connection, "secrets": secrets, "secretRef": {"name": "login"}});
        self.put(self.name, &resource("Store", name, spec)).await?;
        self.until_condition("Store", self.name, name, "Ready", "Configured").await.map(drop)
    }

    async fn add(&self, kind: &str, name: &str, order: usize, sql: &str) -> Result<()> {
        self.add_with(kind, name, json!({"order": order, "sql": sql})).await
    }

    async fn add_with(&self, kind: &str, name: &str, more: Value) -> Result<()> {
        let store = if kind == POSTGRES { "warehouse" } else { "events" };
        let mut spec = json!({"store": store, "database": self.name, "order": 1, "sql": "SELECT 1"});
        spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        self.put(self.name, &resource(kind, name, spec)).await.map(drop)
    }

    /// Waits for a state with these words.
    async fn is(&self, kind: &str, name: &str, state: &str, words: &str) -> Result<()> {
        let message = self.until_condition(kind, self.name, name, "Ready", state).await?;
        ensure!(message.contains(words), "{name} is {state}, without {words:?}: {message}");
        Ok(())
    }

    async fn sql(&self, statement: &str) -> Result<String> {
        self.postgres.sql(self.name, statement).await
    }

    /// Runs a verb that must end with this code, and returns all that it prints.
    async fn migrate(&self, code: i32, line: &str) -> Result<String> {
        let run = self.bko(&format!("migrate {line} -n {}", self.name).split(' ').collect::<Vec<_>>()).await?;
        ensure!(run.code == code, "{line}: {run:?}");
        Ok(run.out + &run.err)
    }

    async fn all(&self, kind: &str) -> Result<String> {
        Ok(json!(self.objects(kind, self.name).list(&Default::default()).await?.items).to_string())
    }

    async fn has_event(&self, words: &str) -> Result<()> {
        eventually(words, async || {
            let events = self.all("Event").await?;
            ensure!(events.contains(words), "{events}");
            Ok(())
        })
        .await
    }
}

async fn the_guide_works(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::shared(&cluster, "mguide").await?;
    site.sql("set role mguide; create table orders as select 7 as id from generate_series(1, 2)").await?;
    let page = std::fs::read_to_string("docs/delivery/migrations.md")?;
    let script: String = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let script = script.replace("dk-c0", site.name).replace("sales", site.name).replace("bko-install", "\"$BKO\"");
    let mut shell = tokio::process::Command::new("bash");
    shell.args(["-ec", &script]).env("BKO", executable()?).env("KUBECONFIG", cluster.kubeconfig()).kill_on_drop(true);
    let output =
        shell.env("DSN", format!("postgres://mguide:{CANARY}@{ADDRESS}:{}", site.postgres.port)).output().await?;
    let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.success(), "{printed}\n{}", site.migrate(0, "status").await?);
    for words in
        ["in transaction 1\nALTER TABLE", "not repeatable\nCREATE UNIQUE", "invalid", "migrate resolve unique-ids"]
    {
        ensure!(printed.contains(words), "{words}: {printed}");
    }
    let ledger = site.sql("table _bko_migrations").await?;
    for reason in ["the table was made by hand", "removed the duplicates", "the same type"] {
        ensure!(ledger.contains(reason), "{ledger}");
        site.has_event(reason).await?;
    }
    assert_eq!(site.sql("select indisvalid from pg_index where indexrelid = 'orders_id'::regclass").await?, "t");
    site.migrate(0, "plan").await.map(drop)
}
