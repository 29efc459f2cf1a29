//! An installation with a backup location, its loss, and its restore.
//!
//! The API server and the node stay the same ones. All that an installation had there is removed, and found to be gone.

use crate::s3::{BUCKET, Mode, S3};
use crate::{ROOT, eventually, load_balancer};
use anyhow::{Result, ensure};
use bko_apps_core::config::REGISTRY;
use bko_apps_core::edge;
use serde_json::json;

use crate::apps::world::{World, items, name, text, write};

/// Of the location in the bucket.
pub const PREFIX: &str = "one";

/// Writes `key.txt`, `s3.env` and the values `backup.yaml`, and gives the cluster the bucket's key.
pub async fn prepare(world: &World, s3: &S3) -> Result<()> {
    write("s3.env", s3.credentials.map(|(name, value)| format!("{name}={value}\n")).concat())?;
    let script = "age-keygen -o key.txt 2>/dev/null; age-keygen -y key.txt
        set -a; . ./s3.env; bko-install cluster backup-key >backup-key.log 2>&1 || { cat backup-key.log; exit 1; }";
    let recipient = world.sh("", script).await?;
    let place = json!({
        "url": format!("s3://{BUCKET}/{PREFIX}"), "endpoint": s3.endpoint(), "secret": "s3",
        "recipients": [recipient.trim()],
    });
    write("backup.yaml", json!({"backup": place}).to_string())
}

/// Installs with every kind of backup, and with these further flags.
pub async fn install(world: &World, s3: &S3, flags: &str) -> Result<()> {
    tokio::try_join!(prepare(world, s3), world.import("restic.tar"), world.import("rclone.tar"))?;
    let small = "--set prometheus.enabled=false --set apps.drains.enabled=false --set apps.watchSeconds=0";
    world.install_public(&format!("--values backup.yaml {small} {flags}")).await
}

/// What a person would look at after a backup or a restore has failed.
pub async fn state(world: &World) -> String {
    let script = r#"set +e; exec 2>&1
        kubectl get postgres,redis,objectbuckets,volumes.shpyrd.io,apps.shpyrd.io -A -o jsonpath='{range .items[*]}
{.kind} {.metadata.namespace}/{.metadata.name} {.status.phase}{range .status.conditions[*]}
    {.type}={.status} {.reason}: {.message}{end}{range .status.backups[*]}
    backup {.name} {.phase}: {.message}{end}{range .status.log.bases[*]}
    base {.name} {.phase}: {.message}{end}{end}'
        echo; kubectl get jobs,pods -A | grep -E '^(NAMESPACE|app-|bko-backup)'
        kubectl get events -A --field-selector type=Warning --sort-by lastTimestamp | tail -n 25 | cut -c -400
        for pod in $(kubectl -n bko-backup get pods -o name); do
            kubectl -n bko-backup logs $pod --all-containers --prefix --ignore-errors --tail=12
        done
        kubectl -n bko-apps logs deployment/bko-apps --tail=20; true"#;
    world.sh("", script).await.unwrap_or_else(|error| error.to_string())
}

/// The command that talks to the node's runtime.
pub fn ctr() -> String {
    format!("ctr --address {ROOT}/containerd/containerd.sock --namespace k8s.io")
}

/// The names of what an installation leaves in a cluster.
async fn traces(world: &World) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for path in [
        "/api/v1/namespaces",
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
        "/api/v1/persistentvolumeclaims",
    ] {
        let is_claim = path.ends_with("claims");
        let is_ours =
            |name: &&str| is_claim || ["app-", "bko-", "buildkit-", "shpyrd"].iter().any(|word| name.contains(word));
        found.extend(items(&world.get(path).await?["items"]).iter().map(name).filter(is_ours).map(str::to_owned));
    }
    Ok(found)
}

/// A script that removes the apps and the platform from the cluster, with their data.
const REMOVE_EVERYTHING: &str = "
    kubectl get namespaces -o name | grep /app- | xargs --no-run-if-empty kubectl delete
    bko-install cluster uninstall --cut-apps --cut-builds --delete-caches --delete-databases
    kubectl get namespaces -o name | { grep -E '/(bko-|buildkit-)' || true; } |
        xargs --no-run-if-empty kubectl delete --ignore-not-found
    for kind in $(kubectl get crds -o name | grep -E 'shpyrd|buildkit-' || true); do kubectl delete $kind; done";

/// Removes the apps and the platform with their data, and waits until nothing is left of them.
pub async fn remove_everything(world: &World) -> Result<()> {
    world.ends(0, "", REMOVE_EVERYTHING).await?;
    await_empty(world).await
}

async fn await_empty(world: &World) -> Result<()> {
    let is_empty = async || {
        let left = traces(world).await?;
        ensure!(left.is_empty(), "there are {left:?}");
        Ok(())
    };
    eventually("the cluster is empty", is_empty).await
}

/// Loses the cluster, the node's copies of the apps' images, and the files of values. From the first instant on nothing
/// reaches the location, so it is of no use that pods end in good order.
pub async fn lose(world: &World, s3: &S3) -> Result<()> {
    s3.set(Mode::Down);
    let releases = world.get("/apis/shpyrd.io/v1alpha1/releases").await?;
    let images =
        items(&releases["items"]).iter().filter_map(|it| text(&it["spec"]["image"]["reference"]).split_once('@'));
    let mut digests = Vec::from_iter(images.map(|(_, digest)| digest));
    ensure!(digests.len() == items(&releases["items"]).len(), "a release names no digest: {releases}");
    // Those that were built for single processes.
    let processes = items(&releases["items"]).iter().filter_map(|it| it["spec"]["resolved"].as_object()).flatten();
    let own = processes.filter_map(|(_, process)| text(&process["pinned"]["image"]["reference"]).split_once('@'));
    digests.extend(own.filter(|(name, _)| name.starts_with(REGISTRY)).map(|(_, digest)| digest));
    write("digests.txt", digests.join("\n"))?;
    let script = format!(
        "{REMOVE_EVERYTHING}
        images='{} images'
        $images list | {{ grep --fixed-strings --file digests.txt || cat >/dev/null; }} | cut -d ' ' -f 1 |
            xargs --no-run-if-empty $images remove --sync
        rm -f values.yaml backup.yaml",
        ctr()
    );
    world.ends(0, "", &script).await?;
    await_empty(world).await?;
    s3.set(Mode::Plain);
    Ok(())
}

/// Restores from the location and the key alone, with these further flags. Returns what is printed.
pub async fn restore(world: &World, s3: &S3, flags: &str) -> Result<String> {
    restore_ends(0, world, s3, flags).await
}

/// The same for a restore that must end with this code.
pub async fn restore_ends(code: i32, world: &World, s3: &S3, flags: &str) -> Result<String> {
    let from = format!("--from s3://{BUCKET}/{PREFIX} --s3-endpoint {}", s3.endpoint());
    restore_by(code, world, &format!("set -a; . ./s3.env; bko-install cluster restore {from} {flags}")).await
}

/// Gives a command that restores the key and what this node needs.
pub async fn restore_by(code: i32, world: &World, command: &str) -> Result<String> {
    let script = format!("exec 2>&1; {command} --identity key.txt --dns-server {} --yes", world.internet.dns.address());
    // The edge comes late, or never.
    let cloud = async {
        let assign = || load_balancer::assign(world.node.client(), edge::NAMESPACE, edge::NAME, load_balancer::ADDRESS);
        while assign().await.is_err() {}
        std::future::pending().await
    };
    tokio::select! {
        printed = world.ends(code, "", &script) => printed,
        never = cloud => never,
    }
}
