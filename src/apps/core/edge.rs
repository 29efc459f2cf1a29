//! What installer, controller and console agree on about the edge, which is stock Traefik. Pure.
//!
//! Traefik serves any certificate that it can read to any host, so it reads only its own namespace. An app has an
//! Ingress there, and a Service whose one endpoint is the cluster address of the app's own Service. With affinity, the
//! endpoints are the Services of the app's instances.

mod certificate;
mod observed;
mod settings;

use std::sync::Arc;

use bko_base::object::Live;
pub use certificate::{CertificateRecord, CertificateRequest, CertificateSource};
pub use observed::{EdgeView, HostRecords, Traffic};
use serde_json::Value;
pub use settings::{Acme, CertManager, Edge};
use sha2::{Digest as _, Sha256};

/// The namespace of Traefik, and of all that it reads.
pub const NAMESPACE: &str = "bko-apps-edge";
/// The name of Traefik's Deployment, Service and ConfigMap, and the label `app.kubernetes.io/name` of its pods.
/// That ConfigMap owns each app's Ingress, so routes go when the edge does.
pub const NAME: &str = "bko-edge";
/// The ports of a Traefik pod for visitors: that of HTTP, and that of HTTPS.
pub const PUBLIC_PORTS: [u16; 2] = [8000, 8443];
/// The port of a Traefik pod's probes, `/metrics` and `/api`.
pub const ADMIN_PORT: u16 = 9100;
/// The annotation `kubernetes.io/ingress.class` of what Traefik reads.
pub const CLASS: &str = "bko-edge";
/// The first label of the console's host. No app can have it.
pub const CONSOLE_LABEL: &str = "shpyrd";
/// The Secret and the record of the certificate for `*.DOMAIN`.
pub const WILDCARD: &str = "wildcard-tls";
/// The Secret in [`crate::config::NAMESPACE`] with the platform's authority for browsers, as `tls.crt` and `tls.key`.
pub const AUTHORITY_SECRET: &str = "bko-edge-ca";
/// The Secret beside it with the key of the ACME account.
pub const ACCOUNT_SECRET: &str = "bko-edge-acme";
/// The ConfigMap in [`NAMESPACE`] whose key `thumbprint` is that of the account's key. With it any console answers a
/// challenge. Its key `challenges` has the answers to those of cert-manager, as a JSON object by token.
pub const ACCOUNT_CONFIG_MAP: &str = "acme-account";
/// The label by which an EndpointSlice names its Service.
pub const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// Is `true` on a side route: a further Ingress of an app, which takes some requests for its hosts by a higher priority.
/// Hosts, certificates, sign-in and sleep are those of the app's main Ingress alone.
pub const SIDE_ROUTE_LABEL: &str = "shpyrd.io/side-route";
/// On the objects of a site's route: the name of the site. Each site has its own Ingress, Service and EndpointSlice.
pub(crate) const SITE_LABEL: &str = "shpyrd.io/site";
/// On the same objects, and on those of paths: the name of the app, by which the controller finds those that the App
/// has lost.
pub const SITE_OF_LABEL: &str = "shpyrd.io/site-of";

/// What the installer's file gives Traefik, as an Ingress or a Service names it.
pub mod provided {
    use crate::api::Access;

