//! The farm builds the layers that a plain buildkitd builds, whatever the kubelet does to its volume.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context, ensure};
use bko_testkit::installation::{BUILDS, Installation, Route};
use bko_testkit::node::BUILDKIT;
use bko_testkit::{eventually, process};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::DeleteParams;
use serde_json::{Value, json};

use crate::farm::builds::{daemon, is_ready, pod_name, pods};
use crate::farm::installed::until;
use crate::farm::pods::run_pod;

const CACHE: &str = "/home/user/.local/share/buildkit";

/// Every way to make a folder, and a user with a group of its own.
const STEPS: &str = "ARG ROUND
WORKDIR /srv/dir
COPY Dockerfile /copied/below/
RUN echo \"ra\"n $ROUND && mkdir -p /made/below /home/own && chown 1234:1234 /home/own
USER 1234:5678
RUN mkdir /home/own/folder && touch /home/own/file
";

/// A finished build.
struct Built {
    /// `layer mode owner/group path` of everything above the base.
    entries: BTreeSet<String>,
    is_cached: bool,
}

pub(crate) async fn modes_and_owners_are_those_of_a_plain_buildkitd(farm: &Installation<'_>) -> anyhow::Result<()> {
    let ((route, _), plain) = tokio::try_join!(daemon(farm, "layers"), by_a_plain_daemon(farm))?;
    for entry in ["drwxr-xr-x 0/0 srv/dir/", "drwxr-xr-x 0/0 made/below/", "-rw-r--r-- 1234/5678 home/own/file"] {
        ensure!(plain.iter().any(|found| found.ends_with(entry)), "{entry}: {plain:#?}");
    }
    let shell = async |script: &str| {
        farm.node.exec(BUILDS, &pod_name(&route), ["sh", "-c", &format!("cd {CACHE} && {script}")]).await
    };
    let mode = shell("stat -c %a .").await?;
    ensure!(mode.trim() == "2775", "the volume has mode {mode}");
    let first = on_the_farm(farm, &route, "first").await?;
    ensure!(first.entries == plain, "{:#?} instead of {plain:#?}", first.entries);

    // A cache as a daemon leaves it whose folders the volume has made.
    shell("chmod g+s runc-overlayfs runc-overlayfs/snapshots runc-overlayfs/snapshots/snapshots").await?;
    ensure!(on_the_farm(farm, &route, "second").await?.entries != plain, "the bit does no harm here");
    restart(farm, &route).await?;
    let mended = on_the_farm(farm, &route, "second").await?;
    ensure!(!mended.is_cached && mended.entries == plain, "{:#?} instead of {plain:#?}", mended.entries);
    let left = shell("ls -a").await?;
    ensure!(!left.contains("discarded"), "the files of subordinate ids take room: {left}");

    restart(farm, &route).await?;
    let kept = on_the_farm(farm, &route, "second").await?;
    ensure!(kept.is_cached && kept.entries == plain, "a mended cache was not kept: {:#?}", kept.entries);
    farm.complete(&route).await
}

async fn restart(farm: &Installation<'_>, route: &Route) -> anyhow::Result<()> {
    let (pods, name) = (pods(farm), pod_name(route));
    let uid = pods.get(&name).await?.uid();
    pods.delete(&name, &DeleteParams::default()).await?;
    let successor = |pod: Option<&Pod>| is_ready(pod) && pod.is_some_and(|pod| pod.uid() != uid);
    until(&pods, &name, "has a ready successor", successor).await.map(drop)
}

async fn on_the_farm(farm: &Installation<'_>, route: &Route, round: &str) -> anyhow::Result<Built> {
    let buildctl = || {
        let mut buildctl = farm.node.tools().command("buildctl");
        buildctl.arg("--addr").arg(&route.endpoint).arg("--tlsdir").arg(farm.certificates_for(&route.endpoint));
        buildctl
    };
    eventually("the gateway reaches the daemon", async || {
        let mut workers = buildctl();
        workers.args(["debug", "workers"]);
        process::output(workers).await
    })
    .await?;
    build(farm, buildctl(), round).await
}

/// Upstream's image by itself, without `fsGroup`.
async fn by_a_plain_daemon(farm: &Installation<'_>) -> anyhow::Result<BTreeSet<String>> {
    let (client, namespaces) = (farm.node.client(), farm.node.namespaces("plain"));
    namespaces.create(&client).await?;
    let start = "echo \"$TOML\" >/tmp/toml && exec rootlesskit buildkitd --config=/tmp/toml \
                 --addr=tcp://0.0.0.0:1234 --oci-worker-no-process-sandbox";
    let spec = json!({
        "terminationGracePeriodSeconds": 0,
        "securityContext": {"runAsUser": 1000, "runAsGroup": 1000, "seccompProfile": {"type": "Unconfined"}},
        "containers": [{
            "name": "buildkitd",
            "image": BUILDKIT,
            "command": ["sh", "-c", start],
            "env": [{"name": "TOML", "value": farm.node.buildkitd_toml()}],
            "readinessProbe": {"tcpSocket": {"port": 1234}, "periodSeconds": 1},
            "volumeMounts": [{"name": "cache", "mountPath": CACHE}],
        }],
        "volumes": [{"name": "cache", "emptyDir": {}}],
    });
    let pod = run_pod(farm.node, &namespaces.builds, "buildkitd", spec).await?;
    let address = pod.status.and_then(|status| status.pod_ip).context("the pod has no address")?;
    let mut buildctl = farm.node.tools().command("buildctl");
    buildctl.arg(format!("--addr=tcp://{address}:1234"));
    let built = build(farm, buildctl, "first").await?;
    namespaces.delete(&client).await?;
    Ok(built.entries)
}

async fn build(farm: &Installation<'_>, mut buildctl: Command, round: &str) -> anyhow::Result<Built> {
    let (context, image) = (tempfile::tempdir()?, tempfile::tempdir()?);
    std::fs::write(context.path().join("Dockerfile"), format!("FROM {}\n{STEPS}", farm.base()))?;
    buildctl.args(["build", "--progress=plain", "--frontend=dockerfile.v0", &format!("--opt=build-arg:ROUND={round}")]);
    buildctl.args(["context", "dockerfile"].map(|name| format!("--local={name}={}", context.path().display())));
    buildctl.arg(format!("--output=type=oci,tar=false,dest={}", image.path().display()));
    let printed = process::combined_output(buildctl).await?;

    let blob = |descriptor: &Value| {
        image.path().join("blobs").join(descriptor["digest"].as_str().unwrap_or_default().replace(':', "/"))
    };
    let index: Value = serde_json::from_slice(&std::fs::read(image.path().join("index.json"))?)?;
    let manifest: Value = serde_json::from_slice(&std::fs::read(blob(&index["manifests"][0]))?)?;
    let mut entries = BTreeSet::new();
    for (number, layer) in manifest["layers"].as_array().context("no layers")?.iter().enumerate().skip(1) {
        let mut tar = Command::new("tar");
        tar.args(["--list", "--verbose", "--numeric-owner", "--file"]).arg(blob(layer));
        for line in process::output(tar).await?.lines() {
            let fields: Vec<_> = line.split_whitespace().collect();
            entries.insert(format!("{number} {} {} {}", fields[0], fields[1], fields[5]));
        }
    }
    Ok(Built { entries, is_cached: !printed.contains(&format!("ran {round}")) })
}
