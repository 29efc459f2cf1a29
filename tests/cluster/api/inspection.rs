//! The installation as the console sees it. This cluster has an export; the installer's tests have one with a record.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{column, mentions};
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::apps::platform::path;

const PATH: &str = "/api/installation";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(an_edit_is_drift_and_what_cannot_be_read_is_not_checked),
        test!(administrators_see_how_backups_stand).serial(),
        test!(pages_say_that_statuses_are_stale_while_the_lease_is_old).variant().serial(),
    ]
}

async fn an_edit_is_drift_and_what_cannot_be_read_is_not_checked(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "inspection").await?;
    let (viewer, of_a_project) = (console.person("pat").await?, console.person("vic").await?);
    console.grant("pat", "platform-viewer", "").await?;
    console.grant("vic", "viewer", "shop").await?;
    for path in [PATH, "/api/delivery/matrix", "/api/delivery/stores"] {
        of_a_project.refused(&format!("GET {path}"), Value::Null, (403, "Forbidden")).await?;
    }

    let (before, again) = console.explained(tokio::try_join!(viewer.get(PATH), console.admin.get(PATH)))?;
    ensure!(before == again, "two viewers at once have had two inspections");
    is_honest(&before)?;
    for page in ["", "/checks", "/nodes", "/revisions"] {
        let page = viewer.call(&format!("GET /ui/cluster{page}"), Value::Null).await?;
        ensure!(page.status == 200 && page.body.contains("applied from an export"), "{page}");
    }
    let overview = viewer.call("GET /ui/cluster", Value::Null).await?;
    let warned = column(&before["findings"], "verdict").into_iter().filter(|verdict| *verdict != "ok").count();
    ensure!(overview.body.matches(">See the findings<").count() == warned, "{overview}");

    let edit = json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "bko-delivery"},
        "automountServiceAccountToken": true,
    });
    let account = format!("{}/bko-delivery?fieldManager=somebody&force=true", path("ServiceAccount", "bko-delivery"));
    console.installation.platform.send("PATCH", &account, &edit).await?;
    // Another replica keeps no earlier answer.
    let other = Setup::new(&cluster, "inspection-again").await?.start().await?;
    let after = other.explained(other.admin.get(PATH).await)?;
    let [drift] = &after["drift"].as_array().context("no drift")?[..] else { anyhow::bail!("{}", after["drift"]) };
    let told = json!([drift["object"], drift["component"], drift["fields"]]);
    ensure!(
        told == json!(["ServiceAccount bko-delivery/bko-delivery", "delivery", [".automountServiceAccountToken"]]),
        "{drift}"
    );
    ensure!(column(&after["attention"], "section").contains(&"drift"), "{}", after["attention"]);
    let families = other.admin.get("/api/cluster").await?["families"].clone();
    ensure!(families == json!(["apps", "delivery", "farm"]), "{families}");
    Ok(())
}

/// Of the export, all was applied but its workloads.
fn is_honest(it: &Value) -> Result<()> {
    ensure!(it["exported"] == true && it["profile"] == "apps" && it["revisions"] == json!([]), "{it}");
    ensure!(it["drift"] == json!([]) && it["compared"].as_u64() > Some(50), "{}", it["drift"]);
    mentions(&it["attention"].to_string(), &["the component `server` is not ready", "does not exist"])?;
    ensure!(column(&it["findings"], "check").contains(&"server-version"), "{}", it["findings"]);
    let unchecked = column(&it["unchecked"], "what");
    ensure!(["plan", "certificates", "route"].iter().all(|check| unchecked.contains(check)), "{unchecked:?}");
    let refused = ["this account may not read that", "this account may not list them"];
    ensure!(column(&it["unchecked"], "why").iter().all(|why| !refused.contains(why)), "{}", it["unchecked"]);
    let states = column(&it["certificates"], "state");
    ensure!(!states.is_empty() && states.iter().all(|state| *state == "unchecked"), "{}", it["certificates"]);
    ensure!(column(&it["nodes"], "name") == ["played"], "{}", it["nodes"]);
    Ok(())
}

