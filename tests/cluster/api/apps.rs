//! Each write to an app succeeds with nothing but the console's own rights.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{Terminal, column, email, mentions};
use bko_testkit::api::client::Client;
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::{Project, text};

const OUTDATED: (u16, &str) = (412, "Outdated");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(the_command_line_needs_no_kubeconfig),
        test!(a_fault_reads_the_same_by_kubeconfig_and_signed_in).variant(),
        test!(add_ons_show_no_password_and_only_an_admin_deletes_data).guard(),
        test!(the_data_of_a_deleted_volume_is_listed_and_only_an_admin_deletes_it).variant(),
        test!(metrics_say_whether_they_are_off_or_down).variant().serial(),
        test!(a_write_on_an_old_version_is_refused),
        test!(the_views_follow_a_change_and_name_what_a_rollback_undoes),
        test!(a_deploy_makes_its_secret_and_its_volume_once).variant(),
        test!(calm_pages_name_what_an_app_would_lose_or_ignore).variant(),
    ]
}

async fn the_command_line_needs_no_kubeconfig(cluster: Arc<Cluster>) -> Result<()> {
    let (console, terminal) = (&Console::start(&cluster, "verbs").await?, Terminal("verbs"));
    let (project, browser) = (Project::named(&cluster, "verbs").await?, console.visitor("dana").await?);
    console.grant("dana", "platform-admin", "").await?;
    console.grant("eve", "viewer", "verbs").await?;
    let (has_succeeded, printed) = console.explained(terminal.login(console, &browser, "approve").await)?;
    ensure!(has_succeeded, "{printed}");
    let deploy = format!("deploy --image {}", project.image("1").await?);
    let run =
        async |words: &str, part: &str| mentions(&terminal.exits(0, &format!("app {words} -a verbs")).await?, &[part]);
    console.explained(run("create", "verbs").await)?;
    console.explained(project.explained(run(&deploy, "v1").await))?;
    let mut told = Vec::new();
    for (words, part) in [
        ("config set GREETING=canary-config-var", "v2"),
        ("config list", "GREETING"),
        ("resize web=tiny", "v3"),
        ("deploy --image r.example/verbs:2 --dry-run", "the app returns to v3"),
        ("rollback --dry-run", "variables of v2"),
        ("rollback", "v4"),
        ("scale web=2", "web"),
        ("releases", "dana@example.org"),
        ("ps", "web.2"),
        ("logs", bko_testkit::played_logs::FIRST),
        ("domains add www.verbs.test --no-wait", ""),
        ("domains remove www.verbs.test --no-wait", ""),
        ("volumes create data --size 1Mi --no-wait", ""),
        ("volumes list", "data"),
        ("drains add https://logs.verbs.test/canary-drain --header X-Key:canary-drain", "apps.drains.enabled=true"),
        ("drains list", "logs-verbs-test"),
        ("drains remove logs-verbs-test", "Removed"),
        ("volumes delete data", ""),
        ("info", "v4"),
        ("redis create cache", "Ready"),
        ("attach cache", "v5"),
        ("redis list", "cache"),
        ("detach cache", "v6"),
        ("redis delete cache", "Deleted"),
    ] {
        told.push(run(words, part).await);
    }
    told.push(is_released_by(&project, 4, "dana").await);
    told.push(run("destroy --confirm verbs --delete-data", "").await);
    let members = console.admin.get("/api/projects/verbs/members").await?;
    told.push(column(&members, "id").is_empty().then_some(()).with_context(|| format!("grants are left: {members}")));
    console.all(told)
}

