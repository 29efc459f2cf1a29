//! Checks of what is installed: certificates and Secrets.
#![expect(clippy::disallowed_methods, reason = "the age of a certificate needs the time")]

use bko_core::certificate::issue::{LiveSecrets, dry_run_issue};
use bko_core::certificate::{CertificateSpec, Decision, LiveCertificate, LiveSecret};
use bko_core::manifest::Rendered;
use bko_core::preflight::{Check, Finding, secrets};
use jiff::Timestamp;

use crate::cluster::{ApiAnswer, Cluster, RequestError};

/// Days before expiry from which a certificate that we do not renew is reported.
const SOON: i64 = 14;

/// The Secrets that others make.
pub(super) async fn provided(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    match secrets(cluster, secrets::places(rendered)).await? {
        Ok(live) => Ok(secrets::check(rendered, &live, Timestamp::now())),
        Err(path) => Ok(vec![Check::SECRETS.unseen(&format!("get secret {path}"))]),
    }
}

/// Live Secrets; the path of one that may not be looked at.
async fn secrets(
    cluster: &Cluster,
    places: Vec<(String, String)>,
) -> Result<Result<LiveSecrets, String>, RequestError> {
    let mut live = LiveSecrets::new();
    for (namespace, name) in places {
        match cluster.ask(&format!("/api/v1/namespaces/{namespace}/secrets/{name}")).await? {
            ApiAnswer::Yes(secret) => {
                if let Ok(secret) = LiveSecret::from_manifest(&secret) {
                    live.insert((namespace, name), secret);
                }
            }
            ApiAnswer::No { forbidden: true, .. } => return Ok(Err(format!("{namespace}/{name}"))),
            ApiAnswer::No { .. } => {}
        }
    }
    Ok(Ok(live))
}

/// Checks the certificates of an installation.
///
/// # Errors
/// When the API server does not answer.
pub async fn certificates(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    let specs = rendered.declarations().certificates;
    let places = specs.iter().map(|spec| (spec.namespace.clone(), spec.secret.clone())).collect();
    let live = match secrets(cluster, places).await? {
        Ok(live) => live,
        Err(path) => return Ok(vec![Check::CERTIFICATES.unseen(&format!("get secret {path}"))]),
    };
    let now = Timestamp::now();
    let outcomes = match dry_run_issue(&specs, &live, now) {
        Ok(outcomes) => outcomes,
        Err(error) => {
            let hint = error.hint().unwrap_or_else(|| "`bko-install certs list` shows them".into());
            return Ok(vec![Check::CERTIFICATES.fail(error.to_string(), hint)]);
        }
    };
    Ok(outcomes.iter().map(|outcome| certificate(&outcome.spec, &outcome.decision, &live, now)).collect())
}

fn certificate(spec: &CertificateSpec, decision: &Decision, live: &LiveSecrets, now: Timestamp) -> Finding {
    let secret = live.get(&(spec.namespace.clone(), spec.secret.clone()));
    let days = secret.and_then(|secret| {
        let read = if spec.is_authority() { LiveCertificate::read_authority } else { LiveCertificate::read_leaf };
        read(&secret.data).ok().map(|certificate| certificate.days_left(now))
    });
    let name = format!("\"{}\" in Secret {}", spec.name, spec.secret_path());
    match (decision, days) {
        (_, Some(days)) if days < 0 => Check::CERTIFICATES
            .fail(format!("{name} has expired: {decision}"), "renew the certificate: `bko-install cluster init`"),
        (Decision::Keep, Some(days)) => Check::CERTIFICATES.ok(format!("{name} is valid for {days} days")),
        (Decision::Provided(faults), Some(days)) if faults.is_empty() && days > SOON => {
            Check::CERTIFICATES.ok(format!("{name} was supplied by you, and is valid for {days} days"))
        }
        (Decision::Blocked(_), None) if spec.optional => Check::CERTIFICATES
            .ok(format!("{name} is skipped: the key of its certificate authority is not in the cluster")),
        (Decision::Issue(_), None) => Check::CERTIFICATES
            .fail(format!("{name}: {decision}"), "create the certificate: `bko-install cluster init`"),
        _ => Check::CERTIFICATES.warn(
            format!("{name}: {decision}"),
            "`bko-install certs list` shows details; `bko-install cluster init` fixes the certificates that it \
                 manages",
        ),
    }
}
