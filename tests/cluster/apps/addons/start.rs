//! The command and the environment that the controller gives a database's pod, run with the real PostgreSQL.

use std::collections::BTreeMap;
use std::os::unix::fs::chown;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Cluster, eventually, process};
use serde_json::json;
use tokio::process::{Child, Command};

use super::{is_ready, key, project};
use bko_testkit::apps::project::text;

const NOBODY: u32 = 65_534;

pub(crate) struct Container {
    pub(crate) script: String,
    /// That of its init container, if it has one.
    first: String,
    /// Stands for its disk and its other volumes.
    folder: String,
    env: BTreeMap<String, String>,
}

impl Container {
    fn sh(&self, line: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", line]).env_clear().envs(&self.env).current_dir(&self.folder).uid(NOBODY).gid(NOBODY);
        command.stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    pub(crate) async fn run(&self, line: &str) -> Result<String> {
        let output = self.sh(line).output().await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?.trim().into())
    }

    /// In a process group of its own, which stands for the container.
    pub(crate) async fn start(&self) -> Result<Child> {
        let child = self.sh(&format!("exec >>log 2>&1\n{}", self.script)).process_group(0).spawn()?;
        eventually("it answers", async || self.run("pg_isready || { cat log >&2; false; }").await).await?;
        Ok(child)
    }

    pub(crate) async fn sql(&self, user: &str, statements: &str) -> Result<String> {
        let options = format!("host=127.0.0.1 user={user} sslmode=require");
        self.run(&format!("PGPASSWORD=$PASSWORD psql -qAt '{options}' -c \"{statements}\"")).await
    }

