//! What this machine shows of itself, if it is a node of the cluster. IO: files of `/proc`; no packet is sent.
#![expect(clippy::disallowed_methods, reason = "shell: the kernel's files are read here")]

use std::collections::BTreeSet;
use std::net::{IpAddr, UdpSocket};

use bko_base::object::Live;
use bko_core::preflight::requirements::Host;
use serde_json::Value;

/// Sysctls that can keep an ordinary user from making user namespaces: the value that does, and one that does not.
pub(crate) const USER_NAMESPACES: [(&str, &str, &str); 3] = [
    ("user.max_user_namespaces", "0", "28633"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
];

/// Whether a node runs on this machine's kernel, as those of kind do too.
pub(crate) fn is_here(node: &Value) -> bool {
    sysctl("kernel.random.boot_id").is_some_and(|boot| node["status"]["nodeInfo"]["bootID"] == boot)
}

pub(super) fn look(nodes: &[Value]) -> Option<Host> {
    let here: Vec<&Value> = nodes.iter().filter(|node| is_here(node)).collect();
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().filter_map(|path| std::fs::read_to_string(path).ok());
    (!here.is_empty()).then(|| Host {
        nodes: here.iter().filter_map(|node| Live(node).name()).map(str::to_owned).collect(),
        lacking_sysctls: lacking(sysctl),
        listening: match here.as_slice() {
            [node] if shares_network(node) => tables.flat_map(|table| listening(&table)).collect(),
            _ => BTreeSet::new(),
        },
    })
}

fn sysctl(name: &str) -> Option<String> {
    let text = std::fs::read_to_string(format!("/proc/sys/{}", name.replace('.', "/"))).ok()?;
    Some(text.trim().to_owned())
}

fn lacking(read: impl Fn(&str) -> Option<String>) -> Vec<String> {
    let forbidding = USER_NAMESPACES.into_iter().filter(|(name, bad, _)| read(name).as_deref() == Some(*bad));
    forbidding.map(|(name, _, good)| format!("{name}={good}")).collect()
}

/// Only an address of the own network can be bound. A node in a container has another.
fn shares_network(node: &Value) -> bool {
    let entries = node["status"]["addresses"].as_array().into_iter().flatten();
    let mut addresses = entries.filter_map(|entry| entry["address"].as_str()?.parse::<IpAddr>().ok());
    addresses.any(|address| UdpSocket::bind((address, 0)).is_ok())
}

/// The ports of a table of sockets on which somebody listens to other machines.
fn listening(table: &str) -> Vec<u16> {
    listeners(table).map(|(port, _)| port).collect()
}

/// The ports that are open to other machines, each with the inode of its socket.
pub(crate) fn listeners(table: &str) -> impl Iterator<Item = (u16, &str)> {
    table.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        let ((address, port), state) = (fields.nth(1)?.split_once(':')?, fields.nth(1)?);
        // Each word of an address is in the machine's order of bytes.
        let word = |at: usize| u32::from_str_radix(address.get(at..at + 8)?, 16).ok().map(u32::to_ne_bytes);
        let bytes = (0..address.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.concat();
        let four = <[u8; 4]>::try_from(bytes.as_slice()).map(IpAddr::from);
        let address = four.or_else(|_| <[u8; 16]>::try_from(bytes.as_slice()).map(IpAddr::from)).ok()?;
        let is_reached = state == "0A" && !address.to_canonical().is_loopback();
        Some((u16::from_str_radix(port, 16).ok().filter(|_| is_reached)?, fields.nth(5).unwrap_or_default()))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_listeners_that_other_machines_reach_count() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue\n\
             0: 00000000:0050 00000000:0000 0A 00000000:00000000\n\
             1: 0100007F:01BB 00000000:0000 0A 00000000:00000000\n\
             2: 0200000A:0016 0300000A:C001 01 00000000:00000000\n\
             3: 00000000000000000000000000000000:20FB 00000000000000000000000000000000:0000 0A 0:0\n\
             4: 00000000000000000000000001000000:1F90 00000000000000000000000000000000:0000 0A 0:0\n";
        assert_eq!(listening(table), [80, 8443]);
    }

    #[test]
    fn a_sysctl_that_the_kernel_does_not_have_forbids_nothing() {
        assert_eq!(lacking(|_| None), [""; 0]);
        assert_eq!(lacking(|_| Some("1".into())), ["kernel.apparmor_restrict_unprivileged_userns=0"]);
        let closed = ["user.max_user_namespaces=28633", "kernel.unprivileged_userns_clone=1"];
        assert_eq!(lacking(|_| Some("0".into())), closed);
    }

    #[test]
    fn this_machine_speaks_only_for_the_nodes_of_its_own_boot() {
        let node =
            |name: &str, boot: &str| json!({"metadata": {"name": name}, "status": {"nodeInfo": {"bootID": boot}}});
        let (here, other) = (node("here", &sysctl("kernel.random.boot_id").unwrap()), node("other", "another boot"));
        assert!(look(std::slice::from_ref(&other)).is_none());
        let host = look(&[here, other]).unwrap();
        assert_eq!((Vec::from_iter(host.nodes), host.listening.len()), (vec!["here".to_owned()], 0));
    }
}
