//! The sign-in before an app follows its App before anything else does, and by a write that needs nothing else.
//!
//! A pass may hold an App that is older than the Ingress which it sees. So an Ingress with a sign-in names the App that
//! asked for it, and a pass with an older one writes nothing.

use std::sync::Arc;
use std::time::Duration;

use bko_base::object::Live;
use bko_workload::live;
use serde_json::Value;

use crate::api::{Access, App, AppSpec};
use crate::edge::{annotation, is_side_route, provided, site_of};
use crate::preview::Terms;
use crate::reconcile::context::POLL_INTERVAL;
use crate::reconcile::{Plan, Write};
use crate::render::MIDDLEWARES;
use crate::sites;

/// A site that the App no longer has is closed until a whole pass removes its route.
const OF_LOST_SITE: Access = Access::Authenticated;

/// Whether a route has the sign-in of this access. One without an Ingress lets nobody in.
pub fn has_access(route: &[Arc<Value>], access: Access) -> bool {
    ingress(route).is_none_or(|live| has_sign_in(live, access))
}

/// The same for the routes of sites. `access` gives that of a site by its name, or none if the App lacks the site.
pub fn sites_have_access(route: &[Arc<Value>], access: impl Fn(&str) -> Option<Access>) -> bool {
    ingresses(route)
        .all(|live| site_of(live).is_none_or(|site| has_sign_in(live, access(site).unwrap_or(OF_LOST_SITE))))
}

/// The plan that comes before any other, if there is one: it gives the routes the App's access, or waits for a later
/// App. The App must be that of its namespace.
pub fn guard(app: &App, route: &[Arc<Value>]) -> Option<Plan> {
    let mut writes = Vec::new();
    for live in ingresses(route) {
        if let Some((uid, generation)) = text(live, annotation::ACCESS_OF).split_once('/') {
            // The route of an earlier App of this name leads to that one's instances. It stays closed until it goes.
            if Some(uid) != app.metadata.uid.as_deref() {
                continue;
            }
            if generation.parse().ok() > Some(app.metadata.generation.unwrap_or(0)) {
                return Some(Plan { writes: Vec::new(), again: Some(Duration::from_secs(POLL_INTERVAL)) });
            }
        }
        let access = site_of(live).map_or(app.spec.access.unwrap_or_default(), |site| of_site(app, site));
        if !has_sign_in(live, access) {
            let mut new = live.clone();
            live::annotate(&mut new, MIDDLEWARES, Some(middlewares(live, access)).filter(|list| !list.is_empty()));
            live::annotate(&mut new, annotation::ACCESS_OF, asker(app, access));
            writes.push(Write::Update(new));
        }
    }
    (!writes.is_empty()).then_some(Plan { writes, again: None })
}

/// Who may open a site. That of a preview is never more open than the preview.
pub(super) fn of_site(app: &App, name: &str) -> Access {
    let access = sites::declared(&app.spec.processes).get(name).map_or(OF_LOST_SITE, |site| site.access(&app.spec));
    let of_app = app.spec.access.unwrap_or_default();
    if access.is_more_open_than(of_app) && Terms::of(app).is_some() { of_app } else { access }
}

/// The first middleware of a route with this access. An app with a sign-in on any route trusts the identity headers,
/// and the same code may serve its public routes, so these must let no forged one through either.
pub(super) fn identity_middleware(spec: &AppSpec, access: Access) -> Option<&'static str> {
    provided::sign_in(access).or_else(|| has_any_sign_in(spec).then_some(provided::RECALL))
}

fn has_any_sign_in(spec: &AppSpec) -> bool {
    spec.access.unwrap_or_default() != Access::Public
        || sites::declared(&spec.processes).values().any(|site| site.access(spec) != Access::Public)
}

/// The annotation [`annotation::ACCESS_OF`] of an App's Ingress with this access.
pub(super) fn asker(app: &App, access: Access) -> Option<String> {
    let (uid, generation) = (app.metadata.uid.as_deref().unwrap_or_default(), app.metadata.generation.unwrap_or(0));
    (access != Access::Public).then(|| format!("{uid}/{generation}"))
}

/// The main Ingress of `web` among the objects of a route.
pub(super) fn ingress(route: &[Arc<Value>]) -> Option<&Value> {
    ingresses(route).find(|ingress| site_of(ingress).is_none())
}

/// The main Ingresses of `web` and of the sites.
fn ingresses(route: &[Arc<Value>]) -> impl Iterator<Item = &Value> {
    live::of_kind(route, "Ingress").map(|ingress| ingress.0).filter(|ingress| !is_side_route(ingress))
}

fn has_sign_in(live: &Value, access: Access) -> bool {
    middlewares(live, access) == text(live, MIDDLEWARES)
}

fn text<'a>(live: &'a Value, annotation: &str) -> &'a str {
    Live(live).annotation(annotation).unwrap_or_default()
}

/// Those of an Ingress, with the sign-in of this access in the place of its own.
fn middlewares(live: &Value, access: Access) -> String {
    let stays = |name: &&str| !matches!(*name, "" | provided::AUTHENTICATED | provided::IDENTIFIED);
    let others = text(live, MIDDLEWARES).split(',').filter(stays);
    Vec::from_iter(provided::sign_in(access).into_iter().chain(others)).join(",")
}
