//! The network between several nodes: one switch, and a route to the pods of each. It leads nowhere else.

use std::process::Command;

use anyhow::Result;

use crate::machine::MOST;
use crate::process::output;
use crate::{Family, registry};

/// Plugs the sandbox into a new switch.
pub(crate) async fn create() -> Result<()> {
    let family = Family::chosen();
    let mut script = format!(
        "ip link add lan type bridge; ip link set lan up; ip link set eth0p master lan
        for table in iptables ip6tables; do echo 0 >/proc/sys/net/bridge/bridge-nf-call-$table || true; done
        echo 'nameserver {}' >/etc/resolv.conf\n",
        family.dns_service()
    );
    if family == Family::V6 {
        let (address, services, name) = (family.sandbox(), family.services(), registry::NAME);
        script += &format!(
            "ip address add {address}/64 dev eth0 nodad; ip route add {services} dev eth0
            echo '{address} {name}' >>/etc/hosts\n"
        );
    }
    shell(None, &(script + &routes_to_pods(None))).await
}

/// Makes the network namespace of a node. It outlives the node, so that a dead one stays silent.
pub(crate) async fn plug_in(name: &str, number: u8) -> Result<()> {
    let family = Family::chosen();
    let outside = format!(
        "ip netns add {name}; ip link add {name} type veth peer name eth0 netns {name}
        ip link set {name} master lan up"
    );
    shell(None, &outside).await?;
    let forwarding = family.pick(
        "echo 1 >ipv4/ip_forward; echo 0 >ipv4/conf/all/rp_filter",
        "echo 1 >ipv6/conf/all/forwarding; echo 0 | tee ipv6/conf/*/accept_dad",
    );
    let (address, length) = (family.node(number), family.pick(24, 64));
    // The sandbox has no default route itself.
    let inside = format!(
        "cd /proc/sys/net; {forwarding}; echo 1 | tee bridge/bridge-nf-call-ip*tables || true
        ip link set lo up; ip link set eth0 up; ip address add {address}/{length} dev eth0
        ip route add default via {}\n",
        family.sandbox()
    );
    shell(Some(name), &(inside + &routes_to_pods(Some(number)))).await
}

/// Drops what a node sends and gets. Neighbours still find it, so no error tells them of that.
pub(crate) async fn cut_off(name: &str) -> Result<()> {
    let rules = "nft -f - <<'END'
        table inet cut {
            chain in { type filter hook prerouting priority -400; iifname eth0 meta l4proto { tcp, udp } drop; }
            chain out { type filter hook postrouting priority 400; oifname eth0 meta l4proto { tcp, udp } drop; }
        }\nEND";
    shell(Some(name), rules).await
}

pub(crate) async fn heal(name: &str) -> Result<()> {
    shell(Some(name), "nft delete table inet cut").await
}

fn routes_to_pods(except: Option<u8>) -> String {
    let family = Family::chosen();
    let route = |number| format!("ip route add {} via {}", family.pods_of(number), family.node(number));
    (1..=MOST).filter(|number| Some(*number) != except).map(route).collect::<Vec<_>>().join("\n")
}

/// Runs a script in the network of a node, or in that of the sandbox.
async fn shell(node: Option<&str>, script: &str) -> Result<()> {
    let mut command = Command::new("nsenter");
    command.arg(node.map_or_else(|| "--net=/proc/self/ns/net".to_owned(), |name| format!("--net=/run/netns/{name}")));
    command.args(["sh", "-euc", script]);
    output(command).await.map(drop)
}
