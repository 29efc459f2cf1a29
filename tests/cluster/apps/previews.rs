//! The loop of previews with the rights and the policy that the installer renders. The forge is played, so the
//! controller runs in this process.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_apps_controller::{Environment, Lookup};
use bko_apps_core::api::{Git, Image, label};
use bko_apps_core::connection::{Notice, Repository};
use bko_apps_core::credentials::{self, CredentialKind, Login};
use bko_apps_core::preview::{self, Approval, Request};
use bko_apps_core::reconcile::{Settings, Unavailable};
use bko_apps_core::{project, root};
use bko_runtime::server::Server;
use bko_testkit::pebble::Dns;
use bko_testkit::{Cluster, Test, eventually, test};
use futures::future::BoxFuture;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::Client;
use kube::config::{KubeConfigOptions, Kubeconfig};
use serde_json::{Value, json};

use crate::apps::edge::Edge;
use bko_testkit::apps::export::export;
use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::{Project, text};

const TOKEN: &str = "canary-of-the-forge";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(previews_follow_the_forge_within_the_rights_of_the_controller).serial()]
}

struct Played {
    settings: Arc<Settings>,
    /// None while the forge is silent.
    open: Mutex<Option<Vec<Request>>>,
    comments: Mutex<BTreeMap<u32, String>>,
}

fn answer<'a, T: Send + 'a>(known: Option<T>) -> Lookup<'a, T> {
    Box::pin(async { known.ok_or(Unavailable::Away("nobody answers".into())) })
}

impl Environment for Played {
    fn settings(&self) -> Arc<Settings> {
        self.settings.clone()
    }

    fn reload(&self) -> Result<bool> {
        Ok(false)
    }

    fn image<'a>(&'a self, _: &'a str, _: &'a [String], _: &'a [String]) -> Lookup<'a, Image> {
        answer(None)
    }

    fn head<'a>(&'a self, _: &'a Git, _: Option<&'a str>, _: Option<&'a str>) -> Lookup<'a, String> {
        answer(None)
    }

    fn open_requests<'a>(&'a self, _: &'a Repository, _: &'a [u32]) -> Lookup<'a, Vec<Request>> {
        answer(self.open.lock().unwrap().clone())
    }

    fn comment<'a>(&'a self, _: &'a Repository, number: u32, _: &'a str, text: &'a str) -> Lookup<'a, ()> {
        self.comments.lock().unwrap().insert(number, text.into());
        answer(Some(()))
    }

    fn set_status<'a>(&'a self, _: &'a Repository, _: &'a Notice) -> Lookup<'a, ()> {
        answer(Some(()))
    }

    fn store_commit<'a>(&'a self, _: &'a Repository, commit: &'a str, _: &'a str) -> Lookup<'a, String> {
        answer(Some(commit[..1].repeat(64)).filter(|_| !commit.starts_with('0')))
    }

    fn addons<'a>(&'a self, server: &'a Server) -> BoxFuture<'a, ()> {
        Box::pin(bko_apps_data_controller::run(server, self.settings(), Default::default()))
    }
}

impl Played {
    /// Each with its number, the digit of its commit, and whether it comes from a fork.
    fn list(&self, open: &[(u32, &str, bool)]) {
        let request = |&(number, digit, from_fork): &(u32, &str, bool)| Request {
            number,
            head: digit.repeat(40),
            from_fork,
            updated: Timestamp::now(),
            ..Request::default()
        };
        *self.open.lock().unwrap() = Some(open.iter().map(request).collect());
    }

    async fn says(&self, number: u32, part: &str) -> Result<()> {
        let look = async || {
            let comment = self.comments.lock().unwrap().get(&number).cloned().unwrap_or_default();
            comment.contains(part).then_some(()).context(comment)
        };
        eventually(&format!("the comment on {number} says {part}"), look).await
    }
}