    /// Lets only people pass who have signed in and may open the app.
    pub const AUTHENTICATED: &str = "authenticated@file";
    /// Lets everybody pass, and names those who have signed in.
    pub const IDENTIFIED: &str = "identified@file";
    /// The first step of both sign-ins. Alone, it only removes forged headers, whatever punctuation their names have.
    pub const RECALL: &str = "recall@file";
    /// A chain of checks, each of which holds a request while its app sleeps.
    pub const WAKING: &str = "waking@file";
    /// Answers every request with the maintenance page.
    pub const MAINTENANCE: &str = "maintenance@file";
    /// Tries again when it could not connect.
    pub const RETRY: &str = "retry@file";
    /// Sets `X-Request-Id` and `X-Request-Start`.
    pub const REQUEST_HEADERS: &str = "request-headers@file";
    /// Compresses answers of text.
    pub const COMPRESS: &str = "compress@file";
    /// Sets `Strict-Transport-Security`.
    pub const HSTS: &str = "hsts@file";
    /// The same with `includeSubDomains`.
    pub const HSTS_SUBDOMAINS: &str = "hsts-subdomains@file";
    /// Redirects `HOST` to `www.HOST`.
    pub const TO_WWW: &str = "to-www@file";
    /// Redirects `www.HOST` to `HOST`.
    pub const TO_APEX: &str = "to-apex@file";
    /// Answers every request with 400.
    pub const MALFORMED: &str = "malformed@file";
    /// The Service that leads to the console's answers to challenges.
    pub const CONSOLE_SERVICE: &str = "console";
    /// The Service without endpoints, for a route that a middleware answers.
    pub const NO_SERVICE: &str = "nothing";
    /// The transport that keeps connections while they are used.
    pub const KEPT: &str = "kept@file";
    /// The transport that opens a connection for each request.
    pub const FRESH: &str = "fresh@file";

    /// The middleware that removes so many segments from the start of a path.
    pub fn strip_prefix(segments: usize) -> String {
        format!("prefix-{segments}@file")
    }

    /// The middleware that an access needs before all others.
    pub const fn sign_in(access: Access) -> Option<&'static str> {
        match access {
            Access::Public => None,
            Access::Authenticated => Some(AUTHENTICATED),
            Access::Identified => Some(IDENTIFIED),
        }
    }
}

/// Annotations of an Ingress in [`NAMESPACE`].
pub mod annotation {
    /// `UID/GENERATION` of the App that asks for its sign-in. A public app's has none.
    pub(crate) const ACCESS_OF: &str = "shpyrd.io/access-of";
    /// Its [`super::CertificateRequest`]s, as a JSON list.
    pub const CERTIFICATES: &str = "shpyrd.io/certificates";
    /// Its [`super::SleepState`]. The Ingress of `web` has it exactly while it has the waking check.
    pub const SLEEP: &str = "shpyrd.io/sleep";
    /// `page`, if a browser is shown a page while the app wakes.
    pub const RESUMING: &str = "shpyrd.io/resuming";
    /// The number of this sleep of its app.
    pub(crate) const SLEEP_NUMBER: &str = "shpyrd.io/sleep-number";
    /// A hash of what its app was asked to run when it became drowsy. Another request wakes it.
    pub(crate) const SLEEP_BASIS: &str = "shpyrd.io/sleep-basis";
    /// On the EndpointSlice instead: it follows the instances of `web`.
    pub const INSTANCES: &str = "shpyrd.io/follows-instances";
    /// On the Deployment of `web` instead: the number of the last sleep from which it was woken.
    pub const WOKEN: &str = "shpyrd.io/woken";
}

/// How far an app is from serving. Each change is a compare-and-swap of its Ingress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SleepState {
    /// The controller has added the check, and waits until it applies. A request makes the app `Awake`.
    Drowsy,
    /// The controller scales `web` to zero. A request makes the app `Waking`, and is held.
    Asleep,
    /// The controller scales `web` up, and takes the check off when an instance is ready. Requests are held.
    Waking,
    /// A request came before the app slept. Requests pass, and the controller takes the check off.
    Awake,
}

impl SleepState {
    /// As the annotation has it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Drowsy => "drowsy",
            Self::Asleep => "asleep",
            Self::Waking => "waking",
            Self::Awake => "awake",
        }
    }

    /// Reads the annotation.
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Drowsy, Self::Asleep, Self::Waking, Self::Awake].into_iter().find(|state| state.as_str() == text)
    }
}

/// Whether requests wait at this route for its app to wake.
pub fn is_waking(route: &[Arc<Value>]) -> bool {
    route.iter().any(|live| Live(live).annotation(annotation::SLEEP) == Some(SleepState::Waking.as_str()))
}

/// The name of an app's Ingress, Service and EndpointSlice. Traefik names a router by Ingress and host with dashes
/// between all words, so without the hash one project could choose names that replace the router of another.
pub fn route_name(app: &str) -> String {
    format!("app-{}-{}", cut(app, 48), &hex::encode(Sha256::digest(app))[..10])
}

