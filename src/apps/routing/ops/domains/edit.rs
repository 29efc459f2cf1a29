//! Hosts as people type them, and as an App holds them. Pure.

use bko_apps_core::api::annotation::ADDED_DOMAINS as ADDED;
use bko_apps_core::api::{App, HostCertificate};
use bko_apps_core::edge;
pub(super) use bko_apps_core::settings_file::added_domains as added;
use bko_base::value::did_you_mean;
use bko_base::{dns, printable};
use kube::ResourceExt as _;

use super::Certificate;
use crate::ops::context::{Outcome, usage};
use crate::ops::update::set_annotation;

/// The hosts without repetitions, if each can be added.
pub(super) fn further_hosts(texts: &[String], platform: &str) -> Outcome<Vec<String>> {
    let mut hosts = Vec::new();
    for text in texts {
        let host = host(text)?;
        if host.strip_suffix(platform).is_some_and(|label| label.ends_with('.')) {
            let failure =
                usage(format!("\"{host}\" is a subdomain of {platform}, where each app can use only its own name"));
            return Err(failure.hint("the app's default host is always served; add a host from a domain that you own"));
        }
        if !hosts.contains(&host) {
            hosts.push(host);
        }
    }
    Ok(hosts)
}

/// A host of the App. One that is no name can be removed as it stands there.
pub(super) fn existing_host(app: &App, own: Option<&str>, text: &str) -> Outcome<String> {
    let hosts = &app.spec.domains;
    let host = if hosts.iter().any(|host| host == text) { text.into() } else { host(text)? };
    if hosts.contains(&host) {
        return Ok(host);
    }
    if own == Some(host.as_str()) {
        let failure = usage(format!("\"{host}\" is the app's default host, which is always served"));
        return Err(failure.hint("to serve no host at all, deploy with `exposure: internal` in shpyrd.yaml"));
    }
    let near = did_you_mean(&host, hosts.iter().map(String::as_str));
    let all = if hosts.is_empty() { "none".into() } else { hosts.join(", ") };
    Err(usage(format!("\"{host}\" is not a custom domain of the app{near}"))
        .hint(format!("the app's custom domains: {all}")))
}

