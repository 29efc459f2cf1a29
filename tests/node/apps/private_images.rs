//! A server whose image is in a registry with a login, under a kubelet that verifies the credentials for cached images.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::registries::{Kind, PASSWORD, Registry};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node};
use serde_json::{Value, json};

use bko_testkit::apps::location;
use bko_testkit::apps::world::{SMALL, World, items, mentions, name, text, write};

const PULL_FAILURES: [&str; 3] = ["ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull"];

pub(crate) async fn every_pod_pulls_from_a_registry_with_a_login(node: Arc<Node>) -> Result<()> {
    World::tell(node, watched_story).await
}

async fn watched_story(world: &World) -> Result<()> {
    let registry = Registry::start_on(Kind::Distribution2, world.node.address().parse()?)?;
    let host = registry.host();
    tokio::select! {
        told = Box::pin(story(world, &registry)) => told,
        refused = Box::pin(fail_on_a_refused_pull(world, &host)) => refused,
    }
}

async fn story(world: &World, registry: &Registry) -> Result<()> {
    let s3 = S3::start(world.node.tools(), ADDRESS).await?;
    location::prepare(world, &s3).await?;
    world.stage("init", install(world, registry)).await?;

    write("shop/Dockerfile", "FROM busybox:1.37\nUSER 1000\n")?;
    write("shop/Procfile", "release: test ${#DATABASE_URL} -gt 0 && echo migrated\nweb: httpd -f -p $PORT\n")?;
    write("shop/shpyrd.yaml", "name: shop\n")?;
    world.sh("", "bko-install app create shop").await?;
    let deploy =
        "bko-install app pg create db --size small; bko-install app attach db; bko-install app deploy --working-tree";
    mentions(&world.stage("a deploy with a database", world.ends(0, "shop", deploy)).await?, &["migrated"])?;
    let backup = "bko-install app pg backup db; bko-install app pg backups db";
    mentions(&world.stage("a backup", world.ends(0, "shop", backup)).await?, &["Proved"])?;

    let login = world.get("/api/v1/namespaces/bko-backup/secrets/bko-install-pull").await?;
    ensure!(login["data"][".dockerconfigjson"].is_string(), "the pods of backups have no login");
    let decoded = "{{range .items}}{{range .data}}{{base64decode .}}{{end}}{{end}}";
    let secrets = world.sh("", &format!("kubectl -n app-shop get secrets -o go-template='{decoded}'")).await?;
    ensure!(!secrets.contains(&registry.host()) && !secrets.contains(PASSWORD), "the project has the registry's login");
    Ok(())
}

async fn install(world: &World, registry: &Registry) -> Result<String> {
    let authority = registry.ca().context("no authority")?;
    world.node.trust_registry(&registry.host(), &authority)?;
    write("private.yaml", json!({"registries": {"caBundle": std::fs::read_to_string(authority)?}}).to_string())?;
    write(".docker/config.json", std::fs::read(registry.docker_config().join("config.json"))?)?;
    let values = "--values backup.yaml --values private.yaml --set backup.log=false --set backup.images=false";
    let image = format!("--push-image {}/bko-install --make-pull-secret", registry.prefix());
    world.install_server(&format!("{SMALL} {values} {image}")).await
}

/// Ends only with an error. A pod that has a login may fail once, since a kubelet can pull before it reads the Secret.
async fn fail_on_a_refused_pull(world: &World, host: &str) -> Result<()> {
    loop {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let pods = world.get("/api/v1/pods?fieldSelector=status.phase%3DPending").await?;
        for pod in items(&pods["items"]) {
            let status = &pod["status"];
            for container in items(&status["initContainerStatuses"]).iter().chain(items(&status["containerStatuses"])) {
                let (image, waiting) = (text(&container["image"]), &container["state"]["waiting"]);
                if !PULL_FAILURES.contains(&text(&waiting["reason"])) {
                    continue;
                }
                let lacks_login = image.starts_with(host) && !has_login(world, pod).await;
                let relay_is_refused = text(&waiting["message"]).contains("502 Bad Gateway");
                let namespace = text(&pod["metadata"]["namespace"]);
                ensure!(!lacks_login && !relay_is_refused, "pod {namespace}/{} cannot pull: {waiting}", name(pod));
            }
        }
    }
}

/// Whether the pod names one of the installer's pull Secrets, and that exists.
async fn has_login(world: &World, pod: &Value) -> bool {
    let own = items(&pod["spec"]["imagePullSecrets"]).iter().find(|it| text(&it["name"]).starts_with("bko-install-"));
    let Some(secret) = own else { return false };
    let namespace = text(&pod["metadata"]["namespace"]);
    world.get(&format!("/api/v1/namespaces/{namespace}/secrets/{}", text(&secret["name"]))).await.is_ok()
}
