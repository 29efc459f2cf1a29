//! The state in the cluster, and the Lease that excludes runs on other machines. IO: the API server.

use std::time::Duration;

use anyhow::Context as _;
use bko_base::error::hinted;
use bko_base::names::INSTALLER_MANAGER;
use bko_core::upgrade::{CONFIG_MAP, KEY, State};
use bko_engine::cli::exit::Failure;
use bko_engine::cluster::lock::{self, Lock, LockError};
use bko_engine::cluster::record;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, Client, Resource as _};
use tokio::time::{sleep, timeout};

use super::{POLL_INTERVAL, REQUEST_TIMEOUT, Run};

const WRITE_ATTEMPTS: u32 = 5;
/// A run renews its Lease every three seconds.
const RENEWAL_WAIT: Duration = Duration::from_secs(5);

pub(super) struct Store {
    maps: Api<ConfigMap>,
    leases: Api<Lease>,
    namespace: String,
}

impl Store {
    pub(super) fn new(client: &Client, namespace: &str) -> Self {
        Self {
            maps: Api::namespaced(client.clone(), namespace),
            leases: Api::namespaced(client.clone(), namespace),
            namespace: namespace.to_owned(),
        }
    }

    /// Whether a run is alive. It only reads, so it keeps no other run from beginning, and it compares no clocks.
    pub(super) async fn is_lease_renewed(&self) -> anyhow::Result<bool> {
        let Some(before) = self.lease().await? else { return Ok(false) };
        sleep(RENEWAL_WAIT).await;
        Ok(self.lease().await?.is_none_or(|after| after.spec != before.spec))
    }

    async fn lease(&self) -> anyhow::Result<Option<Lease>> {
        let failed = || format!("cannot read Lease {}/{CONFIG_MAP}", self.namespace);
        timeout(REQUEST_TIMEOUT, self.leases.get_opt(CONFIG_MAP)).await.with_context(failed)?.with_context(failed)
    }

    pub(super) async fn load(&self) -> anyhow::Result<State> {
        Ok(self.read().await?.1)
    }

    async fn read(&self) -> anyhow::Result<(Option<ConfigMap>, State)> {
        let namespace = &self.namespace;
        let failed = || format!("cannot read ConfigMap {namespace}/{CONFIG_MAP}");
        let map = timeout(REQUEST_TIMEOUT, self.maps.get_opt(CONFIG_MAP)).await.with_context(failed)?;
        let map = map.with_context(failed)?;
        let text = map.as_ref().and_then(|map| map.data.as_ref()?.get(KEY));
        let hint = format!(
            "use the executable of the installed version, or forget all upgrades with `kubectl --namespace {namespace} \
             delete configmap {CONFIG_MAP}`"
        );
        let state = text.map(|text| State::parse(text)).transpose().with_context(|| hinted(failed(), &hint))?;
        Ok((map, state.unwrap_or_default()))
    }

    /// Changes the latest state, and writes it only if it differs. `change` is called again after a conflict. An answer
    /// may get lost, so it must also be safe to repeat on its own result.
    pub(super) async fn update(&self, change: impl Fn(&mut State)) -> anyhow::Result<()> {
        let mut attempts = 1;
        loop {
            match self.try_update(&change).await {
                Err(_) if attempts < WRITE_ATTEMPTS => attempts += 1,
                result => return result,
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn try_update(&self, change: &impl Fn(&mut State)) -> anyhow::Result<()> {
        let (live, before) = self.read().await?;
        let mut state = before.clone();
        change(&mut state);
        if state == before {
            return Ok(());
        }
        let data = Some([(KEY.to_owned(), serde_json::to_string(&state)?)].into());
        let params = PostParams { field_manager: Some(INSTALLER_MANAGER.to_owned()), ..PostParams::default() };
        let write = async {
            if let Some(live) = live {
                return self.maps.replace(CONFIG_MAP, &params, &ConfigMap { data, ..live }).await;
            }
            // It goes with the record, so a later installation finds no journal of this one.
            let record = self.maps.get_opt(record::NAME).await?;
            let owner_references = record.and_then(|record| record.owner_ref(&())).map(|owner| vec![owner]);
            let metadata = ObjectMeta { name: Some(CONFIG_MAP.to_owned()), owner_references, ..ObjectMeta::default() };
            self.maps.create(&params, &ConfigMap { metadata, data, ..ConfigMap::default() }).await
        };
        let failed = || format!("cannot write ConfigMap {}/{CONFIG_MAP}", self.namespace);
        timeout(REQUEST_TIMEOUT, write).await.with_context(failed)?.with_context(failed).map(drop)
    }
}

/// Does the work while it holds the Lease. `None` if another run holds it, or takes it over.
pub(super) async fn with_lease<T>(
    run: &Run<'_>,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<Option<T>, Failure> {
    let mut lease = match take(run).await {
        Err(LockError::Held { .. }) => return Ok(None),
        taken => taken?,
    };
    let result = tokio::select! {
        result = work => result.map(Some),
        () = keep(run, &mut lease) => Ok(None),
    };
    lease.release().await;
    result
}

async fn take(run: &Run<'_>) -> Result<Lock, LockError> {
    let holder = format!("cluster upgrade, process {}", std::process::id());
    lock::take_named(&run.cluster(), &run.namespace, CONFIG_MAP, &holder).await
}

/// A pause of the API server loses the Lease, which is no reason to stop halfway. Returns if another run has it.
async fn keep(run: &Run<'_>, lease: &mut Lock) {
    loop {
        lease.lost().await;
        match take(run).await {
            Ok(again) => *lease = again,
            Err(LockError::Held { .. }) => return,
            Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}
