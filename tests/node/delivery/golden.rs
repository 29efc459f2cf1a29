//! `examples/package` from its source to production, and back from a bad version.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_delivery_core::api::annotation;
use bko_testkit::{Node, eventually, lineage};
use serde_json::{Value, json};

use crate::delivery::app::App;
use crate::delivery::forge::Forge;
use crate::delivery::world::{World, items, text, write};
use crate::delivery::{farm, schemas};
use bko_testkit::delivery::condition;

pub(crate) async fn through_the_farm_and_git(node: Arc<Node>) -> Result<()> {
    let mut path = Path::new(World::installed(node).await?, "git").await?;
    let pushed = Box::pin(farm::push(path.world, &path.source())).await?;
    path.forge = Some(Forge::start(path.world).await?);
    Box::pin(path.walk(&pushed)).await
}

pub(crate) async fn without_git(node: Arc<Node>) -> Result<()> {
    let path = Path::new(World::installed(node).await?, "apply").await?;
    path.world.sh("for stores in apply/tree/gitops/envs/*/cells/*/stores; do kubectl apply -f $stores; done").await?;
    let pushed =
        path.world.json(&format!("bko-install pkg push {} --image $DK_REGISTRY/tools:1", path.source())).await?;
    Box::pin(path.walk(&pushed)).await
}

struct Path {
    world: &'static World,
    /// Names its folder, its cells, its databases and its part of the registry.
    way: &'static str,
    forge: Option<Forge>,
}

impl Path {
    /// A copy of the example, and a tree in which each environment has its own database.
    async fn new(world: &'static World, way: &'static str) -> Result<Self> {
        let registry = format!("{}/{way}", world.registry.prefix());
        let policy = json!({"environments": [
            {"name": "dev", "registry": registry, "context": "test", "cells": [{"name": format!("{way}-dev")}]},
            {"name": "prod", "registry": registry, "context": "test", "cells": [{"name": format!("{way}-prod")}],
             "requireDigest": true, "requireRunIn": "dev", "signatures": {"mode": "require", "keys": ["release.pub"]}},
        ]});
        write(&format!("{way}/tree/gitops/environments.yaml"), policy)?;
        for environment in ["dev", "prod"] {
            let cell = format!("{way}-{environment}");
            let mut store = world.warehouse(&format!("dk-{cell}"), &cell).await?;
            store["metadata"]["namespace"] = json!(format!("dk-{cell}"));
            write(&format!("{way}/tree/gitops/envs/{environment}/cells/{cell}/stores/warehouse.yaml"), store)?;
            schemas::provide(world, way, environment).await?;
        }
        let values = format!("{way}/tree/gitops/envs/prod/cells/{way}-prod/apps/order-totals/values.yaml");
        write(&values, "schedule: '* * * * *'\nnonRetryableExitCodes: [7]\nhistoryLimit: {success: 10, failed: 10}\n")?;
        world
            .sh(&format!("cp release.pub {way}/tree/gitops; cp -r \"$CHECKOUT/examples/package\" {way}/source"))
            .await?;
        write(&values.replace("prod", "dev"), "schemaPolicy: refuse\n")?;
        schemas::add(way, 1)?;
        Ok(Self { world, way, forge: None })
    }

    fn source(&self) -> String {
        format!("{0}/source --registry $DK_REGISTRY/{0}", self.way)
    }

    fn app(&self, environment: &str) -> App {
        App::new(self.world, &format!("{}-{environment}", self.way), "order-totals")
    }

    async fn walk(&self, good: &Value) -> Result<()> {
        let (world, prod) = (self.world, self.app("prod"));
        self.release(good).await?;
        prod.hasten().await?;
        let scheduled = self.ran("prod", good, "Succeeded").await?;
        ensure!(scheduled["request"].is_null(), "{scheduled}");
        schemas::have(self.way, "prod", &["1"]).await?;

        schemas::add(self.way, 2)?;
        let bad = self.push_bad(good).await?;
        let told = world.exits(0, &self.command("promote sales/order-totals 1.1.0 --dry-run", "dev")).await?.err;
        ensure!(told.matches("will be applied\n").count() == 4 && !told.contains("/11_table"), "{told}");
        self.release(&bad).await?;
        world.exits(1, &prod.verb("run --wait")).await?;
        let failed = self.ran("prod", &bad, "Failed").await?;
        ensure!(failed["exitCode"] == 7, "{failed}");

        self.change("rollback order-totals", "prod", good).await?;
        let again = world.json(&prod.verb("run --wait")).await?;
        ensure!(again["run"]["digest"] == good["digest"], "{again}");
        self.ran("prod", good, "Succeeded").await?;
        if let Some(Forge { flux: Some(flux), .. }) = &self.forge {
            flux.judges("prod", "ReconciliationSucceeded").await?;
        }
        self.lineage(&[(&scheduled, "COMPLETE"), (&failed, "FAIL")]).await?;
        self.meet_the_newer_schema(good, &bad).await?;
        prod.delete().await
    }

    /// After a rollback the ledgers are ahead. Production allows that, and dev refuses it.
    async fn meet_the_newer_schema(&self, good: &Value, bad: &Value) -> Result<()> {
        self.change("rollback order-totals", "dev", good).await?;
        for (environment, allows, last) in [("prod", "True", good), ("dev", "False", bad)] {
            let is_ahead = |object: &Value| condition(object, "MigrationsApplied")["reason"] == "SchemaAhead";
            let object = self.app(environment).until("behind its schema", &is_ahead).await?;
            ensure!(condition(&object, "MigrationsApplied")["status"] == allows, "{object}");
            ensure!(object["status"]["lastRun"]["digest"] == last["digest"], "{object}");
            schemas::have(self.way, environment, &["1", "2"]).await?;
        }
        Ok(())
    }

