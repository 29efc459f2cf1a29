//! The hosts that one Ingress serves, which are those of `web` or those of a site, with their certificates.

use std::collections::BTreeMap;

use bko_base::json;

use super::{access, certificates};
use crate::api::{Access, Compatibility, DnsState, DomainStatus, Protocol};
use crate::disk;
use crate::edge::{CertificateRequest, annotation};
use crate::reconcile::context::Pass;
use crate::render::EdgeRoute;

#[derive(Default)]
pub(super) struct HostSet {
    pub(super) domains: Vec<DomainStatus>,
    requests: Vec<CertificateRequest>,
}

impl HostSet {
    /// `obstacle` says why none of the hosts is served, whatever DNS says.
    pub(super) fn new(pass: &mut Pass<'_>, mut domains: Vec<DomainStatus>, obstacle: Option<String>) -> Self {
        let requests = certificates::request(pass, &mut domains);
        if let Some(obstacle) = obstacle {
            for domain in domains.iter_mut().filter(|domain| domain.reason.is_none()) {
                let of_dns = domain.message.take().map(|text| format!("; {text}")).unwrap_or_default();
                domain.message = Some(format!("{obstacle}{of_dns}"));
            }
        }
        Self { domains, requests }
    }

    pub(super) fn is_served(&self) -> bool {
        self.domains.iter().any(|domain| domain.served)
    }

    /// A route of these hosts with the App's settings. It has no backend yet.
    pub(super) fn route<'a, 'p: 'a>(&'a self, pass: &Pass<'p>, owner: &'a str, access: Access) -> EdgeRoute<'a> {
        let mut annotations = BTreeMap::new();
        annotations.extend(access::asker(pass.app, access).map(|asker| (annotation::ACCESS_OF, asker)));
        if !self.requests.is_empty() {
            annotations.insert(annotation::CERTIFICATES, json::to_value(&self.requests).to_string());
        }
        let records = &pass.observed.edge.certificates;
        // Traefik reads no further than the first Secret that is missing.
        let issued = self.requests.iter().filter(|one| records.get(&one.name).is_some_and(|it| it.not_after.is_some()));
        let mut settings = pass.app.spec.edge;
        settings.request_headers.get_or_insert(pass.app.spec.compatibility == Some(Compatibility::Heroku));
        EdgeRoute {
            app: pass.name,
            site: None,
            owner,
            hosts: self.domains.iter().filter(|domain| domain.served).map(|domain| &*domain.host).collect(),
            secured: issued.map(|request| &*request.host).collect(),
            annotations,
            identity: access::identity_middleware(&pass.app.spec, access),
            // A stopped app has no instance to wait for.
            is_in_maintenance: pass.app.spec.maintenance || disk::Stop::of(&pass.app.metadata).is_some(),
            has_waking_check: false,
            protocol: Protocol::Http,
            keeps_connections: false,
            settings,
            redirected: self.redirected(pass),
            backend: None,
            paths: Vec::new(),
        }
    }

    /// Browsers remember a permanent redirect, so it leads only to a host that answers.
    fn redirected(&self, pass: &Pass<'_>) -> Vec<&str> {
        let served = || self.domains.iter().filter(|domain| domain.served);
        let is_secure = |domain: &DomainStatus| domain.not_after.as_ref().is_some_and(|end| end.0 > pass.now);
        let answers = |host: String| served().any(|it| it.host == host && it.dns != DnsState::Missing && is_secure(it));
        let target = |host: &str| pass.app.spec.edge.redirect?.of(host);
        served().map(|domain| &*domain.host).filter(|host| target(host).is_some_and(answers)).collect()
    }
}
