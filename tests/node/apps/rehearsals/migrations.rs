//! Five harmful and five harmless migrations of a large database, each by Django and in plain SQL.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node};
use serde_json::{Value, json};

use super::{Shop, TABLE, psql, settings, table};
use crate::apps::{dumps, policies};
use bko_testkit::apps::world::{World, all, items, mentions};

/// The node's volumes are in memory, and count against the server's.
const FLAGS: &str = "--set prometheus.enabled=false --set apps.buckets.enabled=false --set apps.drains.enabled=false \
    --set apps.watchSeconds=0 --set 'apps.sizes.roomy={cpu: \"2\", cpuRequest: 50m, memory: 3Gi}'";
const ROWS_IN_A_MEGABYTE: u64 = 8000;

/// The name of a file in `django/changes`, and the same in SQL.
type Change = (&'static str, &'static str);

const UNIQUE: Change = ("unique", "CREATE UNIQUE INDEX orders_email_key ON orders (email)");
const DROP: Change = ("drop", "ALTER TABLE orders DROP COLUMN note");
const REWRITE: Change = ("rewrite", "ALTER TABLE orders ALTER COLUMN amount TYPE bigint");
const DELETE: Change = ("delete", "DELETE FROM orders");
const HANG: Change = ("hang", "ALTER TABLE orders ADD COLUMN paid boolean; SELECT pg_sleep(3600)");
const COLUMN: Change = ("column", "ALTER TABLE orders ADD COLUMN paid boolean");
const DEFAULT: Change = ("default", "ALTER TABLE orders ADD COLUMN currency text NOT NULL DEFAULT 'EUR'");
const NEW_TABLE: Change = ("table", "CREATE TABLE refunds (id bigint PRIMARY KEY, order_id bigint REFERENCES orders)");
const ROWS: Change = (
    "rows",
    "UPDATE orders SET note = 'early' WHERE id <= 1000; INSERT INTO orders (email, amount) VALUES ('sample', 1)",
);
const INDEX: Change = ("index", "CREATE INDEX CONCURRENTLY orders_amount ON orders (amount)");

pub(crate) async fn harm_is_caught_and_the_rest_passes(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    let base = world.node.archive("django.tar")?;
    tokio::try_join!(
        world.stage("init with a place for backups", dumps::install(world, &s3, FLAGS)),
        world.node.push(&base, "library/django:5"),
    )?;
    let app = |name, is_django| App { shop: Shop { world, name }, is_django, megabytes: 500 };
    let (django, sql) = tokio::join!(Box::pin(app("shop", true).story()), Box::pin(app("plain", false).story()));
    all([django, sql])
}

#[derive(Clone, Copy)]
struct App<'a> {
    shop: Shop<'a>,
    is_django: bool,
    megabytes: u64,
}

/// Whether each check of the live release, or of the new one, has passed. The release command of a rollback is none.
fn passed(rehearsal: &Value, live: bool) -> Vec<bool> {
    let checks = items(&rehearsal["report"]["checks"]).iter().filter(|check| check["live"] == live);
    checks.filter(|check| check["process"] != "release").map(|check| check["passed"] == true).collect()
}

