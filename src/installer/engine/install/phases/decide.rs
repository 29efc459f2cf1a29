//! Whether to wait for an entry point, and whether a phase is over. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bko_base::printable;
use bko_core::entry_point::{Addresses, EntryPoint};
use bko_dns::Answer;
use serde_json::Value;

/// How many characters of a controller's message are shown.
const LONGEST_MESSAGE: usize = 500;

/// How far a run waits for an entry point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Its records are only printed.
    No,
    /// Through all phases, but no longer once the certificate is there. Behind a CDN, DNS never names the Service.
    AsNeeded,
    /// Through all phases.
    Fully,
}

impl Wait {
    /// `asked` is `--wait-dns`.
    pub(crate) fn of(entry: &EntryPoint, asked: Option<bool>) -> Self {
        match asked {
            Some(true) if entry.is_load_balancer || entry.certificate.is_some() => Self::Fully,
            None if entry.is_load_balancer && entry.needs_dns => Self::AsNeeded,
            _ => Self::No,
        }
    }
}

/// Why a name does not lead to the Service alone.
pub(super) struct DnsFault {
    pub(super) message: String,
    /// Whether the name has the right record, and a wrong one beside it.
    pub(super) is_surplus: bool,
}

/// What DNS answers for a name, unless that leads to the Service. `balancer` are the addresses that the load
/// balancer's own name has had.
pub(super) fn dns(name: &str, answer: &Answer, service: &Addresses, balancer: &BTreeSet<IpAddr>) -> Option<DnsFault> {
    let Answer { aliases, addresses } = answer;
    let is_alias = aliases.iter().any(|alias| service.hosts.contains(alias));
    // A provider that flattens an alias has seen other addresses of that name than we have, so one in common must do.
    let is_flattened = addresses.iter().any(|address| balancer.contains(address));
    let is_direct = addresses.iter().all(|address| service.ips.contains(address));
    let wrong = |message| Some(DnsFault { message, is_surplus: false });
    // An alias is told without its addresses, which may be others at each look.
    match (aliases.first(), addresses.is_empty()) {
        (None, true) => wrong(format!("{name} has no record")),
        (Some(alias), true) => wrong(format!("{name} is an alias of {alias}, which has no address")),
        _ if is_alias || is_flattened || is_direct => None,
        (Some(alias), false) => wrong(format!("{name} is an alias of {alias}")),
        (None, false) if addresses.iter().any(|address| service.ips.contains(address)) => {
            let record = |address: &IpAddr| format!("{} {address}", if address.is_ipv4() { "A" } else { "AAAA" });
            let others: Vec<_> =
                addresses.iter().filter(|address| !service.ips.contains(*address)).map(record).collect();
            let others = others.join(" and ");
            let message =
                format!("{name} also resolves to an address that the platform does not seem to serve: remove {others}");
            Some(DnsFault { message, is_surplus: true })
        }
        (None, false) => {
            let addresses: Vec<_> = addresses.iter().map(IpAddr::to_string).collect();
            wrong(format!("{name} resolves to {}", addresses.join(", ")))
        }
    }
}

/// Why there is no certificate yet, by its record. One for none of these names is left from an earlier domain.
pub(super) fn certificate(record: &Value, names: &[String]) -> Option<String> {
    let text = |key: &str| record["data"][key].as_str().unwrap_or_default();
    let host = text("host");
    let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}"));
    if !names.iter().any(|name| name == host || Some(name) == wildcard.as_ref()) {
        return Some("the controller has not started on it yet".to_owned());
    }
    let (state, message) = (text("state"), text("message"));
    let why = if message.is_empty() { state } else { message };
    (state != "ready").then(|| printable::line(&format!("{host}: {why}"), LONGEST_MESSAGE))
}

