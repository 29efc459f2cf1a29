//! When certificates end, by what is public: the record, or the status of cert-manager's objects. Pure.

use std::collections::BTreeMap;

use bko_core::certificate::{CertificateSpec, Mode};
use bko_core::manifest::Rendered;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::components::Seen;
use super::view::{Certificate, Validity};

/// cert-manager should have renewed a certificate long before.
const SOON: SignedDuration = SignedDuration::from_hours(14 * 24);

pub(super) fn of(
    rendered: Option<&Rendered>,
    ends: &BTreeMap<String, Timestamp>,
    seen: &[Seen<'_>],
    now: Timestamp,
) -> Vec<Certificate> {
    let is_provided = rendered.is_some_and(|rendered| rendered.mode == Mode::Provided);
    let specs = rendered.iter().flat_map(|it| &it.certificates).filter(|spec| !(is_provided && spec.is_authority()));
    let own = specs.map(|spec| recorded(spec, ends.get(&spec.secret_path()).copied(), now));
    let live = seen.iter().filter_map(|seen| seen.live.as_ref());
    own.chain(live.filter(|live| live["kind"] == "Certificate").map(|live| managed(live, now))).collect()
}

/// A server renews a leaf without a word to the record, so that is believed only until then.
fn recorded(spec: &CertificateSpec, end: Option<Timestamp>, now: Timestamp) -> Certificate {
    let is_due = |end: Timestamp| end.duration_since(now).as_secs_f64() <= spec.renew_before.as_secs_f64();
    let (state, note) = match end {
        None => (Validity::Unchecked, "the expiry date is only in its Secret"),
        Some(end) if !is_due(end) => (Validity::Valid, "as of the last installer run"),
        Some(_) if spec.is_authority() => {
            (Validity::Due, "as of the last installer run; certificate authorities are not renewed automatically")
        }
        Some(_) => (
            Validity::Unchecked,
            "renewal was due after the last installer run; the new expiry date is only in its Secret",
        ),
    };
    let not_after = end.filter(|_| state != Validity::Unchecked);
    Certificate { secret: spec.secret_path(), authority: spec.is_authority(), not_after, state, note: note.into() }
}

fn managed(live: &Value, now: Timestamp) -> Certificate {
    let text = |pointer| live.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let not_after = text("/status/notAfter").parse::<Timestamp>().ok();
    let state = match not_after {
        None => Validity::Unchecked,
        Some(end) if end <= now => Validity::Expired,
        Some(end) if end.duration_since(now) <= SOON => Validity::Due,
        Some(_) => Validity::Valid,
    };
    Certificate {
        secret: format!("{}/{}", text("/metadata/namespace"), text("/spec/secretName")),
        authority: live["spec"]["isCA"] == true,
        not_after,
        state,
        note: if not_after.is_some() {
            "as reported by cert-manager"
        } else {
            "cert-manager has not issued the certificate"
        }
        .into(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn day(number: i64) -> Timestamp {
        Timestamp::from_second(number * 86_400).unwrap()
    }

    #[test]
    fn a_recorded_end_is_believed_until_a_server_may_have_renewed_it() {
        let spec = |role: Value| -> CertificateSpec {
            let spec = json!({
                "name": "a", "component": "c", "runlevel": "rc1", "namespace": "n", "secret": "s", "labels": {},
                "commonName": "a", "role": role, "dnsNames": [], "ipAddresses": [], "lifetime": 365 * 86_400,
                "renewBefore": 30 * 86_400, "optional": false, "source": "",
            });
            bko_base::json::from_value(&spec).unwrap()
        };
        let (leaf, authority) =
            (spec(json!({"kind": "leaf", "issuer": "ca", "usages": []})), spec(json!({"kind": "authority"})));
        let told = |spec, end: Option<i64>| {
            let told = recorded(spec, end.map(day), day(100));
            (told.state, told.not_after)
        };
        assert_eq!(told(&leaf, Some(131)), (Validity::Valid, Some(day(131))));
        for end in [Some(130), Some(99), None] {
            assert_eq!(told(&leaf, end), (Validity::Unchecked, None), "{end:?}");
        }
        assert_eq!(told(&authority, Some(130)), (Validity::Due, Some(day(130))));
    }

    #[test]
    fn cert_manager_says_when_its_certificates_end() {
        let state = |end: Option<i64>| managed(&json!({"status": {"notAfter": end.map(day)}}), day(100)).state;
        let want = [Validity::Valid, Validity::Due, Validity::Expired, Validity::Unchecked];
        assert_eq!([Some(115), Some(114), Some(100), None].map(state), want);
    }
}
