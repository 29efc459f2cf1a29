//! One pass over one request: what its source offers is checked, and written with its record. IO: the API server.
//!
//! A pass reads its Secret and its record afresh. A cache that lagged behind its own write would cost an order.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::config::Config;
use bko_apps_core::edge::{self, CertificateSource};
use bko_base::clock::Clock;
use bko_base::elapsed;
use bko_runtime::lock;
use bko_runtime::queue::Next;
use bko_runtime::requests::{Collection, Error};
use bko_runtime::watches::{Cache, Metadata};
use bko_workload::fields::MetadataExt as _;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::core::ObjectMeta;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::acme::Acme;
use crate::cert_manager::{self, ISSUED};
use crate::failure::{Failure, Reason};
use crate::index::{Ask, Index};
use crate::metrics::Metrics;
use crate::pair::Pair;
use crate::platform::Platform;
use crate::record::{Held, Note, Offer, Record};
use crate::store::{self, FINGERPRINT, Store};
use crate::{provided, replacement};

/// Timers stand still while a machine sleeps, and the validity of certificates does not.
const LONGEST_REST: Duration = Duration::from_secs(3600);

/// What the passes of one term share.
pub(crate) struct Context {
    pub(crate) config: Config,
    pub(crate) clock: Clock,
    pub(crate) metrics: Metrics,
    pub(crate) store: Store,
    pub(crate) index: Mutex<Index>,
    /// Those of the edge.
    pub(crate) secrets: Cache<Metadata>,
    /// Those of cert-manager, while they are watched.
    pub(crate) certificates: Cache<Metadata>,
    pub(crate) platform: Platform,
    pub(crate) acme: Acme,
}

pub(crate) async fn run(context: Arc<Context>, name: String) -> Result<Next, Error> {
    let ask = lock(&context.index).ask(&name);
    match ask {
        Some(ask) => context.answer(&ask).await.map(Next::After),
        None => context.remove(&name).await.map(|()| Next::Done),
    }
}

impl Context {
    /// Returns the time until the next pass.
    async fn answer(&self, ask: &Ask) -> Result<Duration, Error> {
        let (name, host) = (&ask.request.name, &ask.request.host);
        let (secret, stored) =
            futures::try_join!(self.store.secrets.get::<Secret>(name), self.store.config_maps.get::<ConfigMap>(name))?;
        let data = stored.as_ref().and_then(|stored| stored.data.as_ref());
        let record = Record::read(data, self.basis(ask));
        let mut held = secret.as_ref().and_then(|secret| store::held(secret, host));
        let (mut offer, mut outcome) = match self.offer(ask, held.as_ref(), &record).await {
            Ok(offer) => (offer, Ok(())),
            Err(error) => (Offer::trying(), Err(error)),
        };
        let covered = self.screen(ask, held.as_ref(), &mut offer).await?;
        let is_replaced = self.replace(ask, (held.as_ref(), covered.as_deref()), &record, &mut offer).await?;
        // While its source is still trying, a successor may come.
        let must_go = covered.is_some() && !is_replaced && matches!(offer.note, Note::Failed(_));
        if ask.request.source != CertificateSource::Acme && !is_replaced {
            self.acme.forget(name);
        }
        let new = offer.pair.take().map(|pair| self.to_hold(pair, &offer.origin, held.as_ref()));
        let (has_delivered, mut is_met) = (new.is_some() || offer.note == Note::Fine, false);
        if let Some(wanted) = new.or_else(|| held.clone().filter(|_| !must_go)) {
            match self.store.write_secret(ask, secret.as_ref(), &wanted).await {
                Ok(()) => (held, is_met) = (Some(wanted), has_delivered),
                Err(error @ Error::Refused { .. }) => (offer.note, outcome) = (not_stored(&error), Err(error)),
                Err(error) => return Err(error),
            }
        } else if let Some(secret) = secret.as_ref().filter(|_| must_go) {
            self.store.secrets.delete(&secret.metadata).await?;
            held = None;
        }
        let record = record.next(host, held.map(|held| held.pair.not_after), &offer.note);
        self.tell(ask, stored.as_ref(), &record.answering(&ask.request.source, is_met, data)).await?;
        if ask.request.source != CertificateSource::CertManager && !is_replaced {
            self.release_from_cert_manager(name).await?;
        }
        let rest = offer.until.map(|until| elapsed::between(self.clock.now(), until));
        outcome.map(|()| rest.unwrap_or(LONGEST_REST).min(LONGEST_REST))
    }

    fn basis(&self, ask: &Ask) -> String {
        hex::encode(&Sha256::digest(json!([ask.request, self.config.edge.acme]).to_string())[..8])
    }

    async fn offer(&self, ask: &Ask, held: Option<&Held>, record: &Record) -> Result<Offer, Error> {
        let (request, now) = (&ask.request, self.clock.now());
        match &request.source {
            CertificateSource::Platform => Ok(self.platform.offer(&request.host, held, now)),
            CertificateSource::Acme => Ok(self.acme.offer(request, held, record)),
            CertificateSource::Secret { secret, .. } => provided::offer(&self.store, ask, secret, now).await,
            CertificateSource::CertManager => {
                cert_manager::offer(&self.store, &self.config.edge.cert_manager, ask, now).await
            }
        }
    }

