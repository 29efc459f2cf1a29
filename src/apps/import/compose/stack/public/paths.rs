//! The routes for a part of a host → `paths`. Pure.

use bko_apps_core::validate::WEB;
use serde_json::json;

use super::super::super::route::Route;
use super::super::super::service::Service;
use super::super::member::Member;
use super::Host;
use crate::import::Plan;

/// A prefix of a host that leads to another service or port than the rest.
pub(super) struct Path<'s, 'a> {
    pub(super) service: &'s Service<'a>,
    route: &'s Route,
    port: Option<u16>,
}

/// Gives a path to each host with its address. `port` is that of the service which requests go to. Returns why
/// it is withheld from any.
pub(super) fn attach<'s, 'a>(
    service: &'s Service<'a>,
    route: &'s Route,
    port: Option<u16>,
    hosts: &mut [Host<'s, 'a>],
) -> Vec<String> {
    let (mut has_host, mut withheld) = (false, Vec::new());
    for host in hosts.iter_mut().filter(|host| host.addresses.iter().any(|address| address.overlaps(&route.address))) {
        has_host = true;
        match host.paths.iter().find(|known| known.route.path == route.path) {
            None => host.paths.push(Path { service, route, port }),
            Some(known)
                if (&known.service.name, known.port, known.route.strip) == (&service.name, port, route.strip) => {}
            Some(known) => {
                withheld.push(format!("{} of the same host leads to {} already", route.path, known.service.name));
            }
        }
    }
    if !has_host {
        withheld.push("its route is only for some paths of a host that is not published".into());
    }
    withheld
}

/// Comes after all sites are written, since a path names its site.
pub(super) fn write(member: &Member<'_, '_>, hosts: &[Host<'_, '_>], plan: &mut Plan) {
    let (from, process) = (&member.service.node, member.process.as_str());
    let own = hosts.iter().flat_map(|host| host.paths.iter().map(move |path| (host, path)));
    let own = Vec::from_iter(own.filter(|(_, path)| path.service.name == member.service.name));
    // With a port, a process is checked on it before it gets requests.
    let main_port = own.first().filter(|_| process != WEB).map(|(_, path)| path.port.unwrap_or(80));
    if let Some(port) = main_port {
        plan.put(from, &["processes", process, "port"], port);
    }
    for (host, Path { route, port, .. }) in own {
        let mut entry = json!({"path": route.path});
        if route.strip {
            entry["strip"] = true.into();
        }
        match port {
            Some(port) if main_port != Some(*port) => entry["port"] = (*port).into(),
            None if process != WEB => from.remark(&format!("this names no port, so check the one for {}", route.path)),
            _ => {}
        }
        if route.is_h2c {
            entry["protocol"] = "h2c".into();
        }
        if let Some(site) = &host.site {
            entry["site"] = site.as_str().into();
        }
        plan.append(from, &["processes", process, "paths"], entry);
    }
}
