//! The projects and routes as they were last seen, and what the store lacks of them. Pure.

use std::collections::{HashMap, HashSet};

use bko_base::condition;
use bko_farm_core::api::{BuildProject, BuildProjectStatus, Ticket};
use bko_farm_core::project::{Known, summary};
use bko_farm_core::settings::Settings;
use bko_farm_core::status::READY;
use bko_farm_history_core::mirror::{Project, Route};
use jiff::Timestamp;

use super::routes::Routes;

/// Routes that wait for a store which takes none. Further ones are not kept.
const UNWRITTEN: usize = 20_000;

#[derive(Default)]
pub(super) struct Ledger {
    projects: HashMap<String, Entry>,
    /// It grows with each change of the projects; the store has those up to `written`.
    version: u64,
    written: Option<u64>,
    /// By id.
    unwritten: HashMap<String, Route>,
}

struct Entry {
    row: Project,
    ticket: Option<Ticket>,
    routes: Routes,
    /// The first version that has it.
    since: u64,
}

impl Ledger {
    /// Takes a version of a project. Says whether a route is new or has changed.
    pub(super) fn see(&mut self, project: &BuildProject, settings: &Settings) -> bool {
        let (key, now, none) = (&project.spec.key, settings.clock.now(), BuildProjectStatus::default());
        let status = project.status.as_ref().unwrap_or(&none);
        let summary = summary(Known { project, ready: false, told: None }, String::new(), settings, now);
        let message = condition::find(&status.conditions, READY).map(|ready| ready.message.clone());
        let row = Project { message, ..Project::from(&summary) };
        let new = Entry { row: Project::default(), ticket: None, routes: Routes::new(now), since: self.version + 1 };
        let entry = self.projects.entry(key.clone()).or_insert(new);
        if entry.row != row || entry.ticket != status.queue {
            (entry.row, entry.ticket) = (row, status.queue);
            self.version += 1;
        }
        let routes = entry.routes.see(key, status, now);
        let has_changed = !routes.is_empty();
        self.note(routes);
        has_changed
    }

    pub(super) fn remove(&mut self, key: &str, now: Timestamp) {
        if let Some(mut entry) = self.projects.remove(key) {
            self.version += 1;
            self.note(entry.routes.see(key, &BuildProjectStatus::default(), now));
        }
    }

    fn note(&mut self, routes: Vec<Route>) {
        for route in routes {
            if self.unwritten.len() < UNWRITTEN || self.unwritten.contains_key(&route.id) {
                self.unwritten.insert(route.id.clone(), route);
            }
        }
    }

    /// Has all projects written again.
    pub(super) fn touch(&mut self) {
        self.version += 1;
    }

    pub(super) fn len(&self) -> usize {
        self.projects.len()
    }

    pub(super) fn keys(&self) -> HashSet<String> {
        self.projects.keys().cloned().collect()
    }

    pub(super) fn routes(&self, key: &str) -> Option<&Routes> {
        self.projects.get(key).map(|entry| &entry.routes)
    }

    /// Whether the store has yet to hear of this project.
    pub(super) fn is_new(&self, key: &str) -> bool {
        self.projects.get(key).is_some_and(|entry| Some(entry.since) > self.written)
    }

    /// The ids of the routes that the store may rightly have as not released.
    pub(super) fn open_routes(&self) -> HashSet<String> {
        let in_flight = self.projects.values().flat_map(|entry| entry.routes.in_flight());
        in_flight.map(str::to_owned).chain(self.unwritten.keys().cloned()).collect()
    }

    /// The routes that have changed, and all projects with their version if one has.
    pub(super) fn unwritten(&self) -> (Vec<Route>, Option<(u64, Vec<Project>)>) {
        let projects = (self.written != Some(self.version)).then(|| {
            let mut tickets: Vec<Ticket> = self.projects.values().filter_map(|entry| entry.ticket).collect();
            tickets.sort_unstable();
            let place = |own: Ticket| u32::try_from(1 + tickets.partition_point(|other| *other < own)).ok();
            let row = |entry: &Entry| Project { position: entry.ticket.and_then(place), ..entry.row.clone() };
            (self.version, self.projects.values().map(row).collect())
        });
        (self.unwritten.values().cloned().collect(), projects)
    }

    /// Notes that the store has what [`Self::unwritten`] gave.
    pub(super) fn written(&mut self, routes: &[Route], version: Option<u64>) {
        self.written = version.or(self.written);
        for route in routes {
            if self.unwritten.get(&route.id) == Some(route) {
                self.unwritten.remove(&route.id);
            }
        }
    }
}