#[cfg(test)]
mod tests {
    use bko_base::object::ObjectId;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_what_needs_dns_is_waited_for_unasked() {
        for (is_load_balancer, needs_dns, has_certificate, want) in [
            (true, true, true, [Wait::AsNeeded, Wait::Fully, Wait::No]),
            (true, false, false, [Wait::No, Wait::Fully, Wait::No]),
            (false, true, true, [Wait::No, Wait::Fully, Wait::No]),
            (false, false, false, [Wait::No; 3]),
        ] {
            let entry = EntryPoint {
                service: ObjectId::core("Service", Some("n"), "s"),
                component: String::new(),
                names: Vec::new(),
                ports: Vec::new(),
                is_load_balancer,
                needs_dns,
                certificate: has_certificate.then(|| ObjectId::core("ConfigMap", Some("n"), "c")),
            };
            assert_eq!([None, Some(true), Some(false)].map(|asked| Wait::of(&entry, asked)), want, "{entry:?}");
        }
    }

    /// Each text is a list of names and addresses.
    fn judged(answer: &str, service: &str, balancer: &str) -> String {
        let ips = |text: &str| text.split_whitespace().filter_map(|word| word.parse().ok()).collect::<Vec<IpAddr>>();
        let hosts = |text: &str| -> Vec<String> {
            text.split_whitespace().filter(|word| word.ends_with(".test")).map(str::to_owned).collect()
        };
        let answer = Answer { aliases: hosts(answer), addresses: ips(answer) };
        let service = Addresses {
            ips: BTreeSet::from_iter(ips(service)),
            hosts: BTreeSet::from_iter(hosts(service)),
            unasked: false,
        };
        dns("*.a.test", &answer, &service, &BTreeSet::from_iter(ips(balancer)))
            .map(|fault| fault.message)
            .unwrap_or_default()
    }

    #[test]
    fn every_address_of_an_answer_must_be_the_services() {
        for (answer, want) in [
            ("", "*.a.test has no record"),
            ("192.0.2.1", ""),
            ("own.test 192.0.2.1 2001:db8::1", ""),
            (
                "192.0.2.1 2001:db8::9",
                "*.a.test also resolves to an address that the platform does not seem to serve: remove AAAA 2001:db8::9",
            ),
            (
                "192.0.2.9 192.0.2.1",
                "*.a.test also resolves to an address that the platform does not seem to serve: remove A 192.0.2.9",
            ),
            ("192.0.2.9 2001:db8::9", "*.a.test resolves to 192.0.2.9, 2001:db8::9"),
            ("cdn.test 192.0.2.7", "*.a.test is an alias of cdn.test"),
            ("cdn.test 192.0.2.8", "*.a.test is an alias of cdn.test"),
        ] {
            assert_eq!(judged(answer, "192.0.2.1 2001:db8::1", ""), want, "{answer}");
        }
    }

    #[test]
    fn a_load_balancers_name_may_have_other_addresses_at_each_look() {
        for (answer, want) in [
            ("lb.test", "*.a.test is an alias of lb.test, which has no address"),
            ("lb.test 192.0.2.9", ""),
            ("own.test lb.test 192.0.2.9", ""),
            ("192.0.2.2 192.0.2.9", ""),
            ("192.0.2.9", "*.a.test resolves to 192.0.2.9"),
        ] {
            assert_eq!(judged(answer, "lb.test", "192.0.2.1 192.0.2.2"), want, "{answer}");
        }
    }

    #[test]
    fn a_certificate_counts_when_it_is_ready_and_of_these_names() {
        let not_begun = Some("the controller has not started on it yet");
        for (data, want) in [
            (Value::Null, not_begun),
            (json!({"host": "x.old.test", "state": "ready"}), not_begun),
            (json!({"host": "x.a.test", "state": "issuing"}), Some("x.a.test: issuing")),
            (json!({"host": "x.a.test", "state": "failed", "message": "too\nmany"}), Some("x.a.test: too many")),
            (json!({"host": "x.a.test", "state": "ready", "message": "a renewal failed"}), None),
            (json!({"host": "*.a.test", "state": "ready"}), None),
        ] {
            assert_eq!(certificate(&json!({"data": data}), &["*.a.test".to_owned()]).as_deref(), want, "{data}");
        }
    }
}
