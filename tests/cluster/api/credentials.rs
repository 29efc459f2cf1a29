//! Private repositories and images without a kubeconfig: at Gitea, and at a registry with TLS and a password.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, Result, ensure};
use axum::http::{StatusCode, Uri, header};
use axum::response::IntoResponse as _;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bko_apps_core::credentials::SECRET;
use bko_testkit::gitea::Gitea;
use bko_testkit::registries::{Kind, PASSWORD, Registry, USER};
use bko_testkit::{Cluster, Test, eventually, in_time, test};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use bko_testkit::api::actors::keep;
use bko_testkit::api::actors::{Terminal, column, email, mentions};
use bko_testkit::api::client::note;
use bko_testkit::api::console::Console;
use bko_testkit::apps::platform::push;
use bko_testkit::apps::project::{Project, text};

const REFUSED: (u16, &str) = (409, "Refused");
const INVALID: (u16, &str) = (400, "Invalid");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(credentials_open_a_private_repository_and_end_with_the_app),
        test!(credentials_open_a_private_image).variant(),
        test!(credentials_are_stored_and_removed_by_forms).variant(),
        test!(credentials_are_not_tried_at_a_private_address).guard(),
        test!(credentials_and_deploys_name_the_value_for_a_private_authority).variant(),
    ]
}

fn git(address: &str, token: &str) -> Value {
    json!({"kind": "git", "address": address, "token": token})
}

fn registry(address: &str, token: &str) -> Value {
    json!({"kind": "registry", "address": address, "username": USER, "token": token})
}

/// A console, and an app of its name with nothing deployed.
async fn begin(cluster: &Cluster, name: &str) -> Result<(Console, Project)> {
    let (console, project) = (Console::start(cluster, name).await?, Project::named(cluster, name).await?);
    console.explained(console.admin.send("POST /api/projects?wait=true", json!({"name": name})).await)?;
    Ok((console, project))
}

/// Makes something at Gitea.
async fn make(path: &str, body: Value) -> Result<Value> {
    let (status, made) = Gitea::shared().api("POST", path, body).await?;
    ensure!(status == 201, "{path} gives {status}: {made}");
    Ok(made)
}

/// Runs a command with a token on its standard input.
async fn typing(terminal: &Terminal, token: &str, code: i32, words: &str) -> Result<String> {
    let input = tempfile::NamedTempFile::new()?;
    std::fs::write(&input, format!("{token}\n"))?;
    let output = in_time(words, terminal.command(words)?.stdin(input.reopen()?).output()).await??;
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    note("commands", &printed)?;
    ensure!(output.status.code() == Some(code), "`{words}` ended with {}, want {code}:\n{printed}", output.status);
    ensure!(!printed.contains(token), "`{words}` repeats the token");
    Ok(printed)
}

/// The files that the pod of a Job gets from the Secret of one of its volumes.
async fn mounted(project: &Project, job: &Value, volume: &str) -> Result<Value> {
    let mut volumes = job["spec"]["template"]["spec"]["volumes"].as_array().into_iter().flatten();
    let source = &volumes.find(|one| one["name"] == volume).with_context(|| format!("no volume {volume}"))?["secret"];
    let (secret, mut files) = (project.get("Secret", text(&source["secretName"])).await?, json!({}));
    for item in source["items"].as_array().context("it has the whole Secret")? {
        let content = BASE64_STANDARD.decode(text(&secret["data"][text(&item["key"])]))?;
        files[text(&item["path"])] = String::from_utf8(content)?.into();
    }
    Ok(files)
}

