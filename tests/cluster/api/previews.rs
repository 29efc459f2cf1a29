//! What the members of a project may do with its previews. The test plays the controller's part, and has no forge.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::api::ForgeKind;
use bko_apps_core::preview;
use bko_testkit::service::program;
use bko_testkit::{Cluster, Test, eventually, process, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{Terminal, column, email, mentions};
use bko_testkit::api::client::Client;
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::api::installation::apply;

const FORBIDDEN: (u16, &str) = (403, "Forbidden");
const REFUSED: (u16, &str) = (409, "Refused");
const PARENT: &str = "/api/projects/pv-shop";
const PREVIEW: &str = "/api/projects/pv-shop-pr-7";
const URL: &str = "https://git.pv.test/acme/shop.git";
const HEAD: &str = "0123456789abcdef0123456789abcdef01234567";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_preview_has_the_members_of_its_parent_and_no_others).guard()]
}

async fn kubectl(words: &str) -> Result<String> {
    let mut command = program("kubectl");
    command.args(words.split(' '));
    process::output(command).await
}

async fn a_preview_has_the_members_of_its_parent_and_no_others(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::with_database(&cluster, "previews").await?;
    setup.settings["creators"] = json!({"everybody": true});
    let console = &setup.start().await?;
    let (ana, eve) = (&console.person("ana").await?, &console.person("eve").await?);
    console.grant("ana", "admin", "pv-shop").await?;
    console.grant("eve", "admin", "pv-shop-pr-7").await?;
    console.explained(furnish(console, ana).await)?;
    let told = [
        roles_are_the_parents(console, ana, eve).await,
        a_deployer_is_a_developer_only_where_data_is_ruled_out(console, ana).await,
        the_sign_in_asks_for_a_role_in_the_parent(console, ana, eve).await,
        only_an_admin_of_the_source_gives_its_data(console, ana, eve).await,
        the_verbs_work(console).await,
    ];
    console.all(told)
}

/// A parent with a preview, and a project whose App only claims to be one.
async fn furnish(console: &Console, ana: &Client) -> Result<()> {
    for name in ["pv-shop", "pv-shop-pr-7", "pv-shop-pr-8"] {
        console.admin.send("POST /api/projects?wait=true", json!({"name": name})).await?;
    }
    let (line, on) = (format!("PATCH {PARENT}/previews"), json!({"enabled": true}));
    mentions(&ana.refused(&line, on.clone(), REFUSED).await?, &["not connected to a repository"])?;
    // Without a token nothing is asked of this forge.
    let spec = json!({"spec": {"connection": {"forge": ForgeKind::Gitea, "url": URL}}});
    kubectl(&format!("-n app-pv-shop patch app pv-shop --type=merge -p {spec}")).await?;
    ana.send(&line, on).await?;
    let requests = json!([
        {"number": 7, "state": "Active", "head": HEAD, "app": "pv-shop-pr-7"},
        {"number": 9, "state": "WaitingForApproval", "head": HEAD, "fromFork": true, "title": "a\u{1b}[2Jb"},
    ]);
    let status = json!({"status": {"previews": {"repository": URL, "requests": requests}}});
    kubectl(&format!("-n app-pv-shop patch app pv-shop --subresource=status --type=merge -p {status}")).await?;
    for object in
        ["-n app-pv-shop-pr-8 app pv-shop-pr-8", "-n app-pv-shop-pr-7 app pv-shop-pr-7", "ns app-pv-shop-pr-7"]
    {
        kubectl(&format!("label {object} {}=pv-shop", preview::PARENT)).await?;
    }
    console.turns(ana, PREVIEW, 403, 200).await
}

