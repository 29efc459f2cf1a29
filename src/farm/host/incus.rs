//! Daemons as instances of Incus: an unprivileged container for a project, a virtual machine for a fork.
//!
//! In: a daemon's configuration. Out: its process, and the address that it is dialled at. IO: the socket of Incus, and
//! the files that an instance is given.
//!
//! An instance exists only while its daemon runs; the cache is a folder of this host, so storage knows nothing of
//! Incus. `buildkitd` is a container's first process, and QEMU is a virtual machine's only one. So the supervisor
//! watches, stops and pauses a process as it does with any daemon, and needs no Incus for that, which may be
//! restarting. Pure: `network`, `owner`, `request`.

mod api;
mod args;
mod bridge;
pub(crate) mod cache;
mod error;
mod guest;
mod host;
mod image;
mod instances;
mod network;
mod open;
mod owner;
mod remote;
mod request;

use std::collections::HashMap;
use std::fs::{self, OpenOptions, Permissions};
use std::net::{SocketAddr, SocketAddrV4};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bko_farm_companion::daemon::Daemon;
use bko_farm_core::build::room::gib;
use bko_farm_core::key::ProjectKey;
use http::Method;
use serde_json::{Value, json};

use super::configuration::Configuration;
use super::layout::Layout;
use super::process::Process;
use super::record::{ProcessId, StoredProject};
use super::{chain, files};
pub use api::{Api, ApiError, Config, Instance};
pub use args::IncusArgs;
use bridge::Bridge;
use cache::Ids;
pub use error::IncusError;
use instances::Instances;
pub use instances::leave;
pub use network::Subnet;
use remote::Remote;
use request::{Cache, Request, Template};

/// The Incus of this host, prepared for one farm.
#[derive(Debug)]
pub struct Incus {
    instances: Instances,
    layout: Layout,
    domain: Option<String>,
    projects: Class,
    /// What forks get, or why they are refused.
    forks: Result<Class, &'static str>,
    /// Every instance that may exist, by its project's key.
    daemons: Mutex<HashMap<String, Remote>>,
    /// Until Incus has refused to map the ids of a cache.
    maps_ids: AtomicBool,
}

/// What the daemons of projects get, or those of forks.
#[derive(Debug)]
struct Class {
    template: Template,
    bridge: Bridge,
}

/// What one instance is started with.
struct Start<'a> {
    key: &'a str,
    server_name: String,
    files: &'a Path,
    log: &'a Path,
}

