//! The source that is a user's Secret. IO: that Secret.

use bko_apps_core::edge::CertificateSource;
use bko_apps_core::{config, project};
use bko_base::dns;
use bko_runtime::requests::Error;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;

use crate::failure::{Failure, Reason};
use crate::index::Ask;
use crate::pair::check;
use crate::record::Offer;
use crate::store::{self, CERTIFICATE, KEY, Store};

/// The origin of what a user's Secret offers.
pub(crate) const ORIGIN: &str = "secret";
/// Nobody watches the controller's namespace.
const POLL: SignedDuration = SignedDuration::from_secs(5);
/// A project's Secret changes its request. The rights to read it do not.
const POLL_MISSING: SignedDuration = SignedDuration::from_secs(60);

/// The Secret that a request names, if it names one that exists and may be read.
pub(crate) async fn secret(store: &Store, ask: &Ask) -> Result<Option<Secret>, Error> {
    let CertificateSource::Secret { secret: name, .. } = &ask.request.source else { return Ok(None) };
    let found = match &ask.route.app {
        _ if !dns::is_name(name) => Ok(None),
        None => store.own_secrets.get(name).await,
        Some(app) => {
            // The controller's Role in a project has `list`, and no `get`.
            let namespace = project::namespace(app);
            let path = format!("/api/v1/namespaces/{namespace}/secrets?fieldSelector=metadata.name%3D{name}");
            store.requests.get(&path).await.and_then(|list| list.items()).map(|mut all: Vec<Secret>| all.pop())
        }
    };
    found.or_else(|error| if error.code() == Some(403) { Ok(None) } else { Err(error) })
}

pub(crate) async fn offer(store: &Store, ask: &Ask, name: &str, now: Timestamp) -> Result<Offer, Error> {
    let mut offer = match secret(store, ask).await? {
        Some(secret) => {
            match check(store::entry(&secret, CERTIFICATE), store::entry(&secret, KEY), &ask.request.host, now) {
                Ok(pair) => Offer::copy(pair, ORIGIN, &format!("put a renewed one into the Secret {name:?}"), now),
                Err(failure) => failure.in_secret(name).into(),
            }
        }
        None => {
            let namespace = ask.route.app.as_deref().map_or_else(|| config::NAMESPACE.into(), project::namespace);
            let what = format!(
                "the Secret {name:?} does not exist in {namespace}, or the controller is not allowed to read it"
            );
            let failure = Failure::new(Reason::SecretMissing, what, "create it with `kubectl create secret tls`");
            Offer { until: Some(now + POLL_MISSING), ..failure.into() }
        }
    };
    if ask.route.app.is_none() {
        offer.until = Some(now + POLL);
    }
    Ok(offer)
}
