//! Obtains a host's TLS certificate from cert-manager.
//!
//! In: the request for a host, and the installation's issuer. Out: an [`Offer`] with a certificate or the reason for
//! its absence. IO: cert-manager's objects and Secrets, through the API server.
//!
//! cert-manager writes to a Secret that no Ingress names, so Traefik gets only certificates that have passed our check.

mod progress;

use std::collections::BTreeMap;
use std::time::Duration;

use bko_apps_core::edge::{self, CertManager, CertificateRecord};
use bko_base::json;
use bko_runtime::requests::{Collection, Error};
use bko_workload::fields::MetadataExt as _;
use bko_workload::operators::cert_manager::{Certificate, CertificateRequest, CertificateSpec, Challenge, IssuerRef};
use bko_workload::parts::string_map;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{APIResourceList, ObjectMeta};
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use serde::de::DeserializeOwned;

use crate::authority::LONGEST_COMMON_NAME;
use crate::failure::{Failure, Reason};
use crate::index::Ask;
use crate::pair::check;
use crate::record::{Note, Offer};
use crate::store::{self, CERTIFICATE, KEY, Store};

/// The suffix of the Secret in which cert-manager stores a certificate.
pub(crate) const ISSUED: &str = "-issued";
const API: &str = "/apis/cert-manager.io/v1";
/// The names that versions of cert-manager give their finalizer on a Challenge.
const FINALIZERS: [&str; 2] = ["acme.cert-manager.io/finalizer", "finalizer.acme.cert-manager.io"];
/// The shortest and the longest interval between checks of an open order, whose progress is not watched.
const POLL_INTERVAL: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(60));

/// cert-manager's kind Certificate, for a watch.
pub(crate) fn resource() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate"))
}

/// The Certificates in the edge's namespace.
pub(crate) fn certificates(store: &Store) -> Collection {
    store.requests.at(format!("{API}/namespaces/{}/certificates", edge::NAMESPACE))
}

/// Whether the cluster has the kind Certificate.
pub(crate) async fn is_served(store: &Store) -> Result<bool, Error> {
    let listed: APIResourceList = match store.requests.get(API).await {
        Err(error) if error.code() == Some(404) => return Ok(false),
        answer => answer?.decode()?,
    };
    Ok(listed.resources.iter().any(|resource| resource.name == "certificates"))
}

fn challenges(store: &Store) -> Collection {
    store.requests.at(format!("/apis/acme.cert-manager.io/v1/namespaces/{}/challenges", edge::NAMESPACE))
}

/// The fields that we read of an object. Objects are fetched whole, so that an update keeps all their other fields.
fn decode<T: DeserializeOwned>(object: &DynamicObject) -> Result<T, Error> {
    // The parser's message is left out, because it may quote the credential of a DNS provider.
    let unreadable = |_| Error::Failed(format!("cannot decode cert-manager's object {:?}", object.metadata.name()));
    json::from_value(&json::to_value(object)).map_err(unreadable)
}

/// The Challenges in the edge's namespace. There are none if the cluster lacks that kind.
async fn open_challenges(store: &Store) -> Result<Vec<DynamicObject>, Error> {
    match challenges(store).list("").await {
        Err(error) if error.code() == Some(404) => Ok(Vec::new()),
        listed => listed,
    }
}

/// Publishes the answers to open HTTP-01 challenges for the consoles, and removes the finalizer of stuck challenges.
///
/// Port 80 leads to the consoles and never to cert-manager's solver, so the solver's Ingress class is irrelevant.
pub(crate) async fn announce_challenges(store: &Store) -> Result<(), Error> {
    let objects = open_challenges(store).await?;
    let open: Vec<Challenge> = objects.iter().map(decode).collect::<Result<_, _>>()?;
    let specs = open.iter().map(|challenge| &challenge.spec).filter(|spec| spec.type_ == "HTTP-01");
    let answers = BTreeMap::from_iter(specs.map(|spec| (&spec.token, &spec.key)));
    let text = (!answers.is_empty()).then(|| json::to_value(&answers).to_string());
    store.announce("challenges", text.as_deref()).await?;
    for (mut object, challenge) in objects.into_iter().zip(&open) {
        if progress::is_stuck(challenge) {
            object.metadata.finalizers.get_or_insert_default().retain(|name| !FINALIZERS.contains(&name.as_str()));
            challenges(store).update(object.metadata.name(), &object).await?;
        }
    }
    Ok(())
}

