//! A pod of Traefik. It loads each change late, and counts the requests of each app.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bko_apps_core::edge::{self, provided};
use bko_simulation::{Event, Kind};

use crate::apps::objects::Objects;
use crate::apps::world::second;

pub(super) const MIDDLEWARES: &str = "traefik.ingress.kubernetes.io/router.middlewares";
const TRANSPORT: &str = "traefik.ingress.kubernetes.io/service.serverstransport";

#[derive(Default)]
pub(crate) struct Traefik {
    pub(super) address: String,
    /// The seconds from a change until it applies.
    pub(crate) lag: i64,
    /// Whether its admin port answers nobody.
    pub(crate) is_mute: bool,
    /// By app.
    pub(super) requests: BTreeMap<&'static str, u64>,
    /// With the second of each.
    heard: VecDeque<(i64, Event)>,
    loaded: Objects,
}

impl Traefik {
    pub(super) fn new(address: String, lag: i64) -> Self {
        Self { address, lag, ..Self::default() }
    }

    pub(super) fn hear(&mut self, event: &Event) {
        self.heard.push_back((second(), event.clone()));
    }

    pub(super) fn load(&mut self) {
        let due = self.heard.iter().take_while(|(then, _)| then + self.lag <= second()).count();
        for (_, event) in self.heard.drain(..due) {
            self.loaded.follow(&event);
        }
    }

    pub(crate) fn counters(&self) -> BTreeMap<String, u64> {
        self.requests.iter().map(|(app, count)| (edge::service_name(app), *count)).collect()
    }

    /// The services of those of these apps that have the waking check.
    pub(crate) fn checked<'a>(&self, apps: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
        apps.filter(|app| self.has_check(app)).map(edge::service_name).collect()
    }

    /// The list in an annotation of an app's route.
    fn named(&self, kind: Kind, app: &str, annotation: &str) -> Vec<String> {
        let object = self.loaded.get(kind, &edge::route_name(app));
        let list = object.as_ref().and_then(|object| object.value["metadata"]["annotations"][annotation].as_str());
        list.into_iter().flat_map(|list| list.split(',')).map(Into::into).collect()
    }

    pub(super) fn has_route(&self, app: &str) -> bool {
        [Kind::Ingress, Kind::Service, Kind::Slice]
            .iter()
            .all(|kind| self.loaded.get(*kind, &edge::route_name(app)).is_some())
    }

    pub(super) fn has_check(&self, app: &str) -> bool {
        self.named(Kind::Ingress, app, MIDDLEWARES).iter().any(|name| name == provided::WAKING)
    }

    /// Traefik's own transport keeps them too.
    pub(super) fn keeps_connections(&self, app: &str) -> bool {
        self.named(Kind::Service, app, TRANSPORT) != [provided::FRESH]
    }
}
