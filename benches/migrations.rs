//! The controller of migrations, beside goose on PostgreSQL and golang-migrate on ClickHouse.
//!
//! Both sides apply the same statements to new databases of one server. The API server, etcd and the registry share the
//! cores, and no pod runs.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, reason = "the fixture is that of the tests")]

use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use bko_delivery_core::migrations::{self, Engine};
use bko_registry::{Blob, Descriptor, IMAGE_MANIFEST, Manifest};
use bko_testkit::bench::report;
use bko_testkit::clickhouse::ClickHouse;
use bko_testkit::postgres::Postgres;
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::{ADDRESS, Cluster, eventually, process};
use futures::{StreamExt as _, TryStreamExt as _};
use kube::api::{Api, DynamicObject, ListParams, WatchEvent, WatchParams};
use serde_json::{Value, json};

use bko_testkit::bench::report::{Table, each};
use bko_testkit::delivery::{Delivery, condition, resource};

const PASSWORD: &str = "password";
/// golang-migrate speaks ClickHouse's native protocol.
const NATIVE_PORT: u16 = 9000;

/// Migrations for one database. Each creates a table, alters it and adds a row.
#[derive(Clone, Copy)]
struct History {
    engine: Engine,
    count: usize,
}

/// What our time includes.
#[derive(Clone, Copy, Debug)]
enum Span {
    /// From the end of the Store's suspension until the last object says `Applied`.
    Run,
    /// From the start of `pkg promote --apply` until the Job is released.
    Promotion,
}

struct Servers {
    delivery: Delivery,
    registry: Registry,
    postgres: Postgres,
    clickhouse: ClickHouse,
}

impl History {
    fn peer(self) -> &'static str {
        if self.engine == Engine::Postgres { "goose" } else { "golang-migrate" }
    }

    fn connector(self) -> &'static str {
        if self.engine == Engine::Postgres { "postgres" } else { "clickhouse" }
    }

    /// Writes the files as the peer wants them. Our side reads both forms.
    fn write(self, folder: &Path) -> Result<()> {
        let (suffix, head, engine) = match self.engine {
            Engine::Postgres => ("sql", "-- +goose Up\n", ""),
            Engine::ClickHouse => ("up.sql", "", " ENGINE = MergeTree() ORDER BY a"),
        };
        (1..=self.count).try_for_each(|n| {
            let text = format!(
                "{head}CREATE TABLE t{n} (a Int8){engine};\nALTER TABLE t{n} ADD COLUMN b Int8;\n\
                 INSERT INTO t{n} SELECT 1, 2;\n"
            );
            write(&folder.join(format!("{n:05}_step.{suffix}")), text)
        })
    }
}

fn write(path: &Path, text: impl ToString) -> Result<()> {
    std::fs::create_dir_all(path.parent().context("no folder")?)?;
    Ok(std::fs::write(path, text.to_string())?)
}

/// The seconds from the start of `act` until an object of the watch is as wanted.
async fn seconds_until(
    (api, which): (Api<DynamicObject>, WatchParams),
    wanted: impl Fn(&Value) -> bool,
    act: impl Future<Output = Result<()>>,
) -> Result<f64> {
    let from = api.list(&ListParams::default().limit(1)).await?.metadata.resource_version.unwrap_or_default();
    let (mut events, begun) = (api.watch(&which, &from).await?.boxed(), Instant::now());
    act.await?;
    while let Some(event) = events.try_next().await? {
        match event {
            WatchEvent::Added(it) | WatchEvent::Modified(it) if wanted(&it.data) => {
                return Ok(begun.elapsed().as_secs_f64());
            }
            WatchEvent::Error(status) => bail!("the watch has failed: {status}"),
            _ => {}
        }
    }
    bail!("the migrations have not ended before the watch")
}

fn is_applied(object: &Value) -> bool {
    condition(object, "Ready")["reason"] == "Applied"
}

