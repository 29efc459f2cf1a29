//! `cluster init` with a synthetic bundle, beside `kubectl apply --server-side` of the same objects.
//!
//! Time is that of the whole process, and requests are counted in the audit log.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures time")]

mod bundle;
mod measure;

use std::process::{Command, ExitCode};

use anyhow::{Result, ensure};
use bko_testkit::bench::report;
use bko_testkit::executable::executable;
use bko_testkit::{Cluster, eventually};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::Api;
use kube::api::{DeleteParams, ListParams};

use bko_testkit::bench::report::{Table, each};
use bundle::Synthetic;
use measure::Measured;

const OBJECTS: u64 = 200;
/// In this order, and whether one object has another value.
const STEPS: [(&str, bool); 3] = [("a first install", false), ("no change", false), ("one change", true)];

async fn run(cluster: &Cluster) -> Result<()> {
    let (objects, mut turns) = (usize::try_from(OBJECTS / report::divisor())?, 0);
    let side = async |side: usize| {
        turns += 1;
        let (synthetic, mut steps) = (Synthetic::new(&format!("turn-{turns}"), objects)?, Vec::new());
        for (_, changed) in STEPS {
            let (command, agent) = match side {
                0 => (install(cluster, &synthetic, changed)?, "bko-install/"),
                _ => (kubectl(cluster, &synthetic, changed)?, "kubectl/"),
            };
            steps.push(Measured::of(cluster, command, agent).await?);
        }
        remove(cluster, synthetic.namespace()).await.map(|()| steps)
    };
    let mut table = Table::new("installer");
    table
        .compare(3, side, |table, [ours, theirs]| {
            for (step, (work, _)) in STEPS.iter().enumerate() {
                let [our_time, their_time] = [ours, theirs].map(|side| each(side, |turn| turn[step].seconds));
                table.row(&format!("{objects} objects, {work}"), "s", &our_time, "kubectl", &their_time)?;
                let [our_count, their_count] = [ours, theirs].map(|side| each(side, |turn| turn[step].requests as f64));
                table.row("its requests", "", &our_count, "kubectl", &their_count)?;
            }
            Ok(())
        })
        .await?;
    table.print();
    Ok(())
}

fn install(cluster: &Cluster, synthetic: &Synthetic, changed: bool) -> Result<Command> {
    synthetic.write_bundle(changed)?;
    let mut command = Command::new(executable()?);
    command.args(["cluster", "init", "--quiet", "--image", "registry.example/bko-install:1", "--kubeconfig"]);
    command.arg(cluster.kubeconfig()).arg("--bundle").arg(synthetic.folder());
    command.arg(format!("--set=namespaces.operator={}", synthetic.namespace()));
    Ok(command)
}

fn kubectl(cluster: &Cluster, synthetic: &Synthetic, changed: bool) -> Result<Command> {
    let mut command = cluster.tools().command("kubectl");
    command.arg("--kubeconfig").arg(cluster.kubeconfig());
    command.args(["apply", "--server-side", "--filename"]).arg(synthetic.write_list(changed)?);
    Ok(command)
}

/// Removes what a turn has left, and returns when it is gone.
async fn remove(cluster: &Cluster, namespace: &str) -> Result<()> {
    let definitions: Api<CustomResourceDefinition> = Api::all(cluster.client());
    let labelled = ListParams::default().labels(&format!("bench={namespace}"));
    definitions.delete_collection(&DeleteParams::default(), &labelled).await?;
    let namespaces: Api<Namespace> = Api::all(cluster.client());
    namespaces.delete(namespace, &DeleteParams::background()).await?;
    eventually("the namespace is gone", async || {
        ensure!(namespaces.get_opt(namespace).await?.is_none(), "{namespace} is still there");
        Ok(())
    })
    .await
}

fn main() -> ExitCode {
    bko_testkit::enter::<Cluster>(|cluster, runtime| report::exit(runtime.block_on(run(&cluster))))
}
