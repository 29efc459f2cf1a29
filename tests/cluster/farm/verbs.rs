//! `logs`, `stop`, `prune` and `rm` with a kubeconfig, against the real controller.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_farm_core::api::BuildProject;
use bko_farm_core::config::{FILE, SERVER_CONFIG_MAP};
use bko_testkit::server::{self, KEY, REPO, Server};
use bko_testkit::{Cluster, eventually, executable, in_time};
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, CustomResourceExt as _};
use serde_json::{Value, json};
use tokio::process::Command;

use crate::farm::routes::{Farm, farm};

/// A user whose kubeconfig names the cluster, and on whose host no farm has ever run.
struct User<'a> {
    cluster: &'a Cluster,
    farm: &'a Farm,
}

impl User<'_> {
    /// Runs a command that must end with `code`, and returns its output and its error output.
    async fn run(&self, code: i32, words: &str) -> Result<(String, String)> {
        let mut command = Command::new(executable::executable()?);
        command.args(words.split(' ')).env_clear().env("KUBECONFIG", self.cluster.kubeconfig()).kill_on_drop(true);
        let output = in_time(words, command.output()).await??;
        ensure!(output.status.code() == Some(code), "`{words}` should end with {code}: {output:?}");
        Ok((String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?))
    }

    /// The same in the test's namespace. What it prints must contain `part`.
    async fn says(&self, code: i32, words: &str, part: &str) -> Result<()> {
        let (output, errors) = self.run(code, &format!("{words} --namespace {}", self.farm.namespace)).await?;
        ensure!(output.contains(part) || errors.contains(part), "`{words}` lacks {part:?}:\n{output}{errors}");
        Ok(())
    }

    async fn json(&self, words: &str) -> Result<Value> {
        let (output, _) = self.run(0, &format!("{words} --json --namespace {}", self.farm.namespace)).await?;
        serde_json::from_str(&output).with_context(|| format!("`{words}` printed {output:?}"))
    }

    async fn claims(&self) -> Result<Vec<String>> {
        server::names::<PersistentVolumeClaim>(self.cluster, &self.farm.namespace).await
    }

    fn projects(&self) -> Api<BuildProject> {
        Api::namespaced(self.cluster.client(), &self.farm.namespace)
    }
}

pub(crate) async fn stop_prune_and_rm_work_with_a_kubeconfig_and_cut_no_build(cluster: Arc<Cluster>) -> Result<()> {
    let farm = farm(&cluster, "verbs").await?;
    let server = Server::start(&cluster, &farm.flags(&[])).await?;
    let user = User { cluster: &cluster, farm: &farm };
    let routed = server.route(REPO).await?;

    let (_, errors) = user.run(1, &format!("prune {KEY}")).await?;
    ensure!(errors.contains("no farm is running") && errors.contains("add --cluster"), "{errors}");
    user.says(5, &format!("stop {KEY}"), "1 build is running").await?;
    user.says(5, &format!("rm {KEY}"), &format!("using the farm in the namespace {:?}", farm.namespace)).await?;
    user.says(2, &format!("rm {KEY} --cut-builds"), "--cut-builds is not supported").await?;
    user.says(7, "rm p0000000000000000", "does not exist").await?;

    user.says(1, &format!("prune {KEY} --wait 1s"), "the deletion continues").await?;
    user.says(0, "ps", "deleting the cache on request").await?;
    ensure!(server::replicas(&cluster, &farm.namespace, KEY).await? == 1, "the build has lost its daemon");
    ensure!(user.claims().await?.len() == 1, "the build has lost its cache");
    server.complete(&routed).await?;
    let pruned = user.json(&format!("prune {KEY}")).await?;
    ensure!(pruned == json!({"key": KEY, "bytes": null, "removed": true}), "{pruned}");
    ensure!(user.claims().await?.is_empty(), "prune has returned before the claim was gone");

    server.complete(&server.route(REPO).await?).await?;
    let stopped = user.json(&format!("stop {KEY}")).await?;
    ensure!(stopped == json!({"key": KEY, "cut": false, "ended": true}), "{stopped}");
    ensure!(server::replicas(&cluster, &farm.namespace, KEY).await? == 0 && user.claims().await?.len() == 1);
    eventually("the pod is gone", async || user.says(0, &format!("logs {KEY}"), "scaled to zero").await).await?;

    let removed = user.json(&format!("rm {KEY}")).await?;
    ensure!(removed == json!({"key": KEY, "removed": true}), "{removed}");
    ensure!(user.claims().await?.is_empty(), "rm has returned before the claim was gone");
    eventually("the project is gone", async || user.says(7, &format!("logs {KEY}"), "does not exist").await).await
}