/// A host as it is stored.
pub(crate) fn host(text: &str) -> Outcome<String> {
    let name = text.strip_suffix('.').unwrap_or(text).to_ascii_lowercase();
    let rest = name.split_once("://").map_or(&*name, |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next().and_then(|before| before.rsplit('@').next()).unwrap_or_default();
    let bare = authority.split(':').next().unwrap_or_default();
    let is_address = authority.matches(':').count() > 1 || (dns::is_name(bare) && dns::is_address(bare));
    let alone =
        format!("specify only the host name, as in {}", if dns::is_name(bare) { bare } else { "www.example.com" });
    let (fault, hint) = match name.as_str() {
        _ if is_address => {
            ("is an IP address", "specify a host name whose DNS record points to the platform, such as www.example.com")
        }
        whole if whole != authority => ("is a URL", &*alone),
        whole if whole != bare => ("has a port", &*alone),
        _ if bare.contains('*') => ("is a wildcard", "add each host by its name"),
        _ if !bare.is_ascii() => {
            ("is not ASCII", "specify its Punycode form, which contains xn-- and appears in its DNS records")
        }
        _ if !dns::is_name(bare) => (
            "is not a valid host name",
            "use up to 253 characters: labels of up to 63 letters, digits and inner hyphens, separated by dots",
        ),
        _ if !bare.contains('.') => ("has no domain", "specify the full name, such as www.example.com"),
        _ => return Ok(name),
    };
    // The rest of a URL may hold a password or a token.
    let scheme = ["https://", "http://"].into_iter().find(|scheme| name.starts_with(scheme)).unwrap_or_default();
    let (before, after) = name[scheme.len()..].split_once(authority).unwrap_or_default();
    let before = if before.is_empty() { "" } else { "…" };
    let after = if after.len() > 1 { "/…" } else { after };
    let shown = printable::line(&format!("{scheme}{before}{authority}{after}"), 80);
    Err(usage(format!("\"{shown}\" {fault}")).hint(hint))
}

/// Without a certificate, a host keeps the one that it has.
pub(super) fn add(app: &mut App, hosts: &[String], certificate: Option<&Certificate>) {
    let mut marked = added(app);
    for host in hosts {
        for list in [&mut app.spec.domains, &mut marked].into_iter().filter(|list| !list.contains(host)) {
            list.push(host.clone());
        }
        let (issuer, secret_name) = match certificate {
            None => continue,
            Some(Certificate::Issuer(issuer)) => (Some(*issuer), None),
            Some(Certificate::Secret(name)) => (None, Some(name.clone())),
            Some(Certificate::Uploaded { .. }) => (None, Some(edge::certificate_name(&app.name_any(), host))),
        };
        app.spec.tls.retain(|one| one.host != *host);
        app.spec.tls.push(HostCertificate { host: host.clone(), issuer, secret_name });
    }
    mark(app, &marked);
}

pub(super) fn remove(app: &mut App, hosts: &[String]) {
    app.spec.domains.retain(|host| !hosts.contains(host));
    app.spec.tls.retain(|one| !hosts.contains(&one.host));
    mark(app, &added(app));
}

fn mark(app: &mut App, hosts: &[String]) {
    set_annotation(app, ADDED, (!hosts.is_empty()).then(|| hosts.join(",")));
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::{AppSpec, Issuer};
    use serde_json::json;

    use super::*;

    fn read(texts: &[&str]) -> Result<Vec<String>, String> {
        let hosts = further_hosts(&Vec::from_iter(texts.iter().map(|text| text.to_string())), "apps.test");
        hosts.map_err(|failure| format!("{}; {}", failure.error.unwrap(), failure.hint.unwrap()))
    }

    #[test]
    fn a_host_has_one_spelling() {
        assert_eq!(read(&["WWW.A.test.", "www.a.test", "myapps.test"]).unwrap(), ["www.a.test", "myapps.test"]);
    }

    #[test]
    fn what_is_no_host_is_refused_with_its_mend() {
        for (text, want) in [
            (
                "https://u:hunter2@a.test/x?hunter2",
                "\"https://…a.test/…\" is a URL; specify only the host name, as in a.test",
            ),
            ("https://a.test", "\"https://a.test\" is a URL"),
            ("a.test/", "\"a.test/\" is a URL"),
            ("a.test:443", "\"a.test:443\" has a port; specify only the host name, as in a.test"),
            ("*.a.test", "is a wildcard"),
            ("192.0.2.1", "is an IP address"),
            ("[2001:db8::1]", "is an IP address"),
            ("bücher.test", "Punycode"),
            ("a_b.test", "is not a valid host name"),
            ("a.test..", "is not a valid host name"),
            ("", "is not a valid host name"),
            ("shop", "has no domain"),
            ("other.apps.test", "is a subdomain of apps.test"),
        ] {
            let said = read(&["good.test", text]).unwrap_err();
            assert!(said.contains(want) && !said.contains("hunter2"), "{text}: {said}");
        }
    }

    #[test]
    fn a_deploy_keeps_added_hosts_and_maintenance_but_not_the_hosts_of_an_earlier_file() {
        let spec = AppSpec { domains: vec!["old.test".into()], maintenance: true, ..AppSpec::default() };
        let mut app = App::new("shop", spec);
        add(&mut app, &["a.test".into(), "b.test".into(), "c.test".into()], Some(&Certificate::Issuer(Issuer::Acme)));
        add(&mut app, &["a.test".into()], None);
        remove(&mut app, &["c.test".into()]);
        let file = json!({"domains": ["new.test", "b.test"], "tls": [{"host": "b.test", "issuer": "platform"}]});
        bko_apps_core::settings_file::apply(&bko_base::json::from_value(&file).unwrap(), &mut app);
        let tls = json!([{"host": "b.test", "issuer": "platform"}, {"host": "a.test", "issuer": "acme"}]);
        let want = json!({"domains": ["new.test", "b.test", "a.test"], "tls": tls, "maintenance": true});
        assert_eq!(json!(app.spec), want);
    }

    #[test]
    fn the_own_host_cannot_be_removed() {
        let app = App::new("shop", AppSpec { domains: vec!["shop.app.test".into()], ..AppSpec::default() });
        let failure = existing_host(&app, Some("shop.apps.test"), "Shop.apps.test").unwrap_err();
        assert!(failure.error.unwrap().to_string().ends_with("default host, which is always served"));
    }
}
