//! How people read a rehearsal and accept one. The test gives each verdict, and the controller acts on it.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::API_VERSION;
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{Terminal, column, email, mentions};
use bko_testkit::api::client::Client;
use bko_testkit::api::console::Console;
use bko_testkit::apps::platform::path;
use bko_testkit::apps::project::{Project, text};

const APP: &str = "/api/projects/rehearsed";
const ALL: &str = "/api/projects/rehearsed/rehearsals";
const TERMINAL: Terminal = Terminal("rehearsals");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_held_deploy_ends_with_its_report_until_a_developer_accepts_it).guard()]
}

async fn a_held_deploy_ends_with_its_report_until_a_developer_accepts_it(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "rehearsals").await?;
    let (project, _) = console.project(&cluster, "rehearsed").await?;
    let browser = console.visitor("dana").await?;
    console.grant("dana", "developer", "rehearsed").await?;
    let (has_succeeded, printed) = console.explained(TERMINAL.login(console, &browser, "approve").await)?;
    ensure!(has_succeeded, "{printed}");
    let told = async {
        run(0, "pg create db --no-wait").await?;
        run(0, "attach db").await?;
        Box::pin(a_deploy_is_held(&project)).await?;
        Box::pin(it_is_accepted(console, &project)).await?;
        let by_kubeconfig = format!("--kubeconfig {}", cluster.kubeconfig().display());
        Box::pin(other_verdicts_need_no_person(&project, &by_kubeconfig)).await?;
        Box::pin(a_deployer_must_ask(console, &project)).await
    };
    console.explained(project.explained(told.await))
}

async fn run(code: i32, words: &str) -> Result<String> {
    TERMINAL.exits(code, &format!("app {words} -a rehearsed")).await
}

async fn json_of(code: i32, words: &str) -> Result<Value> {
    let printed = run(code, &format!("{words} --json")).await?;
    serde_json::from_str(printed.lines().next().unwrap_or_default()).with_context(|| printed.clone())
}

