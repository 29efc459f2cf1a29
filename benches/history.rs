//! A long history of migrations, from the promotion to the start of the workload, beside goose.
//!
//! Both apply the same files to the same PostgreSQL. Our time begins with `pkg promote --apply`, and ends when the Job
//! is released. It includes the API server, etcd and the registry, which share the cores. No pod runs.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

#[path = "../tests/delivery/cluster/fixture.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod fixture;

use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bko_registry::{Blob, Descriptor, IMAGE_MANIFEST, Manifest};
use bko_testkit::postgres::Postgres;
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::{ADDRESS, Cluster, process};
use clap::Parser;
use kube::api::ListParams;
use serde_json::json;

use fixture::{Delivery, resource};

const PASSWORD: &str = "password";

#[derive(Parser)]
struct Args {
    /// Lengths of the histories
    #[arg(default_values_t = [80, 800])]
    counts: Vec<usize>,
    /// Measurements of each; the one with the median ratio is printed
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
    /// Cargo passes this
    #[arg(long = "bench", hide = true)]
    _bench: bool,
}

/// Seconds.
struct Times {
    goose: f64,
    started: f64,
    /// Until every object has the status `Applied`.
    told: f64,
}

struct Servers {
    delivery: Delivery,
    registry: Registry,
    postgres: Postgres,
}

/// A file for goose. Histories of applications mostly create and alter tables.
fn migration(order: usize) -> String {
    let (table, first) =
        (order / 4, "id bigserial PRIMARY KEY, name text NOT NULL UNIQUE, made timestamptz DEFAULT now()");
    let up = match order % 4 {
        0 => format!("CREATE TABLE t{table} ({first});\nCREATE INDEX ON t{table} (made);"),
        1 => {
            format!("ALTER TABLE t{table} ADD COLUMN parent bigint REFERENCES t0;\nCREATE INDEX ON t{table} (parent);")
        }
        2 => format!("INSERT INTO t{table} (name) SELECT 'row ' || n FROM generate_series(1, 100) n;"),
        _ => format!("ALTER TABLE t{table} ADD COLUMN note text;\nUPDATE t{table} SET note = upper(name);"),
    };
    format!("-- +goose Up\n{up}\n\n-- +goose Down\nDROP TABLE t{table};\n")
}

fn write(path: &Path, text: impl ToString) -> Result<()> {
    std::fs::create_dir_all(path.parent().context("no folder")?)?;
    Ok(std::fs::write(path, text.to_string())?)
}

impl Servers {
    async fn start(cluster: &Cluster) -> Result<Self> {
        let (registry, postgres) = (Registry::start(Kind::Referrers)?, Postgres::start().await?);
        let (client, image) = (registry.client(), format!("{}/image", registry.prefix()).parse()?);
        let config: &[u8] = br#"{"architecture":"amd64","os":"linux","config":{"User":"65532"}}"#;
        let described = Descriptor::of("application/vnd.oci.image.config.v1+json", config);
        client.put_blob(&image, &described, Blob::Bytes(config.into())).await?;
        let manifest =
            Manifest { media_type: Some(IMAGE_MANIFEST.into()), config: Some(described), ..Manifest::default() };
        client.put_manifest(&image, Some("1"), IMAGE_MANIFEST, manifest.to_bytes().into()).await?;
        let delivery = Delivery::alone(cluster, json!({"registries": {"http": [registry.host()]}})).await?;
        Ok(Self { delivery, registry, postgres })
    }

    async fn pkg(&self, line: &str) -> Result<()> {
        let line = format!("pkg {line} --plain-http {}", self.registry.host());
        let run = self.delivery.bko(&line.split(' ').collect::<Vec<_>>()).await?;
        ensure!(run.code == 0, "{line}: {run:?}");
        Ok(())
    }

