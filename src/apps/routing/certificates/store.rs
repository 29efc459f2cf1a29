//! The objects that hold certificates and records. IO: the API server.

use std::collections::BTreeMap;

use bko_apps_core::api::{MANAGER, label};
use bko_apps_core::config;
use bko_apps_core::edge::{self, ACCOUNT_CONFIG_MAP, CertificateRecord};
use bko_runtime::requests::{Collection, Error, Requests};
use bko_workload::fields::MetadataExt as _;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::Client;
use kube::core::ObjectMeta;
use serde::Serialize;

use crate::failure::{Failure, Reason};
use crate::index::{Ask, Route};
use crate::pair::Pair;
use crate::record::Held;

pub(crate) const CERTIFICATE: &str = "tls.crt";
pub(crate) const KEY: &str = "tls.key";
/// Annotations of a Secret that Traefik serves.
pub(crate) const FINGERPRINT: &str = "shpyrd.io/fingerprint";
const ORIGIN: &str = "shpyrd.io/origin";
const OBTAINED_AT: &str = "shpyrd.io/obtained-at";

/// Where the loop reads and writes.
#[derive(Clone)]
pub(crate) struct Store {
    pub(crate) requests: Requests,
    /// Of the edge.
    pub(crate) secrets: Collection,
    pub(crate) config_maps: Collection,
    /// Of the controller's namespace, which Traefik cannot read.
    pub(crate) own_secrets: Collection,
}

impl Store {
    pub(crate) fn new(client: Client) -> Self {
        let requests = Requests::new(client, MANAGER);
        Self {
            secrets: requests.of::<Secret>(Some(edge::NAMESPACE)),
            config_maps: requests.of::<ConfigMap>(Some(edge::NAMESPACE)),
            own_secrets: requests.of::<Secret>(Some(config::NAMESPACE)),
            requests,
        }
    }

    /// A Secret that the installer makes empty, and the loop fills.
    pub(crate) async fn installed(&self, name: &str) -> Result<Secret, Error> {
        let missing = || Error::Failed(format!("the Secret {name:?} does not exist in {}", config::NAMESPACE));
        self.own_secrets.get(name).await?.ok_or_else(missing)
    }

    /// Sets or removes an entry of the ConfigMap that the consoles watch, unless it is so already.
    pub(crate) async fn announce(&self, key: &str, text: Option<&str>) -> Result<(), Error> {
        let mut map: ConfigMap = self.config_maps.get(ACCOUNT_CONFIG_MAP).await?.unwrap_or_default();
        map.metadata.name = Some(ACCOUNT_CONFIG_MAP.into());
        let data = map.data.get_or_insert_default();
        if data.remove(key).as_deref() == text {
            return Ok(());
        }
        data.extend(text.map(|text| (key.into(), text.into())));
        write(&self.config_maps, &map.metadata, &map).await
    }

    /// Writes a record, unless it says this already. Returns whether its data has changed.
    pub(crate) async fn write_record(
        &self,
        ask: &Ask,
        found: Option<&ConfigMap>,
        data: BTreeMap<String, String>,
    ) -> Result<bool, Error> {
        let mut new = found.cloned().unwrap_or_default();
        let is_news = new.data.replace(data) != new.data;
        claim(&mut new.metadata, ask);
        if found != Some(&new) {
            write(&self.config_maps, &new.metadata, &new).await?;
        }
        Ok(is_news)
    }

    /// Writes the Secret that Traefik serves, unless it holds this already.
    pub(crate) async fn write_secret(&self, ask: &Ask, found: Option<&Secret>, held: &Held) -> Result<(), Error> {
        let empty = || Secret { type_: Some("kubernetes.io/tls".into()), ..Secret::default() };
        let mut new = found.cloned().unwrap_or_else(empty);
        claim(&mut new.metadata, ask);
        new.metadata.set_annotation(FINGERPRINT, &held.pair.fingerprint());
        new.metadata.set_annotation(ORIGIN, &held.origin);
        new.metadata.set_annotation(OBTAINED_AT, &held.obtained_at.to_string());
        set(&mut new, CERTIFICATE, &held.pair.certificate);
        set(&mut new, KEY, &held.pair.key);
        if found == Some(&new) { Ok(()) } else { write(&self.secrets, &new.metadata, &new).await }
    }
}

/// The failure of a request about a Secret that the installer makes.
pub(crate) fn not_installed(error: &Error) -> Failure {
    Failure::new(Reason::NotConfigured, error, "`bko-install cluster init` restores the Secret and its permissions")
}

/// Creates an object, or replaces the version that it names.
pub(crate) async fn write(all: &Collection, metadata: &ObjectMeta, object: &impl Serialize) -> Result<(), Error> {
    match (&metadata.name, &metadata.resource_version) {
        (Some(name), Some(_)) => all.update(name, object).await.map(drop),
        _ => all.create(object).await.map(drop),
    }
}

/// Gives an object the request's name, its labels, and its Ingress as the owner.
pub(crate) fn claim(metadata: &mut ObjectMeta, Ask { route, request }: &Ask) {
    metadata.name = Some(request.name.clone());
    let labels = metadata.labels.get_or_insert_default();
    labels.insert(CertificateRecord::LABEL.into(), "true".into());
    labels.extend(route.app.clone().map(|app| (label::APP.into(), app)));
    metadata.owner_references = Some(vec![owner(route)]);
}

pub(crate) fn owner(route: &Route) -> OwnerReference {
    bko_workload::owner::reference("networking.k8s.io/v1", "Ingress", &route.name, &route.uid)
}

/// Whether the loop has made an object, or had it made.
pub(crate) fn is_ours(metadata: &ObjectMeta) -> bool {
    metadata.labels.as_ref().is_some_and(|labels| labels.contains_key(CertificateRecord::LABEL))
}

/// One entry of a Secret; empty if there is none.
pub(crate) fn entry<'a>(secret: &'a Secret, key: &str) -> &'a [u8] {
    secret.data.as_ref().and_then(|data| data.get(key)).map(|bytes| bytes.0.as_slice()).unwrap_or_default()
}

pub(crate) fn set(secret: &mut Secret, key: &str, text: &str) {
    secret.data.get_or_insert_default().insert(key.into(), ByteString(text.into()));
}

pub(crate) fn pair(secret: &Secret) -> Result<Pair, Failure> {
    Pair::read(entry(secret, CERTIFICATE), entry(secret, KEY))
}

/// What a Secret of the edge holds, if that serves the host. It may have expired.
pub(crate) fn held(secret: &Secret, host: &str) -> Option<Held> {
    let pair = pair(secret).ok().filter(|pair| pair.serves(host).is_ok())?;
    // Of a pair that somebody else has put there, the annotations say nothing.
    let is_described = secret.metadata.annotation(FINGERPRINT) == Some(pair.fingerprint().as_str());
    let text = |name| secret.metadata.annotation(name).filter(|_| is_described).unwrap_or_default();
    let obtained_at = text(OBTAINED_AT).parse().unwrap_or(Timestamp::UNIX_EPOCH);
    Some(Held { origin: text(ORIGIN).into(), obtained_at, pair })
}