/// Makes the rehearsal of a release that is yet to come, with its verdict. Returns the command that deploys it.
async fn foretell(project: &Project, number: u32, release: u32, phase: &str) -> Result<String> {
    let (app, earlier) = (project.get("App", "rehearsed").await?, project.get("Release", "rehearsed-v1").await?);
    let owner = json!({"apiVersion": API_VERSION, "kind": "App", "name": "rehearsed", "uid": app["metadata"]["uid"]});
    let (name, all) = (format!("rehearsed-r{number}"), path("Rehearsal", &project.namespace));
    let metadata = json!({"name": name, "ownerReferences": [owner], "labels": earlier["metadata"]["labels"]});
    let spec = json!({"app": "rehearsed", "number": number, "release": release, "candidate": earlier["spec"]});
    let object = json!({"apiVersion": API_VERSION, "kind": "Rehearsal", "metadata": metadata, "spec": spec});
    project.platform.send("POST", &all, &object).await?;
    // Without a backup location the controller refuses it, and then leaves it alone.
    project.until("Rehearsal", &name, "/status/phase", json!("Failed")).await?;
    let why = "orders\u{1b}[2J was locked too long";
    let ready = json!({
        "type": "Ready", "status": "False", "reason": phase, "message": why, "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    let table = json!({"name": "orders\u{1b}[2J", "rowsBefore": 5000, "rowsAfter": 5000, "readsBlockedMillis": 4200});
    let report = json!({"objections": null, "databases": [{"name": "db", "findings": {"tables": [table]}}]});
    let status = json!({"status": {"phase": phase, "conditions": [ready], "report": report, "hint": null}});
    project.platform.send("PATCH", &format!("{all}/{name}/status"), &status).await?;
    Ok(format!("deploy --rehearse --image {}", project.image(&release.to_string()).await?))
}

async fn a_deploy_is_held(project: &Project) -> Result<()> {
    let printed = run(1, &foretell(project, 1, 3, "Held").await?).await?;
    mentions(
        &printed,
        &["5,000  4.2s", "error: WaitingForAcceptance", "v2 is still running", "app rehearsals accept r1"],
    )?;
    ensure!(printed.matches("Rehearsal r1 of v3 is held.").count() == 1, "{printed}");
    ensure!(!printed.contains('\u{1b}') && !printed.contains("==> WaitingForAcceptance"), "{printed:?}");
    for (words, parts) in [
        ("info", ["Running, last change on hold", "r1 of v3 is held", "accept r1"].as_slice()),
        ("releases", &["Pending (r1: Held)"]),
        ("releases 3", &["Rehearsal r1 of v3 is held.", "4.2s"]),
        ("rehearsals", &["r1", "Held", "v3"]),
        ("rehearsals r1", &["READS BLOCKED", "4.2s"]),
    ] {
        mentions(&run(0, words).await?, parts)?;
    }
    let one = json_of(0, "rehearsals 1").await?;
    let lock = one.pointer("/report/databases/0/findings/tables/0/readsBlockedMillis");
    ensure!(one["phase"] == "Held" && one["release"] == 3 && lock == Some(&json!(4200)), "{one}");
    ensure!(json_of(0, "info").await?["rehearsal"] == one && json_of(0, "rehearsals").await? == json!([one]));
    // It does not hold a change of instances.
    mentions(&run(0, "scale web=2").await?, &["web 2/2"])?;
    let held = json_of(1, &foretell(project, 2, 4, "Held").await?).await?;
    ensure!(
        held["ok"] == false && held["reason"] == "WaitingForAcceptance" && held["rehearsal"]["number"] == 2,
        "{held}"
    );
    Ok(())
}

async fn it_is_accepted(console: &Console, project: &Project) -> Result<()> {
    let vera = console.person("vera").await?;
    console.grant("vera", "viewer", "rehearsed").await?;
    ensure!(vera.get(&format!("{ALL}/r2/report")).await?["canAccept"] == true);
    vera.refused(&format!("POST {ALL}/2/accept"), Value::Null, (403, "Forbidden")).await?;
    mentions(&run(5, "rehearsals accept r1").await?, &["no release is waiting for it"])?;
    mentions(&run(7, "rehearsals accept r9").await?, &["there is no rehearsal r9"])?;
    mentions(&run(2, "rehearsals accept v4").await?, &["such as 2 or r2"])?;
    project.reaches("WaitingForAcceptance").await?;

    mentions(&run(0, "rehearsals accept r2").await?, &["Accepted rehearsal r2.", "Starting v4"])?;
    project.live(4).await?;
    mentions(&run(0, "rehearsals r2").await?, &["and then accepted", &format!("by {} at", email("dana"))])?;
    mentions(&run(5, "rehearsals accept r2").await?, &["nothing more to accept"])?;
    let trail = console.admin.get("/api/audit?action=acceptRehearsal&outcome=ok").await?;
    ensure!(column(&trail, "object").len() == 1, "{trail}");
    mentions(&trail.to_string(), &["rehearsals/2/accept", &email("dana")])
}

async fn other_verdicts_need_no_person(project: &Project, way: &str) -> Result<()> {
    let printed = run(1, &format!("{} {way}", foretell(project, 3, 5, "Failed").await?)).await?;
    mentions(&printed, &["Rehearsal r3 of v5 has failed.", "error: RehearsalFailed", "v4 is still running"])?;
    mentions(&run(5, &format!("rehearsals accept r3 {way}")).await?, &["cannot be accepted"])?;
    let printed = run(0, &format!("{} {way}", foretell(project, 4, 6, "Passed").await?)).await?;
    mentions(&printed, &["Rehearsal r4 of v6 has passed.", "Starting v6"])
}

/// Deploys an image as a deployer, and returns the cause with which the request ends.
async fn held_cause(agent: &Client, project: &Project, release: u32) -> Result<Value> {
    let body = json!({"image": project.image(&release.to_string()).await?});
    let submitted = agent.send(&format!("POST {APP}/deploy"), body).await?;
    project.until("App", "rehearsed", "/status/rehearsal/release", json!(release)).await?;
    project.reaches("WaitingForAcceptance").await?;
    let state = format!("{APP}/requests/{}/state", text(&submitted["handle"]));
    eventually("the request has ended", async || {
        let cause = agent.get(&state).await?["cause"].take();
        ensure!(cause["reason"] == "WaitingForAcceptance", "{cause}");
        Ok(cause)
    })
    .await
}

/// The installation has no backup location, so the controller itself holds each release of a deployer.
async fn a_deployer_must_ask(console: &Console, project: &Project) -> Result<()> {
    let agent = console.person("agent").await?;
    console.grant("agent", "deployer", "rehearsed").await?;
    let (line, body) = (format!("PUT {APP}/secrets"), json!({"set": {"DATABASE_URL": "sqlite://"}}));
    mentions(&agent.refused(&line, body, (403, "Forbidden")).await?, &["DATABASE_URL, which an add-on provides"])?;
    let cause = held_cause(&agent, project, 7).await?;
    let link = text(&cause["reviewUrl"]);
    ensure!(link.ends_with("/ui/apps/rehearsed/rehearsals/5"), "{cause}");
    mentions(text(&cause["hint"]), &["ask a developer", link])?;
    mentions(&agent.get(&format!("{ALL}/5/report")).await?.to_string(), &["no restore point", "no backup location"])?;
    agent.refused(&format!("POST {ALL}/5/accept"), Value::Null, (403, "Forbidden")).await?;
    let page = agent.call("GET /ui/apps/rehearsed/rehearsals/5", Value::Null).await?.body.replace("&#x2f;", "/");
    mentions(&page, &["The release is waiting for a person", "rehearsals/5/reject"])?;
    ensure!(!page.contains("rehearsals/5/accept"), "a deployer is offered to accept the release");
    let refusal = agent.refused(&format!("POST {APP}/rollback"), json!({"release": 7}), (403, "Forbidden")).await?;
    mentions(&refusal, &["never been live"])?;

    console.admin.refused(&format!("POST {APP}/cancel?release=6"), Value::Null, (409, "Refused")).await?;
    agent.send(&format!("POST {APP}/cancel?release=7&wait=true"), Value::Null).await?;
    project.release_is(7, "Superseded").await?;

    held_cause(&agent, project, 8).await?;
    mentions(&run(0, "rehearsals accept r6").await?, &["Starting v8"])
}
