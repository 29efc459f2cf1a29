//! What people are told of their data in an installation without a backup location. A node runs the backups themselves.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{Terminal, column, mentions};
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::Project;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(new_data_says_that_it_is_not_safe_until_it_is_left_out),
        test!(missing_data_waits_until_a_person_accepts_it_empty),
    ]
}

async fn new_data_says_that_it_is_not_safe_until_it_is_left_out(cluster: Arc<Cluster>) -> Result<()> {
    const WARNING: &str = "will not be backed up: the installation has no backup location";
    let (console, terminal) = (&Console::start(&cluster, "unsafe").await?, Terminal("unsafe"));
    let (project, browser) = (Project::create(&cluster, "unsafe").await?, console.visitor("dana").await?);
    console.grant("dana", "developer", "unsafe").await?;
    let (has_succeeded, printed) = console.explained(terminal.login(console, &browser, "approve").await)?;
    ensure!(has_succeeded, "{printed}");
    let by_kubeconfig = format!("--kubeconfig {}", cluster.kubeconfig().display());
    let mut told = Vec::new();
    for (words, warns) in [
        ("volumes create data --size 1Mi", true),
        (format!("volumes create more --size 1Mi {by_kubeconfig}").as_str(), true),
        ("volumes create scratch --size 1Mi --no-backups", false),
        ("pg create db", true),
        ("bucket create files", true),
        ("redis create queue --persistent", true),
        ("redis create cache", false),
    ] {
        let made = async {
            let printed = terminal.exits(0, &format!("app {words} --no-wait -a unsafe")).await?;
            ensure!(printed.matches(WARNING).count() == usize::from(warns), "`{words}` says\n{printed}");
            Ok(())
        };
        told.push(made.await);
    }
    for (words, code, part) in [
        ("backups", 1, "Not safe: 6 of 7."),
        (format!("backups {by_kubeconfig}").as_str(), 1, "Not safe: 6 of 7."),
        ("volumes backups data", 0, "no backup location"),
        ("volumes backups none", 7, "Volume \"none\" does not exist"),
        ("volumes backup data", 5, "cannot be backed up"),
        ("redis backup cache", 5, "is a cache"),
        ("volumes restore data --as data", 5, "cannot overwrite"),
        ("bucket restore files --as copy", 5, "take one with `bko-install app bucket backup files`"),
        ("volumes restore dta --as copy", 7, "Volume \"dta\" does not exist"),
        ("volumes restore data --as copy --to 2999-01-01T00:00:00Z", 2, "is in the future"),
        ("volumes restore data --as copy --to yesterday", 2, "expected a time"),
        ("volumes fetch data a.txt - --backup newest", 2, "expected a name such as"),
        ("volumes fetch data a.txt -", 5, "has no such backup"),
        ("volumes update data --retention 7", 2, "backups.retention"),
        ("volumes accept-empty data --confirm data", 5, "is not waiting for a restore"),
        ("volumes update data --no-backups", 6, "only an admin of the project may switch backups off"),
        ("bucket update files --no-backups --no-wait", 6, "may switch backups off"),
        ("pg update db --retention 1h --no-wait", 6, "may shorten the retention"),
        ("volumes update data --retention 30d", 0, "Changed"),
        (format!("volumes update data --no-backups {by_kubeconfig}").as_str(), 0, "Changed"),
        (format!("bucket update files --no-backups --no-wait {by_kubeconfig}").as_str(), 0, "files"),
        ("backups", 1, "Not safe: 4 of 7."),
    ] {
        let printed = terminal.exits(code, &format!("app {words} -a unsafe")).await;
        told.push(printed.and_then(|printed| mentions(&printed, &[part])));
    }
    told.push(
        terminal
            .exits(7, &format!("app backups -a nobody {by_kubeconfig}"))
            .await
            .and_then(|printed| mentions(&printed, &["app \"", "\" does not exist"])),
    );
    let volume = project.get("Volume", "data").await?;
    ensure!(volume["spec"]["backups"] == json!({"enabled": false, "retention": "30d"}), "{volume}");
    ensure!(
        volume["metadata"]["annotations"]["shpyrd.io/fetch"].is_null(),
        "a refused fetch has made a request: {volume}"
    );

    let (dana, eve) = (console.cookie_of(&browser)?, console.person("eve").await?);
    console.grant("eve", "viewer", "unsafe").await?;
    let stranger = console.person("mallory").await?;
    let names = ["cluster", "data", "db", "files", "more", "queue", "scratch"];
    for (who, want) in [(&dana, &names[..]), (&eve, &names[..]), (&stranger, &names[..1])] {
        let look = async || {
            let safety = who.get("/api/data").await?;
            ensure!(column(&safety["data"], "name") == want && safety["isSafe"] == false, "{safety}");
            Ok(())
        };
        told.push(eventually("each sees the data of their own projects", look).await);
    }
    console.all(told)
}

async fn missing_data_waits_until_a_person_accepts_it_empty(cluster: Arc<Cluster>) -> Result<()> {
    let (console, terminal) = (&Console::start(&cluster, "missing").await?, Terminal("missing"));
    let project = Project::create(&cluster, "missing").await?;
    let flags = format!("-a missing --kubeconfig {}", cluster.kubeconfig().display());
    let mut told = Vec::new();
    for (kind, verb, mut spec) in [
        ("Volume", "volumes", json!({"size": "1Mi"})),
        ("Redis", "redis", json!({"persistent": true})),
        ("Postgres", "pg", json!({})),
    ] {
        spec["recovery"] = json!({"from": "lost"});
        let accepted = async {
            project.put(kind, "lost", json!({"spec": spec})).await?;
            project.until(kind, "lost", "/status/phase", json!("Failed")).await?;
            let safety = console.admin.get("/api/projects/missing/data").await?;
            let is_it = |one: &Value| one["kind"] == kind && one["state"] == "Missing";
            ensure!(safety["data"].as_array().is_some_and(|all| all.iter().any(is_it)), "{safety}");
            for confirmation in ["", "--confirm other "] {
                let printed = terminal.exits(5, &format!("app {verb} accept-empty lost {confirmation}{flags}")).await?;
                mentions(&printed, &["--confirm lost"])?;
            }
            terminal.exits(0, &format!("app {verb} accept-empty lost --confirm lost {flags}")).await?;
            let spec = project.get(kind, "lost").await?["spec"].take();
            ensure!(spec["recovery"].is_null(), "{kind} has {spec}");
            Ok(())
        };
        told.push(accepted.await);
    }
    console.all(told)
}
