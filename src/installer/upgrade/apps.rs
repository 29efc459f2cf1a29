//! Which apps answer. IO: the API server, and through it a pod of the edge, so that neither DNS nor a firewall matters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context as _;
use bko_apps_core::api::{App, AppPhase, READY};
use bko_apps_core::edge::{self, SleepState};
use bko_apps_core::{backup_stop, disk};
use bko_base::condition;
use bko_core::upgrade::Answering;
use bko_runtime::http_client::{self, Proxy, tls};
use bko_runtime::port_forward::{self, Tunnel};
use futures::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::networking::v1::Ingress;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::working::is_ready;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const CONCURRENCY: usize = 8;
/// The journal must fit into a ConfigMap.
const MAX_CHECKED: usize = 2000;
const MAX_ROUTERS_BYTES: usize = 64 << 20;
/// Traefik's answer for a host that has no route. Many apps in Go answer the same.
const PLAIN_404: &[u8] = b"404 page not found\n";
const NO_ROUTE: &str = "the edge has no route for it";

/// The status of an app's own answer, or what came instead.
type Answer = Result<u16, String>;

/// A host or an app that has stopped answering.
pub(super) struct Silent {
    pub(super) entry: Answering,
    pub(super) cause: String,
    /// Whether the edge has no route for it, which is never the app's own fault.
    pub(super) is_unrouted: bool,
}

/// A router in Traefik's API.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Router {
    rule: String,
    status: String,
}

/// Each host that answers now, and each ready app that has no host at the edge.
pub(super) async fn answering(client: &Client) -> anyhow::Result<Vec<Answering>> {
    let (apps, mut found) = (awake(client).await?, Vec::new());
    let answers = ask(client, apps.iter().flat_map(hosts).take(MAX_CHECKED).collect()).await?;
    for app in &apps {
        let (uid, generation) = (app.uid().unwrap_or_default(), app.metadata.generation.unwrap_or_default());
        let entry = |host| Answering { uid: uid.clone(), generation, host };
        let statuses = hosts(app).filter_map(|host| Some((host.to_owned(), *answers.get(host)?.as_ref().ok()?)));
        found.extend(statuses.map(|answered| entry(Some(answered))));
        if hosts(app).next().is_none() && unready(app).is_none() {
            found.push(entry(None));
        }
    }
    found.truncate(MAX_CHECKED);
    Ok(found)
}

/// The entries of `before` that do not answer now.
pub(super) async fn silent(client: &Client, before: &[Answering]) -> anyhow::Result<Vec<Silent>> {
    let apps = awake(client).await?;
    let still_expected = Vec::from_iter(before.iter().filter_map(|entry| Some((entry, unchanged(&apps, entry)?))));
    let hosts = still_expected.iter().filter_map(|(entry, _)| Some(entry.host.as_ref()?.0.as_str()));
    let answers = ask(client, hosts.collect()).await?;
    let failure = |entry: &Answering, app: &App| match &entry.host {
        Some((host, status)) => {
            let now = regression(*status, answers.get(host)?)?;
            Some(format!("app {} answered {status} at {host}, but now {now}", app.name_any()))
        }
        None => Some(format!("app {} is no longer ready: {}", app.name_any(), unready(app)?)),
    };
    let silent = still_expected.into_iter().filter_map(|(entry, app)| {
        let is_unrouted = entry.host.as_ref().and_then(|(host, _)| answers.get(host)).is_some_and(is_unrouted);
        Some(Silent { entry: entry.clone(), cause: failure(entry, app)?, is_unrouted })
    });
    Ok(silent.collect())
}

/// An app that somebody has destroyed, scaled or otherwise changed says nothing about the release.
fn unchanged<'a>(apps: &'a [App], entry: &Answering) -> Option<&'a App> {
    let app = apps.iter().find(|app| app.metadata.uid.as_ref() == Some(&entry.uid))?;
    (app.metadata.generation == Some(entry.generation)).then_some(app)
}

/// What is wrong with an answer, given the status from before the upgrade.
fn regression(before: u16, now: &Answer) -> Option<String> {
    match now {
        Ok(status) if *status >= 400 && before < 400 => Some(format!("it answers {status}")),
        Ok(_) => None,
        Err(instead) => Some(instead.clone()),
    }
}

