//! Keeps the seeds from which each daemon's client authority is derived.
//!
//! In: one Secret of the operator namespace. Out: seeds for the controller, and client certificates
//! for routes. IO: a watch of that Secret, and a read after each change.

use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use bko_core::certificate::LiveSecret;
use bko_core::certificate::derived::{ClientPair, Seed};
use bko_farm_core::build::trust;
use bko_farm_core::certificates::AUTHORITY_SECRET;
use bko_farm_core::config::DataPath;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::provisioner::ProvisionError;
use bko_farm_core::settings::Settings;
use bko_runtime::watches::Lookout;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, ResourceExt};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use super::caches::Caches;
use super::requests::describe;

/// How often the Secret is looked at, and how long a read may take.
const EVERY: Duration = Duration::from_secs(5);

/// The seeds as they were last read.
#[derive(Default)]
pub struct Seeds {
    /// Locked during a read, so that an older answer never replaces a newer one.
    source: OnceLock<(Mutex<Api<Secret>>, String)>,
    known: RwLock<Arc<[Seed]>>,
}

impl Seeds {
    /// Says where the seeds are. Reads nothing.
    pub fn locate(&self, client: &Client, namespace: &str, settings: &Settings) {
        let name =
            Some(settings.identity.seed_secret.as_str()).filter(|name| !name.is_empty()).unwrap_or(AUTHORITY_SECRET);
        self.source.get_or_init(|| (Mutex::new(Api::namespaced(client.clone(), namespace)), name.to_owned()));
    }

    /// Empty until the first read. A failed read leaves them as they are.
    pub fn known(&self) -> Arc<[Seed]> {
        self.known.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The Secrets of the operator namespace, once the seeds are located.
    pub(super) async fn secrets(&self) -> Option<Api<Secret>> {
        Some(self.source.get()?.0.lock().await.clone())
    }

    async fn read(&self) -> Result<(), String> {
        let (api, name) = self.source.get().ok_or("no seed Secret is configured")?;
        let read = async {
            let api = api.lock().await;
            let secret = api.get(name).await.map_err(|error| describe(&error))?;
            let seeds = Seed::all(&LiveSecret::from(secret).data);
            if seeds.is_empty() {
                return Err("the Secret has neither \"ca-key.pem\" nor a \"seed\" of at least 32 bytes".to_owned());
            }
            *self.known.write().unwrap_or_else(PoisonError::into_inner) = seeds.into();
            Ok(())
        };
        let read = timeout(EVERY, read).await.unwrap_or_else(|_| Err("timed out".to_owned()));
        read.map_err(|why| format!("read Secret {name:?}: {why}"))
    }
}

/// Follows the seeds for ever. When they change, it calls `changed` and has every project reconciled.
pub async fn follow(view: Arc<Caches>, changed: impl Fn()) {
    let lookout = match view.seeds.source.get() {
        Some((api, name)) => Lookout::start(api.lock().await.clone(), name),
        None => Lookout::default(),
    };
    let (mut seen, mut failure) = (String::new(), None);
    loop {
        let failed = lookout.look(view.seeds.read()).await.and_then(Result::err);
        if let Some(error) = failed.as_ref().filter(|_| failed != failure) {
            tracing::error!(
                error,
                "cannot read the seed of client authorities; without the CA's key, set identity.seedSecret"
            );
        }
        failure = failed;
        let ids = trust::ids(&view.seeds.known());
        if ids != seen {
            tracing::info!(seeds = ids, "seeds of client authorities are known");
            seen = ids;
            changed();
            view.projects().state().iter().for_each(|project| view.nudge(&project.name_any()));
        }
        sleep(EVERY).await;
    }
}

/// A client certificate that the daemon's running pod accepts; `None` if that trusts the shared one.
pub(super) async fn client_pair(
    view: &Caches,
    key: &ProjectKey,
    settings: &Settings,
) -> Result<Option<ClientPair>, ProvisionError> {
    let later = |message: String| ProvisionError::Unavailable { message, retry_after: EVERY };
    let (Some(project), Some(pod)) = (view.project(key.as_str()), view.pod(key)) else {
        return match settings.identity.data_path {
            DataPath::Shared => Ok(None),
            DataPath::Project => Err(later(format!("the daemon of {key} was removed during the request"))),
        };
    };
    let Some(trusted) = &pod.metadata.labels.client_seeds else { return Ok(None) };
    // The leader may know a newer seed, or the pod is from before a return to `shared`.
    if trust::signer(&view.seeds.known(), trusted).is_none() {
        view.seeds.read().await.map_err(later)?;
    }
    let seeds = view.seeds.known();
    let seed = trust::signer(&seeds, trusted).ok_or_else(|| {
        later(format!(
            "the daemon of {key} trusts a certificate seed that was replaced; the daemon restarts when its builds \
             have finished"
        ))
    })?;
    let pair =
        seed.client(&trust::scope(&project.metadata), settings.clock.now(), settings.identity.certificate_lifetime);
    pair.map(Some).map_err(|error| ProvisionError::Refused(error.to_string()))
}