pub(crate) async fn prune_without_keys_keeps_exempt_caches_and_rm_removes_an_orphan(
    cluster: Arc<Cluster>,
) -> Result<()> {
    let farm = farm(&cluster, "unused").await?;
    let server = Server::start(&cluster, &farm.flags(&[])).await?;
    let user = User { cluster: &cluster, farm: &farm };
    server.complete(&server.route(REPO).await?).await?;
    let exempt = server.route("github.com/acme/kept").await?;
    server.complete(&exempt).await?;
    let exempt = exempt["key"].as_str().context("no key")?;

    let prune = format!("prune --operator-namespace {}", farm.operator);
    user.says(1, &prune, "which caches are exempt").await?;
    let config = json!({"expiry": {"exempt": [exempt]}}).to_string();
    let map: ConfigMap =
        serde_json::from_value(json!({"metadata": {"name": SERVER_CONFIG_MAP}, "data": {FILE: config}}))?;
    Api::<ConfigMap>::namespaced(cluster.client(), &farm.operator).create(&PostParams::default(), &map).await?;
    user.says(0, &prune, "nothing to prune").await?;
    let preview = user.json(&format!("{prune} --unused-for 0s --dry-run")).await?;
    ensure!(preview["key"] == KEY && preview["removed"] == false && user.claims().await?.len() == 2, "{preview}");
    user.says(0, &format!("{prune} --unused-for 0s"), &format!("exempt from expiry: {exempt}")).await?;
    ensure!(user.claims().await? == [format!("cache-buildkitd-{exempt}-0")], "{:?}", user.claims().await?);

    user.says(0, &format!("stop {exempt}"), "is stopped").await?;
    user.projects().delete(exempt, &DeleteParams::default()).await?;
    user.says(0, &format!("rm {exempt}"), &format!("removed {exempt}")).await?;
    ensure!(user.claims().await?.is_empty(), "the orphaned claim is left");
    Ok(())
}

/// It changes the definition that all tests share. No controller runs, so nothing but the answer can end a wait.
pub(crate) async fn an_older_farm_is_named_and_nothing_is_claimed(cluster: Arc<Cluster>) -> Result<()> {
    let farm = farm(&cluster, "older").await?;
    let user = User { cluster: &cluster, farm: &farm };
    let project = bko_farm_core::discard::placeholder(&KEY.parse()?)?;
    user.projects().create(&PostParams::default(), &project).await?;
    let definitions = Api::<CustomResourceDefinition>::all(cluster.client());
    let define = async |crd: Value| {
        let params = PatchParams::apply("bko-install").force();
        definitions.patch(BuildProject::crd_name(), &params, &Patch::Apply(crd)).await.map(drop)
    };
    let mut older = json!(BuildProject::crd());
    let status = older.pointer_mut("/spec/versions/0/schema/openAPIV3Schema/properties/status/properties");
    status.and_then(Value::as_object_mut).and_then(|fields| fields.remove("discard")).context("no field discard")?;
    define(older).await?;
    let refused = async {
        // The API server takes a moment to apply a schema.
        let prune = format!("prune {KEY} --wait 0s");
        eventually("the field is dropped", async || user.says(1, &prune, "has an older version").await).await?;
        user.says(1, &format!("rm {KEY} --wait 1h"), "cluster init").await
    };
    let refused = refused.await;
    define(json!(BuildProject::crd())).await?;
    refused
}
