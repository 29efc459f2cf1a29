//! Whether the network keeps the scratch app and a stranger apart. Only pods of this run are dialled. Shell.

use bko_apps::ops::addons::server::Server;
use bko_apps_addons_core::postgres;
use bko_apps_core::bindings::AddonKind::Postgres;
use bko_base::error::failed;
use bko_base::readiness::{Pin, State, assess};
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::Outcome;
use super::api::{self, name, text};
use super::app::App;
use super::database::DATABASE;
use super::obstacles::Watched;
use super::sources::{PORT, PROBE};
use super::trial::{POLICY_TIMEOUT, persist};

const STEP: &str = "policies";
const STRANGER: &str = "stranger";

pub(super) async fn verify(app: &App<'_>) {
    let trial = app.trial;
    if !app.config.network_policy {
        trial.skip(STEP, "the installation gives projects no network policies", None);
    } else if trial.needs(STEP, &["deploy"]) {
        trial.step(STEP, &[Watched::Labelled(app.scratch.namespace(), String::new())], hold(app)).await;
    }
}

async fn hold(app: &App<'_>) -> Outcome<String> {
    let (trial, web) = (app.trial, app.pod().await?);
    let pods = format!("/api/v1/namespaces/{}/pods", app.scratch.namespace());
    api::create(&trial.client, &pods, &stranger(&app.image, &web)).await?;
    let stranger = persist(trial.args.timeout, async || {
        let pod = api::get(&trial.client, &format!("{pods}/{STRANGER}")).await?;
        match assess(pod.as_ref(), &Pin::default()) {
            State::Ready => Ok(pod.unwrap_or_default()),
            State::Pending(why) | State::Failed(why) => Err(failed(format!("pod {STRANGER}: {why}"))),
        }
    })
    .await?;
    // Otherwise a probe that cannot connect at all would prove every policy.
    if !reaches(app, &stranger, &stranger, PORT).await? {
        return Err(failed("a pod does not reach its own address, so nothing is known of the policies"));
    }
    let database;
    let mut ways = vec![
        ("from another namespace to the app", &stranger, &web, PORT),
        ("from the app to another namespace", &web, &stranger, PORT),
    ];
    if trial.has_passed("database") {
        let pod = Server::of(&app.context, Postgres, DATABASE).await?.pod;
        let path = format!("/api/v1/namespaces/{}/pods/{pod}", app.scratch.project());
        database = api::get(&trial.client, &path).await?.unwrap_or_default();
        ways.push(("from another namespace to the database", &stranger, &database, postgres::PORT));
    }
    persist(POLICY_TIMEOUT, async || expect_closed(app, &ways).await).await
}

/// Each way has a description, the two pods and a port.
async fn expect_closed(app: &App<'_>, ways: &[(&str, &Value, &Value, u16)]) -> Outcome<String> {
    let found = try_join_all(ways.iter().map(|(_, from, to, port)| reaches(app, from, to, *port))).await?;
    let open = Vec::from_iter(ways.iter().zip(found).filter(|(_, is_open)| *is_open).map(|(way, _)| way.0));
    if open.is_empty() {
        return Ok(format!("closed {}", Vec::from_iter(ways.iter().map(|way| way.0)).join(", ")));
    }
    let hint = if open.len() == ways.len() {
        "the cluster's network does not enforce NetworkPolicies; EKS, GKE and OKE do so only on request"
    } else {
        "another NetworkPolicy opens that way, or pods have public addresses that the installation must close"
    };
    Err(failed(format!("a connection is open {}", open.join(", "))).hint(hint))
}

async fn reaches(app: &App<'_>, from: &Value, to: &Value, port: u16) -> Outcome<bool> {
    let address = to["status"]["podIP"].as_str().ok_or_else(|| failed(format!("pod {} has no address", name(to))))?;
    let command = ["perl", "-e", PROBE, address, &port.to_string()].map(str::to_owned).into();
    match api::exec(&app.trial.client, text(&from["metadata"]["namespace"]), name(from), command).await?.as_str() {
        "open" => Ok(true),
        "closed" => Ok(false),
        other => Err(failed(format!("the probe in pod {} has printed {other:?}", name(from)))),
    }
}

/// A pod that no policy of ours selects, on a node that may run apps.
fn stranger(image: &str, web: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": STRANGER},
        "spec": {
            "nodeSelector": web["spec"]["nodeSelector"],
            "tolerations": web["spec"]["tolerations"],
            "restartPolicy": "Never",
            "activeDeadlineSeconds": 3600,
            "terminationGracePeriodSeconds": 1,
            "automountServiceAccountToken": false,
            "securityContext": {"runAsNonRoot": true, "runAsUser": 999, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": STRANGER,
                "image": image,
                "command": ["perl", "-e", PROBE],
                "env": [{"name": "PORT", "value": PORT.to_string()}],
                "readinessProbe": {"tcpSocket": {"port": PORT}, "periodSeconds": 1},
                "resources": {"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}},
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            }],
        },
    })
}
