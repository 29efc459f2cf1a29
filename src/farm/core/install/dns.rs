//! Whether names below the gateway's domains lead to the gateway. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bko_core::entry_point::Addresses;
use bko_core::preflight::Finding;

use super::check;

/// A record for every address or host name, in one line. Programs read it, so none is left out.
pub fn records(domain: &str, addresses: &Addresses) -> String {
    let record = |kind: &str, value: String| format!("*.{domain}. {kind} {value}");
    let ips = addresses.ips.iter().map(|ip| record(if ip.is_ipv4() { "A" } else { "AAAA" }, ip.to_string()));
    let hosts = addresses.hosts.iter().map(|host| record("CNAME", format!("{}.", host.trim_end_matches('.'))));
    // A name with a CNAME has no other records.
    if addresses.hosts.is_empty() { ips.collect::<Vec<_>>() } else { hosts.collect() }.join("; ")
}

/// What is found of one domain. `resolved` is where a random name below it
/// leads, or why it leads nowhere; `expected` are the gateway's addresses,
/// those of its host names included.
pub fn domain(
    domain: &str,
    resolved: Result<&BTreeSet<IpAddr>, &str>,
    addresses: &Addresses,
    expected: &BTreeSet<IpAddr>,
) -> Finding {
    let list = |ips: &BTreeSet<IpAddr>| ips.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    let own = domain.ends_with(".localhost") || domain == "localhost";
    if own {
        return check::DNS.ok(format!("*.{domain} resolves to the local machine"));
    }
    if addresses.is_empty() && addresses.unasked {
        return match resolved {
            Ok(ips) => check::DNS
                .ok(format!("*.{domain} resolves to {}, which could not be confirmed to be the gateway", list(ips))),
            Err(why) => check::DNS.warn(
                format!("*.{domain} does not resolve: {why}"),
                format!(
                    "create a DNS record *.{domain}. that points to the nodes' addresses, or to a proxy in front of \
                     them"
                ),
            ),
        };
    }
    if addresses.is_empty() {
        return check::DNS.warn(
            format!("*.{domain}: the gateway's Service has no address yet"),
            "run `bko-install cluster check` again when the Service has an address, to see which DNS record to create",
        );
    }
    let wanted = Vec::from_iter(addresses.records(&format!("*.{domain}")).iter().map(ToString::to_string));
    let create = format!("create the record {}", wanted.join("; "));
    match resolved {
        Err(why) => check::DNS.fail(format!("*.{domain} does not resolve: {why}"), create),
        Ok(ips) if expected.is_empty() => {
            let hosts: Vec<&str> = addresses.hosts.iter().map(String::as_str).collect();
            let message = format!(
                "*.{domain} resolves to {}; the gateway's {} does not resolve yet",
                list(ips),
                hosts.join(", ")
            );
            check::DNS.warn(message, "wait until the load balancer's host name resolves, and check again")
        }
        Ok(ips) if ips.is_subset(expected) => check::DNS.ok(format!("*.{domain} resolves to {}", list(ips))),
        Ok(ips) if !ips.is_disjoint(expected) => check::DNS.warn(
            format!("*.{domain} resolves to {}, of which only {} is the gateway", list(ips), list(&(ips & expected))),
            create,
        ),
        Ok(ips) => check::DNS.fail(
            format!("*.{domain} resolves to {}, but the gateway is at {}", list(ips), list(expected)),
            format!("{create}, unless that address is your own proxy"),
        ),
    }
}

#[cfg(test)]
mod tests {
    use bko_core::entry_point::advice;
    use bko_core::preflight::CheckStatus;
    use serde_json::json;

    use super::*;

    fn ips(list: &[&str]) -> BTreeSet<IpAddr> {
        list.iter().map(|ip| ip.parse().unwrap()).collect()
    }

    #[test]
    fn the_record_to_create_is_told() {
        let service = json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}, {"ip": "2001:db8::1"}]}}});
        let addresses = Addresses::of(&service);
        assert_eq!(records("b.test", &addresses), "*.b.test. A 192.0.2.1; *.b.test. AAAA 2001:db8::1");
        let host = Addresses::of(&json!({"status": {"loadBalancer": {"ingress": [{"hostname": "lb.example"}]}}}));
        assert_eq!(records("b.test", &host), "*.b.test. CNAME lb.example.");
        let external = Addresses::of(&json!({"spec": {"externalIPs": ["192.0.2.9", "10.0.0.9"]}}));
        assert_eq!(records("b.test", &external), "*.b.test. A 10.0.0.9; *.b.test. A 192.0.2.9");
    }

    #[test]
    fn nobody_is_told_to_wait_for_the_address_of_a_node_port() {
        let of = |kind: &str| advice("*.b.test", "n/g", 1234, &Addresses::of(&json!({"spec": {"type": kind}})));
        assert!(of("LoadBalancer").ends_with("once it has one"));
        assert!(of("NodePort").contains("whose port 1234 is forwarded to Service n/g"));
    }

    #[test]
    fn a_name_leads_to_the_gateway_or_it_does_not() {
        let addresses = Addresses { ips: ips(&["192.0.2.1", "2001:db8::1"]), ..Addresses::default() };
        for (resolved, verdict) in [
            (Ok(ips(&["192.0.2.1"])), CheckStatus::Ok),
            (Ok(ips(&["192.0.2.1", "198.51.100.1"])), CheckStatus::Warn),
            (Ok(ips(&["198.51.100.1"])), CheckStatus::Fail),
            (Err("no such name"), CheckStatus::Fail),
        ] {
            let found = domain("b.test", resolved.as_ref().map_err(|why| *why), &addresses, &addresses.ips);
            assert_eq!(found.verdict, verdict, "{found}");
        }
        let none = domain("b.test", Err("x"), &Addresses::default(), &BTreeSet::new());
        assert!(none.verdict == CheckStatus::Warn && none.message.contains("has no address yet"), "{none}");
        let nodes = Addresses::of(&json!({"spec": {"type": "NodePort"}}));
        assert_eq!(domain("b.test", Ok(&addresses.ips), &nodes, &BTreeSet::new()).verdict, CheckStatus::Ok);
        assert_eq!(domain("b.test", Err("x"), &nodes, &BTreeSet::new()).verdict, CheckStatus::Warn);
        assert_eq!(domain("buildkit.localhost", Err("x"), &addresses, &addresses.ips).verdict, CheckStatus::Ok);
    }
}