/// Each way keeps the exit codes that it was released with.
async fn a_fault_reads_the_same_by_kubeconfig_and_signed_in(cluster: Arc<Cluster>) -> Result<()> {
    let (console, terminal) = (&Console::start(&cluster, "faults").await?, Terminal("faults"));
    let (_project, browser) = (Project::create(&cluster, "faults").await?, console.visitor("dana").await?);
    console.grant("dana", "platform-admin", "").await?;
    let (has_succeeded, printed) = console.explained(terminal.login(console, &browser, "approve").await)?;
    ensure!(has_succeeded, "{printed}");
    let mut told = Vec::new();
    for (words, codes, part) in [
        ("rollback -a faults", [1, 5], "nothing is deployed yet\n\nhint: run"),
        ("info -a nobody", [1, 1], "app \"nobody\" does not exist"),
        ("destroy --delete-data -a nobody", [1, 1], "app \"nobody\" does not exist"),
        ("volumes create data --size much -a faults", [2, 2], "size: expected a number with the unit"),
        ("volumes create data --size 10 -a faults", [2, 2], "size: expected a number with the unit"),
        ("volumes create Up_Loads --size 1Gi -a faults", [2, 2], "is not a valid name for a volume"),
        ("volumes create data --size 1Gi --storage-class a/b -a faults", [2, 2], "storageClass"),
        ("volumes switch absent -a faults", [1, 1], "volume \"absent\" does not exist"),
        ("logs --process a/b -a faults", [2, 2], "expected the name of a process type"),
        ("logs --build 7 -a faults", [1, 1], "build 7 does not exist"),
        ("pg info db -a faults", [1, 1], "db"),
    ] {
        let both = async {
            let own = format!("app {words} --kubeconfig {}", cluster.kubeconfig().display());
            let by_kubeconfig = terminal.exits(codes[0], &own).await?;
            let signed_in = terminal.exits(codes[1], &format!("app {words}")).await?;
            ensure!(by_kubeconfig == signed_in, "`{words}` says\n{by_kubeconfig}and signed in\n{signed_in}");
            mentions(&signed_in, &[part])
        };
        told.push(both.await);
    }
    console.all(told)
}

async fn add_ons_show_no_password_and_only_an_admin_deletes_data(cluster: Arc<Cluster>) -> Result<()> {
    const ALL: &str = "/api/projects/addons/resources";
    let console = Console::start(&cluster, "addons").await?;
    let ((project, _), dana) = (console.project(&cluster, "addons").await?, console.person("dana").await?);
    console.grant("dana", "developer", "addons").await?;
    let new = json!({"kind": "Postgres", "name": "db", "url": "postgres://app:canary-database@db.example/shop"});
    let made = dana.send(&format!("POST {ALL}"), new).await?;
    dana.change(&project, "POST bindings", json!({"kind": "Postgres", "name": "db"})).await?;
    project.release_is(2, "Live").await?;
    let all = dana.get(ALL).await?;
    ensure!(all[0]["attached"] == true && all[0]["endpoint"] == "db.example:5432", "{all}");
    ensure!(!format!("{made}{all}").contains("canary"), "{made} {all}");

    let delete = format!("DELETE {ALL}/Postgres/db");
    dana.refused(&delete, Value::Null, (409, "Refused")).await?;
    dana.change(&project, "DELETE bindings/Postgres/db", Value::Null).await?;
    project.release_is(3, "Live").await?;
    dana.refused(&format!("{delete}?deleteData=true"), Value::Null, (403, "Forbidden")).await?;
    console.admin.send(&format!("{delete}?deleteData=true"), Value::Null).await?;
    project.has_no("Postgres").await
}

async fn the_data_of_a_deleted_volume_is_listed_and_only_an_admin_deletes_it(cluster: Arc<Cluster>) -> Result<()> {
    const APP: &str = "/api/projects/leftovers";
    const CLAIM: &str = "PersistentVolumeClaim";
    let console = Console::start(&cluster, "leftovers").await?;
    let ((project, _), dana) = (console.project(&cluster, "leftovers").await?, console.person("dana").await?);
    console.grant("dana", "developer", "leftovers").await?;
    let create = format!("POST {APP}/volumes?wait=true");
    let mistyped = json!({"name": "files", "size": "1Mi", "storageClass": "nope"});
    mentions(&dana.refused(&create, mistyped, (400, "Invalid")).await?, &["does not exist"])?;
    for name in ["files", "files-restored"] {
        dana.send(&create, json!({"name": name, "size": "1Mi"})).await?;
        project.until(CLAIM, &format!("vol-{name}"), "/status/phase", json!("Bound")).await?;
    }

    let (predicted, delete) = (
        dana.get(&format!("{APP}/data/Volume/files-restored/deletion")).await?,
        format!("DELETE {APP}/volumes/files-restored"),
    );
    let done = dana.send(&delete, Value::Null).await?;
    ensure!(done["claimKept"] == true && done["consequences"] == predicted["plain"]["consequences"], "{done}");
    let left = dana.get(&format!("{APP}/deleted-data")).await?;
    ensure!(column(&left["data"], "name") == ["files-restored"] && left["data"][0]["claim"]["size"] == "1Mi", "{left}");
    let restore = format!("{APP}/data/Volume/files/restore");
    let refusal = dana.refused(&format!("POST {restore}"), json!({"as": "files-restored"}), (409, "Refused")).await?;
    mentions(&refusal, &["the disk of the deleted volume files-restored still exists"])?;
    ensure!(dana.get(&restore).await?["name"] == "files-restored-2");

    dana.refused(&format!("{delete}?deleteData=true"), Value::Null, (403, "Forbidden")).await?;
    for name in ["files-restored", "files"] {
        let done = console.admin.send(&format!("DELETE {APP}/volumes/{name}?deleteData=true"), Value::Null).await?;
        ensure!(done["claimKept"] == false && done["deletesData"] == true, "{done}");
    }
    project.has_no("Volume").await?;
    project.has_no(CLAIM).await
}

