//! Which certificates a route asks for, and what their records mean for its hosts.

use bko_base::{dns, printable};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::hosts;
use crate::api::{CertificateState, DomainStatus, HostCertificate, Issuer};
use crate::edge::{self, CertificateRecord, CertificateRequest, CertificateSource};
use crate::reconcile::context::Pass;
use crate::validate::Problem;
use crate::{project, sites};

const INVALID: &str = "InvalidTls";

/// The requests for the hosts that are served. Notes the state of each certificate in its host's status.
pub(super) fn request(pass: &mut Pass<'_>, domains: &mut [DomainStatus]) -> Vec<CertificateRequest> {
    let (spec, below, mut requests) = (&pass.app.spec, format!(".{}", pass.config.routing.domain), Vec::new());
    for domain in domains.iter_mut().filter(|domain| domain.served) {
        let host = domain.host.clone();
        let entries = Vec::from_iter(spec.tls.iter().filter(|entry| entry.host == host));
        if let Some(fault) = fault(&entries) {
            trouble(domain, INVALID, format!("tls: {host} {fault}"));
        }
        // No custom domain below the platform's is served.
        if host.ends_with(&below) && pass.config.edge.wildcard && entries.is_empty() {
            tell(pass, domain, edge::WILDCARD, None);
            continue;
        }
        let (name, source) = (edge::certificate_name(pass.name, &host), source(pass, entries.first().copied()));
        tell(pass, domain, &name, Some(&source));
        requests.push(CertificateRequest { host, name, source });
    }
    requests
}

/// The refusal of the first entry of `tls` that names no host of the app.
pub(super) fn stray(pass: &Pass<'_>) -> Option<DomainStatus> {
    let (spec, own) = (&pass.app.spec, project::host(pass.name, pass.config));
    let is_known = |host: &String| {
        *host == own || spec.domains.contains(host) || sites::has_host(pass.name, spec, host, pass.config)
    };
    let stray = spec.tls.iter().find(|entry| !is_known(&entry.host))?;
    let message =
        format!("tls: \"{}\" is not in domains: add it, or remove its entry", printable::line(&stray.host, 253));
    Some(hosts::refused(&stray.host, Problem::new(INVALID, message)))
}

fn fault(entries: &[&HostCertificate]) -> Option<&'static str> {
    match entries {
        [_, _, ..] => Some("has several entries, and only the first is used: remove the others"),
        [HostCertificate { secret_name: Some(name), .. }] if !dns::is_name(name) => {
            Some("has a secretName that is not a valid Secret name: use a-z, 0-9, - and .")
        }
        [HostCertificate { secret_name: Some(_), issuer: Some(_), .. }] => {
            Some("has both issuer and secretName, and only secretName is used: remove one")
        }
        _ => None,
    }
}

fn source(pass: &Pass<'_>, entry: Option<&HostCertificate>) -> CertificateSource {
    if let Some(name) = entry.and_then(|entry| entry.secret_name.as_ref()).filter(|name| dns::is_name(name)) {
        let version = pass.secret(name).and_then(|secret| secret.metadata.resource_version.clone());
        return CertificateSource::Secret { secret: name.clone(), version: version.unwrap_or_default() };
    }
    match entry.and_then(|entry| entry.issuer).unwrap_or(pass.config.edge.issuer) {
        Issuer::Platform => CertificateSource::Platform,
        Issuer::Acme => CertificateSource::Acme,
        Issuer::CertManager => CertificateSource::CertManager,
    }
}

/// Notes what the record of this name says about the request for `wanted`. The wildcard is not the app's request.
fn tell(pass: &mut Pass<'_>, domain: &mut DomainStatus, name: &str, wanted: Option<&CertificateSource>) {
    let CertificateRecord { not_after, reason, message, source, obtained_from, .. } =
        pass.observed.edge.certificates.get(name).cloned().unwrap_or_default();
    let is_other = |id: Option<String>| id.zip(wanted).is_some_and(|(id, wanted)| id != wanted.id());
    let (is_stale, is_earlier) = (is_other(source), is_other(obtained_from));
    let (reason, message) = if is_stale { (None, None) } else { (reason, message) };
    let earlier = not_after.filter(|end| (is_stale || is_earlier) && *end > pass.now);
    let meanwhile = earlier.map(|end| format!(" (the previous one is valid until {end})")).unwrap_or_default();
    let said = message.map(|text| format!(": {}", printable::line(&text, 500))).unwrap_or_default();
    let subject = format!("the certificate of {}", domain.host);
    domain.not_after = not_after.map(Time);
    domain.source = wanted.map(|source| source.kind().into());
    domain.certificate = Some(match (not_after.filter(|_| !is_stale && !is_earlier), reason) {
        (Some(end), _) if end <= pass.now => {
            trouble(domain, "Expired", format!("{subject} expired at {end}{said}"));
            CertificateState::Failed
        }
        (Some(end), reason) => {
            // No watch tells of its end.
            pass.again((end.as_second() - pass.now.as_second()).unsigned_abs().max(1));
            if let Some(reason) = reason {
                trouble(domain, &reason, format!("{subject} is valid until {end}, but could not be renewed{said}"));
            }
            if name == edge::WILDCARD { CertificateState::Wildcard } else { CertificateState::Ready }
        }
        (None, Some(reason)) => {
            trouble(domain, &reason, format!("{subject} was not issued{meanwhile}{said}"));
            CertificateState::Failed
        }
        (None, None) => {
            say(domain, format!("{subject} is being issued{meanwhile}{said}"));
            CertificateState::Issuing
        }
    });
}

fn trouble(domain: &mut DomainStatus, reason: &str, message: String) {
    domain.reason = Some(reason.into());
    say(domain, message);
}

fn say(domain: &mut DomainStatus, message: String) {
    let earlier = domain.message.take().map(|earlier| format!("; {earlier}")).unwrap_or_default();
    domain.message = Some(format!("{message}{earlier}"));
}
