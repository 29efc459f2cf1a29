//! What the answers of DNS mean for a host, and which records it needs.

use std::net::IpAddr;

use bko_base::printable;

use crate::api::{DnsRecord, DnsState};
use crate::edge::{self, HostRecords};
use crate::reconcile::context::Pass;

/// Below a country's domain, these are mostly a registry's and not a customer's.
const REGISTRIES: [&str; 10] = ["ac", "co", "com", "edu", "go", "gov", "ne", "net", "or", "org"];
/// Addresses, and texts, in an answer for people.
const SHOWN: usize = 4;

/// A host that an app asks for.
pub(super) struct Claim<'a, 'p> {
    pub(super) pass: &'a Pass<'p>,
    pub(super) host: &'a str,
    /// The app's name below the platform's domain.
    pub(super) own: &'a str,
    /// Whether it needs no proof.
    pub(super) is_held: bool,
    /// Hosts of the app that prove a host whose CNAME leads to them.
    pub(super) proved: &'a [&'a str],
}

#[derive(Default)]
pub(super) struct Finding {
    pub(super) state: DnsState,
    pub(super) answer: Option<String>,
    /// The addresses beside the edge's, such as an AAAA record for an edge that has only IPv4.
    pub(super) surplus: Vec<IpAddr>,
    pub(super) is_proved: bool,
    /// It leads elsewhere while its TXT record names the project, as a host behind a CDN does.
    pub(super) is_fronted: bool,
}

/// Whether browsers resolve a host themselves, to their own machine.
pub(super) fn is_local(host: &str) -> bool {
    host.ends_with(".localhost")
}

/// Whether a host seems to be the top of its zone, where no CNAME can be.
fn is_apex(host: &str) -> bool {
    match host.split('.').collect::<Vec<_>>()[..] {
        [_] | [_, _] => true,
        [_, second, country] => country.len() == 2 && REGISTRIES.contains(&second),
        _ => false,
    }
}

impl Claim<'_, '_> {
    /// Without an answer, what the status has said holds, and proves nothing.
    pub(super) fn find(&self) -> Finding {
        if is_local(self.host) {
            return Finding { state: DnsState::Ok, is_proved: true, ..Finding::default() };
        }
        let old = self.pass.status.domains.iter().find(|old| old.host == self.host);
        let Some(found) = self.pass.observed.answers.dns.as_ref().and_then(|all| all.get(self.host)) else {
            let told = old.map(|old| {
                let is_fronted = old.dns == DnsState::Wrong && old.reason.is_none();
                let surplus = old.surplus_addresses.iter().filter_map(|text| text.parse().ok()).collect();
                Finding { state: old.dns, answer: old.answer.clone(), surplus, is_proved: false, is_fronted }
            });
            return told.unwrap_or_default();
        };
        // A CNAME to the console's host names no project.
        let is_alias = self.pass.name != edge::CONSOLE_LABEL && found.aliases.iter().any(|alias| alias == self.own);
        let is_proved = is_alias
            || found.texts.iter().any(|text| text.trim() == self.pass.name)
            || found.aliases.iter().any(|alias| self.proved.contains(&alias.as_str()));
        let (is_ours, was_ok) = (is_proved || self.is_held, old.is_some_and(|old| old.dns == DnsState::Ok));
        let state = match self.leads_here(found, was_ok) {
            _ if is_alias => DnsState::Ok,
            _ if found.aliases.is_empty() && found.addresses.is_empty() => DnsState::Missing,
            Some(false) => DnsState::Wrong,
            _ if is_ours => DnsState::Ok,
            Some(true) if !self.names_another(found) => DnsState::Missing,
            _ => DnsState::Wrong,
        };
        let (answer, surplus) = (shown(found), self.surplus(shown_addresses(found)).unwrap_or_default());
        Finding { state, answer, surplus, is_proved, is_fronted: is_proved && state == DnsState::Wrong }
    }

    /// Whether DNS shows today that the host is the app's. Anybody may claim a local one.
    pub(super) fn proves_aliases(&self) -> bool {
        let finding = self.find();
        !is_local(self.host) && (finding.is_proved || (self.is_held && finding.state == DnsState::Ok))
    }

