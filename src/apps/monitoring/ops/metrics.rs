//! The figures of an app and of the cluster, from their server through the API server's proxy. Shell.

use std::collections::BTreeMap;
use std::time::Duration;

use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::project::{self, PUSH_SECRET};
use bko_apps_metrics::reported_disks;
use bko_apps_metrics::samples::Samples;
use bko_apps_metrics::wire::{AppMetrics, Capacity, DiskUse, MetricsQuery, PROXY, TOKEN_HEADER, TOKEN_SECRET};
use bko_base::printable;
use http::{HeaderValue, StatusCode};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::client::Body;
use kube::{Api, Client};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::data::ops::disk_limit::disk_report;
use crate::data::ops::objects;
use crate::ops::context::{Context, Failure, Outcome, Reason, ask, because, unless};

/// How long a list of volumes waits for the server of metrics.
const DISKS_TIMEOUT: Duration = Duration::from_secs(5);

/// The space that a volume's files take.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct VolumeUse {
    /// The volume's name.
    pub(crate) name: String,
    /// The space at the last measurement.
    pub(crate) used_bytes: u64,
}

/// Requests, errors, latency, CPU and memory.
pub(crate) async fn of_app(ctx: &Context, query: MetricsQuery) -> Outcome<AppMetrics> {
    ctx.app().await?;
    let words = json!(query);
    let pairs = ["range", "by", "mode"].map(|name| format!("{name}={}", words[name].as_str().unwrap_or_default()));
    get(&ctx.client, &format!("/apps/{}?{}", ctx.name, pairs.join("&")), ctx.get(PUSH_SECRET).await?).await
}

/// How full an add-on's disk is. Of several servers, the one with most data counts.
pub(crate) async fn of_disk(ctx: &Context, kind: AddonKind, name: &str) -> Outcome<DiskUse> {
    let addon = objects::existing(ctx, kind.into(), name).await?;
    let disks = of_claims(ctx).await?;
    Ok(disk_of(&disks, kind, name, addon.data["status"]["provider"].as_str()))
}

/// The volumes that are measured.
pub(crate) async fn of_volumes(ctx: &Context) -> Outcome<Vec<VolumeUse>> {
    ctx.app().await?;
    let claims = of_claims(ctx).await.unwrap_or_default();
    let volumes = claims.iter().filter_map(|(claim, disk)| {
        Some(VolumeUse { name: claim.strip_prefix(&project::claim(""))?.into(), used_bytes: disk.used_bytes? })
    });
    Ok(volumes.collect())
}

/// The use of a project's claims. Without the server of metrics, it comes from the controller's report, which covers
/// all projects and so is closed to a developer's kubeconfig.
async fn of_claims(ctx: &Context) -> Outcome<BTreeMap<String, DiskUse>> {
    let (path, secret) = (format!("/apps/{}/disks", ctx.name), ctx.get(PUSH_SECRET).await?);
    let failure = match tokio::time::timeout(DISKS_TIMEOUT, get(&ctx.client, &path, secret)).await {
        Ok(Ok(claims)) => return Ok(claims),
        Ok(Err(failure)) => failure,
        Err(_) => because(Reason::Unavailable, "metrics are unavailable: the metrics server is not responding"),
    };
    let reported = reported_disks(&disk_report(&ctx.client).await.unwrap_or_default(), &ctx.namespace);
    if reported.is_empty() { Err(failure) } else { Ok(reported) }
}

fn disk_of(claims: &BTreeMap<String, DiskUse>, kind: AddonKind, name: &str, provider: Option<&str>) -> DiskUse {
    let is_own = |claim: &str| match provider {
        // CloudNativePG numbers the claims of a Cluster.
        Some("cnpg") => claim.rsplit_once('-').is_some_and(|(of, number)| of == name && number.parse::<u32>().is_ok()),
        _ => claim == kind.claim(name),
    };
    let own = claims.iter().filter(|(claim, _)| is_own(claim)).map(|(_, disk)| *disk);
    own.max_by_key(|disk| disk.used_bytes).unwrap_or_default()
}

/// What the nodes have, and what is requested and used of it.
pub(crate) async fn capacity(client: &Client) -> Outcome<Capacity> {
    get(client, "/cluster", cluster_token(client).await?).await
}

