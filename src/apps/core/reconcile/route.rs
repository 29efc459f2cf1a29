//! The route of an app behind the edge: whether it has one, and the writes that keep it.
//!
//! `hosts` says which hosts it serves, with `dns` and `certificates`. `sleep` says whether it has the waking check,
//! `backend` where it leads, and `access` keeps its sign-in. `sites` has the app's further routes, and
//! `paths` the further rules of each.

mod access;
mod backend;
mod certificates;
mod dns;
mod host_set;
mod hosts;
mod paths;
mod sites;
mod sleep;
mod web;

use std::sync::Arc;

use bko_base::condition;
use bko_base::object::Live;
use bko_workload::live;
use serde_json::Value;

pub use self::access::{guard, has_access, sites_have_access};
pub use self::backend::follow_instances;
use self::host_set::HostSet;
use self::hosts::Group;
pub(super) use self::paths::in_project as paths_in_project;
use self::sites::SiteRoute;
use self::sleep::Sleep;
use super::context::{Pass, Step};
use super::workloads::{self, Dormancy};
use super::{Plan, openness, status};
use crate::api::{Access, DOMAINS_READY, DomainStatus, annotation};
use crate::config::RoutingMode;
use crate::render::ROUTE_ANNOTATIONS;
use crate::{edge, project};

/// For how long the endpoints of `web` must be unchanged before connections are kept, in seconds. Connections that
/// were kept before the change close meanwhile, so a new instance gets its share, and one that is not ready none.
const STEADY: i64 = 5;

/// What a pass has decided about the routes. Without the edge it has only the sites.
#[derive(Default)]
pub(super) struct Route {
    /// Those of `web`.
    hosts: HostSet,
    sites: Vec<SiteRoute>,
    /// An entry of `tls` that names no host.
    stray: Option<DomainStatus>,
    /// Why no host of `web` is served, whatever DNS says.
    obstacle: Option<&'static str>,
    sleep: Sleep,
}

pub(super) fn decide(pass: &mut Pass<'_>) -> Step<Route> {
    let mut route = Route { sites: sites::all(pass), ..Route::default() };
    if pass.config.routing.mode == RoutingMode::Edge {
        route.obstacle = obstacle(pass);
        route.judge_hosts(pass)?;
    } else {
        sites::find_taken(pass, &mut route.sites)?;
    }
    let is_stopped = crate::disk::Stop::of(&pass.app.metadata).is_some();
    let can_hold = route.is_wanted() && pass.observed.edge.owner.is_some() && !is_stopped;
    let ingress = access::ingress(&pass.observed.edge.route);
    route.sleep = if can_hold { sleep::decide(pass, ingress)? } else { Sleep::never(pass) };
    Ok(route)
}