    /// `None` if the edge's addresses are not known.
    fn leads_here(&self, found: &HostRecords, was_ok: bool) -> Option<bool> {
        let balancer = &self.pass.observed.edge.addresses;
        if found.aliases.iter().any(|alias| balancer.contains(alias)) {
            return Some(true);
        }
        let mut known: Vec<IpAddr> = balancer.iter().filter_map(|text| text.parse().ok()).collect();
        // Each answer for a balancer with a name has another part of its addresses, so a miss says little.
        let is_unsteady = known.len() < balancer.len() || found.is_rotating;
        known.extend(&found.edge_addresses);
        let is_hit = found.addresses.iter().any(|address| known.contains(address));
        let is_decided = !known.is_empty() || found.addresses.is_empty();
        is_decided.then_some(is_hit || (was_ok && is_unsteady && found.aliases.is_empty()))
    }

    /// The addresses that are not the edge's. `None` unless at least one is.
    fn surplus(&self, mut addresses: Vec<IpAddr>) -> Option<Vec<IpAddr>> {
        // A load balancer with a name has addresses that we do not know.
        let known = self.pass.observed.edge.addresses.iter().map(|text| text.parse::<IpAddr>().ok());
        let (known, count) = (known.collect::<Option<Vec<_>>>()?, addresses.len());
        addresses.retain(|address| !known.contains(address));
        (addresses.len() < count).then_some(addresses)
    }

    /// Advice for a host with [`Finding::surplus`] addresses.
    pub(super) fn surplus_advice(&self, surplus: &[IpAddr]) -> Option<String> {
        (!surplus.is_empty()).then(|| {
            let (surplus, host) = (Vec::from_iter(surplus.iter().map(address_record)).join(" and "), self.host);
            format!("DNS also resolves {host} to {surplus}: remove that, unless it also points to the edge")
        })
    }

    fn names_another(&self, found: &HostRecords) -> bool {
        let below = format!(".{}", self.pass.config.routing.domain);
        !found.texts.is_empty() || found.aliases.iter().any(|alias| alias.ends_with(&below))
    }

    /// The records to create. For the app's own name, that is the platform's wildcard.
    pub(super) fn records(&self) -> Vec<DnsRecord> {
        let to_edge = |name: &str, by_name: &'static str| {
            let kind = |text: &str| text.parse().map_or(by_name, |it: IpAddr| if it.is_ipv4() { "A" } else { "AAAA" });
            Vec::from_iter(self.pass.observed.edge.addresses.iter().map(|text| record(kind(text), name, text)))
        };
        if is_local(self.host) {
            return Vec::new();
        }
        if self.host == self.own {
            return to_edge(&format!("*.{}", self.pass.config.routing.domain), "CNAME");
        }
        if !is_apex(self.host) && self.pass.name != edge::CONSOLE_LABEL {
            return vec![record("CNAME", self.host, self.own)];
        }
        let mut records = to_edge(self.host, "ALIAS");
        if records.is_empty() {
            records.push(record("ALIAS", self.host, self.own));
        }
        if self.pass.config.edge.verify_domains {
            records.push(record("TXT", &edge::proof_name(self.host), self.pass.name));
        }
        records
    }
}

/// The answer for people. It leaves out what changes by itself, which would be written without end.
fn shown(found: &HostRecords) -> Option<String> {
    let mut parts = match found.aliases.first() {
        Some(alias) => vec![format!("CNAME {}", printable::line(alias, 253))],
        None if found.is_rotating && !found.addresses.is_empty() => vec!["addresses that keep changing".into()],
        None => shown_addresses(found).iter().map(address_record).collect(),
    };
    parts.extend(found.texts.iter().take(SHOWN).map(|text| format!("TXT \"{}\"", printable::line(text, 40))));
    (!parts.is_empty()).then(|| parts.join(", "))
}

fn shown_addresses(found: &HostRecords) -> Vec<IpAddr> {
    found.addresses.iter().take(SHOWN).filter(|_| found.aliases.is_empty() && !found.is_rotating).copied().collect()
}

fn address_record(address: &IpAddr) -> String {
    format!("{} {address}", if address.is_ipv4() { "A" } else { "AAAA" })
}

fn record(kind: &str, name: &str, value: &str) -> DnsRecord {
    DnsRecord { r#type: kind.into(), name: name.into(), value: value.into() }
}