async fn credentials_open_a_private_repository_and_end_with_the_app(cluster: Arc<Cluster>) -> Result<()> {
    const PATH: &str = "/api/projects/private";
    let ((console, project), gitea) = (begin(&cluster, "private").await?, Gitea::shared());
    let (terminal, browser) = (Terminal("private"), console.visitor("dana").await?);
    console.grant("dana", "developer", "private").await?;
    let (has_succeeded, printed) = terminal.login(&console, &browser, "approve").await?;
    ensure!(has_succeeded, "{printed}");
    let repository = async |name: &str, is_private: bool| {
        let made = make("user/repos", json!({"name": name, "private": is_private, "auto_init": true})).await?;
        anyhow::Ok(text(&made["clone_url"]).to_owned())
    };
    let (first, second) = (repository("first", true).await?, repository("second", true).await?);
    let (open, token) = (repository("open", false).await?, keep(gitea.token()));
    let set = |url: &str| format!("app credentials set git {url} -a private");

    mentions(
        &typing(&terminal, "canary-wrong", 5, &set(&first)).await?,
        &["rejected this token", "nothing was stored"],
    )?;
    mentions(&typing(&terminal, "canary-wrong", 2, &set(&open)).await?, &["is public"])?;
    mentions(&typing(&terminal, token, 5, &set(&first.replace("first", "absent"))).await?, &["no such repository"])?;
    ensure!(project.get("Secret", SECRET).await.is_err(), "a wrong token is stored");

    let deploy = json!({"git": {"url": second}});
    console.admin.send(&format!("POST {PATH}/deploy"), deploy).await?;
    mentions(text(&project.reaches("SourceUnavailable").await?["message"]), &["401", "app credentials set git"])?;
    // A registry's login, which the build gets for its base images.
    let own = project.platform.own.host();
    console.admin.send(&format!("POST {PATH}/credentials"), registry(&own, PASSWORD)).await?;
    // The token is tried at another repository of that server, and the deploy goes on by itself.
    mentions(&typing(&terminal, token, 0, &set(&first)).await?, &[&gitea.host()])?;
    let job =
        project.explained(eventually("the build starts", async || project.get("Job", "private-b1").await).await)?;
    let (_, commits) = gitea.api("GET", &format!("repos/{USER}/second/commits"), Value::Null).await?;
    let build = project.get("Build", "private-b1").await?;
    ensure!(build["spec"]["revision"].is_string() && build["spec"]["revision"] == commits[0]["sha"], "{build}");
    ensure!(mounted(&project, &job, "git").await? == json!({"token": token, "username": "x-access-token"}));
    let logins = json!({"auths": {&own: {"auth": BASE64_STANDARD.encode(format!("{USER}:{PASSWORD}"))}}});
    ensure!(mounted(&project, &job, "pull").await? == json!({".dockerconfigjson": logins.to_string()}));

    mentions(&terminal.exits(0, "app credentials list -a private").await?, &[&gitea.host(), &own, &email("dana")])?;
    let trail = console.admin.get(&format!("{PATH}/audit?action=setCredential&outcome=ok")).await?;
    mentions(&column(&trail, "object").join(" "), &[&format!("id=git/{}", gitea.host())])?;
    let ends = console.admin.get(&format!("{PATH}/remains")).await?["ends"].to_string();
    mentions(&ends, &["credentials for Git servers and registries", &format!("git {}", gitea.host())])?;
    console.admin.send(&format!("DELETE {PATH}"), Value::Null).await?;
    ensure!(project.get("Secret", SECRET).await.is_err(), "the credentials outlive the app");
    Ok(())
}