async fn previews_follow_the_forge_within_the_rights_of_the_controller(cluster: Arc<Cluster>) -> Result<()> {
    let dns = Dns::start(Ipv4Addr::LOCALHOST.into())?;
    let test = async |edge: &Edge| {
        edge.platform.kill();
        for object in export("apps", &[]).await? {
            let (kind, name) = (text(&object["kind"]), text(&object["metadata"]["name"]));
            if kind.starts_with("ValidatingAdmissionPolicy") && name == "bko-apps" {
                let all = format!("{}s", kind.to_lowercase()).replace("policys", "policies");
                let place = format!("/apis/admissionregistration.k8s.io/v1/{all}/{name}?fieldManager=test");
                edge.platform.send("PATCH", &place, &object).await?;
            } else if kind.starts_with("ClusterRole") && name == "bko-apps-previews" {
                edge.platform.put(&object).await?;
            }
        }
        let file = Kubeconfig::read_from(Platform::account())?;
        let client: Client =
            kube::Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await?.try_into()?;
        let parent = Project::create(&cluster, "previewed").await?;
        Box::pin(is_held_to_previews(&client, &parent)).await?;
        let settings =
            Settings { config: edge.config.clone(), key: b"the key of this test".into(), ..Settings::default() };
        let played = Arc::new(Played { settings: settings.into(), open: Mutex::default(), comments: Mutex::default() });
        let server = Server::new(client, None);
        tokio::select! {
            () = Box::pin(bko_apps_controller::run(&server, played.clone(), Default::default())) => unreachable!(),
            outcome = Box::pin(story(&cluster, &parent, &played)) => outcome,
        }
    };
    Edge::run(&cluster, &dns, json!({}), test).await
}

async fn is_held_to_previews(client: &Client, other: &Project) -> Result<()> {
    let is_refused = async |method: &str, place: String, body: Value| {
        let (kind, manager) = match method {
            "PATCH" => ("application/apply-patch+yaml", "&fieldManager=test&force=true"),
            _ => ("application/json", ""),
        };
        let request = http::Request::builder().method(method).uri(format!("{place}?dryRun=All{manager}"));
        let said = client.request_text(request.header("content-type", kind).body(body.to_string().into_bytes())?).await;
        let said = said.unwrap_or_else(|error| error.to_string());
        said.contains("ValidatingAdmissionPolicy 'bko-apps'").then_some(()).with_context(|| format!("{place}: {said}"))
    };
    let namespace = |name: &str, parent: Option<&str>, level: &str| {
        let mut labels = json!({label::APP: name, root::ENFORCE: level, root::WARN: level});
        parent.iter().for_each(|parent| labels[preview::PARENT] = json!(parent));
        json!({"metadata": {"name": project::namespace(name), "labels": labels}})
    };
    let all = path("Namespace", "");
    let unlabelled = namespace("a-pr-1", None, "restricted");
    eventually("the policy holds", async || is_refused("POST", all.clone(), unlabelled.clone()).await).await?;
    is_refused("POST", all.clone(), namespace("a", Some("a"), "restricted")).await?;
    is_refused("POST", all.clone(), namespace("a-pr-1", Some("a"), "privileged")).await?;
    let dry = json!({"dryRun": ["All"]});
    is_refused("DELETE", format!("{all}/{}", other.namespace), dry.clone()).await?;
    is_refused("DELETE", format!("{}/{}", path("App", &other.namespace), other.name), dry).await?;
    for object in project::forwarder_access(&other.name) {
        let place = format!("{}/{}", path(text(&object["kind"]), &other.namespace), project::FORWARDER);
        is_refused("PATCH", place, object).await?;
    }
    Ok(())
}

