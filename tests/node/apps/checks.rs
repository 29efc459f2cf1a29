//! What a real kubelet sends as a health check, and what a deploy says of a redirect or a refusal.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::Node;
use serde_json::json;

use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, all, mentions, write};

const IMAGE: &str = "library/python:slim";
const OTHER_HOST: &str = "www.example.org";

pub(crate) async fn a_check_looks_like_a_visitor(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    let archive = world.node.archive("python-base.tar")?;
    tokio::try_join!(world.install_small(""), world.node.push(&archive, IMAGE))?;
    let told = tokio::join!(
        world.stage("a strict host", Box::pin(strict_host(world))),
        world.stage("a redirect to a full URL", Box::pin(full_url(world))),
        world.stage("a loop", Box::pin(fails(world, "loop", "GET /loop redirects in a loop, last to /loop"))),
        world.stage("HTTPS at the instance", Box::pin(fails(world, "tls", "GET /tls redirects to https://10."))),
    );
    all(<[_; 4]>::from(told))
}

/// Deploys a server that answers for its own host, or for `allowed`. Its check asks for the path of the app's name.
async fn deploy(world: &World, code: i32, name: &str, allowed: Option<&str>, host: Option<&str>) -> Result<String> {
    let allowed = allowed.map_or_else(|| format!("{name}.{DOMAIN}"), String::from);
    let mut web = json!({
        "command": ["python3", "-c", include_str!("checks/server.py"), allowed],
        "resources": {"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "128Mi"}},
        "healthCheck": {"path": format!("/{name}"), "gracePeriod": "20s", "shutdownDelay": "0s"},
    });
    if let Some(host) = host {
        web["healthCheck"]["host"] = json!(host);
    }
    let file = json!({"name": name, "create": true, "processes": {"web": web}, "rollout": {"watch": "15s"}});
    write(&format!("{name}/shpyrd.yaml"), file.to_string())?;
    world.exits(code, name, &format!("bko-install app deploy --image {}/{IMAGE}", world.node.registry_address())).await
}

async fn strict_host(world: &World) -> Result<()> {
    let refused = deploy(world, 1, "strict", Some(OTHER_HOST), None).await?;
    mentions(&refused, &["GET /strict answered 400", &format!("strict.{DOMAIN}"), "processes.web.healthCheck.host"])?;
    let passed = deploy(world, 0, "strict", Some(OTHER_HOST), Some(OTHER_HOST)).await?;
    ensure!(!passed.contains("redirect"), "{passed}");
    Ok(())
}

async fn full_url(world: &World) -> Result<()> {
    let printed = deploy(world, 0, "away", None, None).await?;
    mentions(&printed, &[&format!("GET /away passes only as a redirect to https://away.{DOMAIN}/in,")])
}

async fn fails(world: &World, name: &str, cause: &str) -> Result<()> {
    mentions(&deploy(world, 1, name, None, None).await?, &[cause, "processes.web.healthCheck.path"])
}
