//! A client that openapi-python-client makes of the served document. generated.py uses it.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::service::program;
use bko_testkit::{Cluster, Test, test};
use tokio::process::Command;

use bko_testkit::api::console::Console;
use bko_testkit::api::installation::ADMIN_TOKEN;
use bko_testkit::apps::project::Project;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_generated_client_goes_from_create_to_rollback).variant()]
}

async fn a_generated_client_goes_from_create_to_rollback(cluster: Arc<Cluster>) -> Result<()> {
    let (console, project) =
        tokio::try_join!(Console::start(&cluster, "generated"), Project::named(&cluster, "generated"))?;
    // Its virtual environment also has the formatter that it calls, and a Python with what the client imports.
    let generator = std::fs::canonicalize(program("openapi-python-client").get_program())?;
    let (tools, folder) = (generator.parent().context("the generator is in no folder")?, tempfile::tempdir()?);

    let mut generate = Command::new(&generator);
    generate.args(["generate", "--fail-on-warning", "--meta=none", "--output-path=console_client"]);
    finish(generate.arg(format!("--url={}/api/openapi.json", console.url)).env("PATH", tools), folder.path()).await?;

    let mut client = Command::new(tools.join("python"));
    client.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/cluster/api/generated.py"));
    client.args([&console.url, &project.name, &project.image("1").await?]);
    client.env("PYTHONPATH", folder.path()).env("SHPYRD_TOKEN", ADMIN_TOKEN);
    console.explained(project.explained(finish(&mut client, folder.path()).await))?;
    project.release_is(3, "Live").await.map(drop)
}

async fn finish(command: &mut Command, folder: &Path) -> Result<()> {
    let name = command.as_std().get_program().display().to_string();
    let output =
        command.current_dir(folder).kill_on_drop(true).output().await.with_context(|| format!("run {name}"))?;
    ensure!(output.status.success(), "{name}: {}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    Ok(())
}
