//! `examples/cube`: the real Cube answers from the model that was promoted last, unless that does not compile.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{ADDRESS, Node, eventually};
use serde_json::{Value, json};

use crate::delivery::app::{App, name};
use crate::delivery::world::{World, text, write};

const KUBECTL: &str = "kubectl -n dk-test";
const ORDERS: &str = "create table orders (day date, cents integer); grant select on orders to public;
    insert into orders values ('2026-01-01', 2000), ('2026-01-02', 500)";

pub(crate) async fn a_promotion_changes_the_answer(node: Arc<Node>) -> Result<()> {
    let archive = node.archive("cube.tar")?;
    let (world, _) = tokio::try_join!(Box::pin(World::installed(Arc::clone(&node))), node.import(archive.path()))?;
    let cube = Cube(App::new(world, "test", "sales-model"));
    cube.prepare(archive.reference()).await?;
    let told = Box::pin(cube.story()).await;
    if told.is_err() {
        let all = format!("{KUBECTL} describe pods; {KUBECTL} logs -l app=cube --tail 20 || true");
        eprintln!("{}", world.sh(&all).await?);
    }
    told
}

/// The package that Cube follows.
struct Cube(App);

impl Cube {
    /// A database, a tree, and the example's Deployment with this image in place of the maker's.
    async fn prepare(&self, image: &str) -> Result<()> {
        let world = self.0.world;
        world.postgres.create("cube", "cube").await?;
        world.postgres.sql("cube", ORDERS).await?;
        let registry = &self.0.registry;
        let policy = json!({"environments": [
            {"name": "dev", "registry": registry, "context": "test", "cells": [{"name": "test"}]},
            {"name": "prod", "registry": registry, "context": "test", "cells": [{"name": "test-prod"}], "requireRunIn": "dev"},
        ]});
        write("cube/gitops/environments.yaml", policy)?;
        let port = world.postgres.port;
        let variables = format!(
            "CUBEJS_API_SECRET=secret\nCUBEJS_DB_HOST={ADDRESS}\nCUBEJS_DB_PORT={port}\nCUBEJS_DB_NAME=cube\n\
             CUBEJS_DB_USER=cube\nCUBEJS_DB_PASS=cube\n"
        );
        write("cube/cube.env", variables)?;
        let script = format!(
            "cd cube; cp -r \"$CHECKOUT\"/examples/cube/* .; sed -i 's,image: .*,image: {image},' cube.yaml
            {KUBECTL} create secret generic cube --from-env-file=cube.env; {KUBECTL} apply -f cube.yaml"
        );
        world.sh(&script).await.map(drop)
    }

    async fn story(&self) -> Result<()> {
        let (app, world) = (&self.0, self.0.world);
        let first = self.published(self.promote("1.0.0", "sum").await?).await?;
        let exec = format!("{KUBECTL} exec {} --", name(&first));
        let token = world.sh(&format!(r#"{exec} node -p 'require("jsonwebtoken").sign({{}}, "secret")'"#)).await?;
        self.answers(&token, &first["status"]["podIP"], "2500").await?;

        let good = self.promote("1.1.0", "max").await?;
        let second = self.published(good.clone()).await?;
        self.answers(&token, &second["status"]["podIP"], "2000").await?;
        world.sh(&to_production("1.1.0")).await?;

        // A changed manifest leaves the mount alone. The answer to `apply` shows that before the controller could mend it.
        let mounted = world.get("Deployment", "dk-test", "cube").await?["spec"]["template"].take();
        for (seconds, flags) in [(20, ""), (15, "--server-side --field-manager gitops --force-conflicts")] {
            let edit = format!("sed 's/DeadlineSeconds: .*/DeadlineSeconds: {seconds}/' cube/cube.yaml");
            let applied = world.json(&format!("{edit} | {KUBECTL} apply -f - {flags}")).await?;
            let spec = &applied["items"][0]["spec"];
            ensure!(spec["template"] == mounted && spec["progressDeadlineSeconds"] == seconds, "{applied}");
        }

        self.promote("1.2.0", "total").await?;
        app.reaches("RolloutFailed").await?;
        let explained = async || {
            let events = world.sh(&format!("{KUBECTL} get events --field-selector reason=Unhealthy")).await?;
            ensure!(events.contains("Compile errors") && events.contains("measures.revenue"), "{events}");
            Ok(())
        };
        Box::pin(eventually("an Event has the compiler's message", explained)).await?;
        self.answers(&token, &world.get("Service", "dk-test", "cube").await?["spec"]["clusterIP"], "2000").await?;
        let refused = world.exits(5, &to_production("1.2.0")).await?.err;
        ensure!(refused.contains("dev"), "{refused}");

        world.sh("bko-install pkg rollback sales-model --to dev --dir cube --apply").await?;
        ensure!(name(&self.published(good).await?) == name(&second), "the rollback replaced the pod that worked");
        let pruned = async || {
            ensure!(app.owned("ConfigMap").await?.len() == 1);
            Ok(())
        };
        Box::pin(eventually("one model is left", pruned)).await
    }

    /// Pushes a version whose revenue is of this type, and promotes it. Returns its digest.
    async fn promote(&self, version: &str, type_: &str) -> Result<Value> {
        let script = format!(
            "sed 's/type: sum/type: {type_}/' \"$CHECKOUT/examples/cube/package/semantic/cubes/orders.yml\" \
                >cube/package/semantic/cubes/orders.yml
            bko-install pkg push cube/package --package-version {version} --registry $DK_REGISTRY >&2
            bko-install pkg promote sales/sales-model {version} --to dev --dir cube --apply"
        );
        Ok(self.0.world.json(&script).await?["digest"].take())
    }

    /// Waits until the package is ready with this digest. Returns the one pod of Cube.
    async fn published(&self, digest: Value) -> Result<Value> {
        let status = self.0.reaches("Published").await?;
        let mut pods = self.0.world.all("Pod", "dk-test", "app=cube").await?;
        ensure!(status["lastRun"]["digest"] == digest && pods.len() == 1, "{status}\n{}", json!(pods));
        Ok(pods.remove(0))
    }

    async fn answers(&self, token: &str, address: &Value, revenue: &str) -> Result<()> {
        let (address, query) = (text(address), json!({"measures": ["sales.revenue"]}));
        let curl = format!(
            "curl -sSG -H 'authorization: {token}' --data-urlencode 'query={query}' {address}:4000/cubejs-api/v1/load"
        );
        let ask = async || {
            let answer: Value = serde_json::from_str(&self.0.world.sh(&curl).await?)?;
            ensure!(answer["error"] != "Continue wait");
            Ok(answer)
        };
        let answer = Box::pin(eventually("Cube answers", ask)).await?;
        // A sum comes as text, and a maximum as a number.
        let (got, error) = (answer["data"][0]["sales.revenue"].to_string(), &answer["error"]);
        ensure!(got.trim_matches('"') == revenue, "expected a revenue of {revenue}, got {got} (error: {error})");
        Ok(())
    }
}

fn to_production(version: &str) -> String {
    format!("bko-install pkg promote sales/sales-model {version} --to prod --dir cube --apply --dry-run")
}