impl Incus {
    /// Why untrusted builds are refused, if they are.
    pub(super) fn refusal_of_forks(&self) -> Option<&'static str> {
        self.forks.as_ref().err().copied()
    }

    fn class(&self, key: &ProjectKey) -> Result<&Class, &'static str> {
        if key.is_fork() { self.forks.as_ref().map_err(|why| *why) } else { Ok(&self.projects) }
    }

    /// Whether the daemon is a virtual machine, whose cache is on its own disk: overlayfs works on no shared folder.
    pub(super) fn is_vm(&self, key: &ProjectKey) -> bool {
        self.class(key).is_ok_and(|class| class.template.is_vm)
    }

    /// What an instance would be made of now, for its daemon's fingerprint.
    pub(super) fn making(&self, key: &ProjectKey) -> String {
        format!("{:?}", self.class(key).ok().map(|class| &class.template))
    }

    /// Starts a daemon whose output is appended to its log.
    pub(super) async fn start(
        &self,
        key: &ProjectKey,
        record: &StoredProject,
        daemon: &Configuration,
    ) -> Result<Process, String> {
        let (class, layout) = (self.class(key)?, &self.layout);
        let named = self.domain.as_ref().map(|domain| format!("{}.{domain}", key.daemon()));
        let (server_name, key) = (named.unwrap_or_else(|| record.address.to_string()), key.as_str());
        let (folder, log) = (layout.cache(key), layout.log(key));
        let start = Start { key, server_name, files: &layout.instance(key), log: &log };
        let boot = async |cache| {
            self.remove(key).await?;
            let (nameserver, certificates) = (class.bridge.subnet.gateway(), layout.daemon(key).join("certs"));
            let written = guest::write(start.files, &class.template, nameserver, daemon, &certificates);
            written.map_err(IncusError::file(start.files))?;
            self.boot(class, &start, cache).await
        };
        let cache = match class.template.is_vm {
            true => Cache::Own(gib(record.project.spec.cache_volume_gi)),
            false if self.maps_ids.load(Ordering::Relaxed) && !cache::is_shifted(&folder) => Cache::Mapped(&folder),
            false => Cache::Shifted(&folder),
        };
        let mut started = boot(cache).await;
        if matches!(&started, Err(IncusError::Api(error)) if error.says("idmapping abilities")) {
            tracing::warn!("the file system of the caches cannot map ids, so their containers share one range of ids");
            self.maps_ids.store(false, Ordering::Relaxed);
            started = boot(Cache::Shifted(&folder)).await;
        }
        started.map_err(|error| chain(&error) + &error.hint().map(|hint| format!("; {hint}")).unwrap_or_default())
    }

    /// Creates an instance and starts it. What a failure leaves of it is for [`Self::remove`].
    async fn boot(&self, class: &Class, start: &Start<'_>, cache: Cache<'_>) -> Result<Process, IncusError> {
        let (Class { template, bridge }, &Start { key, files, log, .. }) = (class, start);
        let Instances { api, owner, .. } = &self.instances;
        bridge.guard(api, owner).await?;
        // The container's root is another user, and the folder above keeps all others out.
        let opened = files::open(log, OpenOptions::new().append(true));
        opened.and_then(|log| log.set_permissions(Permissions::from_mode(0o666))).map_err(IncusError::file(log))?;
        let (address, server_name) = (*self.reserve(class, start)?.ip(), start.server_name.as_str());
        let request = Request { owner, template, bridge, key, address, server_name, files, log, cache };
        api.send(Method::POST, "/instances", &request.body()).await?;
        let path = self.instances.path(key);
        let fitted = match cache {
            Cache::Mapped(folder) => cache::fit(folder, Some(Ids::default())).await,
            Cache::Shifted(folder) => cache::fit(folder, Some(root_of(&api.get(&path).await?)?)).await,
            Cache::Own(_) => Ok(()),
        };
        fitted.map_err(IncusError::Cache)?;
        api.send(Method::PUT, &format!("{path}/state"), &json!({"action": "start"})).await?;
        let process = self.instances.process(key).await?.and_then(|id| Process::adopt(id, None));
        let process = process.ok_or(IncusError::Ended)?;
        if let Some(remote) = self.daemons().get_mut(key) {
            remote.pid = (!template.is_vm).then_some(process.id().pid);
        }
        Ok(process)
    }

    /// Gives an instance its address.
    fn reserve(&self, Class { template, bridge }: &Class, start: &Start<'_>) -> Result<SocketAddrV4, IncusError> {
        let mut daemons = self.daemons();
        let free = bridge.subnet.free(|address| daemons.values().any(|remote| *remote.address.ip() == address));
        let full =
            || IncusError::lacks(format!("{} has no free address", bridge.subnet), "set a larger --incus-subnet");
        let address = SocketAddrV4::new(free.ok_or_else(full)?, template.port);
        let (server_name, certificates) = (start.server_name.clone(), self.layout.daemon_client(start.key));
        daemons.insert(start.key.to_owned(), Remote { address, server_name, pid: None, certificates });
        Ok(address)
    }

    /// Where a daemon listens, while it has an instance.
    pub(super) fn address(&self, key: &str) -> Option<SocketAddr> {
        self.daemons().get(key).map(|remote| remote.address.into())
    }

    /// A client for a daemon.
    pub(super) fn client(&self, key: &str) -> Result<Daemon, String> {
        let remote = self.daemons().get(key).cloned().ok_or("the daemon has no instance")?;
        Ok(Daemon::remote(Arc::new(remote)))
    }

    /// The projects that may have an instance.
    pub(super) fn keys(&self) -> Vec<String> {
        self.daemons().keys().cloned().collect()
    }

    /// The instances of an earlier run that still run.
    pub(super) async fn running(&self) -> Result<Vec<(String, ProcessId)>, IncusError> {
        let mut running = Vec::new();
        for key in self.keys() {
            running.extend(self.instances.process(&key).await?.map(|process| (key, process)));
        }
        Ok(running)
    }

    /// Kills and deletes a daemon's instance, if it has one, with the keys and variables that it was given.
    pub(super) async fn remove(&self, key: &str) -> Result<(), IncusError> {
        if self.daemons().contains_key(key) {
            self.instances.remove(key).await?;
            self.daemons().remove(key);
        }
        let folder = self.layout.instance(key);
        files::or_absent(fs::remove_dir_all(&folder)).map_err(IncusError::file(&folder))
    }

    /// Removes the bridges when the farm ends, and any instance that is left.
    pub(super) async fn close(&self) {
        self.instances.close().await;
    }

    fn daemons(&self) -> MutexGuard<'_, HashMap<String, Remote>> {
        bko_runtime::lock(&self.daemons)
    }
}

/// The ids that a container's root will have on this host.
fn root_of(instance: &Instance) -> Result<Ids, IncusError> {
    let map = instance.config.get("volatile.idmap.next").and_then(|map| serde_json::from_str::<Vec<Value>>(map).ok());
    let id = |kind: &str| {
        let range = map.iter().flatten().find(|range| range[kind] == true && range["Nsid"] == 0)?;
        u32::try_from(range["Hostid"].as_u64()?).ok()
    };
    let ids = id("Isuid").zip(id("Isgid")).map(|(uid, gid)| Ids { uid, gid });
    ids.ok_or_else(|| IncusError::Cache(format!("Incus does not report the id mapping of \"{}\"", instance.name)))
}
