//! What buildpacks store, from a build's image to the next build's pod. The test is the build's Job.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::api::Strategy;
use bko_apps_core::job::Report;
use bko_apps_core::project::{self as names, PUSH_SECRET};
use bko_apps_core::stores::{self, FOLDER, KEY, LABEL, LAST_BUILDER, SECRET};
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use crate::apps::builds::{TURN, archive, build_is};
use bko_testkit::apps::platform::push_config;
use bko_testkit::apps::project::{Project, text};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(the_stores_of_buildpacks_are_kept_in_a_secret_and_nowhere_else).guard()]
}

async fn value(project: &Project, secret: &str, key: &str) -> Result<String> {
    let data = project.get("Secret", secret).await?["data"].take();
    Ok(String::from_utf8(BASE64_STANDARD.decode(data[key].as_str().context("no such key")?)?)?)
}

async fn deploy(project: &Project, builder: &str) -> Result<()> {
    project.deploy(json!({"source": archive("a")["source"], "build": {"builder": builder}})).await
}

/// Ends a build of buildpacks whose image has this label.
async fn end(project: &Project, number: u32, label: Option<String>) -> Result<()> {
    let id = names::id(&serde_json::from_value(project.get("App", &project.name).await?)?);
    let (repository, tag) = (names::repository(&project.platform.config, &id), format!("b{number}"));
    let config = json!({"User": "1000", "Cmd": ["/serve"], "Labels": {"tag": tag, LABEL: label}});
    let digest = push_config(&project.platform.own, &repository, &tag, "amd64", config).await?.digest;
    let report = Report { digest: Some(digest.to_string()), strategy: Some(Strategy::Buildpacks), ..Report::default() };
    project.end_container(&names::build(&project.name, number), &json!(report).to_string()).await
}

async fn the_stores_of_buildpacks_are_kept_in_a_secret_and_nowhere_else(cluster: Arc<Cluster>) -> Result<()> {
    let project = &Project::create(&cluster, "rails").await?;
    let turn = TURN.lock().await;
    // An image of 58f59f6 has no label.
    deploy(project, "builder:24").await?;
    end(project, 1, None).await?;
    project.live(1).await?;
    ensure!(project.get("Secret", SECRET).await.is_err(), "there is a Secret without stores");

    deploy(project, "builder:26").await?;
    build_is(project, 2, "Fetching").await?;
    ensure!(value(project, SECRET, LAST_BUILDER).await? == "builder:24");
    let (token, kept) = (value(project, PUSH_SECRET, "token").await?, r#"{"ruby":"key = 'canary-rails'"}"#);
    end(project, 2, stores::seal(&token, kept)).await?;
    project.live(2).await?;
    ensure!(value(project, SECRET, KEY).await? == kept);

    deploy(project, "builder:28").await?;
    end(project, 3, stores::seal("push-other:1", "{}")).await?;
    project.fails("ImageNotFound", &[LABEL]).await?;
    drop(turn);
    let pod = project.get("Job", "rails-b3").await?["spec"]["template"]["spec"].take();
    let find = |all: &Value, pointer: &str, wanted: &str| {
        let found = all.as_array().into_iter().flatten().find(|it| it.pointer(pointer).map(text) == Some(wanted));
        found.cloned().with_context(|| format!("no {wanted} in {all}"))
    };
    let volume = find(&pod["volumes"], "/secret/secretName", SECRET)?;
    let mount = find(&pod["containers"][0]["volumeMounts"], "/mountPath", FOLDER)?;
    ensure!(volume["secret"]["optional"] == true && mount["name"] == volume["name"], "{pod}");

    for kind in ["App", "Build", "Release", "Job", "Pod", "Event"] {
        ensure!(!json!(project.list(kind, "").await?).to_string().contains("canary-rails"), "a {kind} has the key");
    }
    ensure!(project.platform.log("canary-rails")?.is_empty(), "the log has the key");
    let secret = project.get("Secret", SECRET).await?;
    ensure!(secret["metadata"]["ownerReferences"].is_null(), "the key would go with the App");
    ensure!(value(project, SECRET, KEY).await? == kept, "a failed build has changed the key");
    Ok(())
}