async fn is_released_by(project: &Project, number: u32, name: &str) -> Result<()> {
    let spec = project.get("Release", &format!("{}-v{number}", project.name)).await?["spec"].take();
    ensure!(spec["actor"] == email(name), "{spec}");
    Ok(())
}

/// The project is older than the console, which has to give itself its rights there.
async fn a_write_on_an_old_version_is_refused(cluster: Arc<Cluster>) -> Result<()> {
    let (console, project) = tokio::try_join!(
        Console::start(&cluster, "versions"),
        Project::running(&cluster, "versions", json!({"web": {}}))
    )?;
    let scale = |count: u32| json!({"processes": {"web": count}});
    let set = |name: &str| json!({"set": {name: "canary-config-var"}});
    console.all([
        the_second_write_is_refused(&console.admin, &project, "", "POST scale", [scale(2), scale(3)]).await,
        the_second_write_is_refused(&console.admin, &project, "/secrets", "PUT secrets", [set("A"), set("B")]).await,
        only_the_first_writes_hold(&console.admin, &project).await,
    ])
}

/// Both are based on the version that a path has now.
async fn the_second_write_is_refused(
    client: &Client,
    project: &Project,
    path: &str,
    line: &str,
    bodies: [Value; 2],
) -> Result<()> {
    let ([first, second], read) = (bodies, client.get(&format!("/api/projects/versions{path}")).await?);
    let based = client.with("If-Match", format!("\"{}\"", text(&read["version"])));
    based.change(project, line, first).await?;
    based.refused(&line.replace(' ', " /api/projects/versions/"), second, OUTDATED).await.map(drop)
}

async fn only_the_first_writes_hold(client: &Client, project: &Project) -> Result<()> {
    let (app, vars) = (project.get("App", &project.name).await?, client.get("/api/projects/versions/secrets").await?);
    ensure!(
        app["spec"]["processes"]["web"]["replicas"] == 2 && vars["names"] == json!(["A"]),
        "{} {vars}",
        app["spec"]
    );
    Ok(())
}

async fn the_views_follow_a_change_and_name_what_a_rollback_undoes(cluster: Arc<Cluster>) -> Result<()> {
    let console = Console::start(&cluster, "views").await?;
    let (project, first) = console.project(&cluster, "views").await?;
    let get = async |path: &str| console.admin.get(&format!("/api/projects/views/{path}")).await;
    let before = get("overview").await?;
    ensure!(before["isDeployed"] == true && before["rollbackTo"].is_null(), "{before}");

    let second = console.admin.change(&project, "PUT secrets", json!({"set": {"KEY": "canary-config-var"}})).await?;
    let (old, new) = (get(&format!("requests/{first}/state")).await?, get(&format!("requests/{second}/state")).await?);
    ensure!(old["state"] == "succeeded" && old["isEarlier"] == true && old["release"] == 1, "{old}");
    ensure!(new["state"] == "succeeded" && new["release"] == 2, "{new}");
    let (made, undone) = (get("releases/2/changes").await?, get("rollback?release=1").await?);
    ensure!(made["variables"]["config"]["added"] == json!(["KEY"]), "{made}");
    ensure!(undone["variables"]["config"]["removed"] == json!(["KEY"]) && undone["from"]["number"] == 2, "{undone}");
    ensure!(undone["undone"] == json!(["KEY"]), "{undone}");
    ensure!(!format!("{made}{undone}").contains("canary"), "{made} {undone}");
    let after = get("overview").await?;
    ensure!(after["version"] != before["version"] && after["live"]["number"] == 2, "{after}");

    let refusal = console.admin.send("POST /api/projects/views/rollback", json!({"release": 1})).await.err();
    mentions(&format!("{refusal:?}"), &["these config vars: KEY"])?;
    console.admin.change(&project, "POST rollback", json!({"release": 1, "config": "keep"})).await?;
    ensure!(project.get("Secret", "views-v3-env").await?["data"]["KEY"].is_string(), "the config var is lost");
    Ok(())
}