    /// Gives it the disk that this archive holds.
    pub(crate) async fn unpack(&self, archive: &str) -> Result<()> {
        let mut command = std::process::Command::new("sh");
        command.args([
            "-c",
            &format!(r#"tar -xf "$0" -C "$1" && chown -R {NOBODY}:{NOBODY} "$1""#),
            archive,
            &self.folder,
        ]);
        process::output(command).await.map(drop)
    }

    /// That of a new database in the project `name`.
    pub(crate) async fn new(cluster: &Cluster, name: &str, port: u16) -> Result<Self> {
        Self::with(cluster, name, port, &[]).await
    }

    async fn with(cluster: &Cluster, name: &str, port: u16, extensions: &[&str]) -> Result<Self> {
        let (project, folder) = (project(cluster, name).await?, format!("/run/addon-{name}"));
        project.put("Postgres", "db", json!({"spec": {"size": "small", "extensions": extensions}})).await?;
        is_ready(&project, "Postgres", "db").await?;
        let set = project.get("StatefulSet", "db-postgres").await?;
        let spec = &set["spec"]["template"]["spec"]["containers"][0];
        let given = spec["env"].as_array().into_iter().flatten();
        let mut env: BTreeMap<_, _> =
            given.map(|it| (text(&it["name"]).to_owned(), text(&it["value"]).to_owned())).collect();
        let programs = std::fs::read_dir("/usr/lib/postgresql")?.flatten().map(|version| version.path()).max();
        let own = [
            ("PATH", format!("{}/bin:/usr/bin:/bin", programs.context("no PostgreSQL")?.display())),
            ("PASSWORD", key(&project, "db-app", "password").await?),
            ("PGDATA", format!("{folder}/data")),
            ("PGHOST", folder.clone()),
            ("PGPORT", port.to_string()),
            ("TLS", format!("{folder}/secret")),
            // The default leaves files in the machine's /dev/shm when the server is killed.
            ("SETTINGS", format!("{} -c dynamic_shared_memory_type=mmap", env["SETTINGS"])),
        ];
        env.extend(own.map(|(name, value)| (name.to_owned(), value)));
        std::fs::create_dir_all(&env["TLS"])?;
        chown(&folder, Some(NOBODY), Some(NOBODY))?;
        for name in ["tls.crt", "tls.key"] {
            std::fs::write(format!("{folder}/secret/{name}"), key(&project, "db-postgres-tls", name).await?)?;
        }
        let first = text(&set["spec"]["template"]["spec"]["initContainers"][0]["command"][2]).into();
        Ok(Self { script: text(&spec["command"][2]).into(), first, folder, env })
    }
}

pub(super) async fn a_slot_is_given_up_before_it_fills_a_tight_disk(cluster: Arc<Cluster>) -> Result<()> {
    const START: &str = "# shellcheck disable=SC2086\n";
    let mut container = Container::new(&cluster, "pg-tight", 15411).await?;
    // Its `df` says what the file `free` holds, and notes that it was asked.
    let df = "df() { echo head; echo disk 1 1 $(cat free) 1% /; echo >>looks; }\n";
    let log = bko_apps_data_core::postgres::REPLICATION_SCRIPT;
    container.script = container.script.replace(START, &format!("{df}LOG_PASSWORD=secret LOG_BOUND=1024MB\n{log}"));
    container.run("echo 500000 >free").await?;
    let mut server = container.start().await?;
    let admin = |sql: &str| format!("echo \"{sql}\" | psql -qAt -U postgres");
    let story = async {
        container.run(&admin("select pg_create_physical_replication_slot('bko_log_v1', true)")).await?;
        let segments = "create table t (); drop table t; select pg_switch_wal();".repeat(4);
        container.run(&admin(&format!("{segments} checkpoint"))).await?;
        container.run(": >looks").await?;
        eventually("it has looked twice", async || container.run("[ $(wc -l <looks) -ge 2 ]").await).await?;
        let slots = async || container.run(&admin("select count(*) from pg_replication_slots")).await;
        ensure!(slots().await? == "1", "the slot has gone while there is room");
        container.run("echo 40000 >free").await?;
        eventually("the slot is given up", async || (slots().await? == "0").then_some(()).context("it is there")).await
    };
    let outcome = story.await;
    let group = server.id().context("it has ended")?;
    container.run(&format!("kill -s TERM -- -{group}")).await?;
    server.wait().await?;
    outcome
}

pub(super) async fn extensions_are_made_and_a_missing_one_stops_no_server(cluster: Arc<Cluster>) -> Result<()> {
    let container = Container::with(&cluster, "pg-extensions", 15410, &["absent", "pg_stat_statements"]).await?;
    for _ in 0..2 {
        container.run(&format!("REPORT=report; : >report\n{}", container.first)).await?;
        let said = container.run("cat report").await?;
        ensure!(said == "absent: extension \"absent\" is not available", "{said}");
    }
    let mut server = container.start().await?;
    container.sql("app", "select 1").await?;
    let counts = container.sql("app", "select count(*) > 0 from pg_stat_statements").await;
    let dump = container.run("pg_dump --username=bko_dump").await;
    container.run(&format!("kill {}", server.id().context("it has ended")?)).await?;
    server.wait().await?;
    ensure!(counts? == "t");
    ensure!(dump?.contains("CREATE EXTENSION IF NOT EXISTS pg_stat_statements"), "a dump leaves the extension out");
    Ok(())
}

pub(super) async fn the_command_of_a_database_survives_kills_and_refuses_other_data(
    cluster: Arc<Cluster>,
) -> Result<()> {
    let mut container = Container::new(&cluster, "pg-start", 15400).await?;
    // As a kill during initdb leaves it.
    container.run("mkdir data.new && echo 15 >data.new/PG_VERSION").await?;
    let mut server = container.start().await?;
    let hidden = "alter table t enable row level security, force row level security";
    container.sql("app", &format!("create extension citext; create table t as select 7; {hidden}")).await?;
    ensure!(container.sql("app", "select rolsuper from pg_roles where rolname = user").await? == "f");
    ensure!(container.sql("postgres", "select 1").await.is_err(), "the superuser is let in");

    // Each of PostgreSQL's own children has a group of its own, and ends when its parent has.
    container.run(&format!("kill -s KILL -- -{}", server.id().context("it has ended")?)).await?;
    server.wait().await?;
    container.env.insert("PASSWORD".into(), "another-password-0123".into());
    let is_quiet = "! for p in /proc/[0-9]*; do readlink $p/cwd; done 2>/dev/null | grep -x \"$PGDATA\"";
    eventually("its children have ended", async || container.run(is_quiet).await).await?;
    let mut server = container.start().await?;
    ensure!(container.sql("bko_dump", "table t").await? == "7");

    let _client = container.sh("exec psql -c 'select pg_sleep(3600)' 2>/dev/null").spawn()?;
    let sleepers = "select count(*) from pg_stat_activity where wait_event = 'PgSleep'";
    let is_busy = async || (container.sql("app", sleepers).await? == "1").then_some(()).context("none does");
    eventually("a client sleeps", is_busy).await?;
    container.run(&format!("kill {}", server.id().context("it has ended")?)).await?;
    eventually("it is shut down", async || container.run("pg_controldata | grep 'state: *shut down$'").await).await?;
    server.wait().await?;

    container.run("echo 12 >data/PG_VERSION").await?;
    let refusal = container.run(&container.script).await.err().context("it has started")?.to_string();
    ensure!(refusal.starts_with("error: the data is of PostgreSQL 12, and the image has "), "{refusal}");
    ensure!(!container.run("cat log").await?.contains("another-password"));
    Ok(())
}
