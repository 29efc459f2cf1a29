//! The bundled registry: who gets what from it, and how the node comes to trust it.

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::config::NAMESPACE;
pub(crate) use bko_apps_core::config::REGISTRY as NAME;
use bko_apps_core::project::{self, PULL_SECRET, PUSH_SECRET};
use bko_testkit::apps::trust::{CONTAINERD, CRIO, FILES};
use bko_testkit::eventually;
use bko_testkit::installation::OPERATOR;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use bko_testkit::apps::internet::PUBLIC;
use bko_testkit::apps::world::{World, items, mentions, text, write};

/// The path of a project's repository.
pub(crate) async fn repository(world: &World, app: &str) -> Result<String> {
    Ok(project::repository_path(text(&world.app(app).await?["status"]["projectId"])))
}

/// The registry's volume, on the node.
pub(crate) async fn volume(world: &World) -> Result<String> {
    let claim = world.get(&format!("/api/v1/namespaces/{NAMESPACE}/persistentvolumeclaims/registry")).await?;
    let volume = text(&claim["spec"]["volumeName"]);
    Ok(text(&world.get(&format!("/api/v1/persistentvolumes/{volume}")).await?["spec"]["hostPath"]["path"]).to_owned())
}

/// An old blob that nothing names, without which a collection would leave the registry alone. Returns its file.
pub(crate) async fn leave_garbage(world: &World) -> Result<String> {
    let hash = hex::encode(Sha256::digest("garbage"));
    let parent = format!("{}/registry/docker/registry/v2/blobs/sha256/{}", volume(world).await?, &hash[..2]);
    let file = format!("{parent}/{hash}/data");
    write(&file, "garbage")?;
    world.sh("", &format!("touch -d yesterday {file}; chown -R --reference={parent}/.. {parent}")).await?;
    Ok(file)
}

/// The HTTP status of a request in a repository, with all that a project's builds can get a token for.
pub(crate) async fn ask(world: &World, app: &str, repository: &str, method: &str, path: &str) -> Result<String> {
    let address = world.address(NAMESPACE, "registry").await?;
    let secret = world.get(&format!("/api/v1/namespaces/app-{app}/secrets/{PUSH_SECRET}")).await?;
    let (ca, login) = (text(&secret["data"]["ca.pem"]), text(&secret["data"]["token"]));
    let script = format!(
        r#"echo {ca} | base64 -d >{app}.pem
        ask() {{ curl -sS --cacert {app}.pem --resolve {NAME}:{address} "$@"; }}
        token=$(ask --fail --user "$(echo {login} | base64 -d)" \
            'https://{address}:5001/token?service={NAME}&scope=repository:{repository}:pull,push' |
            sed 's/.*"token":"\([^"]*\)".*/\1/')
        ask -X {method} -o /dev/null -w '%{{http_code}}' -H "Authorization: Bearer $token" \
            -H 'Accept: application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json' \
            https://{NAME}/v2/{repository}/{path}"#
    );
    // A collection restarts the registry twice, and the other project's story may be running one.
    eventually("the registry answers", async || world.sh("", &script).await).await
}

pub(crate) async fn nothing_crosses_projects(world: &World) -> Result<()> {
    let (own, foreign) = (repository(world, "other").await?, repository(world, "hello").await?);
    let image = world.object("hello", "releases/hello-v1").await?["spec"]["image"]["reference"].take();
    let image = text(&image);
    let manifest = format!("manifests/{}", image.split_once('@').context("no digest")?.1);
    for (repository, method, path, want) in [
        (&own, "POST", "blobs/uploads/", "202"),
        (&foreign, "POST", "blobs/uploads/", "401"),
        (&foreign, "GET", &manifest, "401"),
    ] {
        let status = ask(world, "other", repository, method, path).await?;
        ensure!(status == want, "{method} {repository}/{path}: {status}, want {want}");
    }

    world.exits(1, "other", &format!("bko-install app deploy --image {image}")).await?;
    world.has_failed("other", "ImageNotFound").await?;

    let security = json!({
        "runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    });
    // The node has the image, so it must be made to ask.
    let container = json!({"name": "thief", "image": image, "imagePullPolicy": "Always", "securityContext": security});
    let spec = json!({"containers": [container], "imagePullSecrets": [{"name": PULL_SECRET}]});
    write(
        "thief.json",
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "thief"}, "spec": spec}).to_string(),
    )?;
    world.sh("", "kubectl -n app-other create -f thief.json").await?;
    let refusal = eventually("the pull fails", async || {
        let path = "/api/v1/namespaces/app-other/events?fieldSelector=involvedObject.name%3Dthief";
        let events = world.get(path).await?;
        let mut messages = items(&events["items"]).iter().map(|event| text(&event["message"]));
        messages.find(|it| it.contains("Failed to pull")).map(str::to_owned).with_context(|| events.to_string())
    })
    .await?;
    world.sh("", "kubectl -n app-other delete pod thief --wait=false").await?;
    mentions(&refusal, &["authorization failed"])
}