fn obstacle(pass: &Pass<'_>) -> Option<&'static str> {
    if openness::is_internal(pass) {
        Some("exposure is internal")
    } else if web::process(pass, pass.status.target_release).is_none() && web::object(pass, "Service").is_none() {
        Some("no release with a web process is running")
    } else {
        None
    }
}

/// Whether the app's own host may have a route, in any routing mode.
fn is_web_open(pass: &Pass<'_>) -> bool {
    match pass.config.routing.mode {
        RoutingMode::None => false,
        RoutingMode::Edge => !openness::is_internal(pass),
        RoutingMode::Ingress | RoutingMode::GatewayApi => !openness::is_internal(pass) && !workloads::needs_edge(pass),
    }
}

pub(super) fn removal(route: &[Arc<Value>]) -> Plan {
    let staying = route.iter().filter(|live| !Live(live).is_terminating());
    Plan { writes: staying.map(|live| workloads::deletion(live)).collect(), again: None }
}

impl Route {
    fn is_wanted(&self) -> bool {
        self.hosts.is_served()
    }

    fn judge_hosts(&mut self, pass: &mut Pass<'_>) -> Step {
        let (is_routed, domains) = (self.obstacle.is_none(), pass.app.spec.domains.clone());
        let (own, has_web) = (project::host(pass.name, pass.config), is_routed || !domains.is_empty());
        let of_web = has_web.then_some(Group { own, domains, is_routed });
        let groups = Vec::from_iter(of_web.into_iter().chain(self.sites.iter().filter_map(SiteRoute::group)));
        let mut judged = hosts::judge(pass, &groups)?.into_iter();
        if has_web {
            let obstacle = self.obstacle.map(|why| format!("the app has no route: {why}"));
            self.hosts = HostSet::new(pass, judged.next().unwrap_or_default(), obstacle);
        }
        for (site, domains) in self.sites.iter_mut().filter(|site| site.group().is_some()).zip(judged) {
            site.hosts = HostSet::new(pass, domains, site.obstacle());
        }
        self.stray = certificates::stray(pass).filter(|_| !groups.is_empty());
        Ok(())
    }

    /// What the sites and the paths need in the project.
    pub(super) fn project_objects(&self, pass: &Pass<'_>) -> Vec<Value> {
        let of_sites = self.sites.iter().filter_map(SiteRoute::routed_name).map(Some);
        let hosts = Vec::from_iter(is_web_open(pass).then_some(None).into_iter().chain(of_sites));
        let objects = self.sites.iter().flat_map(|site| site.project_objects(pass));
        objects.chain(paths::project_objects(pass, &hosts)).collect()
    }

    /// What sleep asks of the Deployment of `web`.
    pub(super) fn dormancy(&self) -> Dormancy {
        self.sleep.dormancy
    }

    /// The project's own routes that another mode has left. They stay until the edge has taken over their hosts,
    /// unless the app asks for a sign-in, which they lack.
    pub(super) fn former(&self, pass: &Pass<'_>) -> Vec<Value> {
        let is_public = pass.app.spec.access.unwrap_or_default() == Access::Public;
        hosts::former_routes(pass).filter(|_| is_public && self.is_wanted()).cloned().collect()
    }

    /// Comes before the writes of workloads, which must not follow an Ingress that has changed meanwhile.
    pub(super) fn keep(&self, pass: &mut Pass<'_>) {
        let edge = &pass.observed.edge;
        self.tell(pass);
        if workloads::is_outdated(pass) {
            return;
        }
        let (of_sites, of_web): (Vec<_>, Vec<_>) =
            edge.route.iter().cloned().partition(|live| edge::site_of(live).is_some());
        if !self.is_wanted() {
            pass.plan.writes.extend(removal(&of_web).writes);
        } else if let Some(owner) = &edge.owner {
            let objects = self.objects(pass, owner);
            let mut others = replace(pass, &objects, of_web);
            // The EndpointSlice of `web` stays while its Service has no address.
            others.retain(|live| Live(live).name() != Some(edge::route_name(pass.name).as_str()));
            pass.plan.writes.extend(removal(&others).writes);
            let revival = self.sleep.revival(pass);
            pass.plan.writes.extend(revival);
        }
        let mut objects = Vec::new();
        if let Some(owner) = &edge.owner {
            objects.extend(self.sites.iter().flat_map(|site| site.edge_objects(pass, owner, self.sleep.has_check())));
        }
        let others = replace(pass, &objects, of_sites);
        pass.plan.writes.extend(removal(&others).writes);
    }

    fn objects(&self, pass: &mut Pass<'_>, owner: &str) -> Vec<Value> {
        let is_rolling = pass.status.rolling_since.is_some();
        let keeps_connections = !is_rolling && !web::is_ending(pass) && web::is_unchanged_for(pass, STEADY);
        let mut route = self.hosts.route(pass, owner, pass.app.spec.access.unwrap_or_default());
        route.annotations.extend(self.sleep.annotations(pass));
        route.has_waking_check = self.sleep.has_check();
        route.backend = backend::choose(pass, route.has_waking_check);
        route.protocol = web::protocol(pass);
        route.paths = paths::at_edge(pass, None);
        route.keeps_connections = keeps_connections;
        route.objects()
    }

    fn tell(&self, pass: &mut Pass<'_>) {
        pass.status.sites.clear();
        self.sites.iter().for_each(|site| site.report(pass));
        let is_open = is_web_open(pass);
        paths::report(pass, is_open);
        let of_sites = self.sites.iter().flat_map(|site| &site.hosts.domains);
        pass.status.domains = self.hosts.domains.iter().chain(of_sites).chain(&self.stray).cloned().collect();
        if pass.status.domains.is_empty() {
            return pass.status.conditions.retain(|condition| condition.type_ != DOMAINS_READY);
        }
        let gone = "the edge is not installed; `bko-install cluster init` restores it";
        // An app may have only sites.
        let of_web = self.obstacle.filter(|_| !self.hosts.domains.is_empty());
        let obstacle = of_web.or(pass.observed.edge.owner.is_none().then_some(gone));
        let new = status::domains_ready(&pass.status.domains, obstacle, pass.now);
        condition::set(&mut pass.status.conditions, new);
    }
}

/// Writes the wanted objects of the edge, and returns the live ones that are not among them.
fn replace(pass: &mut Pass<'_>, objects: &[Value], mut others: Vec<Arc<Value>>) -> Vec<Arc<Value>> {
    for wanted in objects {
        let is_it = |live: &mut Arc<Value>| live::is_same(live, wanted);
        let live = others.extract_if(.., is_it).next().map(|live| compared(&live, wanted));
        pass.plan.writes.extend(workloads::replacement(wanted, live.as_ref()));
    }
    others
}

/// A live object, without its hash if its annotations are not the wanted ones. They change no generation, and the
/// console writes one of them. Annotations of other people stay.
fn compared(live: &Value, wanted: &Value) -> Value {
    let mut copy = live.clone();
    if ROUTE_ANNOTATIONS.into_iter().any(|name| Live(live).annotation(name) != Live(wanted).annotation(name)) {
        for name in ROUTE_ANNOTATIONS.into_iter().chain([annotation::HASH]) {
            live::annotate(&mut copy, name, None);
        }
    }
    copy
}

#[cfg(test)]
mod tests;
