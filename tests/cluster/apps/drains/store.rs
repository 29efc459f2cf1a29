//! The log store: the real VictoriaLogs, a forwarder of its own, played logs, and `app logs`.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::log_lines::{STORE_REFUSES, STORE_REPORT};
use bko_apps_core::project::{self, FORWARDER, PUSH_SECRET};
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::executable::executable;
use bko_testkit::played_logs::ScriptedPod;
use bko_testkit::process::Process;
use bko_testkit::receivers::Mode;
use bko_testkit::{ADDRESS, Cluster, ROOT, eventually, log_store};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use serde_json::{Value, json};

use super::world::Project;
use bko_testkit::apps::platform::{Platform, path};

/// This forwarder's account. It may read only this test's projects, so it leaves the other tests' drains alone.
const ACCOUNT: &str = "log-store";
const HOSTILE: &str = r#"") OR {app_uid=~".*"} * | fields \ <lc:_msg> #"#;

pub(super) async fn stored_logs_are_searched_as_text_within_one_app(cluster: Arc<Cluster>) -> Result<()> {
    let (shop, noisy) = (create(&cluster, "store-shop").await?, create(&cluster, "store-noisy").await?);
    fails(&shop, &["--since", "1h"], "apps.logs.enabled=true").await?;
    fails(&shop, &["--since", "14:00"], "since \"14:00\" is not a valid time").await?;
    fails(&shop, &["--since", "1h", "--until", "2h"], "later than until").await?;

    let store = log_store::start(&cluster).await?;
    let kubeconfig = account(shop.world.platform).await?;
    install_report(shop.world.platform).await?;
    // The disk is large, since the apps of all other tests share it.
    let limits = ["--store-app-bytes=32528", "--store-disk-bytes=1000000000"];
    let flags = [&["--kubeconfig", kubeconfig.as_str(), "--allowed-networks", ADDRESS][..], &limits[..]].concat();
    let forwarder = log_store::start_forwarder(true, &flags).await?;
    log_store::publish_search(&cluster, &shop.world.node).await?;

    let (web, flood) = (shop.pod("web-a", "web").await?, noisy.pod("web-a", "web").await?);
    // Each line costs 1,000 bytes, and about 30,500 are outside the reserve.
    flood.print(vec![format!("noise{}", "x".repeat(963)); 100]);
    let printed = ["\x1b[31mTime\x1b[0mout of ÄPI", "", HOSTILE, "a.c", "abc"];
    web.print(printed);
    finds(&shop, &["--since", "1h"], &printed).await?;
    for (text, want) in [("imeout OF äpi", &printed[..1]), (HOSTILE, &printed[2..3]), ("a.c", &printed[3..4])] {
        finds(&shop, &["--grep", text], want).await?;
    }
    for flags in [["--grep", "noise"], ["--grep", "^a.*"], ["--until", "1h"]] {
        finds(&shop, &flags, &[]).await?;
    }
    finds(&shop, &["--since", "1h", "--process", "worker"], &[]).await?;
    context_is_of_the_same_instance(&shop, &web).await?;
    a_token_opens_only_its_project(&cluster, &shop, &noisy).await?;
    a_budget_outlasts_the_forwarder(&noisy, &flood, &forwarder).await?;
    an_outage_holds_up_nothing_else(&shop, &web, &store).await?;

    web.delete().await?;
    finds(&shop, &["--grep", "during the outage"], &["during the outage"]).await?;
    shop.world
        .platform
        .send("DELETE", &format!("{}/{}", path("App", &shop.namespace), shop.name), &Value::Null)
        .await?;
    create_app(&shop).await?;
    let successor = shop.pod("web-b", "web").await?;
    successor.print(["of the new app"]);
    finds(&shop, &["--since", "1h"], &["of the new app"]).await?;
    forwarder.kill()?;
    store.kill()
}

async fn context_is_of_the_same_instance(shop: &Project, web: &ScriptedPod) -> Result<()> {
    let other = shop.pod("web-other", "web").await?;
    web.print(["far", "before"]);
    other.print(["of another instance"]);
    // These have one time, so only their counter orders them.
    web.print(["panic 1", "between", "panic 2", "after", "later"]);
    finds(shop, &["--grep", "another instance"], &["of another instance"]).await?;
    finds(shop, &["--grep", "panic", "-C", "1"], &["before", "panic 1", "between", "panic 2", "after"]).await?;
    finds(shop, &["--grep", "panic 2", "-C", "2", "-B", "0"], &["panic 2", "after", "later"]).await?;
    let (lines, _) = json_lines(shop, &["--grep", "panic", "-B", "2"]).await?;
    let marks = Vec::from_iter(lines.iter().map(|line| line["context"] == true));
    ensure!(marks == [true, true, false, true, false], "{lines:?}");
    other.delete().await
}

