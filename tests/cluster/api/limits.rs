//! Beyond each limit there is a refusal that names it, and room again afterwards.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::api::upload::{Archive, endless};
use bko_testkit::api::actors::mentions;
use bko_testkit::api::client::Answer;
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::apps::project::Project;

const TOO_MANY: (u16, &str) = (429, "TooMany");
const TOO_LARGE: (u16, &str) = (413, "TooLarge");
const LOGS: &str = "/api/projects/limits/logs";
const FOLLOWED: &str = "/api/projects/limits/logs?follow=true";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(bodies_uploads_streams_and_failures_have_limits), test!(a_busy_edge_may_be_slow_to_ask).variant()]
}

async fn a_busy_edge_may_be_slow_to_ask(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::new(&cluster, "patient").await?;
    setup.settings["behindEdge"] = json!(true);
    let console = setup.start().await?;
    let connect = async |port: u16| TcpStream::connect((console.ip.as_str(), port)).await;
    let of_edge = [connect(8080).await?, connect(8082).await?];
    // The listener for probes ends a silent connection after the usual time. Two in a row leave no doubt.
    for _ in 0..2 {
        connect(8081).await?.read_to_end(&mut Vec::new()).await?;
    }
    for mut stream in of_edge {
        let mut answer = String::new();
        stream.write_all(b"GET /absent HTTP/1.1\r\nHost: console\r\nConnection: close\r\n\r\n").await?;
        stream.read_to_string(&mut answer).await?;
        ensure!(answer.starts_with("HTTP/1.1 "), "{:?} has answered {answer:?}", stream.peer_addr());
    }
    Ok(())
}

async fn bodies_uploads_streams_and_failures_have_limits(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::with_database(&cluster, "limits").await?;
    setup.settings["limits"] = json!({"streamsPerCaller": 2, "uploadsPerCaller": 1, "failuresPerMinute": 3});
    let console = &setup.start().await?;
    let (project, _) = console.project(&cluster, "limits").await?;
    console.all([
        of_bodies(console).await.context("bodies"),
        of_uploads(console, &project).await.context("uploads"),
        of_streams(console).await.context("streams"),
        a_stream_ends_with_its_role(console).await.context("the stream of a lost role"),
        of_failures(console).await.context("wrong credentials"),
    ])
}

async fn of_bodies(console: &Console) -> Result<()> {
    let long = console.admin.request("POST /api/teams").header("Content-Length", (1 << 20) + 1);
    mentions(&Answer::to(long.body(endless(b"{".into()))).await?.refusal(TOO_LARGE)?, &["1048576"])?;
    for (body, part) in
        [(json!({"name": "a", "member": []}), "member"), (json!({"name": ["canary-misplaced"]}), "name")]
    {
        mentions(&console.admin.refused("POST /api/teams", body, (400, "Invalid")).await?, &[part])?;
    }
    Ok(())
}

async fn of_uploads(console: &Console, project: &Project) -> Result<()> {
    let (archive, admin) = (Archive::new(project, b'l'), &console.admin);
    let huge = archive.put(admin).header("Content-Length", (512 << 20) + 1).body(endless(b"l".into()));
    mentions(&Answer::to(huge).await?.refusal(TOO_LARGE)?, &["512 MiB"])?;
    let another = async || Answer::to(archive.put(admin).body("another")).await;
    let first = archive.begin(admin).await?;
    mentions(&another().await?.refusal(TOO_MANY)?, &["uploads"])?;
    first.abort();
    archive.is_gone().await?;
    let has_room = async || {
        let answer = another().await?;
        ensure!(answer.status != 429, "{answer}");
        Ok(answer)
    };
    // It is not what its name says.
    mentions(&eventually("there is room again", has_room).await?.refusal((400, "Invalid"))?, &["SHA-256"])
}

async fn of_streams(console: &Console) -> Result<()> {
    // The admin token's stream of the deploy may not have ended yet.
    let (ana, ben) = (console.person("ana").await?, console.person("ben").await?);
    for (name, person) in [("ana", &ana), ("ben", &ben)] {
        console.grant(name, "viewer", "limits").await?;
        console.turns(person, "/api/projects/limits", 403, 200).await?;
    }
    let (first, _second) = (ana.follow(FOLLOWED).await?, ana.follow(FOLLOWED).await?);
    mentions(&ana.refused(&format!("GET {LOGS}"), Value::Null, TOO_MANY).await?, &["2 streams"])?;
    ben.follow(FOLLOWED).await?;
    drop(first);
    console.turns(&ana, LOGS, 429, 200).await
}

async fn a_stream_ends_with_its_role(console: &Console) -> Result<()> {
    let (person, grant) = (console.person("cleo").await?, console.grant("cleo", "viewer", "limits").await?);
    console.turns(&person, "/api/projects/limits", 403, 200).await?;
    let mut lines = person.follow(FOLLOWED).await?;
    lines.next().await?;
    console.admin.send(&format!("DELETE {grant}"), Value::Null).await?;
    let end = lines.next().await;
    let is_cut =
        |error: &anyhow::Error| error.downcast_ref::<reqwest::Error>().is_some_and(|error| !error.is_timeout());
    ensure!(end.as_ref().is_err_and(is_cut), "{end:?}");
    Ok(())
}

async fn of_failures(console: &Console) -> Result<()> {
    let guess = async |number: u32| {
        console.nobody.bearer(&format!("canary-guess-{number}")).call("GET /api/me", Value::Null).await
    };
    for number in 0..3 {
        guess(number).await?.refusal((401, "Unauthenticated"))?;
    }
    let slowed = guess(3).await?;
    slowed.refusal(TOO_MANY)?;
    ensure!(slowed.headers.contains_key("retry-after"), "{:?}", slowed.headers);
    // Nobody can lock the operator out.
    console.admin.get("/api/me").await.map(drop)
}
