//! The fields of cert-manager's kinds that we set or read, and why a challenge is still open. IO: none.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::lists;

/// A certificate that cert-manager obtains and renews.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Certificate {
    pub metadata: ObjectMeta,
    pub status: Status,
}

/// The desired state of a Certificate.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CertificateSpec {
    /// The Secret in which cert-manager stores the certificate and its key.
    pub secret_name: String,
    /// The labels of that Secret.
    pub secret_template: ObjectMeta,
    pub dns_names: Vec<String>,
    pub issuer_ref: IssuerRef,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub common_name: Option<String>,
}

/// A reference to the issuer that signs a certificate.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct IssuerRef {
    pub name: String,
    pub kind: String,
    pub group: String,
}

/// One attempt to obtain a revision of a Certificate.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct CertificateRequest {
    pub spec: CertificateRequestSpec,
    pub status: Status,
}

/// The desired state of a CertificateRequest.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CertificateRequestSpec {
    pub issuer_ref: IssuerRef,
}

/// The status of a Certificate or a CertificateRequest.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Status {
    pub conditions: Vec<Condition>,
    /// How often a Certificate has been issued.
    pub revision: u64,
}

/// A condition. Unlike Kubernetes' own, it may lack its time.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Condition {
    #[serde(rename = "type")]
    pub type_: String,
    pub status: String,
    pub reason: String,
    pub message: String,
    pub observed_generation: Option<i64>,
    pub last_transition_time: Option<String>,
}

/// An ACME challenge, by which cert-manager shows that it controls a name.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Challenge {
    pub metadata: ObjectMeta,
    pub spec: ChallengeSpec,
    pub status: ChallengeStatus,
}

/// What the certificate authority asks for in a Challenge.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ChallengeSpec {
    /// `HTTP-01` or `DNS-01`.
    #[serde(rename = "type")]
    pub type_: String,
    /// The name, without the `*.` of a wildcard.
    pub dns_name: String,
    pub wildcard: bool,
    pub token: String,
    /// The answer to `token`.
    pub key: String,
}

/// The progress of a Challenge.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ChallengeStatus {
    /// The state in ACME, such as `pending`.
    pub state: String,
    /// Whether the solver has published the answer.
    pub presented: bool,
    /// cert-manager's explanation, which may quote the solver's error.
    pub reason: String,
}

impl Status {
    /// The condition of this type.
    pub fn condition(&self, type_: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.type_ == type_)
    }
}

impl ChallengeStatus {
    /// Whether the solver has yet to publish the answer.
    pub fn awaits_solver(&self) -> bool {
        self.state == "pending" && !self.presented
    }
}

/// The message of the host's open DNS-01 challenge, if the list can be decoded and has one.
pub fn dns_solver_message(list: &Value, host: &str) -> Option<String> {
    let name = host.trim_start_matches("*.");
    let challenges: Vec<Challenge> = lists::decode_all(lists::items(list)).ok()?;
    let open = challenges.into_iter().filter(|challenge| challenge.metadata.deletion_timestamp.is_none());
    let own = open.filter(|challenge| challenge.spec.type_ == "DNS-01" && challenge.spec.dns_name == name);
    own.map(|challenge| challenge.status.reason).find(|reason| !reason.is_empty())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_solvers_words_are_those_of_the_hosts_challenge() {
        let of = |name: &str| {
            let spec = json!({"type": "DNS-01", "dnsName": name});
            json!({"metadata": {}, "spec": spec, "status": {"reason": name}})
        };
        let list = json!({"items": [of("b.test"), of("a.test")]});
        assert_eq!(
            [dns_solver_message(&list, "*.a.test"), dns_solver_message(&list, "c.test")],
            [Some("a.test".to_owned()), None]
        );
    }
}