async fn calm_pages_name_what_an_app_would_lose_or_ignore(cluster: Arc<Cluster>) -> Result<()> {
    let console = Console::start(&cluster, "warned").await?;
    let (project, _) = console.project(&cluster, "warned").await?;
    let browser = console.cookie_of(&console.visitor("wanda").await?)?;
    console.grant("wanda", "viewer", "warned").await?;
    project.put("Redis", "cache", json!({"spec": {}})).await?;
    let env = json!([{"name": "REDIS_HOST", "value": "elsewhere"}]);
    project.deploy(json!({"bindings": [{"kind": "Redis", "name": "cache"}], "env": env})).await?;
    project.release_is(2, "Live").await?;

    let pasted = json!({"dotenv": "REDIS_URL=canary-config-var"});
    let answer = console.admin.send("POST /api/projects/warned/secrets/import", pasted).await?;
    mentions(text(&answer["warnings"][0]), &["Redis cache overrides the config var REDIS_URL"])?;
    project.reaches("Running").await?;
    let (hidden, of_env) = ("REDIS_URL</code> has no effect", "overrides REDIS_HOST");
    let change = format!("/changes/{}", text(&answer["handle"]));
    for (page, parts) in [("", &[of_env][..]), ("/config", &[hidden]), (&change, &[hidden, of_env])] {
        let shown = browser.call(&format!("GET /ui/apps/warned{page}"), Value::Null).await?;
        console.explained(mentions(&shown.body, parts))?;
    }
    Ok(())
}

async fn a_deploy_makes_its_secret_and_its_volume_once(cluster: Arc<Cluster>) -> Result<()> {
    let console = Console::start(&cluster, "made-once").await?;
    let (project, _) = console.project(&cluster, "made-once").await?;
    let settings = json!({
        "config": {"KEY": {"generate": true}}, "volumes": {"data": {"size": "1Gi"}},
        "processes": {"web": {"volumes": [{"name": "data", "path": "/data"}]}},
    });
    let deploy = json!({"image": project.image("1").await?, "settings": settings});
    let steps = [("POST deploy", deploy.clone()), ("POST rollback", json!({"release": 1})), ("POST deploy", deploy)];
    let mut seen = Vec::new();
    for ((line, body), number) in steps.into_iter().zip(2..) {
        console.admin.change(&project, line, body).await?;
        project.live(number).await?;
        let key = project.get("Secret", "made-once-env").await?["data"]["KEY"].take();
        seen.push((key, project.get("Volume", "data").await?["metadata"]["uid"].take()));
    }
    ensure!(seen[0].0.is_string() && seen.iter().all(|one| *one == seen[0]), "the key or the volume is another");
    Ok(())
}

/// It is serial, since the Service is the whole cluster's.
async fn metrics_say_whether_they_are_off_or_down(cluster: Arc<Cluster>) -> Result<()> {
    const BOTH: [&str; 2] = ["GET /api/projects/measured/metrics?range=7d&by=instance", "GET /api/cluster/metrics"];
    let console = Console::start(&cluster, "measured").await?;
    let (_project, _) = console.project(&cluster, "measured").await?;
    let refused = async |line: &str, why| console.admin.refused(line, Value::Null, why).await;
    for line in BOTH {
        mentions(&refused(line, (409, "Refused")).await?, &["metrics are disabled"])?;
    }
    mentions(&refused("GET /api/projects/measured/metrics?range=2h", (400, "Invalid")).await?, &["15m"])?;

    let services = kube::Api::<k8s_openapi::api::core::v1::Service>::namespaced(cluster.client(), "bko-apps");
    let service = json!({"metadata": {"name": "prometheus"}, "spec": {"ports": [{"port": 9091}]}});
    services.create(&Default::default(), &serde_json::from_value(service)?).await?;
    // Without Endpoints, the API server says that the Service is absent.
    let endpoints = kube::Api::<k8s_openapi::api::core::v1::Endpoints>::namespaced(cluster.client(), "bko-apps");
    let none = json!({"metadata": {"name": "prometheus"}});
    endpoints.create(&Default::default(), &serde_json::from_value(none)?).await?;
    let down = futures::future::try_join_all(BOTH.map(|line| refused(line, (503, "Unavailable")))).await;
    services.delete("prometheus", &Default::default()).await?;
    down?.iter().try_for_each(|said| mentions(said, &["metrics are unavailable"]))
}
