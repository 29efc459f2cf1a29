//! Whether the network keeps the scratch app and a stranger apart. Only pods of this run are dialled. Shell.

use bko_apps::data::ops::addons::server::Server;
use bko_apps_core::bindings::AddonKind::Postgres;
use bko_apps_data_core::postgres;
use bko_base::error::failed;
use bko_base::json;
use bko_base::readiness::{Around, Pin, State, assess};
use bko_workload::fields::MetadataExt as _;
use bko_workload::parts;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Probe, TCPSocketAction};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ObjectMeta;

use super::app::App;
use super::database::DATABASE;
use super::obstacles::Watched;
use super::sources::{PORT, PROBE};
use super::trial::{POLICY_TIMEOUT, persist};
use super::{Outcome, api};

const STEP: &str = "policies";
const STRANGER: &str = "stranger";

pub(super) async fn verify(app: &App<'_>) {
    let trial = app.trial;
    if !app.config.network_policy {
        trial.skip(STEP, "the installation does not create network policies for projects", None);
    } else if trial.needs(STEP, &["deploy"]) {
        trial.step(STEP, &[Watched::Labelled(app.scratch.namespace(), String::new())], hold(app)).await;
    }
}

async fn hold(app: &App<'_>) -> Outcome<String> {
    let (trial, web) = (app.trial, app.pod().await?);
    let pods = format!("/api/v1/namespaces/{}/pods", app.scratch.namespace());
    api::create(&trial.client, &pods, &json::to_value(&stranger(&app.image, &web))).await?;
    let stranger = persist(trial.args.timeout, async || {
        let pod = api::get(&trial.client, &format!("{pods}/{STRANGER}")).await?.object::<Pod>()?;
        match assess(pod.as_ref().map(json::to_value).as_ref(), &Pin::default(), None, Around::default()) {
            State::Ready => Ok(pod.unwrap_or_default()),
            State::Pending(why) | State::Failed(why) => Err(failed(format!("pod {STRANGER}: {why}"))),
        }
    })
    .await?;
    // Otherwise a probe that cannot connect at all would prove every policy.
    if !reaches(app, &stranger, &stranger, PORT).await? {
        return Err(failed("a pod cannot reach its own address, so the policies could not be tested"));
    }
    let database;
    let mut ways = vec![
        ("from another namespace to the app", &stranger, &web, PORT),
        ("from the app to another namespace", &web, &stranger, PORT),
    ];
    if trial.has_passed("database") {
        let pod = Server::of(&app.context, Postgres, DATABASE).await?.pod;
        let path = format!("/api/v1/namespaces/{}/pods/{pod}", app.scratch.project());
        database = api::get(&trial.client, &path).await?.object::<Pod>()?.unwrap_or_default();
        ways.push(("from another namespace to the database", &stranger, &database, postgres::PORT));
    }
    persist(POLICY_TIMEOUT, async || expect_closed(app, &ways).await).await
}

/// Each way has a description, the two pods and a port.
async fn expect_closed(app: &App<'_>, ways: &[(&str, &Pod, &Pod, u16)]) -> Outcome<String> {
    let found = try_join_all(ways.iter().map(|(_, from, to, port)| reaches(app, from, to, *port))).await?;
    let open = Vec::from_iter(ways.iter().zip(found).filter(|(_, is_open)| *is_open).map(|(way, _)| way.0));
    if open.is_empty() {
        return Ok(format!("closed {}", Vec::from_iter(ways.iter().map(|way| way.0)).join(", ")));
    }
    let hint = if open.len() == ways.len() {
        "the cluster's network does not enforce NetworkPolicies; on EKS, GKE and OKE you must enable that"
    } else {
        "another NetworkPolicy allows that connection, or pods have public addresses that the installation must block"
    };
    Err(failed(format!("a connection is open {}", open.join(", "))).hint(hint))
}

async fn reaches(app: &App<'_>, from: &Pod, to: &Pod, port: u16) -> Outcome<bool> {
    let address = to.status.as_ref().and_then(|status| status.pod_ip.as_deref());
    let address = address.ok_or_else(|| failed(format!("pod {} has no address", to.metadata.name())))?;
    let command = ["perl", "-e", PROBE, address, &port.to_string()].map(str::to_owned).into();
    match api::exec(&app.trial.client, from.metadata.namespace(), from.metadata.name(), command).await?.as_str() {
        "open" => Ok(true),
        "closed" => Ok(false),
        other => Err(failed(format!("the probe in pod {} printed unexpected output: {other:?}", from.metadata.name()))),
    }
}

/// A pod that no policy of ours selects, on a node that may run apps.
fn stranger(image: &str, web: &Pod) -> Pod {
    let resources = parts::resources(&[("cpu", "5m"), ("memory", "16Mi")], &[("memory", "64Mi")]);
    let tcp_socket = Some(TCPSocketAction { host: None, port: IntOrString::Int(PORT.into()) });
    let container = Container {
        command: Some(parts::strings(&["perl", "-e", PROBE])),
        env: Some(vec![parts::variable("PORT", PORT)]),
        readiness_probe: Some(Probe { tcp_socket, period_seconds: Some(1), ..Probe::default() }),
        ..parts::restricted_container(STRANGER, image, &resources)
    };
    let PodSpec { node_selector, tolerations, .. } = web.spec.clone().unwrap_or_default();
    let spec = PodSpec {
        node_selector,
        tolerations,
        restart_policy: Some("Never".into()),
        active_deadline_seconds: Some(3600),
        termination_grace_period_seconds: Some(1),
        ..parts::restricted_pod(999, None, vec![container])
    };
    let metadata = ObjectMeta { name: Some(STRANGER.into()), ..ObjectMeta::default() };
    Pod { metadata, spec: Some(spec), status: None }
}