    /// A cell with its database, a package in the registry and a tree, all of this name.
    async fn prepare(&self, name: &str, count: usize, folder: &Path) -> Result<()> {
        self.postgres.create(name, PASSWORD).await?;
        self.delivery.cell(name).await?;
        let port = self.postgres.port.to_string();
        let connection =
            json!({"host": ADDRESS, "port": port, "database": name, "username": name, "sslmode": "require"});
        let spec = json!({"connector": "postgres", "connection": connection, "secrets": {"password": PASSWORD}});
        self.delivery.put(name, &resource("Store", "db", spec)).await?;
        self.delivery.until_condition("Store", name, "db", "Ready", "Configured").await?;

        let image = format!("{}/image:1", self.registry.prefix());
        let mut manifest = resource("Transform", name, json!({"runtime": "generic-go", "image": image}));
        manifest["metadata"]["version"] = "1.0.0".into();
        write(&folder.join("source/dk.yaml"), manifest)?;
        write(&folder.join("source/store/db.yaml"), resource("Store", "db", json!({"connector": "postgres"})))?;
        for order in 0..count {
            write(&folder.join(format!("source/migrations/db/{name}/{:05}_step.sql", order + 1)), migration(order))?;
        }
        let environment = json!({"name": "dev", "registry": self.registry.prefix(), "context": "test",
            "cells": [{"name": name, "namespace": name}]});
        write(&folder.join("gitops/environments.yaml"), json!({"environments": [environment]}))?;
        self.pkg(&format!("push {}/source --registry {}", folder.display(), self.registry.prefix())).await
    }

    async fn goose(&self, name: &str, folder: &Path) -> Result<f64> {
        let (own, mut goose) = (format!("goose_{name}"), Command::new("goose"));
        self.postgres.create(&own, PASSWORD).await?;
        let url = format!("postgres://{own}:{PASSWORD}@{ADDRESS}:{}/{own}?sslmode=require", self.postgres.port);
        goose.arg("-dir").arg(folder.join("source/migrations/db").join(name)).args(["postgres", &url, "up"]);
        let begun = Instant::now();
        process::output(goose).await?;
        Ok(begun.elapsed().as_secs_f64())
    }

    async fn measure(&self, name: &str, count: usize) -> Result<Times> {
        let folder = tempfile::tempdir()?;
        self.prepare(name, count, folder.path()).await?;
        let goose = self.goose(name, folder.path()).await?;

        let jobs = self.delivery.objects("Job", name);
        let begun = Instant::now();
        self.pkg(&format!("promote {name} 1.0.0 --to dev --apply --dir {}", folder.path().display())).await?;
        while !jobs.list(&ListParams::default()).await?.iter().any(|job| job.data["spec"]["suspend"] == false) {
            ensure!(begun.elapsed() < Duration::from_secs(600), "no Job was released");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let started = begun.elapsed().as_secs_f64();
        let rows = self.postgres.sql(name, "SELECT count(*) FROM _bko_migrations").await?;
        ensure!(rows.parse::<usize>()? >= count, "the ledger has {rows} rows");

        let objects = self.delivery.objects("PostgresMigration", name);
        loop {
            let all = objects.list(&ListParams::default()).await?;
            if all.iter().all(|object| fixture::condition(&object.data, "Ready")["reason"] == "Applied") {
                return Ok(Times { goose, started, told: begun.elapsed().as_secs_f64() });
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }
}

async fn compare(cluster: &Cluster, args: Args) -> Result<()> {
    let servers = Servers::start(cluster).await?;
    println!(
        "| migrations | goose, s | promotion to start, s | ratio | to the last status, s |\n|---|---|---|---|---|"
    );
    for (place, count) in args.counts.into_iter().enumerate() {
        let mut all = Vec::new();
        for round in 0..args.rounds {
            all.push(Box::pin(servers.measure(&format!("h{place}r{round}"), count)).await?);
        }
        all.sort_by(|a, b| (a.started / a.goose).total_cmp(&(b.started / b.goose)));
        let Times { goose, started, told } = all[all.len() / 2];
        println!("| {count} | {goose:.2} | {started:.2} | {:.1} | {told:.1} |", started / goose);
    }
    Ok(())
}

fn main() -> ExitCode {
    let args = Args::parse();
    bko_testkit::enter::<Cluster>(|cluster, runtime| match runtime.block_on(compare(&cluster, args)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    })
}
