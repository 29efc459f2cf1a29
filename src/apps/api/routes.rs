//! The endpoints of apps. Each feature's `api` module declares its operations above their handlers.
//!
//! A handler is the one place for a verb's checks, since the command line and the dashboard both call it.

use std::sync::{Arc, Mutex};

use bko_api::{Call, Endpoint};
use bko_runtime::lock;

use super::Reported;
use crate::ops::{Event, Outcome};

pub(crate) fn endpoints() -> Vec<Endpoint> {
    let files = [
        crate::projects::api::projects::endpoints,
        crate::projects::api::kept::endpoints,
        crate::deploy::api::changes::endpoints,
        crate::import::api::stacks::endpoints,
        crate::import::api::templates::endpoints,
        crate::repositories::api::git::endpoints,
        crate::deploy::api::requests::endpoints,
        crate::logs::api::streams::endpoints,
        crate::routing::api::hosts::endpoints,
        crate::data::api::volumes::endpoints,
        crate::data::api::addons::endpoints,
        crate::data::api::backups::endpoints,
        crate::data::api::predictions::endpoints,
        crate::logs::api::drains::endpoints,
        crate::monitoring::api::endpoints,
        crate::projects::api::views::endpoints,
        crate::processes::api::sockets::endpoints,
        crate::data::api::sockets::endpoints,
        crate::repositories::api::credentials::endpoints,
        crate::repositories::api::connection::endpoints,
        crate::repositories::api::webhook::endpoints,
        crate::projects::api::quota::endpoints,
        crate::routing::api::public_ports::endpoints,
        crate::routing::api::launcher::endpoints,
        crate::projects::api::health::endpoints,
        crate::projects::api::guide::endpoints,
        crate::settings::api::endpoints,
        crate::processes::api::schedules::endpoints,
        crate::previews::api::endpoints,
        crate::deploy::api::promotions::endpoints,
        crate::rehearsals::api::endpoints,
        crate::data::api::restore_points::endpoints,
        crate::deploy::api::updates::endpoints,
    ];
    files.into_iter().flat_map(|of_file| of_file()).collect()
}

/// What an operation reports while its one answer is made.
#[derive(Default)]
pub(crate) struct Events(Arc<Mutex<Vec<Event>>>);

impl Events {
    pub(crate) fn sink(&self) -> impl Fn(Event) + Send + Sync + use<> {
        let events = self.0.clone();
        move |event| lock(&events).push(event)
    }

    pub(crate) fn with<T>(&self, value: T) -> Reported<T> {
        Reported { value, events: std::mem::take(&mut lock(&self.0)) }
    }
}

/// A parameter of the path that numbers a build, a release or a rehearsal.
pub(crate) fn number(call: &Call, name: &str) -> Outcome<u32> {
    let text = call.parameter(name);
    let digits = match name {
        "release" => text.strip_prefix('v'),
        "rehearsal" => text.strip_prefix('r'),
        _ => None,
    };
    digits.unwrap_or(text).parse().map_err(|_| crate::ops::usage(format!("{name}: expected a number, such as 3")))
}

#[cfg(test)]
mod tests {
    use axum::http::Method;
    use bko_api::Right::{ManageOwners, ManagePlatform, View};
    use bko_api::{Need, Route};

    use super::*;

    #[test]
    fn a_viewer_changes_nothing_and_a_project_is_named_by_its_path() {
        for Endpoint { route, .. } in endpoints() {
            let Route { method, path, id, need, label, .. } = route;
            match need {
                Need::Project(right) => {
                    let is_read = method == Method::GET && label.is_none();
                    assert!(path.contains("{project}") && (is_read || right != View), "{id}")
                }
                Need::Platform(right) if id == "getSetupGuide" => assert_eq!(right, ManageOwners),
                Need::Platform(right) => assert_eq!(right, ManagePlatform, "{id}"),
                Need::Nothing => assert_eq!(id, "receiveWebhook"),
                _ if ["getControllerState", "listFailedResources"].contains(&id) => assert_eq!(need, Need::SignIn),
                _ if path.starts_with("/api/kept-projects") => assert_eq!(need, Need::SignIn, "{id}"),
                _ if path.starts_with("/api/templates") => assert_eq!(need, Need::SignIn, "{id}"),
                _ => assert!(
                    need == Need::SignIn && ["listProjects", "listSizes", "listOpenableApps", "listData"].contains(&id),
                    "{id}"
                ),
            }
        }
    }
}