async fn credentials_open_a_private_image(cluster: Arc<Cluster>) -> Result<()> {
    const ALL: &str = "/api/projects/pulled/credentials";
    let ((console, project), gitea) = (begin(&cluster, "pulled").await?, Registry::shared(Kind::Gitea));
    let (dana, set) = (console.person("dana").await?, format!("POST {ALL}"));
    console.grant("dana", "developer", "pulled").await?;
    make("orgs", json!({"username": "hidden", "visibility": "private"})).await?;
    let (repository, own) = (format!("{}/hidden/shop", gitea.host()), project.platform.own.host());
    push(gitea, &repository, "1", "amd64", "1000").await?;

    // Gitea gives bearer tokens, and the other one takes the password itself.
    for address in [gitea.url(), own.clone()] {
        mentions(&dana.refused(&set, registry(&address, "canary-wrong"), REFUSED).await?, &["rejected this login"])?;
    }
    let absent = registry(&format!("http://{repository}:2"), PASSWORD);
    mentions(&dana.refused(&set, absent, REFUSED).await?, &["no such registry or image"])?;
    let open = registry(&project.platform.public.host(), "canary-wrong");
    mentions(&dana.refused(&set, open, INVALID).await?, &["requires no login"])?;
    ensure!(dana.get(ALL).await? == json!({"credentials": []}));

    let deploy = json!({"image": format!("{repository}:1")});
    dana.send("POST /api/projects/pulled/deploy", deploy.clone()).await?;
    mentions(text(&project.reaches("ImageNotFound").await?["message"]), &["app credentials set registry"])?;
    dana.send(&set, registry(&format!("http://{repository}:1"), PASSWORD)).await?;
    project.live(1).await?;
    let names = project.pod("web", 1).await?["spec"]["imagePullSecrets"].take();
    ensure!(column(&names, "name").contains(&SECRET), "{names}");

    // A second one for a host replaces the first, and a wrong one does not.
    dana.send(&set, registry(&gitea.url(), keep(Gitea::shared().token()))).await?;
    dana.refused(&set, registry(&gitea.url(), "canary-wrong"), REFUSED).await?;
    let all = dana.get(ALL).await?;
    ensure!(column(&all["credentials"], "host") == [gitea.host()] && !all.to_string().contains(USER), "{all}");
    let (terminal, kubeconfig) = (Terminal("pulled"), cluster.kubeconfig().display().to_string());
    let by_kubeconfig = |words: &str| format!("app {words} -a pulled --kubeconfig {kubeconfig}");
    terminal.exits(0, &by_kubeconfig(&format!("deploy --image {repository}:1"))).await?;
    typing(&terminal, PASSWORD, 0, &by_kubeconfig(&format!("credentials set registry {own} --username {USER}")))
        .await?;

    let remove = by_kubeconfig(&format!("credentials remove registry {}", gitea.host()));
    mentions(&terminal.exits(0, &remove).await?, &["Removed"])?;
    mentions(&terminal.exits(7, &remove).await?, &["there is no registry credential"])?;
    dana.send("POST /api/projects/pulled/deploy", deploy).await?;
    project.reaches("ImageNotFound").await?;
    dana.send(&format!("DELETE {ALL}/registry/{own}"), Value::Null).await?;
    ensure!(dana.get(ALL).await? == json!({"credentials": []}));
    Ok(())
}

async fn credentials_are_stored_and_removed_by_forms(cluster: Arc<Cluster>) -> Result<()> {
    let ((console, project), gitea) = (begin(&cluster, "connected").await?, Gitea::shared());
    let (browser, app) = (console.visitor("dana").await?, format!("{}/ui/apps/connected", console.url));
    console.grant("dana", "developer", "connected").await?;
    let made = make("user/repos", json!({"name": "connected", "private": true})).await?;
    let (url, own) = (text(&made["clone_url"]), project.platform.own.host());

    let form = browser.click(&browser.open(&format!("{app}/deploy?from=git")).await?, "credentials/set").await?;
    let form = browser.submit(&form, &[("address", url), ("token", "canary-wrong")]).await?;
    ensure!(form.body.contains("rejected this token") && !form.body.contains("canary"), "{form}");
    let deploy = browser.submit(&form, &[("address", url), ("token", keep(gitea.token()))]).await?.is(200)?;
    mentions(&deploy.body, &[&format!("There is a token for {}", gitea.host()), "connected.git"])?;
    mentions(&browser.submit(&deploy, &[("git", url)]).await?.is(200)?.body, &["What will happen"])?;

    let form = browser.open(&format!("{app}/credentials/set?kind=registry")).await?;
    let list = browser.submit(&form, &[("address", &own), ("username", USER), ("token", PASSWORD)]).await?.is(200)?;
    mentions(&list.body, &["Git repositories", "Images", &own])?;
    browser.click(&list, "host=").await?.is(200)?;
    let mut removal = browser.click(&list, "/remove").await?.is(200)?;
    // Its form has no field by which to tell it from those of the layout.
    removal.body = removal.body.split_once("<main").context("the page has no content")?.1.to_owned();
    let list = browser.submit(&removal, &[]).await?.is(200)?;
    ensure!(!list.body.contains("Git repositories") && list.body.contains(&own), "{list}");
    ensure!(!console.log().contains("a page prints a value that is not there"), "{}", console.log());
    Ok(())
}

