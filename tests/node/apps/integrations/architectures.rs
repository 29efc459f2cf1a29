//! An app on a cluster of amd64 and arm64. The second is built and run under QEMU.

mod arm64;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::project::PULL_SECRET;
use bko_testkit::Node;
use serde_json::{Value, json};

use self::arm64::{NODE, QEMU};
use crate::apps::registry;
use bko_testkit::apps::world::{HOME, World, all, items, mentions, name, text, write};

const APP: &str = "both";
/// It gets the image by a promotion.
const OTHER: &str = "promoted";
/// Without a `USER`, so that each architecture's image is given one.
const DOCKERFILE: &str = r#"FROM scratch
ARG TARGETARCH
COPY busybox-$TARGETARCH /bin/busybox
RUN ["/bin/busybox", "--install", "-s", "/bin"]
WORKDIR /www
RUN uname -m > index.html
CMD exec httpd -f -p "$PORT"
"#;

pub(crate) async fn an_app_is_built_for_every_node(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    let tools = world.node.tools().file("../integrations/qemu");
    write(&format!("{APP}/Dockerfile"), DOCKERFILE)?;
    let copy =
        format!("cp {tools:?}/{QEMU} .; cp {tools:?}/busybox-arm64 {APP}; cp $(which busybox) {APP}/busybox-amd64");
    world.sh("", &copy).await.context("run tests/tools/install.sh integrations qemu")?;
    world.install_small("--set 'images.architectures=[amd64,arm64]' --set apps.builds.standbySeconds=0").await?;
    let _heart = world.stage("a node of arm64 joins", arm64::join(world)).await?;
    let image = world.stage("one index for both", deploy(world)).await?;
    all([
        world.stage("each image runs on its architecture", runs(world, APP, &image)).await,
        world.stage("a promotion and a collection keep the index whole", promote(world, &image)).await,
        world.stage("a tainted node gets neither a build nor an instance", without_arm64(world)).await,
    ])
}

/// Returns the image.
async fn deploy(world: &World) -> Result<String> {
    let script = format!("bko-install app create {APP}; bko-install app deploy --working-tree -a {APP}");
    eprintln!("{}", world.sh(APP, &script).await?);
    let build = world.object(APP, &format!("builds/{APP}-b1")).await?;
    let (image, both) = (&build["status"]["image"], json!(["amd64", "arm64"]));
    ensure!(image["architectures"] == both, "the image is for {}, want {both}", image["architectures"]);
    let steps = Vec::from_iter(items(&build["status"]["steps"]).iter().map(|step| text(&step["name"])));
    mentions(&steps.join("\n"), &["amd64 [4/4] RUN uname", "arm64 [4/4] RUN uname"])?;
    let pod = instance(world, APP, 1).await?;
    ensure!(pod["spec"]["nodeSelector"].is_null(), "the instance is kept to {}", pod["spec"]["nodeSelector"]);
    Ok(text(&image["reference"]).to_owned())
}

async fn instance(world: &World, app: &str, release: u32) -> Result<Value> {
    let (pods, release) = (world.pods(app, "web").await?, release.to_string());
    let found = pods.into_iter().find(|pod| text(&pod["metadata"]["labels"]["shpyrd.io/release"]) == release);
    found.with_context(|| format!("{app} has no instance of v{release}"))
}

/// The node has chosen one image of the index. skopeo chooses the other, with the project's right to pull.
async fn runs(world: &World, app: &str, image: &str) -> Result<()> {
    let look = "cat /www/index.html; uname -m; id -u";
    let pod = instance(world, app, 1).await?;
    let said = world.node.exec(&format!("app-{app}"), name(&pod), ["sh", "-c", look]).await?;
    ensure!(said.trim() == "x86_64\nx86_64\n1000", "the instance says {said:?}");

    let host = registry::NAME.split(':').next().unwrap_or_default();
    world.node.add_host(world.address(NAMESPACE, "registry").await?.parse()?, &[host])?;
    let secret = world.get(&format!("/api/v1/namespaces/app-{app}/secrets/{PULL_SECRET}")).await?;
    let login = text(&secret["data"][".dockerconfigjson"]);
    let pull = format!(
        "echo {login} | base64 -d >{app}.json
        skopeo --insecure-policy --override-arch arm64 copy --quiet --authfile {app}.json --src-tls-verify=false \
            docker://{image} dir:{app}-arm64"
    );
    bko_testkit::eventually("the image for arm64 is pulled", async || world.sh("", &pull).await).await?;
    let manifest: Value = serde_json::from_slice(&std::fs::read(format!("{HOME}/{app}-arm64/manifest.json"))?)?;
    let layers = Vec::from_iter(items(&manifest["layers"]).iter().map(|it| text(&it["digest"]).replace("sha256:", "")));
    let run = format!(
        "mkdir root; for layer in {}; do tar -xf $layer -C root; done
        cat root/www/index.html; ../{QEMU} root/bin/busybox uname -m; stat -c %u root/www/index.html",
        layers.join(" ")
    );
    let said = world.sh(&format!("{app}-arm64"), &run).await?;
    ensure!(said == "aarch64\naarch64\n1000\n", "the image for arm64 says {said:?}");
    Ok(())
}

async fn promote(world: &World, image: &str) -> Result<()> {
    world.sh("", &format!("bko-install app create {OTHER}; bko-install app promote --from {APP} -a {OTHER}")).await?;
    let promoted = world.object(OTHER, &format!("releases/{OTHER}-v1")).await?["spec"]["image"]["reference"].take();
    let promoted = text(&promoted);
    ensure!(promoted.rsplit('@').next() == image.rsplit('@').next(), "{promoted} is not {image}");
    // The two images from before they were given a user.
    mentions(&world.sh("", "bko-install app registry collect").await?, &["removed 2 manifests"])?;
    runs(world, OTHER, promoted).await
}

async fn without_arm64(world: &World) -> Result<()> {
    world.sh("", &format!("kubectl taint node {NODE} dedicated=others:NoSchedule")).await?;
    world.sh(APP, &format!("bko-install app redeploy --rebuild -a {APP}")).await?;
    let build = world.object(APP, &format!("builds/{APP}-b2")).await?;
    ensure!(build["spec"]["settings"]["arch"] == json!(["amd64"]), "{}", build["spec"]);
    let selector = instance(world, APP, 2).await?["spec"]["nodeSelector"].take();
    ensure!(selector == json!({"kubernetes.io/arch": "amd64"}), "the instance is kept to {selector}");
    Ok(())
}