impl Servers {
    async fn start(cluster: &Cluster) -> Result<Self> {
        let (registry, postgres) = (Registry::start(Kind::Referrers)?, Postgres::start().await?);
        let clickhouse = ClickHouse::start_with(PASSWORD, &format!("<tcp_port>{NATIVE_PORT}</tcp_port>")).await?;
        let (client, image) = (registry.client(), format!("{}/image", registry.prefix()).parse()?);
        let config: &[u8] = br#"{"architecture":"amd64","os":"linux","config":{"User":"65532"}}"#;
        let described = Descriptor::of("application/vnd.oci.image.config.v1+json", config);
        client.put_blob(&image, &described, Blob::Bytes(config.into())).await?;
        let manifest =
            Manifest { media_type: Some(IMAGE_MANIFEST.into()), config: Some(described), ..Manifest::default() };
        client.put_manifest(&image, Some("1"), IMAGE_MANIFEST, manifest.to_bytes().into()).await?;
        let delivery = Delivery::alone(cluster, json!({"registries": {"http": [registry.host()]}})).await?;
        Ok(Self { delivery, registry, postgres, clickhouse })
    }

    /// Adds a row of our side and the peer. A second counts as `scale` of the `unit`.
    async fn compare(
        &self,
        history: History,
        span: Span,
        table: &mut Table,
        work: &str,
        (unit, scale): (&str, f64),
    ) -> Result<()> {
        let mut turns = 0;
        let side = async |side: usize| {
            turns += 1;
            let name = format!("{}{}{span:?}{turns}", history.connector(), history.count).to_lowercase();
            match history.engine {
                Engine::Postgres => self.postgres.create(&name, PASSWORD).await?,
                Engine::ClickHouse => drop(self.clickhouse.sql(&format!("CREATE DATABASE {name}")).await?),
            }
            let seconds = match side {
                0 => Box::pin(self.ours(&name, history, span)).await?,
                _ => self.theirs(&name, history).await?,
            };
            self.check(&name, history).await.map(|()| seconds)
        };
        table
            .compare(3, side, |table, [ours, theirs]| {
                let [ours, theirs] = [ours, theirs].map(|side| each(side, |seconds| seconds * scale));
                table.row(work, unit, &ours, history.peer(), &theirs)
            })
            .await?;
        Ok(())
    }

    async fn theirs(&self, name: &str, history: History) -> Result<f64> {
        let folder = tempfile::tempdir()?;
        history.write(folder.path())?;
        let mut command;
        if history.engine == Engine::Postgres {
            let url = format!("postgres://{name}:{PASSWORD}@{ADDRESS}:{}/{name}?sslmode=require", self.postgres.port);
            command = Command::new("goose");
            command.arg("-dir").arg(folder.path()).args(["postgres", &url, "up"]);
        } else {
            let url = format!(
                "clickhouse://{ADDRESS}:{NATIVE_PORT}?password={PASSWORD}&database={name}&x-multi-statement=true"
            );
            command = Command::new("migrate");
            command.arg("-path").arg(folder.path()).args(["-database", &url, "up"]);
        }
        let begun = Instant::now();
        process::output(command).await?;
        Ok(begun.elapsed().as_secs_f64())
    }

    async fn ours(&self, name: &str, history: History, span: Span) -> Result<f64> {
        let folder = tempfile::tempdir()?;
        self.prepare(name, history, folder.path()).await?;
        let promote = format!("promote {name} 1.0.0 --to dev --apply --dir {}", folder.path().display());
        let objects = self.delivery.objects(&migrations::resource(history.engine).kind, name);
        let seconds = match span {
            Span::Promotion => {
                let jobs = (self.delivery.objects("Job", name), WatchParams::default());
                seconds_until(jobs, |job| job["spec"]["suspend"] == false, self.pkg(&promote)).await?
            }
            Span::Run => {
                self.store(name, history, true).await?;
                self.pkg(&promote).await?;
                let all = told(&objects, history.count, |it| condition(it, "Ready").is_object()).await?;
                let last = all.iter().find(|it| it.data["spec"]["order"] == history.count);
                let last = last.and_then(|it| it.metadata.name.as_deref()).context("no object is the last")?;
                let watched = (objects.clone(), WatchParams::default().fields(&format!("metadata.name={last}")));
                seconds_until(watched, is_applied, self.store(name, history, false)).await?
            }
        };
        // The other statuses follow, and must not slow the next side down.
        told(&objects, history.count, is_applied).await.map(|_| seconds)
    }