async fn roles_are_the_parents(console: &Console, ana: &Client, eve: &Client) -> Result<()> {
    eve.refused(&format!("GET {PREVIEW}"), Value::Null, FORBIDDEN).await?;
    ana.refused("GET /api/projects/pv-shop-pr-8", Value::Null, FORBIDDEN).await?;
    let (hers, his) = (ana.get("/api/projects").await?, eve.get("/api/projects").await?);
    ensure!(column(&hers, "name") == ["pv-shop", "pv-shop-pr-7"] && column(&his, "name").is_empty(), "{hers} {his}");
    ensure!(column(&hers, "previewOf") == ["", "pv-shop"], "{hers}");
    let openable = ana.get("/api/me/apps").await?;
    ensure!(column(&openable, "name") == ["pv-shop"], "{openable}");

    let ceiling = json!({"role": "viewer", "project": "pv-shop"});
    let (limited, _) = console.token(ana, json!({"name": "ci", "ceiling": ceiling})).await?;
    limited.get(&format!("{PREVIEW}/releases")).await?;
    limited.refused(&format!("PUT {PREVIEW}/secrets"), json!({"set": {"A": "b"}}), FORBIDDEN).await?;

    // Such a role would outlive the preview, and so would a project that takes the name of the next one.
    let member = json!({"email": email("ana"), "role": "admin"});
    mentions(&ana.refused(&format!("POST {PREVIEW}/members"), member, REFUSED).await?, &["pv-shop"])?;
    let members = ana.get(&format!("{PREVIEW}/members")).await?;
    ensure!(column(&members, "email") == [email("ana")], "{members}");
    mentions(&eve.refused("POST /api/projects", json!({"name": "pv-shop-pr-10"}), REFUSED).await?, &["is taken"])
}

async fn a_deployer_is_a_developer_only_where_data_is_ruled_out(console: &Console, ana: &Client) -> Result<()> {
    let ceiling = json!({"role": "deployer", "project": "pv-shop"});
    let (agent, _) = console.token(ana, json!({"name": "agent", "ceiling": ceiling})).await?;
    let shell = format!("{PREVIEW}/shell");
    agent.refused(&format!("GET {shell}"), Value::Null, FORBIDDEN).await?;
    kubectl(&format!("annotate ns app-pv-shop-pr-7 {}=true", preview::data::RULED_OUT)).await?;
    // A socket that is let in is then refused, since this request asks for no upgrade.
    console.turns(&agent, &shell, 403, 400).await?;
    agent.refused(&format!("GET {PARENT}/shell"), Value::Null, FORBIDDEN).await?;
    agent.refused(&format!("DELETE {PREVIEW}"), Value::Null, FORBIDDEN).await?;
    let deletion = format!("DELETE {PREVIEW}/resources/Postgres/none?deleteData=true");
    agent.refused(&deletion, Value::Null, (404, "NotFound")).await.map(drop)
}

async fn the_sign_in_asks_for_a_role_in_the_parent(console: &Console, ana: &Client, eve: &Client) -> Result<()> {
    const HOST: &str = "pv-shop-pr-7.apps.example";
    let metadata =
        json!({"name": "pv-played", "namespace": "bko-apps-edge", "labels": {"shpyrd.io/app": "pv-shop-pr-7"}});
    let spec = json!({"rules": [{"host": HOST}]});
    apply(&[json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec})])
        .await?;
    let check = async |person: &Client| {
        let (token, _) = console.token(person, json!({"name": "edge"})).await?;
        anyhow::Ok(token.at(&format!("http://{}:8080", console.ip)).with("X-Forwarded-Host", HOST))
    };
    let (ana, eve) = (check(ana).await?, check(eve).await?);
    let is_let_in = async || {
        let response = ana.request("GET /edge/auth").send().await?;
        let roles = response.headers().get("x-shpyrd-roles");
        ensure!(response.status() == 200 && roles.is_some_and(|roles| roles == "admin"), "{}", response.status());
        Ok(())
    };
    eventually("a member of the parent is let in", is_let_in).await?;
    eve.refused("GET /edge/auth", Value::Null, FORBIDDEN).await.map(drop)
}

