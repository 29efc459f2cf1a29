//! What cert-manager's objects say about a certificate. Pure.
//!
//! A Certificate tells only of an order that has ended. With a wrong solver or issuer none ever does: the cause is then
//! in a Challenge or in the CertificateRequest, and a Certificate that is being renewed stays `Ready`.

use std::time::Duration;

use bko_apps_core::edge::NAMESPACE;
use bko_base::{elapsed, printable};
use jiff::Timestamp;
use kube::core::DynamicObject;
use serde_json::Value;

use crate::failure::{Failure, Reason};
use crate::record::Note;

const LONGEST_MESSAGE: usize = 500;
/// DNS has spread a record by then.
const PATIENCE: Duration = Duration::from_secs(600);

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn find<'a>(status: &'a Value, kind: &str) -> Option<&'a Value> {
    status["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind)
}

fn current<'a>(certificate: &'a DynamicObject, kind: &str) -> Option<&'a Value> {
    let is_current = |it: &&Value| {
        it["observedGeneration"].as_i64().is_none_or(|seen| Some(seen) >= certificate.metadata.generation)
    };
    find(&certificate.data["status"], kind).filter(is_current)
}

fn says(words: &str) -> String {
    printable::line(&format!("cert-manager says {words}"), LONGEST_MESSAGE)
}

fn words(condition: &Value) -> String {
    says(&format!("{}: {}", text(&condition["reason"]), text(&condition["message"])))
}

/// What a Certificate's conditions say. A failed renewal leaves it `Ready`, and shows only in `Issuing`.
pub(super) fn note(certificate: &DynamicObject) -> Note {
    match (current(certificate, "Ready"), current(certificate, "Issuing")) {
        (_, Some(issuing)) if issuing["status"] == "False" => {
            let name = certificate.metadata.name.as_deref().unwrap_or_default();
            let hint = format!("see `kubectl -n {NAMESPACE} describe certificate {name}`");
            Note::Failed(Failure::new(Reason::Refused, words(issuing), hint))
        }
        (Some(ready), _) if ready["status"] == "True" => Note::Fine,
        (Some(ready), _) => Note::Waiting(words(ready)),
        (None, _) => Note::Waiting("cert-manager has not seen the request yet".into()),
    }
}

/// For how long cert-manager has been at work, if it is. The condition keeps its generation when the spec changes.
pub(super) fn at_work(certificate: &DynamicObject, now: Timestamp) -> Option<Duration> {
    let issuing = find(&certificate.data["status"], "Issuing").filter(|it| it["status"] == "True")?;
    Some(elapsed::between(text(&issuing["lastTransitionTime"]).parse().unwrap_or(now), now))
}

/// The name of the CertificateRequest that it works on.
pub(super) fn request_name(certificate: &DynamicObject) -> String {
    let revision = certificate.data["status"]["revision"].as_u64().unwrap_or_default();
    format!("{}-{}", certificate.metadata.name.as_deref().unwrap_or_default(), revision.saturating_add(1))
}

/// What that work waits for. An error of the solver is a failure at once, and anything else once it has lasted.
pub(super) fn obstacle(host: &str, challenges: &[Value], request: &Value, lasted: Duration) -> Option<Note> {
    let is_for_host = |challenge: &&Value| {
        let star = if challenge["spec"]["wildcard"] == true { "*." } else { "" };
        host.strip_prefix(star) == challenge["spec"]["dnsName"].as_str()
            && challenge["metadata"]["deletionTimestamp"].is_null()
    };
    let challenge = challenges.iter().filter(is_for_host).find(|it| !text(&it["status"]["reason"]).is_empty());
    let (what, hint, is_error) = if let Some(challenge) = challenge {
        let (status, kind) = (&challenge["status"], text(&challenge["spec"]["type"]));
        let hint = format!("check the {kind} solver, and see `kubectl -n {NAMESPACE} describe challenges`");
        let is_error = status["state"] == "pending" && status["presented"] != true;
        // Projects read this, and the words of a DNS provider may quote its credential.
        let what = match (kind, is_error) {
            ("HTTP-01", _) => says(&format!("of its challenge: {}", text(&status["reason"]))),
            (_, true) => "cert-manager cannot make the DNS record of its challenge".into(),
            (_, false) => "cert-manager waits for the DNS record of its challenge".into(),
        };
        (what, hint, is_error)
    } else {
        let ready = find(&request["status"], "Ready").filter(|it| it["status"] != "True")?;
        let issuer = printable::line(text(&request["spec"]["issuerRef"]["name"]), 253);
        (words(ready), format!("check the issuer {issuer}, and see `kubectl -n {NAMESPACE} describe orders`"), false)
    };
    let has_failed = is_error || lasted >= PATIENCE;
    Some(if has_failed { Note::Failed(Failure::new(Reason::Stalled, what, hint)) } else { Note::Waiting(what) })
}

