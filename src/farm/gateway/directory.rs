//! Which daemon is where, as the gateway sees it: a table with one writer (the
//! watch of Services and EndpointSlices) and many readers.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use bko_farm_core::names::DaemonName;
use tokio::sync::watch;

use super::source::SourceKey;

/// The routing API's entry: no daemon has such a name.
pub const API: &str = "api";

/// One daemon.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backend {
    /// Addresses that serve and are not terminating. Empty: it is starting, or at zero.
    pub ready: Vec<SocketAddr>,
    /// Addresses that serve but are terminating.
    pub terminating: Vec<SocketAddr>,
}

/// Tells the streams to one address whether its pod has gone.
#[derive(Clone, Debug, Default)]
pub(super) struct Life(Arc<AtomicBool>);

impl Life {
    pub(super) fn has_ended(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

/// The table, by daemon name (`buildkitd-<key>`). A name that is not in it
/// belongs to no project.
#[derive(Debug)]
pub struct Directory {
    backends: RwLock<HashMap<String, Backend>>,
    /// Daemons whose clients dial an address instead of a name.
    addresses: RwLock<HashMap<IpAddr, DaemonName>>,
    /// Set while the routing API reads PROXY headers.
    source_key: RwLock<Option<SourceKey>>,
    changed: watch::Sender<u64>,
    /// For every address that was dialled.
    lives: Mutex<HashMap<String, HashMap<SocketAddr, Life>>>,
    lost: watch::Sender<()>,
}

impl Default for Directory {
    fn default() -> Self {
        Self {
            backends: RwLock::default(),
            addresses: RwLock::default(),
            source_key: RwLock::default(),
            changed: watch::Sender::new(0),
            lives: Mutex::default(),
            lost: watch::Sender::new(()),
        }
    }
}

impl Directory {
    /// Sets or removes one daemon, and wakes those who wait for a change.
    pub fn set(&self, daemon: &str, backend: Option<Backend>) {
        if backend.is_none() {
            // Its pod may still finish a build: nothing is known of it any more.
            self.lives.lock().unwrap_or_else(PoisonError::into_inner).remove(daemon);
        }
        let changed = {
            let mut backends = self.backends.write().unwrap_or_else(PoisonError::into_inner);
            match backend {
                Some(backend) => backends.insert(daemon.to_owned(), backend.clone()) != Some(backend),
                None => backends.remove(daemon).is_some(),
            }
        };
        if changed {
            self.changed.send_modify(|generation| *generation += 1);
        }
    }

    /// Says that the pod at an address of a daemon has gone, with everything that
    /// was connected to it: no reset will come from there.
    pub fn lose(&self, daemon: &str, ip: IpAddr) {
        let mut lives = self.lives.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(addresses) = lives.get_mut(daemon) else { return };
        for (_, life) in addresses.extract_if(|address, _| address.ip() == ip) {
            // First, so that no snapshot gives the ended life to a new stream.
            self.changed.send_modify(|generation| *generation += 1);
            life.0.store(true, Ordering::Release);
            self.lost.send_replace(());
        }
        if addresses.is_empty() {
            lives.remove(daemon);
        }
    }

    /// The life of the pod at an address of a daemon.
    pub(super) fn life(&self, daemon: &str, address: SocketAddr) -> Life {
        let mut lives = self.lives.lock().unwrap_or_else(PoisonError::into_inner);
        lives.entry(daemon.to_owned()).or_default().entry(address).or_default().clone()
    }

    /// Changes whenever a life has ended.
    pub(super) fn losses(&self) -> watch::Receiver<()> {
        self.lost.subscribe()
    }

    /// Sets the daemon for clients that dial this address without a name.
    pub fn set_address(&self, address: IpAddr, daemon: Option<DaemonName>) {
        let mut addresses = self.addresses.write().unwrap_or_else(PoisonError::into_inner);
        match daemon {
            Some(daemon) => addresses.insert(address, daemon),
            None => addresses.remove(&address),
        };
    }

    /// The daemon for clients that dialled this address.
    pub(super) fn at(&self, address: IpAddr) -> Option<DaemonName> {
        self.addresses.read().unwrap_or_else(PoisonError::into_inner).get(&address.to_canonical()).cloned()
    }

    /// Sets the key with which clients are named to the routing API. Without one, no header is sent.
    pub fn set_source_key(&self, key: Option<SourceKey>) {
        *self.source_key.write().unwrap_or_else(PoisonError::into_inner) = key;
    }

    pub(super) fn source_key(&self) -> Option<SourceKey> {
        self.source_key.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// What is known of one daemon.
    pub fn get(&self, daemon: &str) -> Option<Backend> {
        self.backends.read().unwrap_or_else(PoisonError::into_inner).get(daemon).cloned()
    }

    /// Changes whenever the table does.
    pub fn subscribe(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }
}
