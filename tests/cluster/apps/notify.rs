//! Notifications from real controllers with the rendered rights, to two webhooks and the SMTP server of aiosmtpd.

pub(crate) mod upgrades;

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::MANAGER;
use bko_apps_core::config::NAMESPACE;
use bko_base::names::OPERATOR_NAMESPACE;
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::executable::executable;
use bko_testkit::process::Process;
use bko_testkit::receivers::{Https, Mode};
use bko_testkit::{Cluster, DEADLINE, ROOT, Test, audit, eventually, in_time, test};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::process::Child;

use bko_testkit::apps::export::export;
use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::{Project, text};

const APP: &str = "told";
const MAIL: &str = "--mail ops@example.org,two@example.org --from bko@example.org --user bko --smtp";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(notify_tells_each_fault_once_through_outages_and_leaders).serial().limit(Duration::from_secs(600))]
}

async fn notify_tells_each_fault_once_through_outages_and_leaders(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, APP).await?;
    let outcome = Box::pin(story(&project)).await;
    project.platform.restart(&Platform::account()).await?;
    outcome.with_context(|| format!("the controllers said:\n{}", read("log").unwrap_or_default()))
}

fn file(name: &str) -> String {
    format!("{ROOT}/notify/{name}")
}

fn read(name: &str) -> Result<String> {
    Ok(std::fs::read_to_string(file(name))?)
}

/// Runs `cluster notify WORDS` with one line as its input. It must end with this code, and print no secret.
async fn notify(code: i32, words: &str, input: &str) -> Result<String> {
    std::fs::write(file("input"), format!("{input}\n"))?;
    let mut command = tokio::process::Command::new(executable()?);
    command.env("KUBECONFIG", KUBECONFIG).args(["cluster", "notify"]).args(words.split(' '));
    let output = command.stdin(std::fs::File::open(file("input"))?).output().await?;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(output.status.code() == Some(code) && !printed.contains("canary"), "{words}: {}\n{printed}", output.status);
    Ok(printed)
}

async fn says(code: i32, words: &str, input: &str, part: &str) -> Result<()> {
    let printed = notify(code, words, input).await?;
    ensure!(printed.contains(part), "{words}: want {part:?} in {printed}");
    Ok(())
}

/// Waits until nothing waits for these receivers.
async fn drained(names: &[&str]) -> Result<()> {
    eventually("nothing waits", async || {
        let list: Value = serde_json::from_str(&notify(0, "list -o json", "").await?)?;
        let receivers = list["receivers"].as_array().context("no receivers")?;
        ensure!(receivers.iter().all(|it| it["waiting"] == 0 || !names.contains(&text(&it["name"]))), "{list}");
        Ok(())
    })
    .await
}

/// A controller that need not outwait the one before it.
async fn lead(platform: &Platform) -> Result<Child> {
    let lease = format!("{}/{MANAGER}", path("Lease", NAMESPACE));
    // There may be none.
    let _ = platform.send("DELETE", &lease, &json!(null)).await;
    let log = std::fs::File::options().create(true).append(true).open(file("log"))?;
    let mut command = tokio::process::Command::from(platform.command(&Platform::account(), true, "127.0.0.1:23001")?);
    command.arg("--notify").stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    Ok(command.kill_on_drop(true).spawn()?)
}

