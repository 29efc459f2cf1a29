//! The same build in four ways, one after the other, on a node that does nothing else.

use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::eventually;
use bko_testkit::installation::{BUILDS, DOMAIN, Installation};
use bko_testkit::node::BUILDKIT;
use jiff::Timestamp;
use serde_json::{Value, json};

use bko_testkit::apps::world::{HOME, World, items, text, write};

pub(crate) async fn compare(world: &World) -> Result<()> {
    world.sh("", "cp -r examples/hello-web timed; sed -i s/hello/timed/ timed/shpyrd.yaml").await?;
    world.sh("timed", "git init --quiet; bko-install app create timed").await?;
    world.sh("timed", "bko-install app volumes create data --size 1Gi").await?;
    for (number, what) in [(1, "app deploy, cold"), (2, "app deploy, warm")] {
        let whole = timed(world, what, "bko-install app deploy --working-tree").await?;
        let build = world.object("timed", &format!("builds/timed-b{number}")).await?;
        let at = |time: &Value| text(time).parse::<Timestamp>();
        let building = at(&build["status"]["endedAt"])?.duration_since(at(&build["metadata"]["creationTimestamp"])?);
        eprintln!("{what}: {whole:.1} s until it runs, of which the Build {} s", building.as_secs());
    }
    world.sh("timed", "bko-install app destroy --confirm timed --delete-data").await?;
    eprintln!("buildctl alone, warm: {:.1} s", buildctl_alone(world).await?);
    eprintln!("a BuildKit Job, cold: {:.1} s", a_job_with_its_own_daemon(world).await?);
    Ok(())
}

/// Changes one line, and returns the seconds that the script takes.
async fn timed(world: &World, line: &str, script: &str) -> Result<f64> {
    write("timed/message.txt", format!("{line}\n"))?;
    let begun = Instant::now();
    world.sh("timed", script).await?;
    Ok(begun.elapsed().as_secs_f64())
}

/// The arguments of `buildctl` that build a folder, and push to the node's registry.
fn arguments(world: &World, folder: &str) -> String {
    let hub = world.node.registry_address();
    format!(
        "build --frontend=dockerfile.v0 --local=context={folder} --local=dockerfile={folder} \
         --opt=build-arg:BASE={hub}/library/busybox:1.37 --output=type=image,name={hub}/timed:1,push=true"
    )
}

async fn buildctl_alone(world: &World) -> Result<f64> {
    let farm = Installation::open(&world.node).await?;
    let (status, route) = farm.post("/route", &json!({"repo": "github.com/acme/tool", "arch": "amd64"})).await?;
    ensure!(status == 200, "/route: {status} {route}");
    for (file, content) in [("cert.pem", "clientCert"), ("key.pem", "clientKey")] {
        write(&format!("pair/{file}"), text(&route[content]))?;
    }
    std::fs::copy(farm.certificates.join("ca.pem"), format!("{HOME}/pair/ca.pem"))?;
    let daemon =
        format!("--addr=tcp://{}:1234 --tlsservername=buildkitd-{}.{DOMAIN}", farm.gateway, text(&route["key"]));
    let script = format!("buildctl {daemon} --tlsdir={HOME}/pair {}", arguments(world, "."));
    timed(world, "It fills the cache.", &script).await?;
    timed(world, "It finds the cache.", &script).await
}

/// As the reference builds: a rootless daemon is started for the one build.
async fn a_job_with_its_own_daemon(world: &World) -> Result<f64> {
    let script = format!(
        "echo '{}' >/tmp/buildkitd.toml
        rootlesskit buildkitd --config=/tmp/buildkitd.toml --oci-worker-no-process-sandbox &
        until buildctl debug workers; do sleep 0.1; done
        buildctl {}",
        world.node.buildkitd_toml(),
        arguments(world, "/src"),
    );
    let container = json!({
        "name": "build", "image": BUILDKIT, "command": ["sh", "-ec", script],
        "securityContext": {"seccompProfile": {"type": "Unconfined"}, "appArmorProfile": {"type": "Unconfined"}},
        "volumeMounts": [
            {"name": "source", "mountPath": "/src"}, {"name": "state", "mountPath": "/home/user/.local/share/buildkit"},
        ],
    });
    let volumes =
        json!([{"name": "source", "hostPath": {"path": format!("{HOME}/timed")}}, {"name": "state", "emptyDir": {}}]);
    let pod = json!({"spec": {"restartPolicy": "Never", "containers": [container], "volumes": volumes}});
    let spec = json!({"backoffLimit": 0, "template": pod});
    write(
        "job.json",
        json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "cold"}, "spec": spec}).to_string(),
    )?;
    let begun = Instant::now();
    world.sh("", &format!("kubectl -n {BUILDS} create -f job.json")).await?;
    let status = eventually("the Job ends", async || {
        let status = world.get(&format!("/apis/batch/v1/namespaces/{BUILDS}/jobs/cold")).await?["status"].take();
        (!items(&status["conditions"]).is_empty()).then_some(status).context("it runs")
    })
    .await?;
    let took = begun.elapsed().as_secs_f64();
    ensure!(status["failed"].is_null(), "{}", world.sh("", &format!("kubectl -n {BUILDS} logs job/cold")).await?);
    Ok(took)
}
