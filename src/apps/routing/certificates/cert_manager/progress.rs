//! Explains how far cert-manager has got with a certificate.
//!
//! In: a Certificate, its CertificateRequest and the open Challenges. Out: a [`Note`] for the user. IO: none.
//!
//! A Certificate reports only orders that have finished. With a wrong solver or issuer no order finishes: the cause is
//! then in a Challenge or in the CertificateRequest, and a Certificate that is being renewed stays `Ready`.

use std::time::Duration;

use bko_apps_core::edge::NAMESPACE;
use bko_base::{elapsed, printable};
use bko_workload::fields::MetadataExt as _;
use bko_workload::operators::cert_manager::{Certificate, CertificateRequest, Challenge, Condition};
use jiff::Timestamp;

use crate::failure::{Failure, Reason};
use crate::record::Note;

const LONGEST_MESSAGE: usize = 500;
/// How long an order may wait before that counts as a failure. A DNS record has propagated by then.
const ORDER_TIMEOUT: Duration = Duration::from_secs(600);

/// A Certificate's condition of this type, unless it describes an earlier generation.
fn current_condition<'a>(certificate: &'a Certificate, type_: &str) -> Option<&'a Condition> {
    let condition = certificate.status.condition(type_)?;
    condition.observed_generation.is_none_or(|seen| Some(seen) >= certificate.metadata.generation).then_some(condition)
}

/// Quotes a message of cert-manager on one printable line, after a label such as a condition's reason.
fn quote(label: &str, message: &str) -> String {
    printable::line(&format!("cert-manager reports {label}: {message}"), LONGEST_MESSAGE)
}

/// The note for a Certificate's conditions. A failed renewal leaves `Ready` true, and shows only in `Issuing`.
pub(super) fn note(certificate: &Certificate) -> Note {
    match (current_condition(certificate, "Ready"), current_condition(certificate, "Issuing")) {
        (_, Some(issuing)) if issuing.status == "False" => {
            let hint = format!("see `kubectl -n {NAMESPACE} describe certificate {}`", certificate.metadata.name());
            Note::Failed(Failure::new(Reason::Refused, quote(&issuing.reason, &issuing.message), hint))
        }
        (Some(ready), _) if ready.status == "True" => Note::Fine,
        (Some(ready), _) => Note::Waiting(quote(&ready.reason, &ready.message)),
        (None, _) => Note::Waiting("cert-manager has not seen the request yet".into()),
    }
}

/// For how long cert-manager has been issuing a certificate, or `None` if it is not.
pub(super) fn issuing_for(certificate: &Certificate, now: Timestamp) -> Option<Duration> {
    // The generation is not compared, because this condition keeps its generation when the spec changes.
    let issuing = certificate.status.condition("Issuing").filter(|condition| condition.status == "True")?;
    let since = issuing.last_transition_time.as_ref().and_then(|time| time.parse().ok());
    Some(elapsed::between(since.unwrap_or(now), now))
}

/// The name of the CertificateRequest for a Certificate's next revision.
pub(super) fn request_name(certificate: &Certificate) -> String {
    format!("{}-{}", certificate.metadata.name(), certificate.status.revision.saturating_add(1))
}

/// What a host's order of this age waits for. A solver's error fails at once, and anything else after the timeout.
pub(super) fn obstacle(host: &str, open: &[Challenge], request: &CertificateRequest, age: Duration) -> Option<Note> {
    let is_for_host = |challenge: &&Challenge| {
        let name = if challenge.spec.wildcard { host.strip_prefix("*.") } else { Some(host) };
        name == Some(challenge.spec.dns_name.as_str()) && challenge.metadata.deletion_timestamp.is_none()
    };
    let challenge = open.iter().filter(is_for_host).find(|challenge| !challenge.status.reason.is_empty());
    let (what, hint) = if let Some(Challenge { spec, status, .. }) = challenge {
        // A project's members read the note, and the error of a DNS provider may quote its credential.
        let what = match spec.type_.as_str() {
            "HTTP-01" => quote("for its challenge", &status.reason),
            _ if status.awaits_solver() => "cert-manager cannot create the DNS record of its challenge".into(),
            _ => "cert-manager is waiting for the DNS record of its challenge".into(),
        };
        (what, format!("check the {} solver, and see `kubectl -n {NAMESPACE} describe challenges`", spec.type_))
    } else {
        let ready = request.status.condition("Ready").filter(|condition| condition.status != "True")?;
        let issuer = printable::line(&request.spec.issuer_ref.name, 253);
        let hint = format!("check the issuer {issuer}, and see `kubectl -n {NAMESPACE} describe orders`");
        (quote(&ready.reason, &ready.message), hint)
    };
    let has_failed = challenge.is_some_and(|challenge| challenge.status.awaits_solver()) || age >= ORDER_TIMEOUT;
    Some(if has_failed { Note::Failed(Failure::new(Reason::Stalled, what, hint)) } else { Note::Waiting(what) })
}