async fn install(platform: &Platform) -> Result<()> {
    let key = "age16k4nyayu6mtu5rffjpg52g3ncyx29hxrhg37a2d64u9f4hrmhcsqk9a7gm";
    let values = json!({
        "apps": {"routing": {"mode": "none"}},
        "notify": {"ageWarnings": false, "delaySeconds": 1},
        "backup": {"url": "s3://backups/one", "secret": "s3", "recipients": [key]},
    });
    platform.put(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": OPERATOR_NAMESPACE}})).await?;
    for object in export("apps", &[&values]).await? {
        if text(&object["metadata"]["name"]).starts_with("bko-notify") {
            platform.put(&object).await?;
        }
    }
    Ok(())
}

async fn mail_server() -> Result<Process> {
    let mut command = Command::new("/usr/bin/python3");
    command.args(["tests/cluster/apps/notify/smtp.py", &file("")]);
    command.args(["crt", "key"].map(|ending| format!("{ROOT}/pki/apiserver.{ending}")));
    let server = Process::spawn("smtp", command)?;
    server.wait_until(DEADLINE, async || Path::new(&file("mails")).exists()).await?;
    Ok(server)
}

fn mails() -> Result<Vec<Value>> {
    Ok(read("mails")?.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}

/// Waits until exactly so many messages have these words. The apps of other tests may have faults too.
async fn has(all: impl Fn() -> Result<Vec<Value>>, words: &str, count: usize) -> Result<Vec<Value>> {
    eventually(words, async || {
        let found = Vec::from_iter(all()?.into_iter().filter(|message| text(&message["text"]).contains(words)));
        ensure!(found.len() == count, "want {count}, found {found:#?}");
        Ok(found)
    })
    .await
}

async fn add_receivers(hook: &Https, slack: &Https) -> Result<()> {
    let (ca, url) = (format!("--ca-file {ROOT}/pki/ca.crt"), format!("{}/canary", hook.url));
    says(1, "test", "", "no receiver is configured").await?;
    says(2, "add hook --webhook", "canary", "expected https://").await?;
    says(2, "add https://canary.example.org --webhook", "", "name is not valid").await?;
    says(1, "add hook --webhook", &url, "UnknownIssuer").await?;
    says(0, &format!("add hook --webhook {ca}"), &url, "was delivered to hook").await?;
    says(1, &format!("add mail {MAIL} smtp://127.0.0.1:2587"), "canary-password", "UnknownIssuer").await?;
    says(1, &format!("add mail {MAIL} smtp://127.0.0.1:2587 {ca}"), "canary-wrong", "535").await?;
    for server in ["smtps://127.0.0.1:2465", "smtp://127.0.0.1:2587"] {
        says(0, &format!("add mail {MAIL} {server} {ca}"), "canary-password", "was delivered to mail").await?;
    }
    notify(0, &format!("add slack --slack --no-test {ca}"), &format!("{}/canary", slack.url)).await?;
    says(0, "test", "", "was delivered to hook, mail, slack").await?;
    let tests = has(mails, "This is a test message", 3).await?;
    ensure!(tests[0]["recipients"] == json!(["ops@example.org", "two@example.org"]), "{tests:?}");
    Ok(())
}

async fn note_backup(platform: &Platform, error: Option<&str>) -> Result<()> {
    let now = jiff::Timestamp::now();
    let outcome = json!({"last": {"started": now, "finished": now, "error": error}, "lastSuccess": now});
    let metadata = json!({"name": "bko-backup-outcome", "namespace": OPERATOR_NAMESPACE});
    let data = json!({"outcome.json": outcome.to_string()});
    platform.put(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})).await.map(drop)
}

/// The controller loses the right to write its ledger, and the webhook refuses any message with the word `poison`.
async fn a_refused_message_and_a_ledger_that_cannot_be_stored(platform: &Platform, hook: &Https) -> Result<()> {
    let monitor = Https::start(Mode::Take).await?;
    let add = format!("add uptime --heartbeat --ca-file {ROOT}/pki/ca.crt");
    says(0, &add, &format!("{}/canary", monitor.url), "was delivered to uptime").await?;
    monitor.is_asked(0).await?;

    // Its watches stay open.
    platform.send("DELETE", &format!("{}/bko-notify", path("RoleBinding", NAMESPACE)), &json!(null)).await?;
    note_backup(platform, Some("poison")).await?;
    let (short, unsaved) = ("the receiver rejected the full text", "The controller cannot write to Kubernetes");
    has(|| hook.records(), short, 1).await?;
    has(|| hook.records(), unsaved, 1).await?;

    install(platform).await?;
    has(|| hook.records(), &format!("Resolved: {unsaved}"), 1).await?;
    says(0, "list", "", "failed: poison").await?;
    says(0, "list", "", "withheld").await?;
    has(|| hook.records(), short, 1).await?;
    has(mails, "poison", 1).await?;
    notify(0, "remove uptime", "").await.map(drop)
}