impl App<'_> {
    fn rows(self) -> u64 {
        self.megabytes * ROWS_IN_A_MEGABYTE
    }

    /// No machine rewrites so much in this time.
    fn max_lock(self) -> u64 {
        (self.megabytes * 2).max(400)
    }

    async fn story(self) -> Result<()> {
        let shop = self.shop;
        shop.stage("a live release with data", self.begin()).await?;
        let before = &shop.production().await?;
        let mut told = vec![
            shop.stage("a rewrite under a lock", self.a_rewrite_is_held(before)).await,
            shop.stage("a unique index on duplicates", self.duplicates_fail(before)).await,
            shop.stage("a dropped column", self.the_live_release_misses_a_column(before)).await,
            shop.stage("a DELETE without WHERE", self.a_loss_is_held(before)).await,
            shop.stage("a migration that hangs", self.a_hang_is_ended(before)).await,
        ];
        for change in [COLUMN, DEFAULT, NEW_TABLE, ROWS] {
            let harmless = async { self.passes("rehearse", change).await.and(shop.is_unchanged(before).await) };
            told.push(shop.stage(&format!("harmless: {}", change.0), harmless).await);
        }
        told.push(shop.stage("harmless: a concurrent index is released", self.an_index_is_released()).await);
        all(told)
    }

    /// Makes the folder that of the first release with this change. Returns the flag that names the source.
    async fn write(self, change: Option<Change>) -> Result<String> {
        let (shop, drops) = (self.shop, change == Some(DROP));
        let mut file = settings(&psql(change.map_or(TABLE, |change| change.1)), if drops { "id" } else { "note" });
        if self.is_django {
            let source = std::path::absolute("tests/node/apps/rehearsals/django")?;
            let mut script = format!("rm -rf orders; cp -r {source:?}/{{Dockerfile,Procfile,orders}} .");
            if let Some((name, _)) = change {
                script += &format!("; cp {source:?}/changes/{name}.py orders/migrations/0002_{name}.py");
            }
            if drops {
                script += "; sed -i '/note = /d' orders/models.py";
            }
            shop.world.sh(shop.name, &script).await?;
            let web = json!({"healthCheck": {"path": "/healthz", "shutdownDelay": "0s"}});
            file = json!({"processes": {"web": web, "release": {}}});
        }
        // The check and the short timeout of an earlier change would stay if they were left out.
        file["rehearsal"] = json!({"maxLock": format!("{}ms", self.max_lock()), "timeout": "10m", "command": []});
        if change == Some(HANG) {
            file["rehearsal"]["timeout"] = json!("20s");
        }
        if change == Some(ROWS) {
            // It overwrites 1,000 notes on purpose. The table is sampled, so the count is an estimate.
            file["rehearsal"]["maxChangedValues"] = json!(2000);
        }
        if drops && self.is_django {
            file["rehearsal"]["command"] = json!(["python3", "-m", "django", "shell", "-c", "Order.objects.first()"]);
        } else if drops {
            // So only the live release speaks against it.
            file["rehearsal"]["allowDrops"] = json!(true);
        }
        shop.configure(file)?;
        Ok(if self.is_django { "--working-tree".into() } else { shop.image() })
    }

    async fn begin(self) -> Result<()> {
        self.shop.create("roomy").await?;
        self.shop.run(&format!("deploy {}", self.write(None).await?)).await?;
        self.shop.fill(self.rows()).await
    }

    /// Deploys a change that must not reach production. Returns what is printed, and the rehearsal.
    async fn is_caught(self, change: Change, phase: &str, before: &str) -> Result<(String, Value)> {
        let words = format!("deploy --rehearse {}", self.write(Some(change)).await?);
        let (printed, rehearsal) = self.shop.rehearses(&words, phase).await?;
        self.shop.is_unchanged(before).await?;
        if phase == "Held" {
            mentions(&printed, &[&format!("rehearsals accept r{}", rehearsal["number"])])?;
        } else {
            self.shop.world.has_failed(self.shop.name, "RehearsalFailed").await?;
        }
        Ok((printed, rehearsal))
    }

    async fn a_rewrite_is_held(self, before: &str) -> Result<()> {
        let (_, rehearsal) = self.is_caught(REWRITE, "Held", before).await?;
        let (copy, orders) = (&rehearsal["report"]["databases"][0], table(&rehearsal, "orders"));
        ensure!(copy["findings"]["bytes"].as_u64() >= Some(self.megabytes * 1_000_000), "it is too small: {copy}");
        ensure!(copy["takenAt"].is_string() && orders["rewritten"] == true, "{copy}");
        ensure!(orders["readsBlockedMillis"].as_u64() > Some(self.max_lock()), "{orders}");
        ensure!(orders["rowsBefore"] == self.rows() && orders["rowsAfter"] == self.rows(), "{orders}");
        ensure!(passed(&rehearsal, true) == [true] && passed(&rehearsal, false) == [true], "{rehearsal}");
        Ok(())
    }

    async fn duplicates_fail(self, before: &str) -> Result<()> {
        let (printed, rehearsal) = self.is_caught(UNIQUE, "Failed", before).await?;
        let errors = items(&rehearsal["report"]["databases"][0]["findings"]["errors"]);
        ensure!(errors.iter().any(|error| error["code"] == "23505"), "{rehearsal}");
        mentions(&printed, &["orders_email_key"])
    }

    async fn the_live_release_misses_a_column(self, before: &str) -> Result<()> {
        let (_, rehearsal) = self.is_caught(DROP, "Held", before).await?;
        let gone = json!([{"name": "note", "values": self.rows()}]);
        ensure!(table(&rehearsal, "orders")["columns"] == gone, "{rehearsal}");
        let checks = if self.is_django { 2 } else { 1 };
        ensure!(passed(&rehearsal, true) == vec![false; checks], "{rehearsal}");
        ensure!(passed(&rehearsal, false) == vec![true; checks], "{rehearsal}");
        Ok(())
    }

    async fn a_loss_is_held(self, before: &str) -> Result<()> {
        let (_, rehearsal) = self.is_caught(DELETE, "Held", before).await?;
        let orders = table(&rehearsal, "orders");
        ensure!(orders["rowsBefore"] == self.rows() && orders["rowsAfter"] == 0, "{rehearsal}");
        Ok(())
    }

    async fn a_hang_is_ended(self, before: &str) -> Result<()> {
        let (printed, rehearsal) = self.is_caught(HANG, "Failed", before).await?;
        ensure!(table(&rehearsal, "orders")["readsBlockedMillis"].as_u64() > Some(self.max_lock()), "{rehearsal}");
        mentions(&printed, &["timeout"])
    }

    async fn passes(self, verb: &str, change: Change) -> Result<()> {
        let words = format!("{verb} {}", self.write(Some(change)).await?);
        let (printed, rehearsal) = self.shop.rehearses(&words, "Passed").await?;
        ensure!(items(&rehearsal["report"]["objections"]).is_empty(), "{rehearsal}");
        ensure!(!printed.to_lowercase().contains("warning"), "{printed}");
        ensure!(passed(&rehearsal, true) == [true] && passed(&rehearsal, false) == [true], "{rehearsal}");
        mentions(&printed, &["which a rollback runs first, succeeded", "Not checked:"])?;
        ensure!(items(&rehearsal["report"]["checks"]).iter().any(|check| check["process"] == "release"), "{rehearsal}");
        // The migration has run.
        let has_run = match change {
            NEW_TABLE => table(&rehearsal, "refunds")["rowsAfter"] == 0,
            ROWS => table(&rehearsal, "orders")["rowsAfter"] == self.rows() + 1,
            _ => rehearsal["report"]["migration"]["exitCode"] == 0,
        };
        ensure!(has_run, "{rehearsal}");
        Ok(())
    }

    async fn an_index_is_released(self) -> Result<()> {
        self.passes("deploy --rehearse", INDEX).await?;
        let status = self.shop.world.app(self.shop.name).await?["status"].take();
        // Only the five harmful ones have used numbers since the first.
        ensure!(status["liveRelease"] == 7, "{status}");
        mentions(
            &self.shop.sql("SELECT indexname FROM pg_indexes WHERE tablename = 'orders'").await?,
            &["orders_amount"],
        )
    }
}
