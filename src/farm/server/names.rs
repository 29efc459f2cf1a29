//! Whether the daemons' certificate covers the names by which clients reach them. A name that it
//! lacks is logged at the start: clients see a bare error of their TLS library, and only when they
//! build.

use std::time::Duration;

use bko_core::certificate::{LiveCertificate, LiveSecret};
use bko_farm_core::settings::Settings;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use tokio::time::timeout;

/// The timeout of the check. Startup does not wait for it.
const NAME_CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// Checks once, and logs the missing names.
pub(super) async fn look(client: Client, settings: &Settings) {
    let (namespace, secret) = (settings.namespace.as_str(), settings.certs_secret.as_str());
    let api = Api::<Secret>::namespaced(client, namespace);
    let found = match timeout(NAME_CHECK_TIMEOUT, api.get(secret)).await {
        Ok(Ok(found)) => LiveCertificate::read_leaf(&LiveSecret::from(found).data).map_err(|why| why.to_string()),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("the API server does not answer".to_owned()),
    };
    let names = wanted(settings);
    match found.map(|certificate| lacking(&names, |name| certificate.covers(name))) {
        Ok(lacking) if lacking.is_empty() => {}
        Ok(lacking) => tracing::warn!(
            object.kind = "Secret",
            object.name = secret,
            lacking = lacking.join(","),
            "the daemons' certificate lacks names by which clients reach them: their builds fail in TLS"
        ),
        Err(error) => {
            tracing::warn!(
                object.kind = "Secret",
                object.name = secret,
                error,
                "the daemons' certificate is not known"
            );
        }
    }
}

/// Wildcards of the names that `/route` gives out.
fn wanted(settings: &Settings) -> Vec<String> {
    let inside = format!("*.{}.svc", settings.namespace);
    let outside = settings.gateway.as_ref().map(|(domain, _)| format!("*.{domain}"));
    outside.into_iter().chain([inside]).collect()
}

/// Those that the certificate does not cover.
fn lacking(wanted: &[String], covers: impl Fn(&str) -> bool) -> Vec<&str> {
    let any = |wildcard: &str| wildcard.replacen('*', "buildkitd-any", 1);
    wanted.iter().map(String::as_str).filter(|name| !covers(&any(name))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_clients_are_sent_to_must_be_covered() {
        let settings = Settings {
            namespace: "builds".into(),
            gateway: Some(("b.example.org".into(), 443)),
            ..Settings::default()
        };
        let names = wanted(&settings);
        assert_eq!(names, ["*.b.example.org", "*.builds.svc"]);
        assert_eq!(lacking(&names, |name| name == "buildkitd-any.builds.svc"), ["*.b.example.org"]);
        assert!(lacking(&names, |_| true).is_empty());
        assert_eq!(wanted(&Settings { gateway: None, ..settings }), ["*.builds.svc"]);
    }
}
