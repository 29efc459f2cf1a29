//! The source `cert-manager`. IO: its Certificates and Challenges, and the Secrets that it fills.
//!
//! It writes to a Secret that no Ingress names, so Traefik gets only what has passed the check.

mod progress;

use std::collections::BTreeMap;
use std::time::Duration;

use bko_apps_core::edge::{self, CertManager, CertificateRecord};
use bko_runtime::requests::{Collection, Error};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};
use serde_json::{Value, json};

use crate::authority::LONGEST_COMMON_NAME;
use crate::failure::{Failure, Reason};
use crate::index::Ask;
use crate::pair::check;
use crate::record::{Note, Offer};
use crate::store::{self, CERTIFICATE, KEY, Store};

/// Ends the name of the Secret that cert-manager fills for a request.
pub(crate) const ISSUED: &str = "-issued";
const API: &str = "/apis/cert-manager.io/v1";
const FINALIZERS: [&str; 2] = ["acme.cert-manager.io/finalizer", "finalizer.acme.cert-manager.io"];
/// The shortest and the longest pause between two looks at an open order. No watch tells how it goes.
const PAUSE: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(60));

pub(crate) fn resource() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate"))
}

pub(crate) fn certificates(store: &Store) -> Collection {
    store.requests.at(format!("{API}/namespaces/{}/certificates", edge::NAMESPACE))
}

/// Whether the cluster has the kind Certificate.
pub(crate) async fn is_served(store: &Store) -> Result<bool, Error> {
    let listed: Value = match store.requests.get(API).await {
        Err(error) if error.code() == Some(404) => return Ok(false),
        answer => answer?.decode()?,
    };
    Ok(listed["resources"].as_array().into_iter().flatten().any(|resource| resource["name"] == "certificates"))
}

fn challenges(store: &Store) -> Collection {
    store.requests.at(format!("/apis/acme.cert-manager.io/v1/namespaces/{}/challenges", edge::NAMESPACE))
}

async fn open_challenges(store: &Store) -> Result<Vec<Value>, Error> {
    match challenges(store).list("").await {
        Err(error) if error.code() == Some(404) => Ok(Vec::new()),
        listed => listed,
    }
}

/// Tells the consoles the answers to its open HTTP-01 challenges. Port 80 leads to them and never to its solver, so
/// the class that an issuer gives the solver's Ingress does not matter. Lets go of those that are stuck.
pub(crate) async fn announce_challenges(store: &Store) -> Result<(), Error> {
    let open = open_challenges(store).await?;
    let specs = open.iter().map(|challenge| &challenge["spec"]).filter(|spec| spec["type"] == "HTTP-01");
    let answers = BTreeMap::from_iter(specs.filter_map(|spec| Some((spec["token"].as_str()?, spec["key"].as_str()?))));
    let text = (!answers.is_empty()).then(|| json!(answers).to_string());
    store.announce("challenges", text.as_deref()).await?;
    for mut stuck in open.into_iter().filter(progress::is_stuck) {
        if let Some(finalizers) = stuck["metadata"]["finalizers"].as_array_mut() {
            finalizers.retain(|name| !FINALIZERS.iter().any(|own| name == own));
        }
        challenges(store).update(stuck["metadata"]["name"].as_str().unwrap_or_default(), &stuck).await?;
    }
    Ok(())
}

pub(crate) async fn offer(store: &Store, issuer: &CertManager, ask: &Ask, now: Timestamp) -> Result<Offer, Error> {
    let unusable = |what: &str, hint: &str| Ok(Failure::new(Reason::NotConfigured, what, hint).into());
    if issuer.name.is_empty() {
        return unusable("the installation names no issuer of cert-manager", "set edge.certificates.certManager.name");
    }
    let certificate = match declare(store, issuer, ask).await {
        Ok(certificate) => certificate,
        Err(error) if error.code() == Some(404) => {
            return unusable("the cluster does not serve cert-manager's Certificates", "install cert-manager");
        }
        Err(error @ Error::Refused { .. }) => {
            let failure = Failure::new(Reason::WriteFailed, error, "see whether cert-manager's webhook runs");
            return Ok(Offer { until: Some(now + jiff::SignedDuration::from_secs(15)), ..failure.into() });
        }
        Err(error) => return Err(error),
    };
    let (mut note, at_work) = (progress::note(&certificate), progress::at_work(&certificate, now));
    if let Some(lasted) = at_work {
        let requests = store.requests.at(format!("{API}/namespaces/{}/certificaterequests", edge::NAMESPACE));
        let request = requests.get::<Value>(&progress::request_name(&certificate)).await?.unwrap_or_default();
        note = progress::obstacle(&ask.request.host, &open_challenges(store).await?, &request, lasted).unwrap_or(note);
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
        Some(Ok(pair)) => Offer::copy(pair, "cert-manager", "see why cert-manager does not renew it", now),
        Some(Err(failure)) if note == Note::Fine || failure.retry_at.is_some() => failure.in_secret(&name).into(),
        _ => Offer { note: Note::Waiting("cert-manager has not filled its Secret".into()), ..Offer::default() },
    };
    // A warning says more than that cert-manager is at work.
    if matches!((&note, &offer.note), (Note::Failed(_), _) | (Note::Waiting(_), Note::Fine | Note::Waiting(_))) {
        offer.note = note;
    }
    let next_look = at_work.and_then(|lasted| now.checked_add((lasted / 8).clamp(PAUSE.0, PAUSE.1)).ok());
    offer.until = offer.until.into_iter().chain(next_look).min();
    Ok(offer)
}

/// Makes the request's Certificate what it should be, and returns it.
async fn declare(store: &Store, issuer: &CertManager, ask: &Ask) -> Result<DynamicObject, Error> {
    let (all, name, host) = (certificates(store), &ask.request.name, &ask.request.host);
    let found = all.get::<DynamicObject>(name).await?;
    let mut new = found.clone().unwrap_or_else(|| DynamicObject::new(name, &resource()).data(json!({})));
    store::claim(&mut new.metadata, ask);
    // Fields that a policy of the cluster has added stay.
    let spec = &mut new.data["spec"];
    spec["secretName"] = format!("{name}{ISSUED}").into();
    spec["secretTemplate"]["labels"][CertificateRecord::LABEL] = "true".into();
    spec["dnsNames"] = json!([host]);
    spec["issuerRef"] = json!({"name": issuer.name, "kind": issuer.kind, "group": issuer.group});
    if host.len() <= LONGEST_COMMON_NAME {
        spec["commonName"] = host.as_str().into();
    }
    match found {
        Some(found) if found == new => Ok(found),
        Some(_) => all.update(name, &new).await?.decode(),
        None => all.create(&new).await?.decode(),
    }
}