/// The installation allows 127.0.0.1 alone. Both servers are the test's own.
async fn credentials_are_not_tried_at_a_private_address(cluster: Arc<Cluster>) -> Result<()> {
    const SET: &str = "POST /api/projects/guarded/credentials";
    let (console, _project) = begin(&cluster, "guarded").await?;
    let (allowed, closed) = (TcpListener::bind("127.0.0.1:0").await?, TcpListener::bind("127.0.0.2:0").await?);
    let (near, far) = (format!("http://{}", allowed.local_addr()?), format!("http://{}", closed.local_addr()?));
    let as_number = format!("http://0x7f000002:{}", closed.local_addr()?.port());
    let connections = Arc::new(AtomicUsize::new(0));
    let (count, target) = (connections.clone(), far.clone());
    tokio::spawn(async move {
        while closed.accept().await.is_ok() {
            count.fetch_add(1, Ordering::Relaxed);
        }
    });
    let point_away = move |uri: Uri| {
        let challenge = [(header::WWW_AUTHENTICATE, format!("Bearer realm=\"{target}/token\""))];
        std::future::ready(match uri.path() {
            "/v2/" => (StatusCode::UNAUTHORIZED, challenge, "canary-body").into_response(),
            _ => (StatusCode::FOUND, [(header::LOCATION, target.clone())], "canary-body").into_response(),
        })
    };
    tokio::spawn(axum::serve(allowed, axum::Router::new().fallback(point_away)).into_future());
    let mut told = Vec::new();
    for (body, part) in [
        (git(&format!("{far}/a/b"), "canary-token"), "private or in-cluster"),
        (git(&format!("{as_number}/a/b"), "canary-token"), "private or in-cluster"),
        (registry(&far, "canary-token"), "private or in-cluster"),
        (registry(&near, "canary-token"), "127.0.0.2 has a private or in-cluster"),
        (git(&format!("{near}/a/b"), "canary-token"), "redirects to another server"),
        (registry(&format!("{near}/a/b"), "canary-token"), "redirects to another server"),
    ] {
        told.push(console.admin.refused(SET, body, REFUSED).await.and_then(|said| mentions(&said, &[part])));
    }
    console.all(told)?;
    ensure!(connections.load(Ordering::Relaxed) == 0, "the console has connected to the closed address");
    Ok(())
}

/// Any server with a certificate of an unknown authority stands for the Git server, since the handshake fails.
async fn credentials_and_deploys_name_the_value_for_a_private_authority(cluster: Arc<Cluster>) -> Result<()> {
    const PATH: &str = "/api/projects/authority";
    let ((console, project), server) = (begin(&cluster, "authority").await?, Registry::start(Kind::Distribution2)?);
    let url = format!("{}/acme/shop", server.url());
    let answer = console.admin.call(&format!("POST {PATH}/credentials"), git(&url, "canary-token")).await?;
    answer.refusal(REFUSED)?;
    mentions(&answer.body, &["registries.caBundle"])?;
    console.admin.send(&format!("POST {PATH}/deploy"), json!({"git": {"url": url}})).await?;
    let status = project.reaches("SourceUnavailable").await?;
    ensure!(status["phase"] == "Failed" && text(&status["message"]).contains("registries.caBundle"), "{status}");
    // The controller would ask every second, beside all later tests.
    project.delete("App", "authority").await
}