/// The memory of all pods, and the use of all claims that have a disk of their own.
pub(crate) async fn samples(client: &Client) -> Outcome<Samples> {
    get(client, "/cluster/samples", cluster_token(client).await?).await
}

async fn cluster_token(client: &Client) -> Outcome<Option<Secret>> {
    let secrets = Api::<Secret>::namespaced(client.clone(), NAMESPACE);
    // Without the token, the answer still tells whether there is a server.
    let secret =
        ask(format!("read Secret {NAMESPACE}/{TOKEN_SECRET}"), unless(403, secrets.get_opt(TOKEN_SECRET))).await?;
    Ok(secret.flatten())
}

async fn get<T: DeserializeOwned>(client: &Client, path: &str, secret: Option<Secret>) -> Outcome<T> {
    let token = secret.and_then(|secret| secret.data?.remove("token")).unwrap_or_default();
    let mut token = HeaderValue::from_bytes(token.0.trim_ascii())?;
    token.set_sensitive(true);
    let request = http::Request::get(format!("{PROXY}{path}")).header(TOKEN_HEADER, token).body(Body::empty())?;
    let answer = async {
        let (head, body) = client.send(request).await?.into_parts();
        Ok((head.status, body.collect_bytes().await?))
    };
    match ask("fetch metrics", answer).await? {
        (StatusCode::OK, body) => Ok(bko_base::json::from_slice(&body)?),
        (status, body) => Err(refusal(status, &String::from_utf8_lossy(&body))),
    }
}

/// The server answers in plain text, the API server with a Status.
fn refusal(status: StatusCode, text: &str) -> Failure {
    let of_api_server = serde_json::from_str::<Status>(text).unwrap_or_default();
    let said = printable::line(of_api_server.message.as_deref().unwrap_or(text), 500);
    let failure = because(Reason::Unavailable, format!("metrics are unavailable: {said}"));
    let missing_kind = of_api_server.details.and_then(|details| details.kind);
    match status.as_u16() {
        404 if missing_kind.as_deref() == Some("services") => because(Reason::Refused, "metrics are disabled").hint(
            "ask an administrator to run `bko-install cluster init --set prometheus.enabled=true`, or to set \
                 `prometheus.url` to an existing Prometheus",
        ),
        401 => failure.hint(format!(
            "a project's token is in its Secret {PUSH_SECRET}, which the controller creates; the cluster's \
                 token is in {NAMESPACE}/{TOKEN_SECRET}"
        )),
        403 => failure
            .hint(format!("you need the Role bko-developer in {NAMESPACE}, which `bko-install cluster init` creates")),
        _ => failure.hint(format!(
            "check that Prometheus is running: `bko-install cluster status` and `kubectl -n {NAMESPACE} logs \
                 prometheus-0 --all-containers`"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_is_absent_is_told_from_one_that_is_down() {
        let problem = |status, text| refusal(StatusCode::from_u16(status).unwrap(), text).into_problem();
        let off = problem(404, r#"{"message": "services \"prometheus\" not found", "details": {"kind": "services"}}"#);
        assert!(off.reason == Reason::Refused && off.hint.unwrap().contains("prometheus.enabled=true"));
        for (status, text) in [(503, r#"{"message": "no endpoints"}"#), (502, "no endpoints")] {
            let down = problem(status, text);
            assert_eq!(
                (down.reason, down.error.as_str()),
                (Reason::Unavailable, "metrics are unavailable: no endpoints")
            );
        }
    }

    #[test]
    fn the_use_of_a_disk_is_that_of_the_addons_own_claims() {
        let claims = [("postgres-db", 1), ("redis-db", 2), ("db-1", 3), ("db-2", 4), ("db-2-1", 5), ("db-old", 6)];
        let disk =
            |(claim, used): (&str, u64)| (claim.to_owned(), DiskUse { used_bytes: Some(used), ..DiskUse::default() });
        let claims = BTreeMap::from(claims.map(disk));
        let used = |kind, provider| disk_of(&claims, kind, "db", provider).used_bytes;
        assert_eq!([Some("builtin"), Some("cnpg")].map(|it| used(AddonKind::Postgres, it)), [Some(1), Some(4)]);
        assert_eq!([AddonKind::Redis, AddonKind::ObjectBucket].map(|kind| used(kind, None)), [Some(2), None]);
    }
}
