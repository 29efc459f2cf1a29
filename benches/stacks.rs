//! The first deploy of five services on a real node, beside `kubectl apply` of the objects that it makes.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "speaks to a person")]

use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Result, ensure};
use bko_testkit::Node;
use bko_testkit::bench::report;
use serde_json::{Map, Value, json};
use tokio::time::sleep;

use bko_testkit::apps::world::{CLIENTS, World, items, name, write};
use bko_testkit::bench::report::Table;

const ROUNDS: usize = 5;
const SERVICES: [&str; 5] = ["web", "api", "search", "queue", "mailer"];
/// The kinds that the pods need, in the order in which they are applied.
const KINDS: &str = "serviceaccounts,secrets,networkpolicies,services,deployments";

/// Creates and deploys an app, and returns the seconds until the command has ended.
async fn deploy(world: &World, app: &str) -> Result<f64> {
    let process = |service: &str| {
        json!({
            "image": format!("{}/{CLIENTS}", world.node.registry_address()),
            "command": ["sh", "-c", "trap 'exit 0' TERM; httpd -f -p 8000 -h /etc & wait"],
            "port": 8000,
            "env": {"ROLE": service},
        })
    };
    let processes: Map<String, Value> = SERVICES.map(|it| (it.to_owned(), process(it))).into_iter().collect();
    let file = json!({"name": app, "create": true, "exposure": "internal", "processes": processes});
    write(&format!("{app}/shpyrd.yaml"), file.to_string())?;
    let begun = Instant::now();
    world.sh(app, "bko-install app deploy").await?;
    Ok(begun.elapsed().as_secs_f64())
}

async fn destroy(world: &World, app: &str) -> Result<()> {
    let script = format!(
        "bko-install app destroy --confirm {app} --delete-data
        kubectl wait --for=delete --timeout=2m namespace/app-{app}"
    );
    world.sh(app, &script).await.map(drop)
}

/// An app's objects, without their namespace, their owners and what the API server has filled in.
async fn objects_of(world: &World, app: &str) -> Result<Vec<Value>> {
    let listed = world.sh("", &format!("kubectl -n app-{app} get {KINDS} -o json 2>/dev/null")).await?;
    let mut objects = items(&serde_json::from_str::<Value>(&listed)?["items"]).to_vec();
    for object in &mut objects {
        object["metadata"] = json!({"name": name(object), "labels": object["metadata"]["labels"]});
        object.as_object_mut().unwrap().remove("status");
        if object["kind"] == "Service" && object["spec"]["clusterIP"] != "None" {
            object["spec"].as_object_mut().unwrap().retain(|field, _| !field.starts_with("clusterIP"));
        }
    }
    let deployments = objects.iter().filter(|object| object["kind"] == "Deployment").count();
    ensure!(deployments == SERVICES.len(), "the app has {deployments} Deployments");
    Ok(objects)
}

/// Applies them in a new namespace, and returns the seconds until each Deployment has a ready pod.
async fn apply(world: &World, namespace: &str, objects: &[Value]) -> Result<f64> {
    let mut all = vec![json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})];
    all.extend_from_slice(objects);
    write("objects.json", json!({"apiVersion": "v1", "kind": "List", "items": all}).to_string())?;
    let script = format!(
        "kubectl -n {namespace} apply --server-side --filename objects.json
        kubectl -n {namespace} wait --for=jsonpath='{{.status.readyReplicas}}'=1 --timeout=2m deployments --all"
    );
    let begun = Instant::now();
    world.sh("", &script).await?;
    let took = begun.elapsed().as_secs_f64();
    world.sh("", &format!("kubectl delete namespace {namespace}")).await.map(|_| took)
}

async fn measure(world: &World) -> Result<()> {
    world.install_small("").await?;
    // It also brings the image to the node, so neither side pulls.
    world.stage("a first app as the model", deploy(world, "model")).await?;
    let objects = objects_of(world, "model").await?;
    destroy(world, "model").await?;

    let mut done = [0_usize; 2];
    let side = async |side: usize| {
        // A pod has just gone at one of the kubelet's looks.
        sleep(report::offset(done[side], ROUNDS)).await;
        done[side] += 1;
        let name = format!("turn{}", done[0] + done[1]);
        if side == 1 {
            return apply(world, &name, &objects).await;
        }
        let took = deploy(world, &name).await?;
        destroy(world, &name).await.map(|()| took)
    };
    let mut table = Table::new("stacks");
    let (work, floor) = ("the first deploy of five services", "`kubectl apply` of the same objects");
    table.compare(ROUNDS, side, |table, [ours, theirs]| table.row(work, "s", ours, floor, theirs)).await?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Node>(|node, runtime| {
        report::exit(runtime.block_on(World::tell(node, async |world| Box::pin(measure(world)).await)))
    })
}