/// It writes what the installer and the nightly Job would, and takes that away again.
async fn administrators_see_how_backups_stand(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "backups").await?;
    let (platform, namespace) = (console.installation.platform, "buildkit-operator");
    let page = async || anyhow::Ok(console.admin.call("GET /ui/backups", Value::Null).await?.body);
    ensure!(console.admin.get("/api/cluster/backups").await?["enabled"] == false);
    ensure!(
        page().await?.contains("cluster backup-location s3://BUCKET/PREFIX"),
        "it does not say how to switch them on"
    );

    // The console's own account can read every state. Only the admin token's second factor is unknown.
    let guide = console.admin.get("/api/setup-guide").await?;
    let (names, states) = (column(&guide["steps"], "name"), column(&guide["steps"], "state"));
    ensure!(names == ["domain", "backup", "notifications", "two-factor", "templates", "app"], "{guide}");
    let unknown = Vec::from_iter(states.iter().map(|state| *state == "unknown"));
    ensure!(unknown == [false, false, false, true, false, false], "{guide}");
    ensure!(states[1] == "open" && guide["serverLoss"].is_string(), "{guide}");

    let (good, failed) = ("2026-03-01T03:00:00Z", "2026-03-02T03:00:00Z");
    let place = json!({"version": 1, "url": "s3://backups/one", "schedule": "0 3 * * *", "keep": 14});
    let outcome = json!({
        "version": 1, "last": {"started": failed, "finished": failed, "error": "the bucket is <b>full"},
        "lastSuccess": good, "notHeld": ["the images of apps"],
        "archives": [{"name": "first.tar.zst.age", "created": good, "installation": "a", "size": 2048, "proved": true}],
    });
    let notes = [("bko-backup", "place.json", place), ("bko-backup-outcome", "outcome.json", outcome)];
    for (name, key, note) in &notes {
        let (metadata, data) = (json!({"name": name, "namespace": namespace}), json!({*key: note.to_string()}));
        platform.put(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})).await?;
    }
    let seen = tokio::try_join!(console.admin.get("/api/cluster/backups"), page());
    for (name, ..) in &notes {
        platform.send("DELETE", &format!("{}/{name}", path("ConfigMap", namespace)), &Value::Null).await?;
    }
    let (status, page) = seen?;
    ensure!(status["lastSuccess"] == good && column(&status["archives"], "name") == ["first.tar.zst.age"], "{status}");
    for words in ["The last backup failed", "is &lt;b&gt;full", "first.tar.zst.age", "images of apps", "--project"] {
        ensure!(page.contains(words), "want {words:?} in {page}");
    }
    Ok(())
}

/// The controller keeps its Lease, and may renew it at any time, so each attempt backdates it again.
async fn pages_say_that_statuses_are_stale_while_the_lease_is_old(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "oldlease").await?;
    let (platform, lease) = (console.installation.platform, format!("{}/bko-apps", path("Lease", "bko-apps")));
    let current = eventually("a controller has the Lease", async || platform.get(&lease).await).await?;
    let mut outcome = Ok(());
    for (time, is_stale) in
        [(json!("2020-01-01T00:00:00.000000Z"), true), (current["spec"]["renewTime"].clone(), false)]
    {
        let check = async || {
            platform.send("PATCH", &lease, &json!({"spec": {"renewTime": time}})).await?;
            for line in ["GET /ui/", "GET /ui/apps"] {
                let page = console.admin.call(line, Value::Null).await?.body;
                ensure!(page.contains("These statuses are out of date") == is_stale, "{line}: {page}");
                ensure!(!(is_stale && page.contains("Nothing needs attention")), "{line}: {page}");
            }
            anyhow::Ok(())
        };
        outcome = outcome.and(eventually("the pages follow the Lease", check).await);
    }
    outcome
}
