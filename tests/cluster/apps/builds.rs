//! Builds, their queue, and their Git sources. The test is the build's Job.

use std::future::IntoFuture as _;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use axum::http::{HeaderMap, StatusCode};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::api::BuildFailure;
use bko_apps_core::job::{Order, Report};
use bko_apps_core::project as names;
use bko_testkit::service::finish;
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use bko_testkit::apps::platform::push;
use bko_testkit::apps::project::{Project, text};

/// The cluster builds one at a time, so these tests take turns.
pub(crate) static TURN: Mutex<()> = Mutex::const_new(());

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_project_whose_write_is_refused_holds_no_slot),
        test!(the_newest_build_waits_for_its_turn).variant(),
        test!(a_failed_build_and_a_root_image_release_nothing).variant(),
        test!(a_git_source_is_built_at_its_head_and_followed_until_a_rollback).guard(),
        test!(an_external_registry_gets_the_image_and_its_new_password_reaches_projects).variant().guard(),
    ]
}

pub(crate) fn archive(digit: &str) -> Value {
    json!({"source": {"blob": {"sha256": digit.repeat(64)}}})
}

pub(crate) async fn build_is(project: &Project, number: u32, phase: &str) -> Result<Value> {
    project.until("Build", &names::build(&project.name, number), "/status/phase", json!(phase)).await
}

/// Pushes an image, reports it, and returns its reference. The Job has not ended yet.
pub(crate) async fn succeed(project: &Project, number: u32, user: &str) -> Result<String> {
    succeed_declaring(project, number, user, Value::Null).await
}

/// The same for a source whose `shpyrd.yaml` closes the app.
pub(crate) async fn succeed_declaring(project: &Project, number: u32, user: &str, declared: Value) -> Result<String> {
    let id = names::id(&serde_json::from_value(project.get("App", &project.name).await?)?);
    let repository = names::repository(&project.platform.config, &id);
    let digest = push(&project.platform.own, &repository, &format!("b{number}"), "amd64", user).await?.digest;
    let procfile = [("web", "./serve"), ("worker", "./work")].map(|(name, line)| (name.into(), line.into())).into();
    let report =
        Report { digest: Some(digest.to_string()), procfile, total_steps: 5, cached_steps: 4, ..Report::default() };
    let report = Report { declared: serde_json::from_value(declared)?, ..report };
    project.end_container(&names::build(&project.name, number), &json!(report).to_string()).await?;
    Ok(format!("{repository}@{digest}"))
}

async fn the_newest_build_waits_for_its_turn(cluster: Arc<Cluster>) -> Result<()> {
    let (one, other) = (Project::create(&cluster, "one").await?, Project::create(&cluster, "other").await?);
    let _turn = TURN.lock().await;
    one.deploy(archive("a")).await?;
    one.reaches("Building").await?;
    other.deploy(archive("b")).await?;
    other.reaches("Queued").await?;
    other.deploy(archive("c")).await?;
    build_is(&other, 1, "Superseded").await?;
    other.reaches("Queued").await?;
    ensure!(other.list("Job", "").await?.is_empty(), "two builds run at once");

    let image = succeed(&one, 1, "1000").await?;
    let status = &build_is(&one, 1, "Succeeded").await?["status"];
    ensure!(status["image"]["reference"] == image && status["cachedSteps"] == 4, "{status}");
    let spec = &one.live(1).await?["spec"];
    ensure!(spec["image"]["reference"] == image && spec["build"] == 1, "{spec}");
    one.runs_only(1, 2).await?;
    ensure!(one.get("Job", "one-b1").await?["status"]["conditions"].is_null(), "the Job has ended");
    succeed(&other, 2, "1000").await?;
    ensure!(other.live(1).await?["spec"]["build"] == 2);
    Ok(())
}

async fn a_project_whose_write_is_refused_holds_no_slot(cluster: Arc<Cluster>) -> Result<()> {
    let (full, next) = (Project::create(&cluster, "slot-full").await?, Project::create(&cluster, "slot-next").await?);
    full.put("ResourceQuota", "none", json!({"spec": {"hard": {"count/jobs.batch": "0"}}})).await?;
    full.until("ResourceQuota", "none", "/status/used/count~1jobs.batch", json!("0")).await?;
    let _turn = TURN.lock().await;
    full.deploy(archive("a")).await?;
    full.fails("WriteRefused", &["Job", "exceeded quota"]).await?;
    next.deploy(archive("b")).await?;
    succeed(&next, 1, "1000").await?;
    build_is(&next, 1, "Succeeded").await?;
    build_is(&full, 1, "Fetching").await?;
    full.delete("App", &full.name).await?;
    Ok(())
}

async fn a_failed_build_and_a_root_image_release_nothing(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "broken").await?;
    let _turn = TURN.lock().await;
    project.deploy(archive("a")).await?;
    let (reason, cause) = ("BuildFailed".into(), "exit code 2".into());
    let failure = BuildFailure { reason, cause, step: Some("RUN make".into()), line: Some(7) };
    let report = Report { failure: Some(failure), ..Report::default() };
    project.end("broken-b1", 1, &json!(report).to_string()).await?;
    project.fails("BuildFailed", &["exit code 2"]).await?;
    ensure!(build_is(&project, 1, "Failed").await?["status"]["failure"]["line"] == 7);

    for (number, reason) in (2..).zip(["NothingToBuild", "RegistryFull", "RegistryUnavailable", "PushRefused"]) {
        project.deploy(archive("a")).await?;
        let failure = BuildFailure { reason: reason.into(), cause: "its own words".into(), step: None, line: None };
        let report = Report { failure: Some(failure), ..Report::default() };
        project.end(&names::build("broken", number), 1, &json!(report).to_string()).await?;
        project.fails(reason, &["its own words"]).await?;
    }

    project.deploy(archive("b")).await?;
    succeed(&project, 6, "root").await?;
    project.fails("RootImage", &["USER"]).await?;
    ensure!(project.list("Release", "").await?.is_empty());
    Ok(())
}

