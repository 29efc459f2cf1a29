//! A project that runs the image of `tests/tools/echo`.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge::NAMESPACE;
use bko_testkit::eventually;
use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::traefik;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{ECHO, World, items, text, write};

/// A request that takes longer has failed. The edge holds one for two minutes at most.
const PATIENCE: Duration = Duration::from_secs(140);

#[derive(Clone, Copy)]
pub(crate) struct Project<'a> {
    pub(crate) world: &'a World,
    /// That of its folder too.
    pub(crate) name: &'static str,
}

/// What the app says about a request.
pub(crate) async fn ask(request: RequestBuilder) -> Result<Value> {
    let answer = request.timeout(PATIENCE).send().await?;
    ensure!(answer.status() == 200, "{}: {}", answer.status(), answer.text().await?);
    Ok(answer.json().await?)
}

/// The same for a body that must arrive whole.
pub(super) async fn post(client: Client, url: String, body: String) -> Result<Value> {
    let hash = hex::encode(Sha256::digest(&body));
    let seen = ask(client.post(url).body(body)).await?;
    ensure!(seen["sha256"] == hash, "the app has got another body: {seen}");
    Ok(seen)
}

impl Project<'_> {
    pub(crate) fn host(self) -> String {
        format!("{}.{DOMAIN}", self.name)
    }

    pub(crate) fn url(self, path: &str) -> String {
        format!("https://{}{path}", self.host())
    }

    /// Runs a part of the project's story. After a failure it prints what explains it.
    pub(crate) async fn stage<T>(self, what: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let outcome = self.world.stage(&format!("{}: {what}", self.name), work).await;
        if outcome.is_err() {
            let script = format!(
                "set +e; kubectl -n app-{0} get app {0} -o jsonpath='{{.status}}'; echo
                kubectl -n app-{0} get pods,endpointslices,events -o wide | tail -n 40
                kubectl -n {NAMESPACE} get ingresses,services,endpointslices,configmaps -l shpyrd.io/app={0} -o yaml |
                    head -n 250; true",
                self.name
            );
            let state = self.world.sh("", &script).await.unwrap_or_else(|error| error.to_string());
            eprintln!("--- after {}: {what}\n{state}{}", self.name, self.world.edge_logs().await);
        }
        outcome
    }

    /// Creates and deploys it with these settings of `web`, and waits until its own host is served.
    pub(crate) async fn start(self, web: Value, env: Value) -> Result<()> {
        self.stage("deploy", async {
            self.world.sh("", &format!("mkdir {0}; bko-install app create {0}", self.name)).await?;
            self.deploy(web, env).await?;
            self.serves(&self.host()).await
        })
        .await
    }

    pub(super) async fn deploy(self, mut web: Value, env: Value) -> Result<()> {
        // The node has room for few apps of an ordinary size.
        web["resources"] =
            json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "256Mi"}});
        let file = json!({"name": self.name, "env": env, "processes": {"web": web}, "rollout": {"watch": "0s"}});
        write(&format!("{}/shpyrd.yaml", self.name), file.to_string())?;
        self.app(&format!("deploy --image {}/{ECHO}", self.world.node.registry_address())).await.map(drop)
    }

    /// Runs `bko-install app VERB`.
    pub(super) async fn app(self, verb: &str) -> Result<String> {
        self.world.sh(self.name, &format!("bko-install app {verb}")).await
    }

    /// Runs `kubectl` in its namespace.
    pub(super) async fn kubectl(self, arguments: &str) -> Result<String> {
        self.world.sh(self.name, &format!("kubectl -n app-{} {arguments}", self.name)).await
    }

    /// Waits until a host is served with a certificate from Pebble.
    pub(crate) async fn serves(self, host: &str) -> Result<()> {
        traefik::answers(self.world, &self.world.internet.pebble.root, host, 200).await
    }

    /// The names of the pods of `web`, with those that are ending.
    pub(crate) async fn instances(self) -> Result<Vec<String>> {
        let path = format!("/api/v1/namespaces/app-{}/pods?labelSelector=shpyrd.io/process%3Dweb", self.name);
        let pods = self.world.get(&path).await?;
        Ok(items(&pods["items"]).iter().map(|pod| text(&pod["metadata"]["name"]).to_owned()).collect())
    }

    /// Waits until the status of a host is as wanted, and returns it.
    pub(super) async fn domain(self, host: &str, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
        eventually(&format!("the status of {host}"), async || {
            let app = self.world.app(self.name).await?;
            let domain =
                items(&app["status"]["domains"]).iter().find(|it| it["host"] == host).context("it has none")?;
            ensure!(wanted(domain), "{domain}");
            Ok(domain.clone())
        })
        .await
    }
}