    /// Signs a version, and takes it through dev to prod.
    async fn release(&self, pushed: &Value) -> Result<()> {
        let promote = format!("promote sales/order-totals {}", pushed["version"]);
        self.world.sh(&format!("bko-install pkg sign {} --key release.key", pushed["reference"])).await?;
        let early =
            self.world.exits(5, &self.command(&format!("{promote} --digest {}", pushed["digest"]), "prod")).await?;
        ensure!(early.err.contains("dev"), "{early:?}");
        self.change(&promote, "dev", pushed).await?;
        self.ran("dev", pushed, "Succeeded").await?;
        self.change("promote order-totals --from dev", "prod", pushed).await
    }

    /// A version that fails only in production.
    async fn push_bad(&self, good: &Value) -> Result<Value> {
        let command = r#"  command: [sh, -c, "case $DK_STORE_DSN_WAREHOUSE in *-prod*) exit 7; esac; sh /run.sh"]"#;
        let push = format!("bko-install pkg push {} --package-version 1.1.0 --image {}", self.source(), good["image"]);
        self.world.json(&format!("echo '{command}' >>{}/source/dk.yaml; {push}", self.way)).await
    }

    fn command(&self, verb: &str, environment: &str) -> String {
        let command = format!("bko-install pkg {verb} --to {environment} --dir {}/tree", self.way);
        match &self.forge {
            Some(forge) => format!("GITEA_TOKEN={} {command} --pr --forge gitea", forge.gitea.token()),
            None => format!("{command} --apply"),
        }
    }

    /// Promotes or rolls back, and waits until the cluster has admitted the digest.
    async fn change(&self, verb: &str, environment: &str, pushed: &Value) -> Result<()> {
        let (way, digest) = (self.way, &pushed["digest"]);
        let change = self.world.json(&self.command(verb, environment)).await?;
        ensure!(change["digest"] == *digest, "{change}");
        if let Some(forge) = &self.forge {
            forge.merge(&change["pullRequest"]["number"], environment).await?;
            self.world
                .sh(&format!("grep {digest} {way}/tree/gitops/envs/{environment}/cells/*/apps/*/values.yaml"))
                .await?;
        }
        self.app(environment).until("promoted", &|object| object["status"]["resolved"]["digest"] == *digest).await?;
        let rows = self.world.json(&format!("bko-install pkg status --dir {way}/tree --env {environment}")).await?;
        ensure!(items(&rows).len() == 1 && rows[0]["wanted"] == *digest && rows[0]["state"] != "OutOfSync", "{rows}");
        ensure!((rows[0]["verified"] == *digest) == (environment == "prod"), "{rows}");
        Ok(())
    }

    /// Waits for a run, and holds its digest against the registry and against what containerd reports.
    async fn ran(&self, environment: &str, pushed: &Value, outcome: &str) -> Result<Value> {
        let (app, digest) = (self.app(environment), &pushed["digest"]);
        let find = |object: &Value| {
            items(&object["status"]["history"])
                .iter()
                .find(|run| run["digest"] == *digest && run["status"] != "Running")
                .cloned()
        };
        let run = find(&app.until("past a run", &|object| find(object).is_some()).await?).context("no run")?;
        let log = self.world.sh(&app.verb(&format!("logs --run {}", run["id"]))).await?;
        ensure!(run["status"] == outcome, "{run}\n{log}");
        let tag = format!("{}:{}", text(&pushed["repository"]), text(&pushed["version"]));
        ensure!(digest == self.world.registry.client().resolve(&tag.parse()?).await?.as_str());
        let pod = &self.world.all("Pod", &app.namespace, &format!("job-name={}", text(&run["id"]))).await?[0];
        ensure!(pod["metadata"]["annotations"][annotation::DIGEST] == *digest, "{pod}");
        let (_, image) = text(&pushed["image"]).split_once('@').context("the image is not pinned")?;
        ensure!(text(&pod["status"]["containerStatuses"][0]["imageID"]).ends_with(image), "{pushed}\n{pod}");
        if outcome == "Succeeded" {
            let rows = self
                .world
                .postgres
                .sql(&format!("{}-{environment}", self.way), "select cents from daily_totals order by day")
                .await?;
            ensure!(
                rows == "2000\n500" && run["recordsProcessed"] == 2 && log.contains("wrote 2"),
                "{rows}\n{run}\n{log}"
            );
        }
        Ok(run)
    }

    async fn lineage(&self, runs: &[(&Value, &str)]) -> Result<()> {
        let look = async || {
            let events = self.world.lineage.events();
            for (run, end) in runs {
                let own: Vec<_> = events.iter().filter(|event| event["run"]["runId"] == run["uid"]).collect();
                ensure!(own.iter().map(|event| text(&event["eventType"])).eq(["START", end]), "{}", json!(own));
                ensure!(text(&own[0]["outputs"][0]["name"]).contains("daily"), "{}", own[0]);
            }
            Ok(events)
        };
        lineage::validate(&eventually("the runs are reported", look).await?).await
    }
}