/// Whether a Challenge cannot go, since its solver fails to remove a record that it has never made. It would block
/// every later one for that name, also after the solver is mended.
pub(super) fn is_stuck(challenge: &Value) -> bool {
    let status = &challenge["status"];
    !challenge["metadata"]["deletionTimestamp"].is_null()
        && status["state"] == "pending"
        && status["presented"] != true
        && text(&status["reason"]).starts_with("Error cleaning up")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn note_of(conditions: &[(&str, &str, i64)]) -> Note {
        let condition = |(kind, status, seen): &(&str, &str, i64)| json!({"type": kind, "status": status, "observedGeneration": seen, "reason": "Why", "message": kind});
        let status = json!({"conditions": Vec::from_iter(conditions.iter().map(condition))});
        note(&serde_json::from_value(json!({"metadata": {"name": "a", "generation": 2}, "status": status})).unwrap())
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
        assert_eq!(issuing, Note::Waiting("cert-manager says Why: Ready".into()));
        let renewal = note_of(&[("Ready", "True", 2), ("Issuing", "False", 2)]);
        assert!(matches!(renewal, Note::Failed(it) if it.message.starts_with("cert-manager says Why: Issuing")));
    }

    #[test]
    fn a_renewal_is_work_on_the_next_revision() {
        let issuing = json!({"type": "Issuing", "status": "True", "lastTransitionTime": "1969-12-31T23:50:00Z"});
        let object = json!({"metadata": {"name": "a-tls"}, "status": {"revision": 3, "conditions": [issuing]}});
        let certificate = serde_json::from_value(object).unwrap();
        assert_eq!(at_work(&certificate, Timestamp::UNIX_EPOCH), Some(PATIENCE));
        assert_eq!(request_name(&certificate), "a-tls-4");
    }

    #[test]
    fn what_holds_an_order_up_is_told_and_fails_if_it_is_an_error_or_lasts() {
        let ready = json!({"type": "Ready", "status": "False", "reason": "Pending", "message": "no issuer"});
        let request = json!({"status": {"conditions": [ready]}});
        let mut by_http = challenge(true, "wrong status code");
        by_http["spec"]["type"] = "HTTP-01".into();
        for (host, challenge, lasted, want) in [
            ("*.a.test", by_http, Duration::ZERO, (false, "of its challenge: wrong status code")),
            ("*.a.test", challenge(false, "bad key"), Duration::ZERO, (true, "cannot make the DNS record")),
            ("*.a.test", challenge(true, "no TXT"), Duration::ZERO, (false, "waits for the DNS record")),
            ("*.a.test", challenge(true, "no TXT"), PATIENCE, (true, "waits for the DNS record")),
            ("*.a.test", challenge(false, ""), Duration::ZERO, (false, "Pending: no issuer")),
            ("a.test", challenge(false, "bad key"), PATIENCE, (true, "Pending: no issuer")),
        ] {
            let (has_failed, message) = match obstacle(host, &[challenge], &request, lasted) {
                Some(Note::Failed(failure)) => (true, failure.message),
                Some(Note::Waiting(message)) => (false, message),
                other => panic!("{other:?}"),
            };
            assert!(has_failed == want.0 && message.contains(want.1), "{want:?}: {message}");
            assert!(!message.contains("bad key") && !message.contains("no TXT"), "{message}");
        }
        assert_eq!(obstacle("a.test", &[], &Value::Null, PATIENCE), None);
    }

    #[test]
    fn only_a_deleted_challenge_that_has_left_nothing_behind_is_stuck() {
        let failing = "Error cleaning up challenge: bad key";
        assert!(!is_stuck(&challenge(false, failing)));
        for (presented, reason, want) in [(false, failing, true), (true, failing, false), (false, "bad key", false)] {
            let mut deleted = challenge(presented, reason);
            deleted["metadata"] = json!({"deletionTimestamp": "2026-01-01T00:00:00Z"});
            assert_eq!(is_stuck(&deleted), want, "{deleted}");
        }
    }
}
