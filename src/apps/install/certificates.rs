//! What `cluster check` says about the certificates that the installation itself asks of the edge. IO: reads their
//! records, and cert-manager's Challenges, in [`health`].

use bko_apps_core::edge::{CertificateRecord, CertificateRequest, CertificateSource, NAMESPACE, annotation};
use bko_base::clock::Clock;
use bko_base::object::Live;
use bko_base::{json, printable};
use bko_core::manifest::Rendered;
use bko_core::preflight::{Check, Finding};
use bko_engine::cluster::{ApiAnswer, Cluster, RequestError};
use bko_workload::operators::cert_manager::dns_solver_message;
use jiff::Timestamp;

const CERTIFICATE: Check = Check::new(405, "edge-certificate");
const LONGEST_MESSAGE: usize = 1200;

pub(super) async fn health(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    let challenges = format!("/apis/acme.cert-manager.io/v1/namespaces/{NAMESPACE}/challenges");
    let mut findings = Vec::new();
    for request in requests(rendered) {
        match cluster.ask(&format!("/api/v1/namespaces/{NAMESPACE}/configmaps/{}", request.name)).await? {
            ApiAnswer::Yes(map) => {
                let data = json::from_value(&map["data"]).unwrap_or_default();
                let mut record = CertificateRecord::from_data(&data);
                // Projects can read the record, so it lacks the DNS provider's message.
                if let Some(message) =
                    record.message.as_mut().filter(|_| request.source == CertificateSource::CertManager)
                    && let ApiAnswer::Yes(list) = cluster.ask(&challenges).await?
                    && let Some(words) = dns_solver_message(&list, &request.host)
                {
                    *message = format!("cert-manager reports for its DNS-01 challenge: {words}");
                }
                findings.push(judge(&request, &record, Clock::default().now()));
            }
            ApiAnswer::No { forbidden: true, .. } => return Ok(vec![CERTIFICATE.unseen("read the edge's ConfigMaps")]),
            // No controller has run, which the check of the components tells.
            ApiAnswer::No { .. } => {}
        }
    }
    Ok(findings)
}

fn requests(rendered: &Rendered) -> Vec<CertificateRequest> {
    let ingresses = rendered.objects.iter().filter(|object| object.id.kind == "Ingress");
    let texts = ingresses.filter_map(|object| Live(&object.body).annotation(annotation::CERTIFICATES));
    texts.flat_map(|text| serde_json::from_str::<Vec<CertificateRequest>>(text).unwrap_or_default()).collect()
}

fn judge(request: &CertificateRequest, record: &CertificateRecord, now: Timestamp) -> Finding {
    let host = &request.host;
    let is_other = |id: &Option<String>| id.as_ref().is_some_and(|id| *id != request.source.id());
    if record.host != *host || is_other(&record.source) {
        let hint = "see `kubectl -n bko-apps logs deployment/bko-apps`";
        return CERTIFICATE.warn(format!("the controller has not started issuing the certificate of {host}"), hint);
    }
    let end = record.not_after.filter(|end| *end > now);
    let has_failed = record.reason.is_some();
    let state = match end {
        Some(end) if is_other(&record.obtained_from) => {
            format!("is not issued, and the previous one is valid until {end}")
        }
        Some(end) if has_failed => format!("is valid until {end}, but could not be renewed"),
        Some(end) => return CERTIFICATE.ok(format!("the certificate of {host} is valid until {end}")),
        None => "is not issued".to_owned(),
    };
    let said = record.message.as_ref().map(|text| format!(": {}", printable::line(text, LONGEST_MESSAGE)));
    let message = format!("the certificate of {host} {state}{}", said.unwrap_or_default());
    let hint = match &record.reason {
        Some(reason) => format!("docs/reference/reasons.md explains {}", printable::line(reason, 64)),
        None => "check again in a few minutes".to_owned(),
    };
    if has_failed && end.is_none() { CERTIFICATE.fail(message, hint) } else { CERTIFICATE.warn(message, hint) }
}

#[cfg(test)]
mod tests {
    use bko_core::preflight::CheckStatus;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_failure_without_a_certificate_fails() {
        let source = CertificateSource::CertManager;
        let request = CertificateRequest { host: "*.a.test".into(), name: "wildcard-tls".into(), source };
        let (past, soon) = ("1969-12-31T00:00:00Z", "1970-01-02T00:00:00Z");
        for (mut data, verdict, says) in [
            (json!({"notAfter": soon}), CheckStatus::Ok, "is valid until 1970-01-02"),
            (json!({"message": "no TXT"}), CheckStatus::Warn, "is not issued: no TXT"),
            (json!({"reason": "Stalled", "message": "bad key"}), CheckStatus::Fail, "is not issued: bad key"),
            (json!({"reason": "Stalled", "notAfter": past}), CheckStatus::Fail, "is not issued"),
            (json!({"reason": "Stalled", "notAfter": soon}), CheckStatus::Warn, "could not be renewed"),
            (json!({"obtainedFrom": "platform", "notAfter": soon}), CheckStatus::Warn, "the previous one is valid"),
            (json!({"source": "platform", "notAfter": soon}), CheckStatus::Warn, "has not started"),
        ] {
            data["host"] = "*.a.test".into();
            let record = CertificateRecord::from_data(&json::from_value(&data).unwrap());
            let finding = judge(&request, &record, Timestamp::UNIX_EPOCH);
            assert!(finding.verdict == verdict && finding.message.contains(says), "{finding:?}");
        }
    }
}