async fn story(cluster: &Cluster, parent: &Project, played: &Played) -> Result<()> {
    let (platform, name) = (parent.platform, parent.name.as_str());
    let named = async |number| Project::named(cluster, &preview::name(name, number)).await;
    let (own, fork, taken) = (named(1).await?, named(2).await?, named(3).await?);
    let is_gone = async |project: &Project| {
        let found = platform.get(&format!("{}/{}", path("Namespace", ""), project.namespace)).await;
        found.ok().is_none_or(|found| found["metadata"]["deletionTimestamp"].is_string())
    };
    let secrets = async |project: &Project| anyhow::Ok(json!(project.list("Secret", "").await?).to_string());
    let (kind, server, username) = (CredentialKind::Git, "https://git.example".into(), "u".into());
    let mut logins = Secret::default();
    credentials::write(
        &mut logins,
        &[Login { kind, server, username, token: TOKEN.into(), set_at: None, set_by: None }],
    );
    parent.put("Secret", credentials::SECRET, json!(logins)).await?;
    parent.put("Secret", &project::config_secret(name), json!({"stringData": {"PRODUCTION": "1"}})).await?;
    let vars = |value: &str| json!({"data": {"OF_PREVIEWS": value}});
    parent.put("Secret", &preview::config_secret(name), vars("MQ==")).await?;
    taken.grant(|_| true).await?;
    played.list(&[(1, "a", false), (2, "b", true), (3, "c", false), (4, "0", false)]);
    let connection = json!({"forge": "gitea", "url": "https://git.example/a/b.git"});
    let bindings = json!([{"kind": "Redis", "name": "cache"}]);
    parent
        .request(json!({}), json!({"connection": connection, "review": {"enabled": true}, "bindings": bindings}))
        .await?;

    own.until("Build", &project::build(&own.name, 1), "/spec/revision", json!("a".repeat(40))).await?;
    own.until("StatefulSet", "cache-redis", "/kind", json!("StatefulSet")).await?;
    let held = secrets(&own).await?;
    ensure!(
        held.contains("OF_PREVIEWS") && !held.contains("PRODUCTION") && !held.contains(credentials::SECRET),
        "{held}"
    );
    played.says(2, "needs approval").await?;
    played.says(3, "cannot be deployed").await?;
    played.says(4, "cannot be deployed").await?;
    ensure!(is_gone(&fork).await, "a fork has a project without an approval");

    let mut app = serde_json::from_value(parent.get("App", name).await?)?;
    preview::approve(&mut app, 2, Approval { commit: "b".repeat(40), ..Approval::default() });
    parent.request(json!(app.metadata.annotations), json!({})).await?;
    fork.until("App", &fork.name, "/spec/access", json!("authenticated")).await?;
    ensure!(!secrets(&fork).await?.contains("OF_PREVIEWS"), "a fork has the config vars of previews");
    played.list(&[(1, "d", false), (2, "e", true), (3, "c", false)]);
    own.until("App", &own.name, "/spec/source/blob/ref", json!("d".repeat(40))).await?;
    played.says(2, "`eeeeeee` comes from a fork").await?;
    fork.until("App", &fork.name, "/spec/source/blob/ref", json!("b".repeat(40))).await?;

    *played.open.lock().unwrap() = None;
    parent.until("App", name, "/status/previews/problem", json!("nobody answers")).await?;
    parent.put("Secret", &preview::config_secret(name), vars("Mg==")).await?;
    own.until("Secret", &project::config_secret(&own.name), "/data/OF_PREVIEWS", json!("Mg==")).await?;
    // Nothing must happen, so there is no cause to wait for: this is time for a wrong removal to show.
    tokio::time::sleep(Duration::from_secs(2)).await;
    ensure!(!is_gone(&own).await && !is_gone(&fork).await, "a silent forge has cost a preview");

    played.list(&[(2, "e", true)]);
    played.says(1, "was removed").await?;
    ensure!(is_gone(&own).await && !is_gone(&fork).await && !is_gone(&taken).await, "the wrong one was removed");
    own.has_no("Redis").await?;
    parent.request(json!({}), json!({"connection": null, "review": null})).await?;
    played.says(2, "was removed").await?;
    eventually("the last preview goes with the connection", async || is_gone(&fork).await.then_some(()).context("no"))
        .await
}