async fn a_token_opens_only_its_project(cluster: &Cluster, shop: &Project, other: &Project) -> Result<()> {
    let secret = Api::<Secret>::namespaced(cluster.client(), &other.namespace).get(PUSH_SECRET).await?;
    let token = String::from_utf8(secret.data.unwrap_or_default().remove("token").context("no token")?.0)?;
    let search = async |app: &str, token: &str| {
        let proxy = format!("{}/log-search:8082/proxy", path("Service", NAMESPACE));
        let request = http::Request::get(format!("{proxy}/apps/{app}/logs?search=%7B%22limit%22%3A1%7D"));
        let request = request.header("x-bko-token", token).body(kube::client::Body::empty())?;
        anyhow::Ok(cluster.client().send(request).await?.status().as_u16())
    };
    let statuses = [search(other.name, &token).await?, search(shop.name, &token).await?, search(shop.name, "").await?];
    ensure!(statuses == [200, 401, 401], "{statuses:?}");
    Ok(())
}

async fn a_budget_outlasts_the_forwarder(noisy: &Project, pod: &ScriptedPod, forwarder: &Process) -> Result<()> {
    let has_dropped = async |count: u32| {
        let (lines, warnings) = logs(noisy, &["--grep", "noise"]).await?;
        let is_reported = warnings.contains(&format!("{count} lines of this time range were not stored"));
        ensure!(lines.len() == 30 && is_reported, "{} lines; {warnings}", lines.len());
        Ok(())
    };
    // The end of a container makes the forwarder write a checkpoint at once.
    pod.restart().await?;
    eventually("the dropped lines are reported", async || has_dropped(70).await).await?;
    let (notices, _) = logs(noisy, &["--grep", "were dropped", "--process", "web"]).await?;
    ensure!(notices.iter().any(|line| line.starts_with("[platform] ")), "{notices:?}");
    forwarder.kill()?;
    forwarder.start_again()?;
    pod.print(vec![format!("noise{}", "y".repeat(963)); 5]);
    pod.exit().await?;
    eventually("the new forwarder drops lines too", async || has_dropped(75).await).await
}

async fn an_outage_holds_up_nothing_else(shop: &Project, pod: &ScriptedPod, store: &Process) -> Result<()> {
    let receiver = shop.receiver("outside", Mode::Take).await?;
    store.kill()?;
    pod.print(["during the outage"]);
    let has_line = async || {
        ensure!(receiver.records()?.iter().any(|record| record["msg"] == "during the outage"));
        Ok(())
    };
    eventually("the drain gets the line", has_line).await?;
    fails(shop, &["--since", "1h"], "live logs still work").await?;
    let (live, _) = logs(shop, &[]).await?;
    ensure!(live.last().is_some_and(|line| line == "during the outage"), "{live:?}");
    reports(shop.world.platform, true).await?;
    store.start_again()?;
    log_store::wait_for(store).await?;
    reports(shop.world.platform, false).await
}

/// Applies the ConfigMap that the notifier watches, with its Role for [`ACCOUNT`].
async fn install_report(platform: &Platform) -> Result<()> {
    let manifest = std::fs::read_to_string("manifests/apps-logs/report.yaml")?.replace(FORWARDER, ACCOUNT);
    for document in manifest.split("\n---\n") {
        platform.put(&bko_base::yaml::from_str::<Value>(document)?).await?;
    }
    Ok(())
}

async fn reports(platform: &Platform, refuses: bool) -> Result<()> {
    eventually("the forwarder reports whether the store takes lines", async || {
        let report = platform.get(&format!("{}/{STORE_REPORT}", path("ConfigMap", NAMESPACE))).await?;
        ensure!(report["data"][STORE_REFUSES].is_string() == refuses, "{report}");
        Ok(())
    })
    .await
}

