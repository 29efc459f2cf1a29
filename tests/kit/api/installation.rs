//! What consoles run on: the accounts, rights and policies that `export` renders, PostgreSQL, the source store, and the
//! controller of apps. That one makes no routes, since there is no Traefik.

use std::process::Command;
use std::time::Duration;

use crate::cluster::KUBECONFIG;
use crate::executable::executable;
use crate::fake_kubelet::FakeKubelet;
use crate::pki::Authority;
use crate::played_logs::PlayedLogs;
use crate::postgres::Postgres;
use crate::process::{self, Process};
use crate::service::program;
use crate::{Cluster, DEADLINE, ROOT, eventually};
use anyhow::{Context as _, Result};
use bko_apps_core::config;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::apps::export::export;
use crate::apps::platform::{Platform, path};
use crate::apps::project::text;

pub const NAMESPACE: &str = "bko-console";
pub const ADMIN_TOKEN: &str = "canary-admin-token-0123456789abcdef";
/// The namespace of the cell `c0`.
pub const CELL: &str = "dk-c0";
/// The folder of the source store.
pub const SOURCES: &str = "/run/bko/sources";

pub struct Installation {
    pub platform: &'static Platform,
    pub postgres: Postgres,
    pub logs: PlayedLogs,
    /// The console's, with all three families.
    pub settings: Value,
    /// The kubeconfig of its ServiceAccount.
    pub account: String,
}

impl Installation {
    pub async fn shared(cluster: &Cluster) -> Result<&'static Self> {
        // A failure is kept too, so that each test tells the first one at once.
        static SHARED: OnceCell<Result<Installation, String>> = OnceCell::const_new();
        let install = || async { Box::pin(Self::install(cluster)).await.map_err(|error| format!("{error:#}")) };
        SHARED.get_or_init(install).await.as_ref().map_err(|error| anyhow::anyhow!("installing: {error}"))
    }

    async fn install(cluster: &Cluster) -> Result<Self> {
        let (platform, postgres, logs) =
            tokio::try_join!(Platform::shared(cluster), Postgres::start(), PlayedLogs::start(cluster.client()))?;
        let authority = std::fs::read_to_string(platform.own.ca().context("the registry has no authority")?)?;
        let values = json!({
            "apps": {"routing": {"domain": "apps.example"}, "credentials": {"allowedNetworks": ["127.0.0.1/32"]}},
            "delivery": {"enabled": true, "cells": [{"name": "c0", "namespace": CELL, "labels": {"environment": "prod"}}]},
            "registries": {"http": [platform.public.host()], "caBundle": authority},
        });
        let mut objects = export("apps", &[&values]).await?;
        objects.retain(is_needed);
        let metadata = json!({"name": "shpyrd-admin-token", "namespace": NAMESPACE});
        let token = json!({"token": ADMIN_TOKEN});
        objects.push(json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": token}));
        apply(&objects).await?;
        let account = account(platform, "console").await?;
        tokio::try_join!(serve_sources(platform), policy_holds(&account))?;
        Ok(Self { platform, postgres, logs, settings: settings(&objects)?, account })
    }
}

/// Nothing runs here but the played pod of the source store.
fn is_needed(object: &Value) -> bool {
    match text(&object["kind"]) {
        "Deployment" => object["metadata"]["name"] == "registry",
        "StatefulSet" | "DaemonSet" | "Job" | "PersistentVolumeClaim" | "PodDisruptionBudget" | "NetworkPolicy" => {
            false
        }
        // Its kind is not served yet, so the test of delivery applies it.
        "Cell" => false,
        _ => true,
    }
}

pub async fn apply(objects: &[Value]) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string())?;
    let mut kubectl = program("kubectl");
    kubectl.args(["apply", "--server-side", "--force-conflicts", "--validate=false", "-f"]).arg(file.path());
    process::output(kubectl).await.map(drop)
}

/// The console's `settings.json` among rendered objects.
pub fn settings(objects: &[Value]) -> Result<Value> {
    let mut own = objects.iter().filter(|object| object["metadata"]["namespace"] == NAMESPACE);
    let found = own.find_map(|object| object["data"]["settings.json"].as_str());
    Ok(serde_json::from_str(found.context("the export has no settings of the console")?)?)
}

/// Writes the kubeconfig of a ServiceAccount in the console's namespace, and returns its path.
pub async fn account(platform: &Platform, name: &str) -> Result<String> {
    let request = format!("{}/{name}/token", path("ServiceAccount", NAMESPACE));
    let token = platform.send("POST", &request, &json!({"spec": {"expirationSeconds": 86_400}})).await?;
    let mut kubeconfig: Value = bko_base::yaml::from_str(&std::fs::read_to_string(KUBECONFIG)?)?;
    kubeconfig["users"][0]["user"] = json!({"token": token["status"]["token"]});
    let file = format!("{ROOT}/{name}.kubeconfig");
    std::fs::write(&file, kubeconfig.to_string())?;
    Ok(file)
}

/// An admission policy takes a moment to come into force, and no test must pass for want of it.
async fn policy_holds(account: &str) -> Result<()> {
    let is_refused = async || {
        let mut kubectl = program("kubectl");
        kubectl.args(["create", "namespace", "outside", "--dry-run=server", "--kubeconfig", account]);
        let said = process::output(kubectl).await.unwrap_or_else(|error| error.to_string());
        said.contains("ValidatingAdmissionPolicy").then_some(()).context(said)
    };
    eventually("the admission policy holds", is_refused).await
}

/// Starts the real store at the address of its played pod.
async fn serve_sources(platform: &Platform) -> Result<()> {
    let _kubelet = FakeKubelet::start(platform.client.clone(), config::NAMESPACE, Duration::ZERO);
    let slices =
        format!("{}?labelSelector=kubernetes.io/service-name%3Dregistry", path("EndpointSlice", config::NAMESPACE));
    let address = eventually("the registry's pod has an address", async || {
        let list = platform.get(&slices).await?;
        list["items"][0]["endpoints"][0]["addresses"][0].as_str().map(str::to_owned).with_context(|| list.to_string())
    });
    let address = address.await?;
    Authority::new(format!("{SOURCES}/tls").as_ref(), "ca")?.sign("tls", ("", "registry"), &[&address])?;
    let mut command = Command::new(executable()?);
    command.args(["app-agent", "registry", "--collect-every=0s", &format!("--key-file={ROOT}/apps.key")]);
    command.args([format!("--data={SOURCES}"), format!("--scratch={SOURCES}/scratch")]);
    command.arg(format!("--certificates={SOURCES}/tls"));
    command.args([format!("--listen={address}:5001"), format!("--metrics-addr={address}:8081")]);
    let probe = format!("http://{address}:8081/readyz");
    Process::spawn("sources", command)?.wait_until(DEADLINE, async || process::answers(&probe).await).await
}
