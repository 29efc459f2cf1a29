//! Follows the daemons' certificate. A change recycles idle daemons. A missing name is logged,
//! because clients see only a bare TLS error.
//!
//! In: the daemons' Secret. Out: a digest in the caches, the expiry metric, warnings. IO: a watch
//! of that Secret, and a read after each change.

use std::sync::Arc;
use std::time::Duration;

use bko_core::certificate::{KeyState, LiveCertificate, LiveSecret};
use bko_farm_core::recycle::Certificates;
use bko_farm_core::settings::Settings;
use bko_runtime::reason;
use bko_runtime::watches::Lookout;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use tokio::time::{sleep, timeout};

use crate::controller::caches::Caches;
use crate::controller::metrics::DaemonMetrics;

/// The pause between looks, and the timeout of a read.
const EVERY: Duration = Duration::from_secs(10);

/// Time for the kubelets' watches to see a changed Secret too.
const PROPAGATION: Duration = Duration::from_secs(5);

/// Runs until it is dropped. A Secret that cannot be read recycles nothing.
pub(super) async fn follow(client: Client, settings: Arc<Settings>, view: Arc<Caches>, metrics: DaemonMetrics) {
    let (api, secret) = (Api::namespaced(client, &settings.namespace), settings.certs_secret.as_str());
    let (lookout, mut warned) = (Lookout::start(Api::clone(&api), secret), false);
    let mut found = read(&api, secret).await;
    loop {
        match &found {
            Ok(live) => {
                let left = |end: Timestamp| end.duration_since(settings.clock.now()).as_secs();
                metrics.expires("daemon", left(live.not_after));
                metrics.expires("ca", left(live.trusted_until()));
                take(live, &settings, &view).await;
            }
            Err(_) if warned => {}
            Err(error) => tracing::warn!(
                object.kind = "Secret",
                object.name = secret,
                error,
                "cannot read the daemons' certificate"
            ),
        }
        warned = found.is_err();
        sleep(EVERY).await;
        found = lookout.look(read(&api, secret)).await.unwrap_or(found);
    }
}

async fn read(api: &Api<Secret>, secret: &str) -> Result<LiveCertificate, String> {
    let answer = timeout(EVERY, api.get(secret)).await.map_err(|_| "the API server is not responding")?;
    let data = LiveSecret::from(answer.map_err(|error| reason::of_request(&error))?).data;
    let live = LiveCertificate::read_leaf(&data).map_err(|why| why.to_string())?;
    if live.key == KeyState::Differs { Err("its key belongs to another certificate".to_owned()) } else { Ok(live) }
}

async fn take(live: &LiveCertificate, settings: &Settings, view: &Caches) {
    let mut current = Certificates::from(live);
    match view.certificates() {
        Some(known) if known.digest == current.digest => return,
        Some(_) => {
            current.since = settings.clock.now();
            sleep(PROPAGATION).await;
        }
        None => {}
    }
    view.set_certificates(current);
    let names = wanted(settings);
    let lacking = lacking(&names, |name| live.covers(name));
    if !lacking.is_empty() {
        tracing::warn!(
            object.kind = "Secret",
            object.name = settings.certs_secret,
            lacking = lacking.join(","),
            "the daemons' certificate is missing names that clients connect to: their builds fail with TLS errors"
        );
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
