//! Requests from outside, and the console, which wakes an app and holds them meanwhile.

use bko_apps_core::edge::{self, NAMESPACE, SleepState, annotation};
use bko_simulation::{Kind, announce, require, say};
use serde_json::json;

use crate::apps::world::{State, World};

/// A request for a project, in a pod of the edge.
pub(crate) struct Visit {
    at: usize,
    pod: usize,
}

impl World {
    /// One request through a pod of the edge.
    pub(crate) fn visit(&self, at: usize, pod: usize) {
        let (mut state, visit) = (self.state(), Visit { at, pod });
        let (name, traefik) = (state.projects[at].name, &state.edge.pods[pod]);
        say("visitor", format_args!("asks {name} through pod {pod}"));
        require(traefik.has_route(name), format_args!("a request finds no route: {name}"));
        if traefik.has_check(name) && state.holds(at) {
            announce("console", "a request is held");
            state.edge.held.push(visit);
        } else {
            state.forward(&visit);
        }
    }
}

impl State {
    /// The console's look at an Ingress. Nothing comes between its read and its write, as in a compare-and-swap.
    fn holds(&mut self, at: usize) -> bool {
        let next = match self.sleep(at) {
            None | Some(SleepState::Awake) => return false,
            Some(SleepState::Waking) => return true,
            Some(SleepState::Drowsy) => SleepState::Awake,
            Some(SleepState::Asleep) => SleepState::Waking,
        };
        let name = format!("{NAMESPACE}/{}", edge::route_name(self.projects[at].name));
        let patch = json!({"metadata": {"annotations": {annotation::SLEEP: next.as_str()}}});
        say("console", format_args!("{name} is {}", next.as_str()));
        self.write(|model| model.merge(Kind::Ingress, &name, &patch));
        next == SleepState::Waking
    }

    pub(super) fn release_visits(&mut self) {
        for visit in std::mem::take(&mut self.edge.held) {
            if self.holds(visit.at) {
                self.edge.held.push(visit);
            } else {
                announce("console", "a held request is answered");
                self.forward(&visit);
            }
        }
    }

    fn forward(&mut self, &Visit { at, pod }: &Visit) {
        let project = &self.projects[at];
        let holds = project.ready_web().next().is_some();
        require(holds, format_args!("a request is let through to no instance: {}", project.name));
        *self.edge.pods[pod].requests.entry(project.name).or_default() += 1;
    }
}