    /// Takes out of the offer a pair that covers foreign hosts. Returns such a host of the held one, if it has no
    /// successor.
    async fn screen(&self, ask: &Ask, held: Option<&Held>, offer: &mut Offer) -> Result<Option<String>, Error> {
        // First, so that a host that comes during the look causes another pass.
        let pairs = offer.pair.iter().chain(held.map(|held| &held.pair));
        let names: Vec<_> = pairs.flat_map(|pair| pair.names.clone()).collect();
        lock(&self.index).hold(&ask.request.name, &names);
        if let Some(pair) = &offer.pair {
            let Some(host) = self.foreign_host(ask, pair).await? else { return Ok(None) };
            let what =
                format!("the certificate also covers {host:?}, which belongs to the platform or to another project");
            let hint = "use a certificate without that name, or give the same one to that host";
            (offer.pair, offer.note) = (None, Note::Failed(Failure::new(Reason::ForeignHost, what, hint)));
        }
        match held {
            Some(held) => self.foreign_host(ask, &held.pair).await,
            None => Ok(None),
        }
    }

    /// Lets the installation's issuer stand in for a refused certificate, so that a host that has one is not left
    /// without. Returns whether it does. An earlier certificate of the user that covers no foreign host needs no
    /// replacement.
    async fn replace(
        &self,
        ask: &Ask,
        (held, covered): (Option<&Held>, Option<&str>),
        record: &Record,
        offer: &mut Offer,
    ) -> Result<bool, Error> {
        let (Some(held), Note::Failed(refusal)) = (held, &offer.note) else { return Ok(false) };
        let is_needed = covered.is_some() || (refusal.reason == Reason::ForeignHost && held.origin != provided::ORIGIN);
        if !is_needed || !matches!(ask.request.source, CertificateSource::Secret { .. }) {
            return Ok(false);
        }
        *offer = replacement::offer(self, ask, (held, covered), refusal.clone(), record).await?;
        Ok(true)
    }

    /// A host of others for which Traefik might serve this pair, though they have not chosen it.
    async fn foreign_host(&self, ask: &Ask, pair: &Pair) -> Result<Option<String>, Error> {
        let rivals = lock(&self.index).rivals(ask, &pair.names, &self.config.routing.domain);
        let fingerprint = pair.fingerprint();
        for rival in rivals {
            let Some(theirs) = &rival.ask else { return Ok(Some(rival.host)) };
            let served = self.secrets.get(edge::NAMESPACE, &theirs.request.name);
            if served.is_some_and(|it| it.metadata.annotation(FINGERPRINT) == Some(fingerprint.as_str())) {
                continue;
            }
            // Of two projects that share a certificate, one is the first.
            let chosen = provided::secret(&self.store, theirs).await?.and_then(|secret| store::pair(&secret).ok());
            if chosen.is_none_or(|chosen| chosen.fingerprint() != fingerprint) {
                return Ok(Some(rival.host));
            }
        }
        Ok(None)
    }

    fn to_hold(&self, pair: Pair, origin: &str, held: Option<&Held>) -> Held {
        let same = held.filter(|held| held.pair.chain == pair.chain);
        let obtained_at = same.map_or_else(|| self.clock.now(), |held| held.obtained_at);
        Held { obtained_at, origin: origin.into(), pair }
    }

    async fn tell(&self, ask: &Ask, stored: Option<&ConfigMap>, record: &Record) -> Result<(), Error> {
        if !self.store.write_record(ask, stored, record.to_data()).await? {
            return Ok(());
        }
        let (host, shown) = (&ask.request.host, &record.shown);
        if let Some(reason) = &shown.reason {
            self.metrics.failure(&ask.request.source, reason);
            tracing::warn!(host, reason, error = shown.message, "a certificate needs attention");
        } else if let Some(end) = shown.not_after {
            tracing::info!(host, not_after = %end, "a certificate is ready");
        }
        Ok(())
    }

    /// Removes all that was made for a request that has gone.
    async fn remove(&self, name: &str) -> Result<(), Error> {
        self.acme.forget(name);
        lock(&self.index).hold(name, &[]);
        for all in [&self.store.secrets, &self.store.config_maps] {
            match all.get_metadata(name).await? {
                Some(found) if self.may_be_wanted(&found) => return Ok(()),
                Some(found) if store::is_ours(&found) => all.delete(&found).await?,
                _ => {}
            }
        }
        self.release_from_cert_manager(name).await
    }

    /// A damaged annotation is no reason to take certificates away.
    fn may_be_wanted(&self, object: &ObjectMeta) -> bool {
        object.owner_references.iter().flatten().any(|owner| lock(&self.index).is_unreadable(&owner.name))
    }

    /// The Certificate goes first, or cert-manager would fill the Secret again.
    async fn release_from_cert_manager(&self, name: &str) -> Result<(), Error> {
        let issued = format!("{name}{ISSUED}");
        let has_certificate = self.certificates.get(edge::NAMESPACE, name).is_some();
        if has_certificate || self.secrets.get(edge::NAMESPACE, &issued).is_some() {
            delete(&cert_manager::certificates(&self.store), name).await?;
            delete(&self.store.secrets, &issued).await?;
        }
        Ok(())
    }
}

async fn delete(all: &Collection, name: &str) -> Result<(), Error> {
    match all.get_metadata(name).await?.filter(store::is_ours) {
        Some(found) => all.delete(&found).await,
        None => Ok(()),
    }
}

/// Projects read records, and the API server's words may quote the Secret.
fn not_stored(error: &Error) -> Note {
    let what = format!(
        "the API server responded with {} when writing the certificate's Secret",
        error.code().unwrap_or_default()
    );
    Note::Failed(Failure::new(Reason::WriteFailed, what, "see the controller's log"))
}
