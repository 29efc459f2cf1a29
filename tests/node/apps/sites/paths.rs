//! Paths of one host that lead to different processes.

use anyhow::{Result, ensure};
use serde_json::json;

use super::{at_each_pod, deploy};
use crate::apps::edge::{Project, ask};
use bko_testkit::apps::world::{ECHO, text};

pub(super) async fn story(app: Project<'_>) -> Result<()> {
    let api = json!({
        "image": format!("{}/{ECHO}", app.world.node.registry_address()),
        "port": 9000,
        "env": {"PORT": "9000"},
        "resources": {"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "256Mi"}},
        "paths": [{"path": "/api"}, {"path": "/api/v1", "strip": true}, {"path": "/rpc", "protocol": "h2c"}],
    });
    let file = json!({"processes": {"api": api, "web": {"paths": [{"path": "/api/docs"}]}}});
    app.stage("deploy", deploy(app, ECHO, file)).await?;
    app.stage("the longest path wins", routes(app)).await?;
    app.stage("maintenance covers each path", async {
        app.world.sh(app.name, "bko-install app maintenance on").await?;
        at_each_pod(app.world, "a path is in maintenance", async |client| {
            let answer = client.get(app.url("/api/v1/a")).send().await?;
            ensure!(answer.status() == 503, "{answer:?}");
            Ok(())
        })
        .await
    })
    .await
}

async fn routes(app: Project<'_>) -> Result<()> {
    at_each_pod(app.world, "each path reaches its process", async |client| {
        for (path, process, uri, protocol) in [
            ("/apis", "web", "/apis", "HTTP/1.1"),
            ("/api", "api", "/api", "HTTP/1.1"),
            ("/api%2Fa", "web", "/api%2Fa", "HTTP/1.1"),
            ("/api/docs/a", "web", "/api/docs/a", "HTTP/1.1"),
            ("/api/v1/a%2Fb?c=d", "api", "/a%2Fb?c=d", "HTTP/1.1"),
            ("/rpc/a..b", "api", "/rpc/a..b", "HTTP/2.0"),
        ] {
            let seen = ask(client.get(app.url(path)).header("x-forwarded-prefix", "/forged")).await?;
            let prefix = if uri == path { json!(null) } else { json!(["/api/v1"]) };
            ensure!(text(&seen["pod"]).starts_with(&format!("{}-{process}-", app.name)), "{path}: {seen}");
            ensure!(seen["uri"] == uri && seen["protocol"] == protocol, "{path}: {seen}");
            ensure!(seen["headers"]["X-Forwarded-Prefix"] == prefix, "{path}: {seen}");
        }
        // The client would resolve a plain `..` itself.
        for path in ["/api/..%2Fa", "/api/a%2f%2e%2e%5Ca", "/api/..;/a"] {
            let answer = client.get(app.url(path)).send().await?;
            ensure!(answer.status() == 400, "{path}: {answer:?}");
        }
        Ok(())
    })
    .await
}