fn judge(status: u16, body: &[u8]) -> Answer {
    match status {
        404 if body == PLAIN_404 => Err(NO_ROUTE.to_owned()),
        500.. => Err(format!("it answers {status}")),
        _ => Ok(status),
    }
}

fn is_unrouted(answer: &Answer) -> bool {
    answer.as_ref().is_err_and(|instead| instead == NO_ROUTE)
}

/// Whether the host has routers, and the edge has disabled none of them. Rules quote their hosts.
fn is_routed(routers: &[Router], host: &str) -> bool {
    let own = Vec::from_iter(routers.iter().filter(|router| router.rule.split(['`', '"']).any(|part| part == host)));
    !own.is_empty() && own.iter().all(|router| router.status != "disabled")
}

fn hosts(app: &App) -> impl Iterator<Item = &str> {
    let domains = app.status.iter().flat_map(|status| &status.domains);
    domains.filter(|domain| domain.served).map(|domain| domain.host.as_str())
}

fn unready(app: &App) -> Option<&str> {
    match app.status.as_ref().and_then(|status| condition::find(&status.conditions, READY)) {
        Some(ready) => (ready.status != "True").then_some(ready.message.as_str()),
        None => Some("it has no status"),
    }
}

/// The apps that are meant to answer, and that a request would not wake.
async fn awake(client: &Client) -> anyhow::Result<Vec<App>> {
    let all = ListParams::default();
    let apps = Api::<App>::all(client.clone()).list(&all).await.context("cannot list the apps")?;
    let routes = Api::<Ingress>::namespaced(client.clone(), edge::NAMESPACE).list(&all).await;
    let is_asleep = |route: &&Ingress| {
        let state = route.annotations().get(edge::annotation::SLEEP).and_then(|state| SleepState::parse(state));
        matches!(state, Some(SleepState::Drowsy | SleepState::Asleep))
    };
    let routes = routes.context("cannot list the routes of the edge")?;
    let asleep = BTreeSet::from_iter(routes.iter().filter(is_asleep).map(|route| route.name_any()));
    let is_awake = |app: &App| !is_stopped(app) && !asleep.contains(&edge::route_name(&app.name_any()));
    Ok(apps.items.into_iter().filter(is_awake).collect())
}

fn is_stopped(app: &App) -> bool {
    let status = app.status.as_ref();
    let ready = status.and_then(|status| condition::find(&status.conditions, READY));
    app.metadata.deletion_timestamp.is_some()
        || app.spec.maintenance
        || disk::Stop::of(&app.metadata).is_some()
        || status.is_some_and(|status| status.phase == Some(AppPhase::Sleeping))
        || ready.is_some_and(|ready| ready.reason == backup_stop::STOPPED_FOR_BACKUP)
}

/// Requests `/` of each host from a ready pod of the edge.
async fn ask(client: &Client, hosts: Vec<&str>) -> anyhow::Result<BTreeMap<String, Answer>> {
    if hosts.is_empty() {
        return Ok(BTreeMap::new());
    }
    let pods = Api::<Pod>::namespaced(client.clone(), edge::NAMESPACE);
    let of_edge = ListParams::default().labels(&format!("app.kubernetes.io/name={}", edge::NAME));
    let listed = pods.list(&of_edge).await.context("cannot list the pods of the edge")?;
    let pod = listed.iter().find(|pod| is_ready(pod) && pod.metadata.deletion_timestamp.is_none());
    let pod = pod.context("no pod of the edge is ready")?.name_any();
    let [_, https] = edge::PUBLIC_PORTS;
    // Otherwise a user without this permission would find that no app answers, and so none would be checked.
    Tunnel::open(&pods, &pod, https).await.context("cannot reach the edge through the API server")?.close();

    let listener = TcpListener::bind(("127.0.0.1", 0)).await.context("cannot listen on 127.0.0.1")?;
    let address = listener.local_addr()?;
    let builder = http_client::builder(tls::any_certificate(), Proxy::Never).timeout(REQUEST_TIMEOUT);
    let http = &hosts.iter().fold(builder, |builder, host| builder.resolve(host, address)).build()?;
    let answers = stream::iter(hosts).map(|host| async move {
        let answer = request(http, host, address.port()).await.unwrap_or_else(|error| {
            let cause = http_client::causes(&error).last().map(ToString::to_string);
            Err(format!("the request fails: {}", cause.unwrap_or_default()))
        });
        (host.to_owned(), answer)
    });
    let mut answers = tokio::select! {
        answers = answers.buffer_unordered(CONCURRENCY).collect::<BTreeMap<String, Answer>>() => answers,
        () = port_forward::serve(&listener, || async { Tunnel::open(&pods, &pod, https).await.ok() }) => {
            anyhow::bail!("the port forward to the edge was closed")
        }
    };
    // Behind a working route, the plain 404 is the app's own answer.
    if answers.values().any(is_unrouted)
        && let Ok(Some(routers)) = timeout(REQUEST_TIMEOUT, routers(&pods, &pod)).await
    {
        for (host, answer) in &mut answers {
            if is_unrouted(answer) && is_routed(&routers, host) {
                *answer = Ok(404);
            }
        }
    }
    Ok(answers)
}