async fn a_git_source_is_built_at_its_head_and_followed_until_a_rollback(cluster: Arc<Cluster>) -> Result<()> {
    let folder = Arc::new(tempfile::tempdir()?);
    let git = move |arguments: &str| {
        let mut command = Command::new("git");
        command.current_dir(folder.path()).args(["-c", "user.name=t", "-c", "user.email=t@example.com"]);
        finish(command.args(arguments.split(' '))).unwrap()
    };
    let commit = || (git("commit --allow-empty -m change"), git("rev-parse HEAD").trim().to_owned()).1;
    git("init --initial-branch=main");
    let (first, served) = (commit(), git.clone());
    git("tag --annotate -m one v1");
    let advertise = async move |headers: HeaderMap| {
        let logins = ["x-access-token:canary-git", "x-token-auth:canary-other"];
        let logins = logins.map(|login| format!("Basic {}", BASE64_STANDARD.encode(login)));
        if headers.get("authorization").is_none_or(|given| logins.iter().all(|login| given != login)) {
            return (StatusCode::UNAUTHORIZED, "canary-body".to_owned());
        }
        let references = served("upload-pack --stateless-rpc --advertise-refs .");
        (StatusCode::OK, format!("001e# service=git-upload-pack\n0000{references}"))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/repo.git", listener.local_addr()?);
    let routes = axum::Router::new().route("/repo.git/info/refs", axum::routing::get(advertise));
    tokio::spawn(axum::serve(listener, routes).into_future());

    let project = Project::create(&cluster, "git").await?;
    project.deploy(json!({"source": {"git": {"url": url}}})).await?;
    let status = project.fails("SourceUnavailable", &["401"]).await?;
    ensure!(!status.to_string().contains("canary"), "{status}");
    project.put("Secret", "login", json!({"stringData": {"token": "canary-git"}})).await?;
    project
        .put("Secret", "named", json!({"stringData": {"token": "canary-other", "username": "x-token-auth"}}))
        .await?;
    let _turn = TURN.lock().await;
    for (number, revision, secret, commit) in [(1, "main", "named", commit()), (2, "v1", "login", first)] {
        project.deploy(json!({"source": {"git": {"revision": revision, "credentialsSecret": secret}}})).await?;
        succeed(&project, number, "1000").await?;
        ensure!(project.live(number).await?["spec"]["revision"] == commit, "{revision}");
    }

    git("tag --force v1");
    succeed(&project, 3, "1000").await?;
    ensure!(project.get("Build", "git-b3").await?["spec"]["automatic"] == true);
    ensure!(project.release_is(3, "Live").await?["spec"]["revision"] == git("rev-parse HEAD").trim());

    project.roll_back("1").await?;
    project.live(4).await?;
    let last = commit();
    git("tag --force v1");
    // Each of its passes would find the commit, since the last answer was given before the rollback.
    project.configure("A", "1").await?;
    ensure!(project.live(5).await?["spec"]["build"] == 1 && project.list("Build", "").await?.len() == 3);
    project.deploy(json!({})).await?;
    succeed(&project, 4, "1000").await?;
    ensure!(project.live(6).await?["spec"]["revision"] == last);
    // A new commit whose file closes the app waits for that.
    commit();
    git("tag --force v1");
    succeed_declaring(&project, 5, "1000", json!({"file": "shpyrd.yaml", "access": "authenticated"})).await?;
    ensure!(project.fails("AccessTooOpen", &["build 5"]).await?["latestRelease"] == 6);
    ensure!(project.platform.log("canary-git")?.is_empty(), "the log has the token");
    // The controller would ask for its head every second, beside all later tests.
    project.delete("App", "git").await
}

async fn an_external_registry_gets_the_image_and_its_new_password_reaches_projects(
    cluster: Arc<Cluster>,
) -> Result<()> {
    let project = Project::create(&cluster, "external").await?;
    let turn = TURN.lock().await;
    project.deploy(archive("a")).await?;
    let (image, own) = (succeed(&project, 1, "1000").await?, &project.platform.own);
    drop(turn);
    let job = project.get("Job", "external-b1").await?;
    let order: Order =
        serde_json::from_str(text(&job["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"]))?;
    ensure!(image.starts_with(&own.prefix()) && image.starts_with(&order.image.replace(":b1", "@")), "{order:?}");
    let pod = project.pod("web", 1).await?["spec"].take();
    ensure!(
        pod["containers"][0]["image"] == image && pod["imagePullSecrets"][0]["name"] == names::PULL_SECRET,
        "{pod}"
    );

    // The other tests still need the login that is there.
    let file = own.docker_config().join("config.json");
    let mut logins: Value = serde_json::from_slice(&std::fs::read(&file)?)?;
    logins["auths"]["r.example"] = json!({"auth": BASE64_STANDARD.encode("new:password")});
    std::fs::write(file.with_extension("new"), logins.to_string())?;
    std::fs::rename(file.with_extension("new"), file)?;
    let encoded = json!(BASE64_STANDARD.encode(logins.to_string()));
    for secret in [names::PULL_SECRET, names::PUSH_SECRET] {
        project.until("Secret", secret, "/data/.dockerconfigjson", encoded.clone()).await?;
    }
    project.live(1).await.map(drop)
}