async fn story(project: &Project) -> Result<()> {
    let (platform, all) = (project.platform, ["hook", "mail", "slack"]);
    std::fs::create_dir_all(file(""))?;
    let (hook, slack, _smtp) = (Https::start(Mode::Take).await?, Https::start(Mode::Take).await?, mail_server().await?);
    install(platform).await?;
    platform.kill();
    let mut leader = lead(platform).await?;
    add_receivers(&hook, &slack).await?;

    let (deploy, addon) = ("A deploy of the app told failed", "The add-on db (Postgres) of the app told has failed");
    project.deploy(json!({"image": format!("{}/told:missing", platform.public.prefix())})).await?;
    project.put("Postgres", "db", json!({"spec": {"size": "unknown"}})).await?;
    let first = has(|| hook.records(), deploy, 1).await?.remove(0);
    let fields = ["state", "kind", "app", "command"].map(|field| text(&first[field]));
    ensure!(fields == ["failing", "deploy", APP, "bko-install app info --app told"], "{first}");
    has(|| hook.records(), "Run: bko-install app pg info db --app told", 1).await?;
    says(0, "list", "", deploy).await?;
    drained(&all).await?;

    // One receiver is down while the faults end, and the leader is killed.
    hook.set(Mode::Answer(503));
    project.deploy(json!({"image": project.image("1").await?})).await?;
    project.delete("Postgres", "db").await?;
    has(|| slack.records(), addon, 2).await?;
    let thread = has(mails, deploy, 2).await?;
    ensure!(thread[1]["in-reply-to"] == thread[0]["message-id"], "{thread:#?}");
    ensure!(thread[1]["subject"] == format!("[bko-install] Resolved: {deploy}"), "{thread:#?}");
    drained(&all[1..]).await?;
    says(0, "list", "", "responded with 503").await?;
    leader.kill().await?;
    hook.set(Mode::Take);
    leader = lead(platform).await?;
    let end = has(|| hook.records(), deploy, 2).await?.remove(1);
    ensure!(end["state"] == "resolved" && end["fault"] == first["id"], "{end}");
    drained(&all).await?;

    // The leader is told to end while the mail server has a message, and has not answered yet.
    let backup = "The backup of the cluster failed";
    std::fs::write(file("hold"), "")?;
    note_backup(platform, Some("no such bucket")).await?;
    has(mails, backup, 1).await?;
    kill_process(Pid::from_raw(leader.id().context("it has ended")?.try_into()?).context("no id")?, Signal::TERM)?;
    let lease = format!("{}/{MANAGER}", path("Lease", NAMESPACE));
    eventually("the Lease is given back", async || {
        ensure!(text(&platform.get(&lease).await?["spec"]["holderIdentity"]).is_empty(), "it is held");
        Ok(())
    })
    .await?;
    std::fs::remove_file(file("hold"))?;
    in_time("the leader ends", leader.wait()).await??;
    let _leader = lead(platform).await?;
    note_backup(platform, None).await?;
    has(mails, &format!("Resolved: {backup}"), 1).await?;
    drained(&all).await?;
    for words in [deploy, addon, backup] {
        has(|| hook.records(), words, 2).await?;
        has(|| slack.records(), words, 2).await?;
        has(mails, words, 2).await?;
    }

    a_refused_message_and_a_ledger_that_cannot_be_stored(platform, &hook).await?;

    let requests = || anyhow::Ok(std::fs::read_to_string(audit::LOG)?.matches("/configmaps/bko-notify").count());
    eventually("three looks make no request", async || {
        let before = requests()?;
        tokio::time::sleep(Duration::from_secs(3)).await;
        ensure!(before > 0 && requests()? == before, "they make some");
        Ok(())
    })
    .await?;
    let ledger = platform.get(&format!("{}/bko-notify", path("ConfigMap", NAMESPACE))).await?;
    ensure!(!format!("{ledger}{}", read("log")?).contains("canary"), "a secret is in {ledger}, or in the log");
    for name in all {
        notify(0, &format!("remove {name}"), "").await?;
    }
    says(0, "list", "", "no receiver is configured").await
}
