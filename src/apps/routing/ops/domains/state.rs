//! What an App says of each of its hosts. Pure.

use bko_apps_core::api::{App, AppStatus, CertificateState, DomainStatus, Exposure};
use bko_apps_core::config::{Config, RoutingMode};
use bko_apps_core::sites;

/// The reason of a host that another project has.
pub(super) const TAKEN: &str = "HostTaken";

/// Why a host is not served with a certificate, or will not stay so.
pub fn trouble(host: &DomainStatus) -> Option<String> {
    let plainly = if host.served { "the host has no certificate yet" } else { "the host is not served yet" };
    let said = host.message.clone().or(host.reason.clone());
    (!is_secure(host) || host.reason.is_some()).then(|| said.unwrap_or_else(|| plainly.into()))
}

pub(crate) fn is_secure(host: &DomainStatus) -> bool {
    host.served && matches!(host.certificate, Some(CertificateState::Ready | CertificateState::Wildcard))
}

pub(crate) fn is_refused(host: &DomainStatus) -> bool {
    matches!(host.reason.as_deref(), Some(TAKEN | "TooManyHosts"))
}

pub(super) fn only(hosts: &[String], app: &App, config: &Config) -> Vec<DomainStatus> {
    describe(app, config).into_iter().filter(|one| hosts.contains(&one.host)).collect()
}

/// What the status says of each host. Behind another controller than the edge it says nothing, so the rest is inferred.
pub(super) fn describe(app: &App, config: &Config) -> Vec<DomainStatus> {
    let (status, routing) = (app.status.clone().unwrap_or_default(), &config.routing);
    let own = app.metadata.name.as_ref().filter(|_| routing.mode != RoutingMode::None);
    let own = own.map(|name| format!("{name}.{}", routing.domain));
    let one = |host: &String| {
        let reported = status.domains.iter().find(|one| one.host == *host).cloned();
        let target = own.clone().filter(|own| own != host);
        reported.unwrap_or_else(|| DomainStatus { target, ..inferred(host, app, &status, routing.mode) })
    };
    let of_web = own.iter().chain(app.spec.domains.iter().filter(|host| Some(*host) != own.as_ref())).map(one);
    let name = app.metadata.name.as_deref().unwrap_or_default();
    let is_of_site = |host: &String| !app.spec.domains.contains(host) && sites::has_host(name, &app.spec, host, config);
    of_web.chain(status.domains.iter().filter(|domain| is_of_site(&domain.host)).cloned()).collect()
}

fn inferred(host: &str, app: &App, status: &AppStatus, mode: RoutingMode) -> DomainStatus {
    let is_taken = status.subject.as_ref().is_some_and(|subject| subject.host.as_deref() == Some(host));
    let obstacle = match mode {
        _ if is_taken => Some("the host belongs to another project"),
        RoutingMode::None => Some("this installation does not create routes"),
        _ if app.spec.exposure == Some(Exposure::Internal) => Some("the app's exposure is internal"),
        _ if status.url.as_ref().is_none_or(|url| url.ends_with(".svc")) => {
            Some("the app has no route yet; see `app info`")
        }
        RoutingMode::Edge => Some("the host has not been checked yet"),
        RoutingMode::Ingress | RoutingMode::GatewayApi => None,
    };
    let (reason, message) = (is_taken.then(|| TAKEN.into()), obstacle.map(Into::into));
    DomainStatus { host: host.into(), served: obstacle.is_none(), reason, message, ..DomainStatus::default() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::ops::not_ready_for;

    #[test]
    fn behind_another_controller_the_hosts_are_inferred() {
        let taken = not_ready_for(TAKEN, "domains: www.a.test belongs to another project");
        let app = json!({
            "metadata": {"name": "shop"}, "spec": {"domains": ["a.test", "www.a.test"]},
            "status": {"url": "http://shop.apps.test", "conditions": [taken], "subject": {"host": "www.a.test"}},
        });
        let mut config = Config::default();
        (config.routing.mode, config.routing.domain) = (RoutingMode::Ingress, "apps.test".into());
        let hosts = describe(&bko_base::json::from_value(&app).unwrap(), &config);
        let found = Vec::from_iter(hosts.iter().map(|one| (&*one.host, one.served, is_refused(one))));
        assert_eq!(found, [("shop.apps.test", true, false), ("a.test", true, false), ("www.a.test", false, true)]);
        assert_eq!(hosts[1].target.as_deref(), Some("shop.apps.test"));
    }

    #[test]
    fn a_failing_renewal_is_trouble_while_the_old_certificate_serves() {
        let well = DomainStatus { served: true, certificate: Some(CertificateState::Ready), ..DomainStatus::default() };
        assert_eq!(trouble(&well), None);
        assert_eq!(trouble(&DomainStatus { reason: Some("RateLimited".into()), ..well }).unwrap(), "RateLimited");
    }
}