/// A project whose Role `bko-drains` is bound to [`ACCOUNT`] instead of the shared forwarder.
async fn create(cluster: &Cluster, name: &'static str) -> Result<Project> {
    let project = Project::with(cluster, name, |it| it["kind"] != "RoleBinding" || it["metadata"]["name"] != FORWARDER);
    let project = project.await?;
    let [_, mut binding] = project::forwarder_access(name);
    binding["metadata"]["name"] = json!(ACCOUNT);
    binding["subjects"][0]["name"] = json!(ACCOUNT);
    project.world.platform.put(&binding).await?;
    project.world.platform.publish_config().await?;
    create_app(&project).await.map(|()| project)
}

async fn create_app(project: &Project) -> Result<()> {
    let metadata = json!({"name": project.name, "namespace": project.namespace});
    let app = json!({"apiVersion": "shpyrd.io/v1alpha1", "kind": "App", "metadata": metadata, "spec": {}});
    project.world.platform.send("POST", &path("App", &project.namespace), &app).await.map(drop)
}

/// Creates [`ACCOUNT`], which cannot write the status of a drain, and returns its kubeconfig.
async fn account(platform: &Platform) -> Result<String> {
    let metadata = json!({"name": ACCOUNT, "namespace": NAMESPACE});
    platform.put(&json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata})).await?;
    let (group, version) = ("rbac.authorization.k8s.io", "rbac.authorization.k8s.io/v1");
    let resources = ["apps", "releases", "logdrains", "nodes", "servicecidrs", "leases"];
    let rules = json!([{"apiGroups": ["*"], "resources": resources, "verbs": ["get", "list", "watch"]}]);
    let metadata = json!({"name": ACCOUNT});
    platform.put(&json!({"apiVersion": version, "kind": "ClusterRole", "metadata": metadata, "rules": rules})).await?;
    let binding = json!({
        "apiVersion": version, "kind": "ClusterRoleBinding", "metadata": metadata,
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": ACCOUNT},
        "subjects": [{"kind": "ServiceAccount", "name": ACCOUNT, "namespace": NAMESPACE}],
    });
    platform.put(&binding).await?;
    let token = format!("{}/{ACCOUNT}/token", path("ServiceAccount", NAMESPACE));
    let token = platform.send("POST", &token, &json!({"spec": {"expirationSeconds": 86_400}})).await?;
    let mut kubeconfig: Value = bko_base::yaml::from_str(&std::fs::read_to_string(KUBECONFIG)?)?;
    kubeconfig["users"][0]["user"] = json!({"token": token["status"]["token"]});
    let file = format!("{ROOT}/{ACCOUNT}.kubeconfig");
    std::fs::write(&file, kubeconfig.to_string())?;
    Ok(file)
}

/// Runs `app logs --json`, and returns the texts of its lines and its standard error.
async fn logs(project: &Project, flags: &[&str]) -> Result<(Vec<String>, String)> {
    let (lines, stderr) = json_lines(project, flags).await?;
    let text = |line: &Value| anyhow::Ok(line["line"].as_str().context("no text")?.to_owned());
    Ok((lines.iter().map(text).collect::<Result<_>>()?, stderr))
}

async fn json_lines(project: &Project, flags: &[&str]) -> Result<(Vec<Value>, String)> {
    let mut command = Command::new(executable()?);
    command.args(["app", "logs", "--json", "--app", project.name]).args(flags).env("KUBECONFIG", KUBECONFIG);
    let output = tokio::process::Command::from(command).output().await?;
    let (stdout, stderr) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
    ensure!(output.status.success(), "{stdout}{stderr}");
    Ok((stdout.lines().map(str::parse::<Value>).collect::<Result<_, _>>()?, stderr))
}

async fn finds(project: &Project, flags: &[&str], want: &[&str]) -> Result<()> {
    let look = async || {
        let (lines, _) = logs(project, flags).await?;
        ensure!(lines == want, "found {lines:?}, want {want:?}");
        Ok(())
    };
    let log = || std::fs::read_to_string(format!("{ROOT}/logs/log-forwarder.log")).unwrap_or_default();
    eventually(&format!("app logs {flags:?}"), look).await.with_context(log)
}

async fn fails(project: &Project, flags: &[&str], message: &str) -> Result<()> {
    let error = logs(project, flags).await.err().with_context(|| format!("{flags:?} has succeeded"))?.to_string();
    ensure!(error.contains(message), "{error}");
    Ok(())
}
