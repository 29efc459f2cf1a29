//! Every operation, called by every kind of caller, against `matrix.txt`. Nothing here asks the product who may.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bko_testkit::{Cluster, Test, test};
use futures::future::join_all;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use bko_testkit::api::actors::{column, email};
use bko_testkit::api::client::{Answer, Client};
use bko_testkit::api::console::Console;
use bko_testkit::apps::project::Project;

const PROJECT: &str = "matrix";
const OF_A_PROJECT: [&str; 6] = ["reader", "user", "viewer", "deployer", "developer", "admin"];
const OF_THE_PLATFORM: [&str; 3] = ["platform-viewer", "platform-admin", "owner"];
const NO_GRANT: &str = "no-grant";
/// The owner's, with the ceiling `viewer` in the project.
const LIMITED: &str = "limited-token";
/// The developer's, with the ceiling `owner`.
const WIDE: &str = "wide-token";
/// The project admin's, with the ceiling `deployer` in the project.
const AGENT: &str = "agent-token";
const ADMIN: &str = "admin-token";
const NOBODY: &str = "no-credential";
const NO_UUID: &str = "00000000-0000-4000-8000-000000000000";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(every_operation_is_called_by_every_role).guard()]
}

fn is_of(group: &str, caller: &str) -> bool {
    let named: &[&str] = match group {
        "anybody" => return true,
        "known" => return caller != NOBODY,
        "unlimited" => return ![NOBODY, LIMITED, AGENT, WIDE].contains(&caller),
        "sessions" => return ![NOBODY, LIMITED, AGENT, WIDE, ADMIN].contains(&caller),
        "view" => return ["viewer", "platform-viewer", LIMITED].contains(&caller) || is_of("deploy", caller),
        "deploy" => return ["deployer", AGENT].contains(&caller) || is_of("change", caller),
        "change" => &["developer", "admin", "platform-admin", "owner", WIDE, ADMIN],
        "manage" => &["admin", "platform-admin", "owner", ADMIN],
        "platform-view" => &["platform-viewer", "platform-admin", "owner", ADMIN],
        "platform" => &["platform-admin", "owner", ADMIN],
        "owners" => &["owner", ADMIN],
        "admin-token" => &[ADMIN],
        _ => panic!("matrix.txt names the group {group:?}"),
    };
    named.contains(&caller)
}

struct Row {
    /// Method and path, as the document has them.
    operation: String,
    group: &'static str,
    statuses: &'static str,
    body: String,
}

fn rows() -> Vec<Row> {
    let lines = include_str!("matrix.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let row = |words: Vec<&'static str>| Row {
        operation: words[..2].join(" "),
        group: words[2],
        statuses: words[3],
        body: words[4..].join(" "),
    };
    lines.map(|line| row(line.split_whitespace().collect())).collect()
}

impl Row {
    fn status_for(&self, caller: &str) -> &str {
        let (of_sessions, of_tokens) = self.statuses.split_once('/').unwrap_or((self.statuses, self.statuses));
        match caller {
            NOBODY if !is_of(self.group, caller) => "401",
            _ if !is_of(self.group, caller) => "403",
            LIMITED | AGENT | WIDE | ADMIN => of_tokens,
            _ => of_sessions,
        }
    }
}

async fn every_operation_is_called_by_every_role(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "matrix").await?;
    let (project, handle) = console.project(&cluster, PROJECT).await?;
    let hosts = json!({"hosts": ["old.matrix.test"]});
    console.admin.send("POST /api/projects/matrix/domains", hosts).await?;
    console.admin.change(&project, "POST scale", json!({"processes": {"web": 1}})).await?;
    let (callers, before) = (console.explained(callers(console).await)?, written(&project).await?);
    let (image, hash) = (project.image("2").await?, hex::encode(Sha256::digest("{}")));
    let values = [("{handle}", handle.as_str()), ("{image}", &image), ("{sha256}", &hash)];

    let mut told = vec![is_whole(console).await, lists_hold_what_one_may_view(&callers).await];
    told.push(git_is_for_those_who_may_deploy(&callers).await);
    for row in rows() {
        let calls =
            callers.iter().enumerate().map(|(number, (name, client))| call(&row, name, client, number, &values));
        let failed: Vec<_> = join_all(calls).await.into_iter().filter_map(Result::err).collect();
        told.extend(failed.first().map(|first| Err(anyhow::anyhow!("{} wrong, the first: {first:#}", failed.len()))));
    }
    let after = written(&project).await?;
    told.push((after == before).then_some(()).with_context(|| format!("the App was {before}, and is {after}")));
    told.push(refusals_are_audited(console).await);
    told.push(a_check_shows_a_deployer_no_build_argument(console, &image).await);
    console.all(told)
}

