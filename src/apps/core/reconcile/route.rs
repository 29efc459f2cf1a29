//! The route of an app behind the edge: whether it has one, and the writes that keep it.
//!
//! `hosts` says which hosts it serves, with `dns` and `certificates`. `sleep` says whether it has the waking check,
//! `backend` where it leads, and `access` keeps its sign-in.

mod access;
mod backend;
mod certificates;
mod dns;
mod hosts;
mod sleep;
mod web;

use std::sync::Arc;

use bko_base::object::Live;
use bko_base::{condition, json};
use bko_workload::live;
use serde_json::Value;

pub use self::access::{guard, has_access};
pub use self::backend::follow_instances;
use self::sleep::Sleep;
use super::context::{Pass, Step};
use super::workloads::{self, Dormancy};
use super::{Plan, openness, status};
use crate::api::{Access, Compatibility, DOMAINS_READY, DnsState, DomainStatus, annotation};
use crate::config::RoutingMode;
use crate::edge::{self, CertificateRequest};
use crate::render::{EdgeRoute, ROUTE_ANNOTATIONS};

/// For how long the endpoints of `web` must be unchanged before connections are kept, in seconds. Connections that
/// were kept before the change close meanwhile, so a new instance gets its share, and one that is not ready none.
const STEADY: i64 = 5;

/// What a pass has decided about the route. Without the edge it is empty.
#[derive(Default)]
pub(super) struct Route {
    domains: Vec<DomainStatus>,
    requests: Vec<CertificateRequest>,
    /// Why no host is served, whatever DNS says.
    obstacle: Option<&'static str>,
    sleep: Sleep,
}

pub(super) fn decide(pass: &mut Pass<'_>) -> Step<Route> {
    let (spec, mut route) = (&pass.app.spec, Route::default());
    if pass.config.routing.mode == RoutingMode::Edge {
        route.obstacle = obstacle(pass);
        if route.obstacle.is_none() || !spec.domains.is_empty() {
            route.domains = hosts::judge(pass, route.obstacle.is_none())?;
            route.requests = certificates::request(pass, &mut route.domains);
        }
        if let Some(why) = route.obstacle {
            for domain in route.domains.iter_mut().filter(|domain| domain.reason.is_none()) {
                let of_dns = domain.message.take().map(|text| format!("; {text}")).unwrap_or_default();
                domain.message = Some(format!("the app has no route: {why}{of_dns}"));
            }
        }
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

pub(super) fn removal(route: &[Arc<Value>]) -> Plan {
    let staying = route.iter().filter(|live| !Live(live).is_terminating());
    Plan { writes: staying.map(|live| workloads::deletion(live)).collect(), again: None }
}

impl Route {
    fn is_wanted(&self) -> bool {
        self.domains.iter().any(|domain| domain.served)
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
        if !self.is_wanted() {
            return pass.plan.writes.extend(removal(&edge.route).writes);
        }
        let Some(owner) = &edge.owner else { return };
        let (objects, mut others) = (self.objects(pass, owner), edge.route.clone());
        for wanted in &objects {
            let is_it = |live: &mut Arc<Value>| live::is_same(live, wanted);
            let live = others.extract_if(.., is_it).next().map(|live| compared(&live, wanted));
            pass.plan.writes.extend(workloads::replacement(wanted, live.as_ref()));
        }
        others.retain(|live| edge::is_side_route(live));
        pass.plan.writes.extend(removal(&others).writes);
        let revival = self.sleep.revival(pass);
        pass.plan.writes.extend(revival);
    }

    fn objects(&self, pass: &mut Pass<'_>, owner: &str) -> Vec<Value> {
        let is_rolling = pass.status.rolling_since.is_some();
        let keeps_connections = !is_rolling && !web::is_ending(pass) && web::is_unchanged_for(pass, STEADY);
        let mut annotations = self.sleep.annotations(pass);
        annotations.extend(access::asker(pass.app).map(|asker| (edge::annotation::ACCESS_OF, asker)));
        if !self.requests.is_empty() {
            annotations.insert(edge::annotation::CERTIFICATES, json::to_value(&self.requests).to_string());
        }
        let records = &pass.observed.edge.certificates;
        // Traefik reads no further than the first Secret that is missing.
        let issued = self.requests.iter().filter(|one| records.get(&one.name).is_some_and(|it| it.not_after.is_some()));
        let backend = backend::choose(pass, annotations.contains_key(edge::annotation::SLEEP));
        let mut settings = pass.app.spec.edge;
        settings.request_headers.get_or_insert(pass.app.spec.compatibility == Some(Compatibility::Heroku));
        let route = EdgeRoute {
            app: pass.name,
            owner,
            hosts: self.domains.iter().filter(|domain| domain.served).map(|domain| &*domain.host).collect(),
            secured: issued.map(|request| &*request.host).collect(),
            annotations,
            access: pass.app.spec.access.unwrap_or_default(),
            is_in_maintenance: pass.app.spec.maintenance,
            protocol: web::protocol(pass),
            keeps_connections,
            settings,
            redirected: self.redirected(pass),
            backend,
        };
        route.objects()
    }

    /// Browsers remember a permanent redirect, so it leads only to a host that answers.
    fn redirected(&self, pass: &Pass<'_>) -> Vec<&str> {
        let served = || self.domains.iter().filter(|domain| domain.served);
        let is_secure = |domain: &DomainStatus| domain.not_after.as_ref().is_some_and(|end| end.0 > pass.now);
        let answers = |host: String| served().any(|it| it.host == host && it.dns != DnsState::Missing && is_secure(it));
        let target = |host: &str| pass.app.spec.edge.redirect?.of(host);
        served().map(|domain| &*domain.host).filter(|host| target(host).is_some_and(answers)).collect()
    }

    fn tell(&self, pass: &mut Pass<'_>) {
        pass.status.domains.clone_from(&self.domains);
        if self.domains.is_empty() {
            return pass.status.conditions.retain(|condition| condition.type_ != DOMAINS_READY);
        }
        let gone = "the edge is not installed; `bko-install cluster init` restores it";
        let obstacle = self.obstacle.or(pass.observed.edge.owner.is_none().then_some(gone));
        let new = status::domains_ready(&self.domains, obstacle, pass.now);
        condition::set(&mut pass.status.conditions, new);
    }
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
