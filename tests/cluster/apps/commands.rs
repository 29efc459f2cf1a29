//! What the command line says of changes and failures.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::executable::executable;
use bko_testkit::{Cluster, Test, process, test};
use serde_json::json;

use crate::apps::developer::Developer;
use bko_testkit::apps::project::{container_status, two_processes};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(the_command_line_tells_what_changes_and_why_it_fails).variant(),
        test!(a_failed_change_leaves_the_settings_and_can_be_retried).variant(),
        test!(create_waits_for_a_namespace_that_is_being_deleted).variant(),
    ]
}

fn has_once(printed: &str, parts: &[&str]) -> Result<()> {
    ensure!(parts.iter().all(|part| printed.matches(part).count() == 1), "want each of {parts:?} once in:\n{printed}");
    Ok(())
}

async fn a_failed_change_leaves_the_settings_and_can_be_retried(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "retried").await?;
    let project = &developer.project;
    let says = async |words: &str| process::combined_output(developer.command(words)?).await;
    let asked = async || anyhow::Ok(project.get("App", "retried").await?["spec"]["image"].take());
    let (first, second) = (project.image("1").await?, project.image("2").await?);
    says(&format!("deploy --image {first}")).await?;

    project.kubelet.switch_off();
    let cancel = async {
        project.release_is(2, "RollingOut").await?;
        says("cancel").await?;
        project.kubelet.switch_on();
        anyhow::Ok(())
    };
    let deploy = format!("deploy --image {second}");
    let (deployed, cancelled) = tokio::join!(says(&deploy), cancel);
    cancelled?;
    ensure!(deployed.is_err() && asked().await? == json!(first), "{deployed:?}");

    says("config set KEY=rotated").await?;
    let (before, configured) = (project.release_is(1, "Superseded").await?, project.live(3).await?);
    ensure!(configured["spec"]["image"] == before["spec"]["image"], "{configured}");
    says("retry").await?;
    ensure!(project.live(4).await?["spec"]["image"] != before["spec"]["image"] && asked().await? == json!(second));
    ensure!(says("retry").await.is_err(), "there is nothing left to retry");
    says("rollback 3").await?;
    ensure!(asked().await? == json!(first), "the settings do not follow the rollback");
    Ok(())
}

async fn the_command_line_tells_what_changes_and_why_it_fails(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "words").await?;
    let project = &developer.project;
    let says = async |words: &str| process::combined_output(developer.command(words)?).await;
    let fails = async |words: &str| says(words).await.map_or_else(|error| format!("{error:#}"), |_| String::new());
    says(&format!("deploy --image {}", project.image("1").await?)).await?;
    project.deploy(json!({"processes": two_processes()})).await?;
    project.live(2).await?;
    let printed = says("rollback").await?;
    has_once(&printed, &["warning: v3 removes the process type worker", "web: 1 of 1 new instances ready", "sha256:"])?;
    let internal = ["observed", "pods are", "v3 is about to start", "0/1"];
    ensure!(internal.iter().all(|words| !printed.contains(words)), "{printed}");
    has_once(&says("rollback 2").await?, &["v4 adds the process type worker"])?;
    has_once(&says("releases v3").await?, &["rollback to v1", "Removed    worker"])?;
    has_once(&says("cancel").await?, &["Nothing to cancel"])?;

    project.kubelet.switch_off();
    let crash = async {
        let pod = project.pod("worker", 5).await?;
        let mut status =
            container_status(&pod["spec"]["containers"][0], &json!({"waiting": {"reason": "CrashLoopBackOff"}}), 4);
        status["lastState"] = json!({"terminated": {"exitCode": 3}});
        project.set_status(&pod, json!({"phase": "Running", "containerStatuses": [status]})).await?;
        project.release_is(5, "RolledBack").await?;
        project.kubelet.switch_on();
        anyhow::Ok(())
    };
    let (printed, crashed) = tokio::join!(fails("restart"), crash);
    crashed?;
    has_once(&printed, &["CrashLoop", "code 3", "Release v4 is still running"])?;
    has_once(&says("info").await?, &["CrashLoop", "code 3"])?;
    has_once(&says("releases 5").await?, &["CrashLoop", "code 3", "Subject    restart"])?;
    says("restart").await?;
    project.live(6).await?;
    has_once(&says("logs -p wroker").await?, &["No instance of \"wroker\" is running"])?;

    project.kubelet.switch_off();
    let cancel = async {
        project.release_is(7, "RollingOut").await?;
        let printed = says("cancel").await?;
        project.kubelet.switch_on();
        has_once(&printed, &["Cancelled release v7"])
    };
    let (printed, cancelled) = tokio::join!(fails("rollback 1"), cancel);
    cancelled?;
    has_once(&printed, &["error: Cancelled", "Release v6 is still running"])?;
    let release = project.release_is(7, "Superseded").await?;
    ensure!(release["spec"]["subject"].is_null(), "it has the subject of the request before: {release}");
    Ok(())
}

async fn create_waits_for_a_namespace_that_is_being_deleted(cluster: Arc<Cluster>) -> Result<()> {
    let project = Developer::of(&cluster, "again").await?.project;
    let says = async |words: &str| {
        let mut command = Command::new(executable()?);
        command.env("KUBECONFIG", cluster.kubeconfig()).args(["app", "--app", "again"]).args(words.split(' '));
        process::combined_output(command).await
    };
    says("destroy --confirm again --delete-data").await?;
    has_once(&says("create").await?, &["which is being deleted", "Created app again"])?;
    project.reaches("NoSource").await.map(drop)
}
