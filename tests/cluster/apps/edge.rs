//! The controller in the mode `edge`, with what the installer renders for it, but without Traefik.
//!
//! The cluster has one edge and one controller, so a test that uses this is `serial`.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::config::{self, CONFIG_KEY, CONFIG_MAP, Config};
use bko_apps_core::edge::{self, ACCOUNT_SECRET, AUTHORITY_SECRET, NAMESPACE};
use bko_testkit::pebble::Dns;
use bko_testkit::{Cluster, eventually};
use serde_json::{Value, json};

use bko_testkit::apps::export::export;
use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::{Project, text};

/// Every app is `NAME.DOMAIN`.
pub(crate) const DOMAIN: &str = "apps.example";
/// Of the edge's load balancer. It is local in the sandbox, so a test may listen there.
pub(crate) const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 244, 0, 80);
const CONSOLE: &str = "bko-console";

pub(crate) struct Edge {
    pub(crate) platform: &'static Platform,
    pub(crate) config: Config,
}

impl Edge {
    /// Runs a test with an installation that has these values and no App yet, and asks this DNS server.
    pub(crate) async fn run(
        cluster: &Cluster,
        dns: &Dns,
        values: Value,
        test: impl AsyncFnOnce(&Self) -> Result<()>,
    ) -> Result<()> {
        let own = json!({
            "apps": {"routing": {"mode": "edge", "domain": DOMAIN}},
            "edge": {"domains": {"resolvers": [dns.address().to_string()]}},
        });
        let (platform, objects) = (Platform::shared(cluster).await?, export("apps", &[&own, &values]).await?);
        let is_settings = |it: &&Value| it["kind"] == "ConfigMap" && it["metadata"]["name"] == CONFIG_MAP;
        let settings = objects.iter().find(is_settings).context("the export has no settings")?;
        let Config { routing, edge, .. } = text(&settings["data"][CONFIG_KEY]).parse().map_err(anyhow::Error::msg)?;
        let this = Self { platform, config: Config { routing, edge, ..platform.config.clone() } };
        platform.kill();
        let whole = async {
            this.clear().await?;
            this.install(&objects).await?;
            this.restart(&this.config).await?;
            test(&this).await
        };
        let outcome = Box::pin(whole).await;
        this.restart(&platform.config).await?;
        outcome
    }

    /// Removes what earlier tests have left.
    async fn clear(&self) -> Result<()> {
        let apps = self.platform.get(&path("App", "")).await?;
        let namespaces = apps["items"].as_array().into_iter().flatten().map(|app| text(&app["metadata"]["namespace"]));
        let mut lists: BTreeSet<_> = namespaces.map(|namespace| path("App", namespace)).collect();
        lists.extend(["Ingress", "Service", "EndpointSlice", "Secret", "ConfigMap"].map(|kind| path(kind, NAMESPACE)));
        let secrets = path("Secret", config::NAMESPACE);
        let named = |name| format!("{secrets}?fieldSelector=metadata.name={name}");
        lists.extend([AUTHORITY_SECRET, ACCOUNT_SECRET].map(named));
        let deletions = lists.iter().map(|list| self.platform.send("DELETE", list, &Value::Null));
        futures::future::try_join_all(deletions).await.map(drop)
    }

    async fn install(&self, objects: &[Value]) -> Result<()> {
        for object in objects.iter().filter(|object| is_of_the_edge(object)) {
            self.platform.put(object).await?;
        }
        if self.get("Service", edge::NAME).await?["spec"]["type"] == "LoadBalancer" {
            let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": ADDRESS.to_string()}]}}});
            self.patch("Service", &format!("{}/status", edge::NAME), &status).await?;
        }
        Ok(())
    }

    /// Kills the controller if it runs, and starts one with these settings.
    pub(crate) async fn restart(&self, config: &Config) -> Result<()> {
        Platform::write_config(config)?;
        self.platform.restart(&Platform::account()).await
    }

    /// An object of the edge's namespace.
    pub(crate) async fn get(&self, kind: &str, name: &str) -> Result<Value> {
        self.platform.get(&format!("{}/{name}", path(kind, NAMESPACE))).await
    }

    pub(crate) async fn patch(&self, kind: &str, name: &str, patch: &Value) -> Result<Value> {
        self.platform.send("PATCH", &format!("{}/{name}", path(kind, NAMESPACE)), patch).await
    }

    /// Waits until the app's Ingress has its own host and these. Returns the Ingress.
    pub(crate) async fn serves(&self, project: &Project, hosts: &[&str]) -> Result<Value> {
        let own = format!("{}.{DOMAIN}", project.name);
        let wanted: BTreeSet<_> = hosts.iter().copied().chain([own.as_str()]).collect();
        let look = async || {
            let ingress = self.get("Ingress", &edge::route_name(&project.name)).await?;
            let rules = ingress["spec"]["rules"].as_array().into_iter().flatten();
            let found: BTreeSet<_> = rules.map(|rule| text(&rule["host"])).collect();
            ensure!(found == wanted, "they are {found:?}");
            Ok(ingress)
        };
        project.explained(eventually(&format!("the edge serves {wanted:?}"), look).await)
    }
}

/// Whether controller or console need it, and [`Platform`] has not made it.
fn is_of_the_edge(object: &Value) -> bool {
    let [name, namespace] = ["name", "namespace"].map(|field| text(&object["metadata"][field]));
    match text(&object["kind"]) {
        "Namespace" => [NAMESPACE, CONSOLE].contains(&name),
        "Deployment" | "StatefulSet" | "PodDisruptionBudget" | "NetworkPolicy" => false,
        "Role" | "RoleBinding" | "Secret" if namespace == config::NAMESPACE => {
            [NAMESPACE, AUTHORITY_SECRET, ACCOUNT_SECRET].contains(&name)
        }
        _ => [NAMESPACE, CONSOLE].contains(&namespace),
    }
}
