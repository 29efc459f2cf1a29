//! The certificates in a cluster, and what the next `cluster init` would do with each.
#![expect(clippy::disallowed_methods, reason = "the age of a certificate needs the time")]

use bko_core::certificate::issue::{IssueError, LiveSecrets, Outcome, dry_run_issue};
use bko_core::certificate::rotate::{self, Stage};
use bko_core::certificate::{CertificateSpec, Decision, LiveCertificate};
use bko_engine::cli::exit::Failure;
use jiff::Timestamp;
use serde::Serialize;

use super::declared;
use crate::ops::secrets;

const INSIGHT: &str = "insight";

/// One certificate.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    /// Its name in the declarations.
    pub name: String,
    /// `namespace/name`.
    pub secret: String,
    /// `keep`, `issue`, `renew`, `provided` or `blocked`.
    pub verdict: &'static str,
    /// Why; may be empty.
    pub reason: String,
    /// The rotation stage, for an authority that is being replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotation: Option<String>,
    /// Absent if the Secret holds no certificate.
    #[serde(flatten)]
    pub certificate: Option<Facts>,
}

/// What a certificate says.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
#[expect(missing_docs, reason = "the fields of X.509")]
pub struct Facts {
    pub subject: String,
    pub issuer: String,
    pub names: Vec<String>,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
    pub days_left: i64,
}

/// All declared certificates, the authority first.
pub async fn list(client: &kube::Client, namespace: &str, operator_namespace: &str) -> Result<Vec<Row>, Failure> {
    let mut specs = declared(namespace, operator_namespace, true)?;
    let mut live = LiveSecrets::new();
    for spec in &specs {
        if let Some(secret) = secrets::get(client, &spec.namespace, &spec.secret).await? {
            live.insert((spec.namespace.clone(), spec.secret.clone()), secret.into());
        }
    }
    // Only its Secret tells here whether the installation has insight.
    specs.retain(|spec| spec.name != INSIGHT || live.contains_key(&(spec.namespace.clone(), spec.secret.clone())));
    Ok(rows(&specs, &live, Timestamp::now())?)
}

pub(crate) fn rows(specs: &[CertificateSpec], live: &LiveSecrets, now: Timestamp) -> Result<Vec<Row>, IssueError> {
    let row = |outcome: &Outcome| {
        let spec = &outcome.spec;
        let secret = live.get(&(spec.namespace.clone(), spec.secret.clone()));
        let certificate = secret.map(|secret| match spec.is_authority() {
            true => LiveCertificate::read_authority(&secret.data),
            false => LiveCertificate::read_leaf(&secret.data),
        });
        let stage = secret.filter(|_| spec.is_authority()).map(|secret| rotate::stage(&secret.data));
        let rotation = stage.filter(|stage| *stage != Stage::Idle).map(|stage| stage.to_string());
        Row { rotation, ..row(spec, certificate.and_then(Result::ok).as_ref(), &outcome.decision, now) }
    };
    Ok(dry_run_issue(specs, live, now)?.iter().map(row).collect())
}

fn row(spec: &CertificateSpec, live: Option<&LiveCertificate>, decision: &Decision, now: Timestamp) -> Row {
    let reason = match decision {
        Decision::Keep => String::new(),
        Decision::Issue(why) | Decision::Renew(why) | Decision::Blocked(why) => why.to_string(),
        Decision::Provided(faults) => Vec::from_iter(faults.iter().map(ToString::to_string)).join("; "),
    };
    Row {
        name: spec.name.clone(),
        secret: spec.secret_path(),
        verdict: decision.word(),
        rotation: None,
        reason,
        certificate: live.map(|live| Facts {
            subject: live.subject.clone(),
            issuer: live.issuer.clone(),
            names: live
                .dns_names
                .iter()
                .cloned()
                .chain(live.ip_addresses.iter().map(ToString::to_string))
                .chain(live.uris.iter().cloned())
                .collect(),
            not_before: live.not_before,
            not_after: live.not_after,
            days_left: live.days_left(now),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn insight_s_certificate_is_listed_but_never_exported_as_the_client_s() {
        let has_it = |has_insight| {
            let specs = declared("builds", "operator", has_insight).ok();
            specs.map(|specs| specs.iter().any(|spec| spec.name == INSIGHT))
        };
        assert_eq!([true, false].map(has_it), [Some(true), Some(false)]);
    }
}