async fn callers(console: &Console) -> Result<Vec<(String, Client)>> {
    let mut callers = vec![(NO_GRANT.to_owned(), console.person(NO_GRANT).await?)];
    let here = OF_A_PROJECT.map(|role| (role.to_owned(), role, PROJECT));
    let elsewhere = OF_A_PROJECT.map(|role| (format!("{role}-elsewhere"), role, "matrix-elsewhere"));
    let everywhere = OF_THE_PLATFORM.map(|role| (role.to_owned(), role, ""));
    for (name, role, project) in here.into_iter().chain(elsewhere).chain(everywhere) {
        let person = console.person(&name).await?;
        console.grant(&name, role, project).await?;
        callers.push((name, person));
    }
    let (limited, wide) = (json!({"role": "viewer", "project": PROJECT}), json!({"role": "owner"}));
    let agent = json!({"role": "deployer", "project": PROJECT});
    for (name, of, ceiling) in [(LIMITED, "owner", limited), (AGENT, "admin", agent), (WIDE, "developer", wide)] {
        let (_, person) = callers.iter().find(|(name, _)| name == of).context(of)?;
        let (token, _) = console.token(person, json!({"name": name, "ceiling": ceiling})).await?;
        callers.push((name.into(), token));
    }
    callers.extend([(ADMIN.into(), console.admin.clone()), (NOBODY.into(), console.nobody.clone())]);
    console.admin.send("POST /api/teams", json!({"name": "old"})).await?;
    Ok(callers)
}

async fn call(row: &Row, name: &str, client: &Client, number: usize, values: &[(&str, &str)]) -> Result<()> {
    // Who may remove something removes their own.
    let (own, is_read) = (format!("new{number}"), row.operation.starts_with("GET"));
    let (person, team) = if is_read { (email(NO_GRANT), "old") } else { (email(&own), own.as_str()) };
    let number = number.to_string();
    let of_the_caller = [("{n}", number.as_str()), ("{person}", &person), ("{team}", team), ("{volume}", &own)];
    let fixed = [
        ("{project}", PROJECT),
        ("{host}", "old.matrix.test"),
        ("{release}", "1"),
        ("{build}", "1"),
        ("{rehearsal}", "1"),
        ("{parent}", PROJECT),
        ("{request}", NO_UUID),
    ];
    let absent =
        [("{token}", NO_UUID), ("{grant}", NO_UUID), ("{key}", "none"), ("{namespace}", "none"), ("{name}", "none")];
    let all = [
        values,
        &[("{kind}", "Postgres"), ("{process}", "web"), ("{drain}", own.as_str())],
        &of_the_caller,
        &fixed,
        &absent,
    ]
    .concat();
    let fill = |text: &str| all.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value));
    let request = client.request(&fill(&row.operation)).header("If-Match", "\"1\"");
    let answer = Answer::to(request.header("Content-Type", "application/json").body(fill(&row.body))).await?;
    let want = row.status_for(name);
    ensure!(answer.status.to_string() == want, "{name}: want {want}: {answer}");
    if want == "403" && name == AGENT && ["change", "manage", "platform"].contains(&row.group) {
        ensure!(answer.body.contains("ask a person who has the role"), "{name} is not told whom to ask: {answer}");
    }
    // A stream tells of a late failure in its last line.
    ensure!(!answer.body.lines().any(|line| line.starts_with("{\"problem\"")), "{name}: {answer}");
    Ok(())
}

