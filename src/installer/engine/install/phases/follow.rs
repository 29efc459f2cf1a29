//! Follows one entry point through its phases, and reports what changes. Shell.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use bko_base::network::ranges;
use bko_base::object::Live;
use bko_core::entry_point::{Addresses, EntryPoint, Record};
use bko_dns::Resolver;
use serde_json::Value;

use super::decide::{self, Wait};
use crate::cluster::{Cluster, Event, Phase, RequestError};

/// A phase, and why it is not over.
type Pending = Option<(Phase, String)>;

pub(super) struct Follower<'a> {
    entry: &'a EntryPoint,
    /// [`Wait::No`] once it is done.
    wait: Wait,
    servers: &'a [SocketAddr],
    pub(super) addresses: Addresses,
    /// Every address that the load balancer's own name has had so far.
    balancer: BTreeSet<IpAddr>,
    /// The addresses that DNS was seen to lead to.
    confirmed: Option<Addresses>,
    pending: Pending,
    /// Whether the last look found a name with the right record and a wrong one.
    has_surplus_record: bool,
    told: Pending,
    told_records: Vec<Record>,
}

impl<'a> Follower<'a> {
    pub(super) fn new(entry: &'a EntryPoint, wait: Wait, servers: &'a [SocketAddr]) -> Self {
        Self {
            entry,
            wait,
            servers,
            addresses: Addresses::default(),
            balancer: BTreeSet::new(),
            confirmed: None,
            pending: (wait != Wait::No).then(|| (Phase::Address, "not checked yet".to_owned())),
            has_surplus_record: false,
            told: None,
            told_records: Vec::new(),
        }
    }

    pub(super) fn waits(&self) -> bool {
        self.wait != Wait::No
    }

    /// What it waits for, with the records if it is those.
    pub(super) fn awaited(&self) -> Pending {
        let (phase, why) = self.pending.as_ref()?;
        let records = self.entry.records(&self.addresses).into_iter().filter(|_| *phase == Phase::Dns);
        let records: String = records.map(|record| format!("\n    {record}")).collect();
        Some((*phase, format!("{phase} of {}: {why}{records}", self.entry.service)))
    }

    /// Looks once, and reports the end of a phase.
    pub(super) async fn look(&mut self, cluster: &Cluster) -> Result<(), RequestError> {
        let service = match cluster.get(&self.entry.service).await {
            Err(_) if !self.waits() => return Ok(()),
            service => service?.unwrap_or_default(),
        };
        self.addresses = Addresses::of(&service);
        if !self.waits() {
            return Ok(());
        }
        self.pending = self.judge(cluster, &service).await?;
        let now = self.pending.as_ref().map(|(phase, _)| *phase);
        if let Some((phase, _)) = self.told.take_if(|(phase, _)| Some(*phase) != now) {
            cluster.report(Event::PhaseDone { phase, object: self.entry.service.clone() });
        }
        if now.is_none() {
            self.wait = Wait::No;
        }
        Ok(())
    }

    /// Reports the records and what is awaited, unless they are as they were.
    pub(super) fn tell(&mut self, cluster: &Cluster) {
        let (object, records) = (&self.entry.service, self.entry.records(&self.addresses));
        if !records.is_empty() && records != self.told_records {
            cluster.report(Event::DnsRecords { object: object.clone(), records: records.clone() });
            self.told_records = records;
        }
        if let Some((phase, why)) = self.pending.clone().filter(|_| self.pending != self.told) {
            cluster.report(Event::Phase { phase, object: object.clone(), why });
            self.told.clone_from(&self.pending);
        }
    }

    async fn judge(&mut self, cluster: &Cluster, service: &Value) -> Result<Pending, RequestError> {
        let mut certificate = None;
        if let Some(record) = &self.entry.certificate {
            certificate = decide::certificate(&cluster.get(record).await?.unwrap_or_default(), &self.entry.names);
            if certificate.is_none() && self.wait == Wait::AsNeeded {
                // One right record suffices for the certificate, but clients that use another one still fail.
                if let Some((_, why)) = self.pending.as_ref().filter(|_| self.has_surplus_record) {
                    cluster.report(Event::Warning { message: why.clone() });
                }
                return Ok(None);
            }
        }
        self.has_surplus_record = false;
        if self.entry.is_load_balancer && self.confirmed.as_ref() != Some(&self.addresses) {
            if self.addresses.is_empty() {
                return Ok(Some((Phase::Address, self.without_address(cluster, service).await)));
            }
            if let Some(why) = self.ask_dns().await.unwrap_or_else(Some) {
                return Ok(Some((Phase::Dns, why + &self.doubt())));
            }
            self.confirmed = Some(self.addresses.clone());
        }
        Ok(certificate.map(|why| (Phase::Certificate, why)))
    }

    /// A node behind a cloud's address translation knows only its private address.
    fn doubt(&self) -> String {
        let Addresses { ips, unasked, .. } = &self.addresses;
        if !unasked || !ips.iter().all(|ip| ranges::contain(ranges::PRIVATE, *ip)) {
            return String::new();
        }
        let value = format!("{}.publicAddress", self.entry.component);
        format!("; the node's address is private: if the server has a public address, use that, and set it in {value}")
    }

    /// A cloud says in Events why it makes no load balancer.
    async fn without_address(&self, cluster: &Cluster, service: &Value) -> String {
        let (id, uid) = (&self.entry.service, Live(service).uid().unwrap_or_default());
        let mut warnings = cluster.last_events(id.namespace.as_deref().unwrap_or_default(), &id.name, uid).await;
        warnings.pop().unwrap_or_else(|| "the load balancer has no address yet".to_owned())
    }

    /// What DNS answers for the names that do not lead to the Service yet.
    async fn ask_dns(&mut self) -> Result<Option<String>, String> {
        let resolver = Resolver::new(self.servers).map_err(|error| error.to_string())?;
        let mut wrong = Vec::<decide::DnsFault>::new();
        for name in &self.entry.names {
            let asked = name.replacen('*', &fresh_label(), 1);
            let answer = resolver.resolve(&asked).await.map_err(|error| error.to_string().replace(&asked, name))?;
            // Asked too early, a resolver would remember that the load balancer's name does not exist.
            for host in self.addresses.hosts.iter().filter(|_| !answer.addresses.is_empty()) {
                self.balancer.extend(resolver.resolve(host).await.unwrap_or_default().addresses);
            }
            wrong.extend(decide::dns(name, &answer, &self.addresses, &self.balancer));
        }
        self.has_surplus_record = wrong.iter().any(|fault| fault.is_surplus);
        let messages = Vec::from_iter(wrong.into_iter().map(|fault| fault.message));
        Ok((!messages.is_empty()).then(|| messages.join("; ")))
    }
}

/// Only a wildcard answers for it, and no resolver remembers that it did not exist a moment ago.
#[expect(clippy::disallowed_methods, reason = "a random name is resolved")]
pub(super) fn fresh_label() -> String {
    let mut random = [0; 6];
    // Without randomness the wait is only longer.
    let _ = getrandom::fill(&mut random);
    format!("bko-check-{}", hex::encode(random))
}