/// Whether a Challenge's deletion cannot finish, because its solver fails to remove a record that it never created.
/// Such a Challenge blocks all later ones for its name, even after the solver is fixed.
pub(super) fn is_stuck(challenge: &Challenge) -> bool {
    let Challenge { metadata, status, .. } = challenge;
    metadata.deletion_timestamp.is_some() && status.awaits_solver() && status.reason.starts_with("Error cleaning up")
}

#[cfg(test)]
mod tests {
    use bko_base::json::from_value;
    use serde_json::{Value, json};

    use super::*;

    fn note_of(conditions: &[(&str, &str, i64)]) -> Note {
        let condition = |(kind, status, seen): &(&str, &str, i64)| json!({"type": kind, "status": status, "observedGeneration": seen, "reason": "Why", "message": kind});
        let status = json!({"conditions": Vec::from_iter(conditions.iter().map(condition))});
        note(
            &bko_base::json::from_value(&json!({"metadata": {"name": "a", "generation": 2}, "status": status}))
                .unwrap(),
        )
    }

    fn challenge(presented: bool, reason: &str) -> Value {
        json!({
            "spec": {"type": "DNS-01", "dnsName": "a.test", "wildcard": true},
            "status": {"state": "pending", "presented": presented, "reason": reason},
        })
    }

    #[test]
    fn the_conditions_of_the_present_generation_are_mirrored() {
        assert_eq!(note_of(&[("Ready", "True", 2)]), Note::Fine);
        assert_eq!(note_of(&[("Ready", "True", 1), ("Issuing", "False", 1)]), note_of(&[]));
        let issuing = note_of(&[("Ready", "False", 2), ("Issuing", "True", 2)]);
        assert_eq!(issuing, Note::Waiting("cert-manager reports Why: Ready".into()));
        let renewal = note_of(&[("Ready", "True", 2), ("Issuing", "False", 2)]);
        assert!(matches!(renewal, Note::Failed(it) if it.message.starts_with("cert-manager reports Why: Issuing")));
    }

    #[test]
    fn a_renewal_is_work_on_the_next_revision() {
        let issuing = json!({"type": "Issuing", "status": "True", "lastTransitionTime": "1969-12-31T23:50:00Z"});
        let object = json!({"metadata": {"name": "a-tls"}, "status": {"revision": 3, "conditions": [issuing]}});
        let certificate = bko_base::json::from_value(&object).unwrap();
        assert_eq!(issuing_for(&certificate, Timestamp::UNIX_EPOCH), Some(ORDER_TIMEOUT));
        assert_eq!(request_name(&certificate), "a-tls-4");
    }

    #[test]
    fn what_holds_an_order_up_is_told_and_fails_if_it_is_an_error_or_lasts() {
        let ready = json!({"type": "Ready", "status": "False", "reason": "Pending", "message": "no issuer"});
        let request: CertificateRequest = from_value(&json!({"status": {"conditions": [ready]}})).unwrap();
        let mut by_http = challenge(true, "wrong status code");
        by_http["spec"]["type"] = "HTTP-01".into();
        for (host, challenge, lasted, want) in [
            ("*.a.test", by_http, Duration::ZERO, (false, "for its challenge: wrong status code")),
            ("*.a.test", challenge(false, "bad key"), Duration::ZERO, (true, "cannot create the DNS record")),
            ("*.a.test", challenge(true, "no TXT"), Duration::ZERO, (false, "is waiting for the DNS record")),
            ("*.a.test", challenge(true, "no TXT"), ORDER_TIMEOUT, (true, "is waiting for the DNS record")),
            ("*.a.test", challenge(false, ""), Duration::ZERO, (false, "Pending: no issuer")),
            ("a.test", challenge(false, "bad key"), ORDER_TIMEOUT, (true, "Pending: no issuer")),
        ] {
            let (has_failed, message) = match obstacle(host, &[from_value(&challenge).unwrap()], &request, lasted) {
                Some(Note::Failed(failure)) => (true, failure.message),
                Some(Note::Waiting(message)) => (false, message),
                other => panic!("{other:?}"),
            };
            assert!(has_failed == want.0 && message.contains(want.1), "{want:?}: {message}");
            assert!(!message.contains("bad key") && !message.contains("no TXT"), "{message}");
        }
        assert_eq!(obstacle("a.test", &[], &CertificateRequest::default(), ORDER_TIMEOUT), None);
    }

    #[test]
    fn only_a_deleted_challenge_that_has_left_nothing_behind_is_stuck() {
        let failing = "Error cleaning up challenge: bad key";
        assert!(!is_stuck(&from_value(&challenge(false, failing)).unwrap()));
        for (presented, reason, want) in [(false, failing, true), (true, failing, false), (false, "bad key", false)] {
            let mut deleted = challenge(presented, reason);
            deleted["metadata"] = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
            assert_eq!(is_stuck(&from_value(&deleted).unwrap()), want, "{deleted}");
        }
    }
}