/// What a write to the App would have changed.
async fn written(project: &Project) -> Result<Value> {
    let mut app = project.get("App", PROJECT).await?;
    // The table grants a port and withdraws it, and each of the two wakes the controller with this annotation.
    if let Some(annotations) = app["metadata"]["annotations"].as_object_mut() {
        annotations.remove("shpyrd.io/ports-changed");
    }
    Ok(json!([app["spec"], app["metadata"]["annotations"], app["status"]["latestRelease"]]))
}

/// The table has the operations of the served document, and no others.
async fn is_whole(console: &Console) -> Result<()> {
    let (document, mut served) = (console.nobody.get("/api/openapi.json").await?, BTreeSet::new());
    for (path, methods) in document["paths"].as_object().context("the document has no paths")? {
        let methods = methods.as_object().into_iter().flatten();
        served.extend(methods.map(|(method, _)| format!("{} {path}", method.to_uppercase())));
    }
    let listed: BTreeSet<_> =
        rows().into_iter().filter_map(|row| Some(row.operation.split('?').next()?.to_owned())).collect();
    if served != listed {
        let (missing, stale) = (served.difference(&listed), listed.difference(&served));
        bail!("matrix.txt lacks {:?}, and the document lacks {:?}", Vec::from_iter(missing), Vec::from_iter(stale));
    }
    Ok(())
}

/// Git's two paths are not in the document, and take only tokens.
async fn git_is_for_those_who_may_deploy(callers: &[(String, Client)]) -> Result<()> {
    for (name, client) in callers.iter().filter(|(name, _)| [LIMITED, AGENT, WIDE].contains(&name.as_str())) {
        for (line, status) in
            [("GET /git/matrix/info/refs?service=git-receive-pack", 200), ("POST /git/matrix/git-receive-pack", 400)]
        {
            let (answer, want) = (client.request(line).send().await?, if is_of("deploy", name) { status } else { 403 });
            ensure!(answer.status() == want, "{name}: {line}: want {want}: {}", answer.status());
        }
    }
    Ok(())
}

async fn lists_hold_what_one_may_view(callers: &[(String, Client)]) -> Result<()> {
    for (name, client) in callers.iter().filter(|(name, _)| name != NOBODY) {
        let list = client.get("/api/projects").await?;
        let names = column(&list, "name");
        let is_right = match (is_of("platform-view", name), is_of("view", name)) {
            (true, _) => names.contains(&PROJECT),
            (false, true) => names == [PROJECT],
            (false, false) => names.is_empty(),
        };
        ensure!(is_right, "{name} is shown {names:?}");
    }
    Ok(())
}

async fn a_check_shows_a_deployer_no_build_argument(console: &Console, image: &str) -> Result<()> {
    let settings = json!({"build": {"env": [{"name": "KEY", "value": "argument"}]}});
    for (role, want) in [("deployer", ""), ("developer", "argument")] {
        let name = format!("checking-{role}");
        let person = console.person(&name).await?;
        console.grant(&name, role, PROJECT).await?;
        let body = json!({"image": image, "settings": settings});
        let checked = person.send("POST /api/projects/matrix/deploy/check", body).await?;
        let argument = &checked["spec"]["build"]["env"][0];
        ensure!(
            argument["name"] == "KEY" && argument["value"].as_str().unwrap_or_default() == want,
            "{role}: {checked}"
        );
    }
    Ok(())
}

async fn refusals_are_audited(console: &Console) -> Result<()> {
    let audit = async |query: &str| console.admin.get(&format!("/api/audit?{query}")).await;
    let refused = audit("action=deploy&actor=viewer@example.org").await?;
    let entry = ["outcome", "credential", "project", "source"].map(|field| column(&refused, field));
    ensure!(entry == [["Forbidden"], ["session"], [PROJECT], ["127.0.0.1"]], "{refused}");
    let added = audit("action=addTeam&outcome=ok&actor=owner@example.org").await?;
    ensure!(matches!(column(&added, "object")[..], [object] if object.contains("name=new")), "{added}");
    let check = console.admin.get("/api/audit/verify").await?;
    ensure!(check["brokenAt"].is_null() && check["entries"].as_u64() > Some(500), "{check}");
    Ok(())
}
