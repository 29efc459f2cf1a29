//! Lets the processes in the rehearsal of an update find each other and the scratch servers by their usual names.
//!
//! In: the name server's Job. Out: that Job, and the DNS settings of the other pods. IO: none.
//!
//! The cluster's DNS would lead to production, and would carry queries outside. So each pod announces its names to a
//! server of ours, which knows no others. That server also has the two ports by which a pod verifies its isolation.

use std::net::{IpAddr, SocketAddr};

use bko_apps_core::render::rehearsal::{addon_host_names, host_names};
use bko_workload::parts::restricted_pod;
use k8s_openapi::api::core::v1::{HostAlias, PodSpec, Probe, Sysctl};

use crate::jobs::pod::{USER, order_variable, tcp_probe};
use crate::rehearsal::app_pods::agent_container;
use crate::rehearsal::job_state::{self, Run};
use crate::rehearsal::objects::dns_config;
use crate::rehearsal::planner::{Planner, StepResult, fail};
use crate::rehearsal::servers::{self, Server};
use crate::rehearsal_agent::{CONTROL_PORT, NAMES, Names, ORDER, Prove, WITNESS_PORT};

const WHAT: &str = "the temporary name server";

/// Creates the Job of the name server.
pub(in crate::rehearsal) fn start_name_server(planner: &mut Planner<'_>, deadline: i64) {
    let order = Names { namespace: planner.namespace().into() };
    let mut server = agent_container(planner, NAMES, order_variable(ORDER, &order));
    server.startup_probe = Some(Probe { failure_threshold: Some(600), ..tcp_probe(CONTROL_PORT, 1) });
    let mut pod = restricted_pod(USER, None, vec![server]);
    let low_ports = Sysctl { name: "net.ipv4.ip_unprivileged_port_start".into(), value: "0".into() };
    pod.security_context.get_or_insert_default().sysctls = Some(vec![low_ports]);
    pod.node_selector = planner.config.addons.own_nodes();
    planner.ensure_job(NAMES, pod, deadline, None);
}

/// The name server's address, once it is ready. Fails the rehearsal if the server has exited.
pub(super) fn address(planner: &Planner<'_>) -> StepResult<Option<IpAddr>> {
    match job_state::read(planner, NAMES, WHAT)? {
        Run::Starting(_) => Ok(None),
        Run::Running { pod, ready_for, .. } => Ok(ready_for.and(servers::address(pod))),
        Run::Exited { exit, .. } => {
            Err(fail("ServerFailed", &format!("{WHAT} {}", job_state::describe_exit(exit)), None))
        }
    }
}

/// Gives a pod with the app's code the name server and the names of the add-ons, and completes its isolation check.
pub(in crate::rehearsal) fn connect(
    planner: &Planner<'_>,
    servers: &[Server<'_>],
    pod: &mut PodSpec,
    check: &mut Prove,
) -> StepResult {
    let ip = address(planner)?.ok_or_else(|| fail("ServerFailed", &format!("{WHAT} stopped responding"), None))?;
    let (release, control) = (&planner.new.spec, SocketAddr::new(ip, CONTROL_PORT));
    pod.dns_config = Some(dns_config(ip.to_string()));
    for server in servers {
        let binding = release.bindings.iter().find(|binding| binding.is_to(server.kind, server.name));
        if let Some(names) = binding.map(|binding| addon_host_names(release, binding)).filter(|all| !all.is_empty()) {
            let alias = HostAlias { ip: server.ip.to_string(), hostnames: Some(names) };
            pod.host_aliases.get_or_insert_default().push(alias);
        }
    }
    check.open.push(control);
    check.closed.push((format!("a test port on {WHAT} that should be blocked"), SocketAddr::new(ip, WITNESS_PORT)));
    let names = pod.containers.first().map(|process| host_names(release, &process.name));
    check.announce = names.filter(|names| !names.is_empty()).map(|names| (control, names));
    Ok(())
}
