//! Counts connections by stage and picks those to evict. A client that has completed its TLS
//! handshake is proven and is never evicted. Before that a connection costs the client nothing, so
//! the source with the most connections is evicted first.
//!
//! In: stage changes and the limits. Out: places, refusals and evictions. IO: none.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use bko_engine::runtime::crowd::Crowd;
use bko_engine::runtime::source::Prefix;
use bko_farm_core::names::DaemonName;
use tokio::sync::Notify;

use super::limits::{Full, Limits};

/// All open connections.
#[derive(Debug, Default)]
pub(super) struct ConnectionLimits(Mutex<Counts>);

#[derive(Debug, Default)]
struct Counts {
    next: u64,
    clients: BTreeMap<u64, Client>,
    /// Without a server name.
    unidentified: Crowd,
    /// With one, and a handshake that has not ended.
    unfinished: Crowd,
    /// Of these, waiting for their daemon.
    held: Crowd,
    /// With a server name.
    admitted: usize,
    sources: HashMap<Prefix, usize>,
    daemons: HashMap<DaemonName, usize>,
    /// The total size of all hellos.
    bytes: usize,
    /// Hellos by size, and of the same size by age.
    hellos: BTreeSet<(usize, Reverse<u64>)>,
}

#[derive(Debug)]
struct Client {
    source: Prefix,
    stage: Stage,
    daemon: Option<DaemonName>,
    bytes: usize,
    eviction: Arc<Eviction>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Unidentified,
    Unfinished,
    Proven,
}

/// Notifies a client of its eviction.
#[derive(Debug, Default)]
struct Eviction {
    by: OnceLock<Full>,
    told: Notify,
}

impl ConnectionLimits {
    /// Adds a connection without a server name. A source above its share loses its oldest, unless
    /// it is `shared` by many clients.
    pub(super) fn enter(&self, source: Prefix, shared: bool, limits: &Limits) -> Place<'_> {
        let mut counts = self.lock();
        if !shared {
            counts.make_share(source, limits);
        }
        while reached(counts.unidentified.len(), limits.unidentified) {
            let Some(oldest) = counts.unidentified.oldest_of_most() else { break };
            counts.evict(oldest, Full::Unidentified);
        }
        let number = counts.next;
        counts.next += 1;
        let eviction = Arc::<Eviction>::default();
        let client =
            Client { source, stage: Stage::Unidentified, daemon: None, bytes: 0, eviction: Arc::clone(&eviction) };
        counts.clients.insert(number, client);
        counts.unidentified.insert(source, number);
        Place { tally: self, number, eviction }
    }

    /// Evicts an eighth of the connections without a server name, because file descriptors have run out.
    pub(super) fn make_room(&self) {
        let mut counts = self.lock();
        for _ in 0..counts.unidentified.len().div_ceil(8) {
            let Some(oldest) = counts.unidentified.oldest_of_most() else { break };
            counts.evict(oldest, Full::OpenFiles);
        }
    }

    /// Bytes of all hellos.
    #[cfg(test)]
    fn hello_bytes(&self) -> usize {
        self.lock().bytes
    }

    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Counts {
    fn make_share(&mut self, source: Prefix, limits: &Limits) {
        while reached(self.unidentified.of(source), limits.unidentified_per_source()) {
            let Some(oldest) = self.unidentified.oldest_of(source) else { break };
            self.evict(oldest, Full::Unidentified);
        }
    }

    fn evict(&mut self, number: u64, full: Full) {
        if let Some(client) = self.leave(number) {
            let _ = client.eviction.by.set(full);
            client.eviction.told.notify_one();
        }
    }

    /// Gives up a place, and everything that was counted with it.
    fn leave(&mut self, number: u64) -> Option<Client> {
        self.resize(number, 0);
        let client = self.clients.remove(&number)?;
        self.unidentified.remove(client.source, number);
        self.unfinished.remove(client.source, number);
        self.held.remove(client.source, number);
        if client.stage != Stage::Unidentified {
            self.admitted -= 1;
            leave(&mut self.sources, &client.source);
            if let Some(daemon) = &client.daemon {
                leave(&mut self.daemons, daemon);
            }
        }
        Some(client)
    }

    fn resize(&mut self, number: u64, bytes: usize) {
        let Some(client) = self.clients.get_mut(&number) else { return };
        let before = std::mem::replace(&mut client.bytes, bytes);
        self.hellos.remove(&(before, Reverse(number)));
        if bytes > 0 {
            self.hellos.insert((bytes, Reverse(number)));
        }
        self.bytes = self.bytes - before + bytes;
    }

    /// Room for one more of `source` with a server name, or why there is none.
    fn room(&mut self, source: Prefix, daemon: Option<&DaemonName>, limits: &Limits) -> Result<(), Full> {
        let of_daemon = daemon.and_then(|daemon| self.daemons.get(daemon)).copied().unwrap_or(0);
        if reached(of_daemon, limits.per_daemon) {
            let unfinished = |client: &Client| client.stage == Stage::Unfinished && client.daemon.as_ref() == daemon;
            let mut waiting = self.clients.iter().filter(|(_, client)| unfinished(client)).map(|(number, _)| *number);
            let oldest = waiting.next().filter(|_| 2 * (waiting.count() + 1) > limits.per_daemon);
            self.evict(oldest.ok_or(Full::Daemon)?, Full::Daemon);
        }
        if reached(self.sources.get(&source).copied().unwrap_or(0), limits.per_source) {
            let oldest = self.unfinished.oldest_of(source);
            let oldest = oldest.filter(|_| 2 * self.unfinished.of(source) > limits.per_source);
            self.evict(oldest.ok_or(Full::Source)?, Full::Source);
        }
        if reached(self.admitted, limits.connections) {
            let oldest = self.unfinished.gives_way_to(source);
            self.evict(oldest.ok_or(Full::Connections)?, Full::Connections);
        }
        Ok(())
    }
}

