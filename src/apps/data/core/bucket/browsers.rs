//! Where browsers reach a bucket, and which pages may read its answers.

use std::collections::BTreeSet;

use bko_apps_core::api::{App, ObjectBucketSpec};
use bko_apps_core::config::Config;
use bko_apps_core::project;
use bko_base::{dns, printable};
use url::{Host, Url};

use crate::pass::State;

/// Stands for the addresses of the project's app.
const OWN: &str = "self";
const ANY: &str = "*";
const MOST: usize = 32;

/// Checks the origins of a spec.
///
/// # Errors
/// What is wrong, after the name of the field.
pub fn check(spec: &ObjectBucketSpec) -> Result<(), String> {
    if !spec.browsers && !spec.origins.is_empty() {
        return Err("origins: has no effect without browsers: true".into());
    }
    if spec.origins.len() > MOST {
        return Err(format!("origins: expected at most {MOST}"));
    }
    match spec.origins.iter().find(|text| !matches!(text.as_str(), OWN | ANY) && !is_origin(text)) {
        None => Ok(()),
        Some(text) => Err(format!(
            "origins: expected {OWN}, {ANY}, or an origin such as https://example.org or http://localhost:3000, \
                 in lowercase letters and without a path or a default port, found \"{}\"",
            printable::line(text, 100)
        )),
    }
}

/// Garage compares it with the header `Origin` letter by letter.
fn is_origin(text: &str) -> bool {
    Url::parse(text).is_ok_and(|url| {
        let is_plain = !matches!(url.host(), Some(Host::Domain(name)) if !dns::is_name(name));
        is_plain && matches!(url.scheme(), "http" | "https") && url.origin().ascii_serialization() == text
    })
}

/// The state of a bucket that is to serve browsers, if the installation cannot do that.
pub fn unserved(spec: &ObjectBucketSpec, config: &Config) -> Option<State> {
    let cure = "ask an administrator to run `bko-install cluster init --set apps.buckets.host=HOST`";
    (spec.browsers && config.bucket_host().is_none())
        .then(|| State::failed("NoPublicHost", format!("this installation has no public host for buckets: {cure}")))
}

/// The URL with which an app signs for browsers.
pub fn endpoint(spec: &ObjectBucketSpec, config: &Config) -> Option<String> {
    config.bucket_host().filter(|_| spec.browsers).map(|host| address(host, config))
}

/// The origins that Garage is to allow. Of an app's further hosts, only those count that the edge serves for it.
pub fn origins(spec: &ObjectBucketSpec, app: Option<&App>, config: &Config) -> Vec<String> {
    if endpoint(spec, config).is_none() {
        return Vec::new();
    }
    let mut all = BTreeSet::from_iter(spec.origins.iter().cloned());
    if let Some(app) = app.filter(|_| all.is_empty() || all.contains(OWN)) {
        let own = project::host(app.metadata.name.as_deref().unwrap_or_default(), config);
        let served = app.status.iter().flat_map(|status| &status.domains).filter(|domain| domain.served);
        let hosts = served.map(|domain| &domain.host).chain([&own]);
        all.extend(hosts.map(|host| address(host, config)).filter(|origin| is_origin(origin)));
    }
    all.into_iter().filter(|origin| origin != OWN).collect()
}

fn address(host: &str, config: &Config) -> String {
    match config.edge.https_port {
        443 => format!("https://{host}"),
        port => format!("https://{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::{AppSpec, DomainStatus};
    use serde_json::json;

    use super::*;

    fn spec(origins: &[&str]) -> ObjectBucketSpec {
        bko_base::json::from_value(&json!({"browsers": true, "origins": origins})).unwrap()
    }

    fn config(host: Option<&str>) -> Config {
        let garage = json!({"endpoint": "", "admin": "", "tokenFile": "", "publicHost": host});
        let routing = json!({"mode": "edge", "domain": "apps.example"});
        json!({"garage": garage, "routing": routing, "edge": {"httpsPort": 8443}}).to_string().parse().unwrap()
    }

    #[test]
    fn browsers_come_from_the_hosts_that_the_app_serves_or_from_a_list() {
        let (config, mut app) = (config(Some("s3.example")), App::new("shop", AppSpec::default()));
        let domain = |host: &str, served| DomainStatus { host: host.into(), served, ..DomainStatus::default() };
        app.status.get_or_insert_default().domains = vec![domain("a.example", true), domain("b.example", false)];
        let of = |spec: ObjectBucketSpec| origins(&spec, Some(&app), &config).join(" ");
        let own = "https://a.example:8443 https://shop.apps.example:8443";
        assert_eq!(of(spec(&[])), own);
        assert_eq!(of(spec(&["self", "http://localhost:3000"])), format!("http://localhost:3000 {own}"));
        assert_eq!(of(spec(&["*"])), "*");
        assert_eq!(of(ObjectBucketSpec::default()), "");
        assert_eq!(endpoint(&spec(&[]), &config).as_deref(), Some("https://s3.example:8443"));
    }

    #[test]
    fn browsers_need_the_host_of_the_installation() {
        let (config, spec) = (config(None), spec(&["*"]));
        assert_eq!(unserved(&spec, &config).map(|state| state.reason), Some("NoPublicHost"));
        assert!(endpoint(&spec, &config).is_none() && origins(&spec, None, &config).is_empty());
        assert_eq!(unserved(&ObjectBucketSpec::default(), &config), None);
    }

    #[test]
    fn an_origin_is_written_as_browsers_send_it() {
        assert_eq!(check(&spec(&["self", "*", "https://a.example", "http://[::1]:3000"])), Ok(()));
        let wrong = ["a.example", "https://a.example/", "https://A.example", "https://a.example:443", "null"];
        for text in wrong.into_iter().chain(["https://*.example", "https://a&b.example", "ftp://a.example"]) {
            assert!(check(&spec(&[text])).unwrap_err().starts_with("origins: expected self"), "{text}");
        }
        assert!(check(&spec(&["self"; MOST + 1])).is_err());
        assert!(check(&ObjectBucketSpec { browsers: false, ..spec(&["self"]) }).is_err());
    }
}