/// Asks cert-manager for a host's certificate. Returns what it has issued, its progress, and when to check again.
pub(crate) async fn offer(store: &Store, issuer: &CertManager, ask: &Ask, now: Timestamp) -> Result<Offer, Error> {
    let unusable = |what: &str, hint: &str| Ok(Failure::new(Reason::NotConfigured, what, hint).into());
    if issuer.name.is_empty() {
        return unusable("no cert-manager issuer is configured", "set edge.certificates.certManager.name");
    }
    let certificate = match declare(store, issuer, ask).await {
        Ok(certificate) => certificate,
        Err(error) if error.code() == Some(404) => {
            return unusable("cert-manager is not installed in the cluster", "install cert-manager");
        }
        Err(error @ Error::Refused { .. }) => {
            let failure = Failure::new(Reason::WriteFailed, error, "check that cert-manager's webhook is running");
            return Ok(Offer { until: Some(now + jiff::SignedDuration::from_secs(15)), ..failure.into() });
        }
        Err(error) => return Err(error),
    };
    let (mut note, issuing_for) = (progress::note(&certificate), progress::issuing_for(&certificate, now));
    if let Some(lasted) = issuing_for {
        let requests = store.requests.at(format!("{API}/namespaces/{}/certificaterequests", edge::NAMESPACE));
        let request = requests.get::<CertificateRequest>(&progress::request_name(&certificate)).await?;
        let open: Vec<Challenge> = open_challenges(store).await?.iter().map(decode).collect::<Result<_, _>>()?;
        note = progress::obstacle(&ask.request.host, &open, &request.unwrap_or_default(), lasted).unwrap_or(note);
    }
    let name = format!("{}{ISSUED}", ask.request.name);
    let mut secret = store.secrets.get::<Secret>(&name).await?;
    // cert-manager gives it no owner, so it would outlive the edge and keep its namespace.
    if let Some(issued) =
        secret.as_mut().filter(|it| store::is_ours(&it.metadata) && it.metadata.owner_references.is_none())
    {
        issued.metadata.owner_references = Some(vec![store::owner(&ask.route)]);
        store.secrets.update(&name, &*issued).await?;
    }
    let checked =
        secret.map(|it| check(store::entry(&it, CERTIFICATE), store::entry(&it, KEY), &ask.request.host, now));
    let mut offer = match checked {
        Some(Ok(pair)) => Offer::copy(pair, "cert-manager", "check why cert-manager is not renewing it", now),
        Some(Err(failure)) if note == Note::Fine || failure.retry_at.is_some() => failure.in_secret(&name).into(),
        _ => Offer {
            note: Note::Waiting("cert-manager has not written the certificate's Secret yet".into()),
            ..Offer::default()
        },
    };
    // A warning says more than that cert-manager is at work.
    if matches!((&note, &offer.note), (Note::Failed(_), _) | (Note::Waiting(_), Note::Fine | Note::Waiting(_))) {
        offer.note = note;
    }
    let next_look =
        issuing_for.and_then(|lasted| now.checked_add((lasted / 8).clamp(POLL_INTERVAL.0, POLL_INTERVAL.1)).ok());
    offer.until = offer.until.into_iter().chain(next_look).min();
    Ok(offer)
}

/// Creates or updates the Certificate for a request, and returns it with its status.
async fn declare(store: &Store, issuer: &CertManager, ask: &Ask) -> Result<Certificate, Error> {
    let (all, name, host) = (certificates(store), &ask.request.name, &ask.request.host);
    let found = all.get::<DynamicObject>(name).await?;
    let mut new = found.clone().unwrap_or_else(|| DynamicObject::new(name, &resource()));
    store::claim(&mut new.metadata, ask);
    let labels = string_map(&[(CertificateRecord::LABEL, "true")]);
    let spec = CertificateSpec {
        secret_name: format!("{name}{ISSUED}"),
        secret_template: ObjectMeta { labels: Some(labels), ..ObjectMeta::default() },
        dns_names: vec![host.clone()],
        issuer_ref: IssuerRef { name: issuer.name.clone(), kind: issuer.kind.clone(), group: issuer.group.clone() },
        common_name: (host.len() <= LONGEST_COMMON_NAME).then(|| host.clone()),
    };
    // Fields that a policy of the cluster has added stay.
    json::merge(&mut new.data["spec"], json::to_value(&spec));
    match found {
        Some(found) if found == new => decode(&found),
        Some(_) => all.update(name, &new).await?.decode(),
        None => all.create(&new).await?.decode(),
    }
}
