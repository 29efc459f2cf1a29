//! People create their own projects: who may, what they never get, how many, and the quota of each.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::service::program;
use bko_testkit::{Cluster, Test, eventually, process, test};
use futures::future::try_join_all;
use serde_json::{Value, json};

use bko_testkit::api::actors::{Terminal, column, email, mentions};
use bko_testkit::api::client::Client;
use bko_testkit::api::console::{Console, Setup};

const FORBIDDEN: (u16, &str) = (403, "Forbidden");
const REFUSED: (u16, &str) = (409, "Refused");
const CREATE: &str = "POST /api/projects";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(self_service_gives_a_new_project_and_nothing_else).guard(),
        test!(self_service_holds_its_limit_for_requests_at_once).guard(),
        test!(self_service_is_held_by_a_quota_that_create_keeps).variant(),
    ]
}

fn named(name: &str) -> Value {
    json!({"name": name})
}

async fn kubectl(words: &str) -> Result<String> {
    let mut command = program("kubectl");
    command.args(words.split(' '));
    process::output(command).await
}

/// Each member of a project with its role.
async fn members(console: &Console, project: &str) -> Result<Vec<String>> {
    let all = console.admin.get(&format!("/api/projects/{project}/members")).await?;
    Ok(column(&all, "email").iter().zip(column(&all, "role")).map(|(who, role)| format!("{who} {role}")).collect())
}

async fn self_service_gives_a_new_project_and_nothing_else(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::with_database(&cluster, "creators").await?;
    setup.settings["creators"] = json!({"teams": ["makers"]});
    let console = &setup.start().await?;
    let (ana, guest) = (console.person("ana").await?, console.person("guest").await?);
    console.admin.send("POST /api/teams", json!({"name": "makers", "members": [email("ana")]})).await?;
    let told = tokio::join!(
        Box::pin(the_creator_becomes_the_admin(console, &ana)),
        Box::pin(a_used_name_is_refused(console, &ana)),
        Box::pin(only_creators_are_let_in(console, &ana, &guest)),
    );
    console.all(<[_; 3]>::from(told))
}

async fn the_creator_becomes_the_admin(console: &Console, ana: &Client) -> Result<()> {
    ana.send("POST /api/projects?wait=true", named("own-shop")).await?;
    let trail = ana.get("/api/projects/own-shop/audit").await?;
    ensure!(column(&trail, "action") == ["createProject"] && column(&trail, "actor") == [email("ana")], "{trail}");
    ensure!(members(console, "own-shop").await? == ["ana@example.org admin"]);
    ana.refused("PUT /api/projects/own-shop/root", json!({"allowed": true}), FORBIDDEN).await?;

    // Neither her own app nor what it leaves is hers to create again.
    ana.refused(CREATE, named("own-shop"), REFUSED).await?;
    ana.send("DELETE /api/projects/own-shop", Value::Null).await?;
    ana.refused(CREATE, named("own-shop"), REFUSED).await.map(drop)
}

async fn a_used_name_is_refused(console: &Console, ana: &Client) -> Result<()> {
    for name in ["own-running", "own-kept"] {
        console.admin.send(CREATE, named(name)).await?;
    }
    console.admin.send("DELETE /api/projects/own-kept", Value::Null).await?;
    console.grant("ben", "developer", "own-reserved").await?;
    for name in ["own-running", "own-kept", "own-reserved"] {
        mentions(&ana.refused(CREATE, named(name), REFUSED).await?, &["is taken"])?;
        ensure!(!members(console, name).await?.concat().contains("ana"), "she has a role in {name}");
    }
    ana.refused(CREATE, json!({"name": "own-kept", "inherit": true}), FORBIDDEN).await?;
    for body in [named("Not a name"), named("1st"), json!({}), json!({"name": "own-odd", "more": 1})] {
        ana.refused(CREATE, body, (400, "Invalid")).await?;
    }
    let left = kubectl("get namespace app-own-reserved app-own-odd --ignore-not-found -o name").await?;
    ensure!(left.trim().is_empty(), "a refusal has left {left}");
    Ok(())
}

async fn only_creators_are_let_in(console: &Console, ana: &Client, guest: &Client) -> Result<()> {
    guest.refused(CREATE, named("own-guest"), FORBIDDEN).await?;
    let ceiling = json!({"role": "admin", "project": "own-ci"});
    let (limited, _) = console.token(ana, json!({"name": "limited", "ceiling": ceiling})).await?;
    mentions(&limited.refused(CREATE, named("own-ci"), FORBIDDEN).await?, &["limited"])?;
    let (whole, _) = console.token(ana, named("whole")).await?;
    whole.send(CREATE, named("own-ci")).await?;
    for (who, may) in [(ana, true), (guest, false)] {
        let (list, form) =
            (who.call("GET /ui/apps", Value::Null).await?, who.call("GET /ui/apps/-/new", Value::Null).await?);
        ensure!(list.status == 200 && list.body.contains("New app") == may, "{list}");
        ensure!(form.status == if may { 200 } else { 403 } && !form.body.contains("Inherit"), "{form}");
    }
    Ok(())
}

async fn self_service_holds_its_limit_for_requests_at_once(cluster: Arc<Cluster>) -> Result<()> {
    let (mut one, mut other) =
        (Setup::with_database(&cluster, "limited").await?, Setup::new(&cluster, "limited_too").await?);
    other.database.clone_from(&one.database);
    for setup in [&mut one, &mut other] {
        setup.settings["creators"] = json!({"everybody": true});
        setup.settings["parts"]["apps"]["maxProjects"] = json!(2);
    }
    let (console, replica) = (one.start().await?, other.start().await?);
    let mut tokens = Vec::new();
    for name in ["ana", "ben", "cleo"] {
        tokens.push(console.token(&console.person(name).await?, named("all")).await?.0);
    }
    let elsewhere = tokens[2].at(&replica.url);
    let told = tokio::join!(
        Box::pin(two_of_five_are_made(&console, &tokens[0], &replica.url)),
        Box::pin(one_name_goes_to_one_person(&console, &tokens[1], &elsewhere)),
    );
    console.all(<[_; 2]>::from(told))
}