/// The name of a site's Ingress, Service and EndpointSlice. It begins with a hash of the app, by which logs and
/// counters find the site's app.
pub(crate) fn site_route_name(app: &str, site: &str) -> String {
    let hash = hex::encode(Sha256::digest(format!("{app}/{site}")));
    format!("site-{}-{}-{}", owner_hash(&service_name(app)), cut(site, 26), &hash[..10])
}

/// The name of a path's Service and EndpointSlice. It begins like that of a site, so its requests count as the app's.
pub(crate) fn path_service_name(app: &str, site: Option<&str>, path: &str) -> String {
    let hash = hex::encode(Sha256::digest(format!("{}{path}", site.unwrap_or_default())));
    // This is longer than the name of any site.
    site_route_name(app, &format!("path-{}", &hash[..20]))
}

/// Long enough that nobody finds an app's name with the hash of another, and so reads its requests.
const OWNER_HASH_LENGTH: usize = 20;

fn owner_hash(service: &str) -> String {
    hex::encode(&Sha256::digest(service)[..OWNER_HASH_LENGTH / 2])
}

/// What the names of the services of all sites and paths of one app begin with, and those of no other app. `service`
/// is the app's [`service_name`], or the service of one of its sites.
pub fn site_service_prefix(service: &str) -> String {
    let start = format!("{NAMESPACE}-site-");
    let named = service.strip_prefix(&start).and_then(|rest| rest.get(..OWNER_HASH_LENGTH));
    format!("{start}{}-", named.map_or_else(|| owner_hash(service), str::to_owned))
}

/// The site that an object in the edge's namespace belongs to. Those of `web` have none.
pub fn site_of(object: &Value) -> Option<&str> {
    Live(object).label(SITE_LABEL)
}

/// The name of the side route of the hosts that are redirected.
pub fn redirect_name(app: &str) -> String {
    redirect_of_route(&route_name(app))
}

pub(crate) fn redirect_of_route(route: &str) -> String {
    format!("redirect-{route}")
}

/// The name of the side route of ACME challenges over HTTPS.
pub fn challenge_name(app: &str) -> String {
    challenge_of_route(&route_name(app))
}

pub(crate) fn challenge_of_route(route: &str) -> String {
    format!("acme-{route}")
}

/// Whether an object has the [`SIDE_ROUTE_LABEL`].
pub(crate) fn is_side_route(object: &Value) -> bool {
    Live(object).label(SIDE_ROUTE_LABEL) == Some("true")
}

/// The name of the Secret, and of the record, of one host's certificate. The hash keeps projects apart.
pub fn certificate_name(app: &str, host: &str) -> String {
    let hash = hex::encode(Sha256::digest(format!("{app}/{host}")));
    format!("{app}-{}-{}-tls", cut(&host.replace('.', "-"), 40), &hash[..16])
}

/// The name of an app's service in Traefik's counters and routers.
pub fn service_name(app: &str) -> String {
    service_of_route(&route_name(app))
}

/// The name in Traefik of the service of a route: for a [`route_name`], the [`service_name`] of its app.
pub(crate) fn service_of_route(route: &str) -> String {
    let whole = format!("{NAMESPACE}-{route}-80");
    format!("{}@kubernetes", Vec::from_iter(whole.split('-').filter(|word| !word.is_empty())).join("-"))
}

/// The name of the TXT record that names the project of a host.
pub fn proof_name(host: &str) -> String {
    format!("_shpyrd.{host}")
}

/// The hosts of an Ingress or an HTTPRoute.
pub fn hosts_of(route: &Value) -> impl Iterator<Item = &str> {
    let list = |field: &str| route["spec"][field].as_array().into_iter().flatten();
    list("hostnames").chain(list("rules").map(|rule| &rule["host"])).filter_map(Value::as_str)
}

fn cut(name: &str, longest: usize) -> &str {
    name.get(..longest).unwrap_or(name).trim_end_matches('-')
}