    /// A cell with its Store, a package in the registry and a tree, all of this name.
    async fn prepare(&self, name: &str, history: History, folder: &Path) -> Result<()> {
        self.delivery.cell(name).await?;
        self.store(name, history, false).await?;
        self.delivery.until_condition("Store", name, "db", "Ready", "Configured").await?;
        let image = format!("{}/image:1", self.registry.prefix());
        let mut manifest = resource("Transform", name, json!({"runtime": "generic-go", "image": image}));
        manifest["metadata"]["version"] = "1.0.0".into();
        write(&folder.join("source/dk.yaml"), manifest)?;
        write(
            &folder.join("source/store/db.yaml"),
            resource("Store", "db", json!({"connector": history.connector()})),
        )?;
        history.write(&folder.join("source/migrations/db").join(name))?;
        let environment = json!({"name": "dev", "registry": self.registry.prefix(), "context": "test",
            "cells": [{"name": name, "namespace": name}]});
        write(&folder.join("gitops/environments.yaml"), json!({"environments": [environment]}))?;
        self.pkg(&format!("push {}/source --registry {}", folder.display(), self.registry.prefix())).await
    }

    /// It uses TLS where the peer does.
    async fn store(&self, name: &str, history: History, suspend: bool) -> Result<()> {
        let (port, http_port) = (self.postgres.port.to_string(), self.clickhouse.http_port.to_string());
        let connection = match history.engine {
            Engine::Postgres => {
                json!({"host": ADDRESS, "port": port, "database": name, "username": name, "sslmode": "require"})
            }
            Engine::ClickHouse => json!({"host": ADDRESS, "http_port": http_port, "sslmode": "disable"}),
        };
        let spec = json!({"connector": history.connector(), "connection": connection,
            "secrets": {"password": PASSWORD}, "migrations": {"suspend": suspend}});
        self.delivery.put(name, &resource("Store", "db", spec)).await.map(drop)
    }

    async fn pkg(&self, line: &str) -> Result<()> {
        let line = format!("pkg {line} --plain-http {}", self.registry.host());
        let run = self.delivery.bko(&line.split(' ').collect::<Vec<_>>()).await?;
        ensure!(run.code == 0, "{line}: {run:?}");
        Ok(())
    }

    /// The last statement has run, and only once.
    async fn check(&self, name: &str, history: History) -> Result<()> {
        let last = format!("SELECT b FROM t{}", history.count);
        let rows = match history.engine {
            Engine::Postgres => self.postgres.sql(name, &last).await?,
            Engine::ClickHouse => {
                let rows = self.clickhouse.sql_in(name, &last).await?;
                // The server would go on looking for parts to merge in its tables.
                self.clickhouse.sql(&format!("DROP DATABASE {name}")).await.map(|_| rows)?
            }
        };
        ensure!(rows == "2", "{last} in {name} gives {rows:?}");
        Ok(())
    }
}

/// Waits until there are so many objects, each with such a status.
async fn told(objects: &Api<DynamicObject>, count: usize, wanted: fn(&Value) -> bool) -> Result<Vec<DynamicObject>> {
    eventually("each migration has its status", async || {
        // A long list costs the API server more than a status does.
        tokio::time::sleep(Duration::from_secs(1)).await;
        let all = objects.list(&ListParams::default()).await?.items;
        let open = all.iter().find(|it| !wanted(&it.data)).map(|it| &it.data["status"]);
        ensure!(all.len() == count && open.is_none(), "there are {} of {count}, and one has {open:?}", all.len());
        Ok(all)
    })
    .await
}

async fn measure(cluster: &Cluster) -> Result<()> {
    let (servers, mut table) = (Servers::start(cluster).await?, Table::new("migrations"));
    let divisor = usize::try_from(report::divisor())?;
    for (engine, server) in [(Engine::Postgres, "PostgreSQL"), (Engine::ClickHouse, "ClickHouse")] {
        let history = History { engine, count: 200_usize.div_ceil(divisor) };
        let (work, unit) =
            (format!("one of {} migrations on {server}", history.count), ("ms", 1000.0 / history.count as f64));
        Box::pin(servers.compare(history, Span::Run, &mut table, &work, unit)).await?;
    }
    let history = History { engine: Engine::Postgres, count: 200_usize.div_ceil(divisor) };
    let work = format!("from a promotion with {} migrations to its Job", history.count);
    Box::pin(servers.compare(history, Span::Promotion, &mut table, &work, ("s", 1.0))).await?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Cluster>(|cluster, runtime| report::exit(runtime.block_on(measure(&cluster))))
}
