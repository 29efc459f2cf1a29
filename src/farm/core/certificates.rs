//! The certificates that the farm's server and `up` sign themselves.
//!
//! In: the farm's CA, and the wildcard certificate that names all daemons. Out: declarations, and one daemon's own
//! certificate. IO: none, except that keys are random.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use bko_base::object::Runlevel;
use bko_core::certificate::issue::{IssueError, LiveSecrets, materialise};
use bko_core::certificate::{CertificateSpec, Decision, LiveCertificate, LiveSecret, Role, SecretData, Usage};
use jiff::Timestamp;

use crate::config::DataPath;
use crate::key::ProjectKey;
use crate::settings::Settings;

/// The Secret of the farm's CA, in the operator namespace.
pub const AUTHORITY_SECRET: &str = "buildkit-operator-ca";

const DAY: Duration = Duration::from_secs(86_400);

/// Why a daemon gets no certificate.
#[derive(Debug, thiserror::Error)]
pub enum SignError {
    /// The CA cannot be read, has expired or lacks its key.
    #[error("Secret \"{AUTHORITY_SECRET}\" has no valid CA with its key; `bko-install certs list` says why")]
    NoAuthority,
    /// A key or certificate could not be made.
    #[error(transparent)]
    Issue(IssueError),
}

impl Settings {
    /// Whether the server gives each daemon its own certificate, instead of the one of `certs_secret`.
    pub fn signs_daemons(&self) -> bool {
        self.identity.data_path == DataPath::Project && self.has_authority && !self.cert_manager_certs
    }
}

/// The declaration of the farm's CA.
pub fn authority() -> CertificateSpec {
    CertificateSpec {
        role: Role::Authority,
        lifetime: 3650 * DAY,
        renew_before: 400 * DAY,
        ..leaf("ca", "buildkit-operator CA", Usage::ServerAuth, vec![])
    }
}

/// The declaration of a certificate that the farm's CA signs.
pub fn leaf(name: &str, common_name: &str, usage: Usage, dns_names: Vec<String>) -> CertificateSpec {
    CertificateSpec {
        name: name.to_owned(),
        component: "certificates".to_owned(),
        runlevel: Runlevel::ALL[1],
        namespace: "certs".to_owned(),
        secret: name.to_owned(),
        labels: BTreeMap::new(),
        common_name: common_name.to_owned(),
        role: Role::Leaf { issuer: "ca".to_owned(), usages: vec![usage] },
        dns_names,
        ip_addresses: vec![],
        uris: vec![],
        optional: false,
        lifetime: 365 * DAY,
        renew_before: 30 * DAY,
        source: "the farm".to_owned(),
    }
}

/// The name of the Secret with a daemon's own certificate.
pub fn secret_name(key: &ProjectKey) -> String {
    format!("{}-certs", key.daemon())
}

/// A certificate with a new key that covers one daemon wherever `wildcard` covers all, and expires with it.
///
/// # Errors
/// See [`SignError`].
pub fn of_daemon(
    key: &ProjectKey,
    wildcard: &LiveCertificate,
    ca: SecretData,
    now: Timestamp,
) -> Result<SecretData, SignError> {
    let daemon = key.daemon();
    let own_name = |name: &String| match name.strip_prefix("*.") {
        Some(domain) => Some(format!("{daemon}.{domain}")),
        // For a port forward.
        None => (name == "localhost").then(|| name.clone()),
    };
    let spec = CertificateSpec {
        ip_addresses: wildcard.ip_addresses.iter().copied().filter(IpAddr::is_loopback).collect(),
        lifetime: wildcard.not_after.duration_since(now).try_into().unwrap_or_default(),
        ..leaf(&daemon, "buildkitd", Usage::ServerAuth, wildcard.dns_names.iter().filter_map(own_name).collect())
    };
    // Only the installer renews the CA.
    let authority = CertificateSpec { renew_before: Duration::ZERO, ..authority() };
    let place = (authority.namespace.clone(), authority.secret.clone());
    let live = LiveSecrets::from([(place, LiveSecret { data: ca, ..LiveSecret::default() })]);
    let outcomes = materialise(&[authority, spec], &live, now).map_err(|error| match error {
        IssueError::AuthorityKeyMissing { .. } => SignError::NoAuthority,
        error => SignError::Issue(error),
    })?;
    match outcomes.as_slice() {
        [ca, made] if matches!(ca.decision, Decision::Keep | Decision::Provided(_)) => {
            made.data.clone().ok_or(SignError::NoAuthority)
        }
        _ => Err(SignError::NoAuthority),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lifecycle::tests::at;

    const KEY: &str = "p41bd34a2227aca39";

    /// The CA's Secret, and the certificate of all daemons.
    fn farm() -> (SecretData, LiveCertificate) {
        let names = ["*.builds.svc", "*.example.org", "localhost", "other.example.com"].map(String::from);
        let specs = [authority(), leaf("daemon", "buildkitd", Usage::ServerAuth, names.into())];
        let made = materialise(&specs, &LiveSecrets::new(), at(0)).unwrap();
        (made[0].data.clone().unwrap(), LiveCertificate::read_leaf(made[1].data.as_ref().unwrap()).unwrap())
    }

    #[test]
    fn a_daemons_certificate_covers_no_other_daemon_and_not_the_api() {
        let (ca, wildcard) = farm();
        let made = of_daemon(&KEY.parse().unwrap(), &wildcard, ca, at(1000)).unwrap();
        assert_eq!(Vec::from_iter(made.keys()), ["ca.pem", "cert.pem", "key.pem"]);
        let own = LiveCertificate::read_leaf(&made).unwrap();
        let names = [format!("buildkitd-{KEY}.builds.svc"), format!("buildkitd-{KEY}.example.org"), "localhost".into()];
        assert_eq!(own.dns_names, names.into());
        assert!(wildcard.covers("api.example.org") && !own.covers("api.example.org"));
        assert!(own.is_signed_by(&wildcard.trusted[0]));
        assert_eq!((own.trusted, own.not_after), (wildcard.trusted, wildcard.not_after));
    }

    #[test]
    fn no_other_ca_is_made_up_for_one_that_cannot_sign() {
        let (mut keyless, wildcard) = farm();
        keyless.remove("ca-key.pem");
        for ca in [keyless, SecretData::default(), [("ca.pem", "no PEM")].into_iter().collect()] {
            let refused = of_daemon(&KEY.parse().unwrap(), &wildcard, ca, at(0));
            assert!(matches!(refused, Err(SignError::NoAuthority)), "{refused:?}");
        }
    }
}