/// From outside of the cluster, with the commands of `docs/apps/registry.md`.
pub(crate) async fn a_farm_user_pushes(world: &World) -> Result<()> {
    let gateway = world.address(OPERATOR, "buildkit-operator-gateway").await?;
    let page = std::fs::read_to_string("docs/apps/registry.md")?;
    let mut blocks = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    let log_in = blocks.find(|block| block.contains("registry login team")).context("the page has no login")?;
    let script = format!(
        "bko-install credentials --format env >farm.env; . ./farm.env
        {log_in}
        bko-install build examples/hello --gateway-ip {gateway} --repo github.com/acme/tool --builder buildctl \
            --progress plain --push --tag {NAME}/farm/team/tool:1"
    );
    world.sh("", &script).await?;
    let status = ask(world, "other", "farm/team/tool", "GET", "manifests/1").await?;
    ensure!(status == "200", "a project gets {status} for it");
    Ok(())
}

pub(crate) async fn the_node_pulls(world: &World) -> Result<()> {
    let printed = world.sh("", "bko-install cluster check").await?;
    mentions(&printed, &["node node1 can pull from"])
}

pub(crate) async fn trust_is_taken_back(world: &World) -> Result<()> {
    mentions(
        &world.sh("", FILES).await?,
        &[&format!("{CONTAINERD}/{NAME}/hosts.toml"), &format!("{CRIO}/certs.d/{NAME}/ca.crt")],
    )?;
    world.sh("", &format!("kubectl -n {NAMESPACE}-nodes delete daemonsets --all --cascade=foreground")).await?;
    world.sh("", &format!("{FILES} | diff files-before -")).await?;

    // So those files were all that let the node pull.
    let image = world.pods("hello", "web").await?.pop().context("no pod")?["spec"]["containers"][0]["image"].take();
    world.sh("", &format!("kubectl -n default run late --image {} --image-pull-policy Always", text(&image))).await?;
    let refusal = eventually("the pull fails", async || {
        let pod = world.get("/api/v1/namespaces/default/pods/late").await?;
        let message = &pod["status"]["containerStatuses"][0]["state"]["waiting"]["message"];
        message.as_str().map(str::to_owned).with_context(|| pod["status"].to_string())
    })
    .await?;
    mentions(&refusal, &["lookup registry.bko-apps.svc"])
}

/// The node's own registry replaces the bundled one, whose trust is gone by now.
pub(crate) async fn an_external_one_takes_over(world: &World) -> Result<()> {
    let external = format!("{}/team", world.node.registry_address());
    write("external.yaml", json!({"apps": {"registry": {"external": external}}}).to_string())?;
    world.init(&format!("--values external.yaml {PUBLIC}")).await?;
    world.sh("other", "rm -f Dockerfile; cp -r ../examples/hello-web/{Dockerfile,Procfile,*.sh,*.txt} .").await?;
    world.sh("other", "sed -i /worker/d Procfile; bko-install app deploy --working-tree").await?;
    let pod = world.pods("other", "web").await?.pop().context("no pod")?;
    ensure!(text(&pod["spec"]["containers"][0]["image"]).starts_with(&format!("{external}/apps/")), "{pod}");
    Ok(())
}
