//! The paths of an app's hosts. They are those of the live release, so a new path takes no request from the rest of
//! its host before its process runs, and a rollback returns them with the processes.
//!
//! In each function, `site` is none for the hosts of `web`.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::json;
use bko_workload::live::{self, LiveExt as _};
use serde_json::Value;

use crate::api::{PathStatus, Release, label};
use crate::config::RoutingMode;
use crate::paths::{self, Declared};
use crate::reconcile::context::Pass;
use crate::reconcile::replicas;
use crate::render::{self, Backend, EdgePath, Entrance};
use crate::sites;
use crate::validate::WEB;

/// The live release, and then the one that is to replace it, as far as they have this host.
fn releases<'a>(pass: &Pass<'a>, site: Option<&str>) -> Vec<&'a Release> {
    let has_host = |release: &&Release| match site {
        Some(site) => sites::declared(&release.spec.processes).contains_key(site),
        None => release.spec.processes.contains_key(WEB),
    };
    let both = [pass.release(pass.status.live_release), pass.release(pass.status.target_release)];
    both.into_iter().flatten().filter(has_host).collect()
}

/// The routing mode may have changed since the release was checked, and a Release can be written by hand.
fn of_release<'a>(pass: &Pass<'_>, release: &'a Release, site: Option<&str>) -> Vec<Declared<'a>> {
    let can_strip = pass.config.routing.mode == RoutingMode::Edge;
    let is_valid = |one: &Declared<'_>| {
        paths::check(&one.route.path).is_ok() && one.port().is_some() && (can_strip || !one.route.strip)
    };
    let all = paths::declared(&release.spec.processes).take(paths::MOST);
    let mut valid = Vec::from_iter(all.filter(|one| one.route.site.as_deref() == site).filter(is_valid));
    valid.sort_by(|one, other| one.route.path.cmp(&other.route.path));
    valid.dedup_by(|one, other| one.route.path == other.route.path);
    valid
}

fn routed<'a>(pass: &Pass<'a>, site: Option<&str>) -> Vec<Declared<'a>> {
    releases(pass, site).into_iter().next().map(|release| of_release(pass, release, site)).unwrap_or_default()
}

/// The Service in the project. Paths to the same port share it.
fn service_name(path: &Declared<'_>) -> String {
    let port = path.route.port.map(|port| format!("--{port}"));
    format!("path--{}{}", path.process_name, port.unwrap_or_default())
}

/// The paths of a route behind the edge.
pub(super) fn at_edge<'a>(pass: &Pass<'a>, site: Option<&str>) -> Vec<EdgePath<'a>> {
    let objects = &pass.observed.objects;
    let at_edge = |path: Declared<'a>| EdgePath {
        prefix: &path.route.path,
        stripped_segments: path.stripped_segments(),
        protocol: path.protocol(),
        backend: live::find(objects, "Service", &service_name(&path)).and_then(|it| it.cluster_ip()).map(Backend::at),
    };
    routed(pass, site).into_iter().map(at_edge).collect()
}

/// The paths of a route in the project, each with its Service.
pub(in crate::reconcile) fn in_project(pass: &Pass<'_>, site: Option<&str>) -> Vec<(String, String)> {
    routed(pass, site).iter().map(|path| (path.route.path.clone(), service_name(path))).collect()
}

/// The Services and policies for the paths of these hosts. Those of a coming release are there before their routes.
pub(super) fn project_objects(pass: &Pass<'_>, hosts: &[Option<&str>]) -> Vec<Value> {
    let mut services = BTreeMap::new();
    for &site in hosts {
        for path in releases(pass, site).into_iter().flat_map(|release| of_release(pass, release, site)) {
            // While a release changes the port of a process, its instances listen on either.
            services.entry(service_name(&path)).or_insert((path, BTreeSet::new())).1.extend(path.port());
        }
    }
    let mut objects = Vec::new();
    for (name, (path, ports)) in services {
        let metadata = render::labelled(pass.metadata(name), label::ENTRANCE, "path");
        let entrance = Entrance { metadata, app: pass.name, process: path.process_name };
        objects.push(json::to_value(&entrance.http_service(path.route.port, path.protocol())));
        let policy = entrance.http_policy(ports, pass.config).filter(|_| pass.config.network_policy);
        objects.extend(policy.iter().map(json::to_value));
    }
    objects
}

/// Whether each process that a path leads to has a ready instance, unless it is scaled to zero.
pub(super) fn are_ready(pass: &Pass<'_>) -> bool {
    let Some(release) = pass.release(pass.status.live_release) else { return true };
    paths::declared(&release.spec.processes).all(|Declared { process_name, process, .. }| {
        let ready = pass.deployment(process_name).and_then(|live| live.status.as_ref()?.ready_replicas);
        ready > Some(0) || replicas::wanted(pass, process_name, process) == 0
    })
}

/// Notes the paths of the live release in the status, which must have the addresses of the hosts already.
pub(super) fn report(pass: &mut Pass<'_>, is_web_open: bool) {
    let live = pass.release(pass.status.live_release);
    let status = |path: Declared<'_>| {
        let (site, prefix) = (path.route.site.as_deref(), &path.route.path);
        let host = match site {
            Some(site) => pass.status.sites.get(site).and_then(|site| site.url.as_ref()),
            None => pass.status.url.as_ref().filter(|_| is_web_open),
        };
        let is_routed = routed(pass, site).iter().any(|one| one.route.path == *prefix);
        let url = host.filter(|_| is_routed).map(|host| format!("{host}{prefix}"));
        let why = match (host, site) {
            (Some(_), _) => "this routing mode cannot serve it",
            (None, Some(_)) => "its site has no route",
            (None, None) => "the app's own host has no route, or no web process",
        };
        PathStatus {
            path: prefix.clone(),
            process: path.process_name.into(),
            strip: path.route.strip,
            message: url.is_none().then(|| why.into()),
            url,
        }
    };
    let declared = live.into_iter().flat_map(|release| paths::declared(&release.spec.processes));
    let mut all = Vec::from_iter(declared.take(paths::MOST).map(status));
    all.sort_by(|one, other| one.url.cmp(&other.url));
    pass.status.paths = all;
}