async fn routers(pods: &Api<Pod>, pod: &str) -> Option<Vec<Router>> {
    let stream = Tunnel::open(pods, pod, edge::ADMIN_PORT).await.ok()?.into_stream();
    let request = http::Request::get("/api/http/routers?per_page=1000000").header(http::header::HOST, edge::NAME);
    let mut answer = http_client::exchange(stream, request.body(()).ok()?).await.ok()?;
    let body = answer.body(MAX_ROUTERS_BYTES).await.ok()?;
    bko_base::json::from_slice(&body).ok()
}

async fn request(http: &reqwest::Client, host: &str, port: u16) -> reqwest::Result<Answer> {
    let mut response = http.get(format!("https://{host}:{port}/")).header(http::header::HOST, host).send().await?;
    let status = response.status().as_u16();
    // Any other body may be a stream that never ends.
    let body =
        if status == 404 { http_client::read_bounded(&mut response, PLAIN_404.len()).await? } else { Vec::new() };
    Ok(judge(status, &body))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_answer_of_the_app_that_is_no_worse_than_before_counts() {
        for (before, status, body, is_regression) in [
            (200, 200, "", false),
            (200, 302, "", false),
            (404, 404, "no such order", false),
            (401, 200, "", false),
            (404, 404, "404 page not found\n", true),
            (200, 404, "no such order", true),
            (401, 502, "", true),
        ] {
            assert_eq!(
                regression(before, &judge(status, body.as_bytes())).is_some(),
                is_regression,
                "{before} {status}"
            );
        }
    }

    #[test]
    fn a_host_is_routed_only_if_it_has_routers_and_all_of_them_work() {
        let routers: Vec<Router> = serde_json::from_value(json!([
            {"rule": "Host(`a.example`) && PathPrefix(`/`)", "status": "enabled"},
            {"rule": "Host(\"b.example\")", "status": "warning"},
            {"rule": "Host(`c.example`) && PathPrefix(`/`)", "status": "disabled"},
            {"rule": "Host(`c.example`) && Path(`/x`)", "status": "enabled"},
        ]))
        .unwrap();
        let routed = ["a.example", "b.example", "c.example", "example"].map(|host| is_routed(&routers, host));
        assert_eq!(routed, [true, true, false, false]);
    }

    #[test]
    fn an_app_that_was_changed_destroyed_or_stopped_is_not_expected_to_answer() {
        let app = |metadata: serde_json::Value, phase: &str| -> App {
            let object = json!({"metadata": metadata, "spec": {}, "status": {"phase": phase}});
            serde_json::from_value(object).unwrap()
        };
        let entry = Answering { uid: "a".into(), generation: 2, host: None };
        for (app, is_expected) in [
            (app(json!({"uid": "a", "generation": 2}), "Failed"), true),
            (app(json!({"uid": "a", "generation": 2}), "Sleeping"), false),
            (app(json!({"uid": "a", "generation": 3}), "Running"), false),
            (app(json!({"uid": "b", "generation": 2}), "Running"), false),
            (app(json!({"uid": "a", "generation": 2, "deletionTimestamp": "2026-01-01T00:00:00Z"}), "Running"), false),
        ] {
            assert_eq!(unchanged(&[app], &entry).is_some_and(|app| !is_stopped(app)), is_expected);
        }
    }
}