async fn only_an_admin_of_the_source_gives_its_data(console: &Console, ana: &Client, eve: &Client) -> Result<()> {
    const DATA: &str = "/api/projects/pv-staging/previews/data";
    console.admin.send("POST /api/projects?wait=true", json!({"name": "pv-staging"})).await?;
    console.grant("eve", "admin", "pv-staging").await?;
    console.grant("ana", "developer", "pv-staging").await?;
    let metadata = json!({"name": "main", "namespace": "app-pv-staging"});
    apply(&[json!({"apiVersion": "shpyrd.io/v1alpha1", "kind": "Postgres", "metadata": metadata, "spec": {}})]).await?;
    let bound = json!({"spec": {"bindings": [{"kind": "Postgres", "name": "db"}]}});
    kubectl(&format!("-n app-pv-shop patch app pv-shop --type=merge -p {bound}")).await?;

    let (set, from) = (format!("PATCH {PARENT}/previews"), json!({"dataFrom": "pv-staging"}));
    mentions(&ana.refused(&set, from.clone(), REFUSED).await?, &["previews data allow pv-shop"])?;
    let (allow, sql) = (format!("PUT {DATA}/pv-shop"), json!({"scrub": "TRUNCATE canary_of_the_scrub"}));
    ana.refused(&allow, sql.clone(), FORBIDDEN).await?;
    console.turns(eve, DATA, 403, 200).await?;
    mentions(&eve.refused(&allow, sql.clone(), FORBIDDEN).await?, &["need the role viewer in pv-shop"])?;
    console.grant("eve", "viewer", "pv-shop").await?;
    console.turns(eve, PARENT, 403, 200).await?;
    let all = eve.send(&allow, sql).await?;
    let shown = ["app", "database", "into", "by"].map(|field| column(&all["consents"], field).concat());
    ensure!(shown == ["pv-shop", "main", "db", email("eve").as_str()], "{all}");
    mentions(&column(&all["consents"], "problem").concat(), &["pg backup main -a pv-staging"])?;
    let settings = ana.send(&set, from).await?;
    ensure!(settings["dataFrom"] == "pv-staging" && settings["dataProblem"].is_null(), "{settings}");
    let trail = console.admin.get("/api/audit?action=allowPreviewData&outcome=ok").await?;
    mentions(&column(&trail, "object").concat(), &["previews/data/pv-shop"])?;
    ensure!(!format!("{trail}{all}").contains("canary"), "the SQL is shown");

    eve.send(&format!("DELETE {DATA}/pv-shop"), Value::Null).await?;
    let settings = ana.get(&format!("{PARENT}/previews")).await?;
    mentions(&settings["dataProblem"].to_string(), &["are not allowed to use the data of pv-staging"])?;
    ensure!(ana.send(&set, json!({"dataFrom": ""})).await?["dataFrom"].is_null(), "the source stays");
    Ok(())
}

async fn the_verbs_work(console: &Console) -> Result<()> {
    let (terminal, browser) = (Terminal("previews"), console.visitor("dana").await?);
    console.grant("dana", "admin", "pv-shop").await?;
    let (has_succeeded, printed) = terminal.login(console, &browser, "approve").await?;
    ensure!(has_succeeded, "{printed}");
    let approve = format!("approve 9 --commit {HEAD}");
    let outdated = approve.replace('7', "8");
    for (code, words, part) in [
        (0, "list", approve.as_str()),
        (2, "on --ttl soon", "ttl"),
        (2, "on --max 1000", "max"),
        (0, "on --max 2 --ttl 48h", "up to 2 previews"),
        (5, "on --data-from pv-staging", "are not allowed to use the data"),
        (0, "data", "No previews are allowed"),
        (2, "data allow pv-shop --scrub /dev/null", "has no statement"),
        (2, "approve 9 --commit 0123456", "full hash"),
        (5, &outdated, "nothing was approved"),
        (0, &approve, "is approved"),
        (0, "list --json", "\"approvedBy\":\"dana@example.org\""),
        (0, "config set KEY=canary-preview-var OTHER=1", "KEY\nOTHER"),
        (0, "config unset OTHER NONE", "NONE is not set"),
    ] {
        let printed = terminal.exits(code, &format!("app previews {words} -a pv-shop")).await?;
        mentions(&printed, &[part])?;
        ensure!(!printed.contains('\u{1b}'), "{printed:?}");
    }
    let (own, theirs) = (format!("{PARENT}/secrets"), format!("{PARENT}/previews/secrets"));
    let names = [console.admin.get(&own).await?["names"].take(), console.admin.get(&theirs).await?["names"].take()];
    ensure!(names == [json!([]), json!(["KEY"])], "{names:?}");
    let trail = console.admin.get("/api/audit?action=approvePreview&outcome=ok").await?;
    mentions(&column(&trail, "object").concat(), &["number=9", HEAD])?;
    mentions(&terminal.exits(0, "app previews off -a pv-shop").await?, &["are off"])
}