async fn two_of_five_are_made(console: &Console, ana: &Client, replica: &str) -> Result<()> {
    let (ways, names) = ([ana.clone(), ana.at(replica)], [1, 2, 3, 4, 5].map(|number| format!("many-{number}")));
    let answers = try_join_all(names.iter().zip(ways.iter().cycle()).map(|(name, way)| way.call(CREATE, named(name))));
    let mut made = Vec::new();
    for (name, answer) in names.iter().zip(answers.await?) {
        if answer.status == 200 {
            made.push(name.as_str());
        } else {
            mentions(&answer.refusal(REFUSED)?, &["the limit of 2"])?;
        }
    }
    ensure!(made.len() == 2, "{made:?} are made");
    let grants = console.admin.get("/api/workspace/people/ana@example.org/grants").await?;
    ensure!(column(&grants, "project") == made, "{grants}");
    for way in &ways {
        way.get(&format!("/api/projects/{}", made[0])).await?;
    }

    // Its data still takes room, though her role has ended with the app.
    ana.send(&format!("DELETE /api/projects/{}", made[0]), Value::Null).await?;
    mentions(&ana.refused(CREATE, named("many-6"), REFUSED).await?, &made)?;
    ana.send(&format!("DELETE /api/kept-projects/{}", made[0]), Value::Null).await?;
    ana.send(CREATE, named("many-6")).await.map(drop)
}

async fn one_name_goes_to_one_person(console: &Console, ben: &Client, cleo: &Client) -> Result<()> {
    let (his, hers) = tokio::try_join!(ben.call(CREATE, named("wanted")), cleo.call(CREATE, named("wanted")))?;
    let (winner, lost) = if his.status == 200 { ("ben", hers) } else { ("cleo", his) };
    mentions(&lost.refusal(REFUSED)?, &["is taken"])?;
    ensure!(members(console, "wanted").await? == [format!("{} admin", email(winner))]);
    Ok(())
}

async fn self_service_is_held_by_a_quota_that_create_keeps(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "quota").await?;
    let (terminal, browser) = (Terminal("quota"), console.visitor("olga").await?);
    console.grant("olga", "platform-admin", "").await?;
    let (has_succeeded, printed) = terminal.login(console, &browser, "approve").await?;
    ensure!(has_succeeded, "{printed}");
    let told = tokio::join!(Box::pin(a_quota_is_set_kept_and_reset(&terminal)), Box::pin(slips_are_told(&terminal)));
    console.all(<[_; 2]>::from(told))
}

async fn a_quota_is_set_kept_and_reset(terminal: &Terminal) -> Result<()> {
    let quota = async |code, words: &str| terminal.exits(code, format!("app -a held quota {words}").trim_end()).await;
    let hard = async || kubectl("-n app-held get resourcequota bko -o jsonpath={.spec.hard}").await;
    terminal.exits(0, "app create held").await?;
    mentions(&quota(0, "").await?, &["has no quota"])?;
    mentions(&quota(0, "set pods=7 count/apps.shpyrd.io=3").await?, &["its own quota", "pods"])?;
    quota(0, &format!("set requests.memory=1Gi --kubeconfig {KUBECONFIG}")).await?;
    quota(0, "unset count/apps.shpyrd.io").await?;
    let limit = |resource, limit| json!({"resource": resource, "limit": limit, "used": "0"});
    let want = json!({"app": "held", "isOwn": true, "limits": [limit("pods", "7"), limit("requests.memory", "1Gi")]});
    let is_counted = async || {
        let shown: Value = serde_json::from_str(&quota(0, "--json").await?)?;
        ensure!(shown == want, "{shown}");
        Ok(())
    };
    eventually("the use is counted", is_counted).await?;

    mentions(&quota(2, "set requests.memry=1Gi").await?, &["requests.memry"])?;
    mentions(&quota(2, "set requests.memory=512m").await?, &["expected a number with the unit"])?;
    // As after a restore, which has the namespace and makes the rest anew.
    kubectl("-n app-held delete resourcequota bko").await?;
    terminal.exits(0, "app create held").await?;
    ensure!(hard().await?.trim() == r#"{"pods":"7","requests.memory":"1Gi"}"#, "{}", hard().await?);

    kubectl(r#"-n app-held patch resourcequota bko --type=merge -p {"spec":{"hard":{"services":"9"}}}"#).await?;
    mentions(&quota(0, "reset").await?, &["has no quota"])?;
    terminal.exits(0, "app create held").await?;
    ensure!(hard().await?.trim().is_empty(), "{}", hard().await?);
    Ok(())
}

async fn slips_are_told(terminal: &Terminal) -> Result<()> {
    mentions(&terminal.exits(0, "app create shpyrd").await?, &["warning: shpyrd.apps.example is the console's host"])?;
    let printed = terminal.exits(0, "members set olgaa@example.org developer -a shpyrd").await?;
    mentions(&printed, &["a new person", "members remove olgaa@example.org -a shpyrd"])?;
    let printed = terminal.exits(0, "members set Olga@example.org developer -a shpyrd").await?;
    ensure!(!printed.contains("warning"), "{printed}");
    Ok(())
}
