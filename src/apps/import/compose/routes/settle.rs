//! Judges the routes of a file together, since a path needs a host, and one route may stand in for another. Pure.

use bko_apps_core::paths;

use super::super::route::Route;
use super::{Routes, for_all_paths};

/// Bounds the work, since each route is compared with every other.
const MOST_ROUTES: usize = 2000;

pub(super) fn settle(mut all: Routes) -> Routes {
    if all.len() > MOST_ROUTES {
        let why = format!("the file has more than {MOST_ROUTES} routes");
        all.iter_mut().for_each(|(_, route)| route.doubt = Some(why.clone()));
        return all;
    }
    for (_, route) in all.iter_mut().filter(|(_, route)| !route.path.is_empty()) {
        route.require(paths::check(&route.path).map_err(|_| "its route has a path that `paths` cannot have".into()));
    }
    let hides = Vec::from_iter(all.iter().map(|(_, route)| hides_paths(route, &all)));
    all.iter_mut().zip(hides).for_each(|((_, route), hides)| route.require(for_all_paths(hides)));
    let has_host = Vec::from_iter(all.iter().map(|(_, route)| has_host(route, &all)));
    for ((_, route), has_host) in all.iter_mut().zip(&has_host) {
        route.require(for_all_paths(!has_host));
    }
    let is_needed = |(index, route): &(usize, Route), has_host: bool| {
        let stands_in = |(other_index, other): &(usize, Route)| {
            let is_there = !has_host || other.address.overlaps(&route.address);
            let covers = other.path.is_empty() || paths::is_within(&route.path, &other.path);
            other_index == index && other.is_open() && other.port == route.port && is_there && covers
        };
        route.is_open() || !all.iter().any(stands_in)
    };
    all.iter().zip(has_host).filter(|(one, has_host)| is_needed(one, *has_host)).map(|(one, _)| one.clone()).collect()
}

/// Whether it leaves out a prefix that no open route takes, so that here it would get those requests too.
fn hides_paths(route: &Route, all: &Routes) -> bool {
    let takes =
        |other: &Route, path: &str| other.is_open() && other.path == path && other.address.overlaps(&route.address);
    route.excluded.iter().any(|path| !all.iter().any(|(_, other)| takes(other, path)))
}

fn has_host(route: &Route, all: &Routes) -> bool {
    all.iter().any(|(_, other)| other.is_open_host() && other.address.overlaps(&route.address))
}
