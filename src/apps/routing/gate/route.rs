//! What an app's Ingress says about its sleep, and what a request changes. Pure.

use bko_apps_core::edge::{SITE_OF_LABEL, SleepState, annotation, route_name};
use k8s_openapi::api::networking::v1::Ingress;
use kube::ResourceExt as _;

/// The default is that of an Ingress that is gone.
#[derive(Clone, Debug, Default)]
pub(crate) struct Route {
    pub(crate) hosts: Vec<String>,
    pub(crate) sleep: Option<SleepState>,
    /// Whether a browser gets a page instead of being held.
    pub(crate) shows_page: bool,
    /// For the Ingress of a site, the name of its app's, which has the state of the sleep.
    pub(crate) parent: Option<String>,
}

impl Route {
    pub(crate) fn of(ingress: &Ingress) -> Self {
        let (rules, annotations) =
            (ingress.spec.iter().flat_map(|spec| spec.rules.iter().flatten()), ingress.annotations());
        Self {
            hosts: rules.filter_map(|rule| rule.host.clone()).collect(),
            // A state of a later version is left to the controller that wrote it.
            sleep: annotations.get(annotation::SLEEP).map(|text| SleepState::parse(text).unwrap_or(SleepState::Waking)),
            shows_page: annotations.get(annotation::RESUMING).is_some_and(|text| text == "page"),
            parent: ingress.labels().get(SITE_OF_LABEL).map(|app| route_name(app)),
        }
    }

    /// Whether the app has no instance to answer a request.
    pub(crate) fn holds(&self) -> bool {
        matches!(self.sleep, Some(SleepState::Asleep | SleepState::Waking))
    }

    /// The state to write because a request has come.
    pub(crate) fn woken(&self) -> Option<SleepState> {
        match self.sleep? {
            SleepState::Drowsy => Some(SleepState::Awake),
            SleepState::Asleep => Some(SleepState::Waking),
            SleepState::Waking | SleepState::Awake => None,
        }
    }
}