fn reached(count: usize, limit: usize) -> bool {
    limit != 0 && count >= limit
}

fn leave<K: Eq + Hash>(counts: &mut HashMap<K, usize>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count = count.saturating_sub(1);
        if *count == 0 {
            counts.remove(key);
        }
    }
}

/// One client's place, free again when dropped.
#[derive(Debug)]
pub(super) struct Place<'a> {
    tally: &'a ConnectionLimits,
    number: u64,
    eviction: Arc<Eviction>,
}

impl Place<'_> {
    /// Moves the connection to the source that a load balancer reported.
    pub(super) fn comes_from(&self, source: Prefix, limits: &Limits) {
        let counts = &mut *self.tally.lock();
        if !counts.clients.contains_key(&self.number) {
            return;
        }
        counts.make_share(source, limits);
        if let Some(client) = counts.clients.get_mut(&self.number) {
            counts.unidentified.remove(client.source, self.number);
            client.source = source;
            counts.unidentified.insert(source, self.number);
        }
    }

    /// Updates the size of its hello. If the total is over the limit, the largest are evicted,
    /// perhaps this one: a normal hello is small.
    pub(super) fn takes(&self, bytes: usize, limits: &Limits) {
        let counts = &mut *self.tally.lock();
        counts.resize(self.number, bytes);
        while limits.hello_bytes != 0 && counts.bytes > limits.hello_bytes {
            let Some((_, Reverse(largest))) = counts.hellos.last().copied() else { break };
            counts.evict(largest, Full::HelloBytes);
        }
    }

    /// Admits a client that has sent a server name. At a limit, a client with an unfinished
    /// handshake may be evicted for it.
    pub(super) fn admit(&self, daemon: Option<&DaemonName>, limits: &Limits) -> Result<(), Full> {
        let counts = &mut *self.tally.lock();
        let Some(source) = counts.clients.get(&self.number).map(|client| client.source) else {
            return Err(self.evicted_by());
        };
        counts.room(source, daemon, limits)?;
        if let Some(client) = counts.clients.get_mut(&self.number) {
            (client.stage, client.daemon) = (Stage::Unfinished, daemon.cloned());
        }
        counts.unidentified.remove(source, self.number);
        counts.unfinished.insert(source, self.number);
        counts.admitted += 1;
        *counts.sources.entry(source).or_default() += 1;
        if let Some(daemon) = daemon {
            *counts.daemons.entry(daemon.clone()).or_default() += 1;
        }
        Ok(())
    }

    /// Counts the client as waiting for its daemon until the returned guard is dropped.
    pub(super) fn hold(&self, limits: &Limits) -> Result<Held<'_>, Full> {
        let counts = &mut *self.tally.lock();
        let Some(source) = counts.clients.get(&self.number).map(|client| client.source) else {
            return Err(self.evicted_by());
        };
        if reached(counts.held.len(), limits.held) {
            let oldest = counts.held.gives_way_to(source).ok_or(Full::Held)?;
            counts.evict(oldest, Full::Held);
        }
        counts.held.insert(source, self.number);
        Ok(Held { place: self, source })
    }

    /// Marks the TLS handshake as complete. The client can no longer be evicted.
    pub(super) fn prove(&self) {
        let counts = &mut *self.tally.lock();
        if let Some(client) = counts.clients.get_mut(&self.number) {
            client.stage = Stage::Proven;
            counts.unfinished.remove(client.source, self.number);
        }
    }

    /// Waits until the client is evicted.
    pub(super) async fn evicted(&self) -> Full {
        self.eviction.told.notified().await;
        self.evicted_by()
    }

    /// The limit that caused the eviction.
    pub(super) fn evicted_by(&self) -> Full {
        self.eviction.by.get().copied().unwrap_or(Full::Connections)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.tally.lock().leave(self.number);
    }
}

/// One waiting client.
#[derive(Debug)]
pub(super) struct Held<'a> {
    place: &'a Place<'a>,
    source: Prefix,
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.place.tally.lock().held.remove(self.source, self.place.number);
    }
}

#[cfg(test)]
mod tests;
