//! The API against its own document: schemathesis sends what the document allows and what it forbids.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result};
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::executable::executable;
use bko_testkit::process::{self, Process};
use bko_testkit::service::program;
use bko_testkit::{Cluster, DEADLINE, Part, ROOT, Test, test};
use serde_json::json;

use bko_testkit::api::console::Setup;
use bko_testkit::api::installation::{ADMIN_TOKEN, apply};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(the_api_is_as_documented).variant().also_in(Part::Soak)]
}

async fn the_api_is_as_documented(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::with_database(&cluster, "conformance").await?;
    // It tries each operation with a wrong credential too.
    setup.settings["limits"] = json!({"failuresPerMinute": 1_000_000});
    let insight = insight(&mut setup).await?;
    let console = setup.start().await?;
    let _project = console.project(&cluster, "conformance").await?;
    let (folder, mut command) = (tempfile::tempdir()?, tokio::process::Command::from(program("schemathesis")));
    let amount = if Part::is_soak() {
        "--phases=coverage,fuzzing --max-examples=30"
    } else {
        "--phases=fuzzing --max-examples=2"
    };
    command.args([
        "--no-color",
        "--config-file",
        concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/api/schemathesis.toml"),
    ]);
    command.args(["run", &format!("{}/api/openapi.json", console.url)]).args(amount.split(' '));
    command.args(["--header", &format!("Authorization: Bearer {ADMIN_TOKEN}")]).current_dir(&folder);
    let output = command.kill_on_drop(true).output().await.context("run schemathesis")?;
    let _ = insight.kill();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let document = console.nobody.get("/api/openapi.json").await?.to_string();
    // It leaves out the one that gives the document.
    let all = document.matches("\"operationId\"").count() - 1;
    // A document that nothing could be made of passes, too.
    let has_passed = output.status.success() && said.contains(&format!("Tested: {all}\n"));
    console.explained(has_passed.then_some(()).with_context(|| format!("want {all} operations to pass:\n{said}")))
}

/// Gives a console a real history to ask.
async fn insight(setup: &mut Setup) -> Result<Process> {
    const IP: &str = "127.0.2.1";
    const TOKEN: &str = "canary-insight-token";
    let place = &mut setup.settings["parts"]["farm"]["insight"];
    place["url"] = json!(format!("http://{IP}:8083"));
    let metadata = json!({"name": "buildkit-operator-insight-token", "namespace": place["namespace"]});
    apply(&[json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"token": TOKEN}})])
        .await?;
    let mut command = Command::new(executable()?);
    command.args(["server", "--roles=insight", "--kubeconfig", KUBECONFIG, &format!("--history-dir={ROOT}/history")]);
    command.args([format!("--insight-listen={IP}:8083"), format!("--metrics-addr={IP}:8081")]);
    command.env("BUILDKIT_OPERATOR_INSIGHT_TOKEN", TOKEN);
    let (process, probe) = (Process::spawn("insight", command)?, format!("http://{IP}:8081/readyz"));
    process.wait_until(DEADLINE, async || process::answers(&probe).await).await?;
    Ok(process)
}
