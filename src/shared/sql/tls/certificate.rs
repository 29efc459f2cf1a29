//! What libpq accepts of a certificate and the web's rules do not: version 1, and a name that is only the CN. Pure.

use std::net::IpAddr;

use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate, X509Version};

/// Authorities between a certificate and its root.
const DEPTH: u32 = 4;

pub(super) fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, CertificateError> {
    X509Certificate::from_der(der).map(|(_, parsed)| parsed).map_err(|_| CertificateError::BadEncoding)
}

pub(super) fn is_version_1(certificate: &X509Certificate<'_>) -> bool {
    certificate.version() == X509Version::V1
}

pub(super) fn check_dates(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), CertificateError> {
    let (validity, now) = (certificate.validity(), now.as_secs().cast_signed());
    let is_valid = (validity.not_before.timestamp()..=validity.not_after.timestamp()).contains(&now);
    if is_valid { Ok(()) } else { Err(CertificateError::Expired) }
}

/// Follows the issuers of a certificate of version 1 to a root. An authority with name constraints is not followed.
pub(super) fn check_chain(
    leaf: &X509Certificate<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: &[CertificateDer<'_>],
    now: UnixTime,
) -> Result<(), CertificateError> {
    check_dates(leaf, now)?;
    let [intermediates, roots] = [intermediates, roots].map(|all| Vec::from_iter(all.iter().flat_map(parse)));
    let mut current = leaf;
    for below in 0..=DEPTH {
        let has_issued = |issuer: &&X509Certificate<'_>| {
            issuer.subject().as_raw() == current.issuer().as_raw()
                && matches!(issuer.name_constraints(), Ok(None))
                && check_dates(issuer, now).is_ok()
                && current.verify_signature(Some(issuer.public_key())).is_ok()
        };
        let may_issue = |issuer: &&X509Certificate<'_>| {
            let constraints = issuer.basic_constraints().ok().flatten().map(|it| it.value);
            constraints.is_some_and(|it| it.ca && it.path_len_constraint.is_none_or(|most| below <= most))
                && issuer.key_usage().is_ok_and(|usage| usage.is_none_or(|it| it.value.key_cert_sign()))
        };
        if roots.iter().filter(|root| is_version_1(root) || may_issue(root)).any(|root| has_issued(&root)) {
            return Ok(());
        }
        current = intermediates.iter().filter(may_issue).find(has_issued).ok_or(CertificateError::UnknownIssuer)?;
    }
    Err(CertificateError::UnknownIssuer)
}

/// The CN counts unless there is an alternative name of the host's kind.
pub(super) fn check_name(certificate: &X509Certificate<'_>, name: &ServerName<'_>) -> Result<(), CertificateError> {
    let (host, alternatives) = (name.to_str(), certificate.subject_alternative_name());
    let alternatives = alternatives.map_err(|_| CertificateError::BadEncoding)?;
    let address = host.parse().ok().map(|address| match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    });
    let fits = |pattern: &str| match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, rest))) => address.is_none() && domain.eq_ignore_ascii_case(rest),
        _ => pattern.eq_ignore_ascii_case(&host),
    };
    let (mut is_named, mut has_kind) = (false, false);
    for alternative in alternatives.iter().flat_map(|all| &all.value.general_names) {
        let (found, is_kind) = match alternative {
            GeneralName::DNSName(pattern) => (fits(pattern), address.is_none()),
            GeneralName::IPAddress(bytes) => (address.as_deref() == Some(bytes), address.is_some()),
            _ => continue,
        };
        (is_named, has_kind) = (is_named || found, has_kind || is_kind);
    }
    let common = certificate.subject().iter_common_name().next().and_then(|it| it.as_str().ok());
    if is_named || (!has_kind && common.is_some_and(fits)) { Ok(()) } else { Err(CertificateError::NotValidForName) }
}
