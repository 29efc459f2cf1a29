//! The edge, in the stories that install it: its namespace, and its invariants.

mod endpoints;
mod traefik;
mod visitors;

use std::collections::BTreeSet;
use std::net::IpAddr;

use bko_apps_core::config::RoutingMode;
use bko_apps_core::edge::{self, NAMESPACE, SleepState, annotation, provided};
use bko_apps_core::project;
use bko_apps_core::reconcile::Unavailable;
use bko_simulation::{Cluster as _, Event, Kind, Weather, items, reach, require, text};
use serde_json::{Value, json};

pub(crate) use self::endpoints::Endpoints;
pub(crate) use self::traefik::Traefik;
use self::visitors::Visit;
use crate::apps::objects::Objects;
use crate::apps::world::{State, World};

const DOMAIN: &str = "apps.example";
const INSTALLER: &str = "installer";

#[derive(Default)]
pub(crate) struct Edge {
    /// As the API server has them.
    pub(crate) objects: Objects,
    /// Empty without the edge.
    pub(crate) pods: Vec<Traefik>,
    /// The requests that the console holds.
    pub(crate) held: Vec<Visit>,
    /// The names and values of the TXT records. DNS has no others.
    pub(crate) texts: BTreeSet<(String, String)>,
    /// A controller that is away or behind cannot keep a deadline.
    has_had_faults: bool,
}

impl Edge {
    /// The pod that answers on the admin port of an address.
    pub(crate) fn admin(&self, address: IpAddr) -> Result<&Traefik, Unavailable> {
        let pod = self.pods.iter().find(|pod| pod.address == address.to_string() && !pod.is_mute);
        pod.ok_or_else(|| Unavailable::Away("connection refused".into()))
    }
}

impl World {
    /// Comes before the first controller. The second pod loads a change a second after the first.
    pub(crate) fn install_edge(&self) {
        self.configure(|config| (config.routing.mode, config.routing.domain) = (RoutingMode::Edge, DOMAIN.into()));
        let labels = json!({"app.kubernetes.io/name": edge::NAME});
        let object = |name: &str| json!({"metadata": {"name": name, "namespace": NAMESPACE, "labels": labels}});
        self.put(INSTALLER, Kind::ConfigMap, object(edge::NAME));
        for lag in 0..2 {
            let (name, pod) = (format!("{}-{lag}", edge::NAME), Traefik::new(format!("10.244.0.{}", lag + 1), lag));
            self.put(INSTALLER, Kind::Pod, object(&name));
            let conditions = json!([{"type": "Ready", "status": "True"}]);
            let status = json!({"status": {"phase": "Running", "podIP": pod.address, "conditions": conditions}});
            let mut state = self.state();
            state.write(|model| model.replace_status(Kind::Pod, &format!("{NAMESPACE}/{name}"), &status));
            state.edge.pods.push(pod);
        }
    }
}

fn sleep_of(ingress: &Value) -> Option<SleepState> {
    SleepState::parse(ingress["metadata"]["annotations"][annotation::SLEEP].as_str()?)
}

impl State {
    pub(crate) fn edge_changed(&mut self, event: &Event) {
        self.edge.objects.follow(event);
        self.edge.pods.iter_mut().for_each(|pod| pod.hear(event));
        if let Some(state) = sleep_of(&event.object.value) {
            reach(format!("an app is {}", state.as_str()));
        }
    }

    /// One second of all that belongs to the edge.
    pub(crate) fn run_edge(&mut self) {
        if self.edge.pods.is_empty() {
            return;
        }
        self.edge.has_had_faults |= self.servers.weather != Weather::default() || self.servers.started > 1;
        self.edge.pods.iter_mut().for_each(Traefik::load);
        for at in self.alive() {
            self.run_endpoints(at);
            self.check_sleep(at);
        }
        self.release_visits();
    }

    /// What the App's Ingress says.
    pub(crate) fn sleep(&self, at: usize) -> Option<SleepState> {
        sleep_of(&self.edge.objects.get(Kind::Ingress, &edge::route_name(self.projects[at].name))?.value)
    }

    /// Whether the App's Ingress, if it has one, begins with the sign-in that the App asks for.
    pub(crate) fn has_its_access(&self, at: usize) -> bool {
        let project = &self.projects[at];
        let wanted = provided::sign_in(project.app().spec.access.unwrap_or_default());
        self.edge.objects.get(Kind::Ingress, &edge::route_name(project.name)).is_none_or(|ingress| {
            let list = ingress.value["metadata"]["annotations"][traefik::MIDDLEWARES].as_str().unwrap_or_default();
            list.split(',').next().filter(|first| [provided::AUTHENTICATED, provided::IDENTIFIED].contains(first))
                == wanted
        })
    }

    /// No story behind the edge asks for zero instances, so only sleep leads there.
    pub(crate) fn check_sleep(&self, at: usize) {
        let name = self.projects[at].name;
        let web = self.projects[at].objects.get(Kind::Deployment, &project::workload(name, "web"));
        if web.is_some_and(|web| web.value["spec"]["replicas"] == 0) {
            let holds = self.edge.pods.iter().all(|pod| pod.has_check(name));
            require(holds, format_args!("an app sleeps without its waking check: {name}"));
        }
    }

    /// The projects to which the edge leads a host.
    pub(crate) fn servers_of(&self, host: &str) -> Vec<&'static str> {
        let serves = |name: &&str| {
            let ingress = self.edge.objects.get(Kind::Ingress, &edge::route_name(name));
            ingress.is_some_and(|it| items(&it.value["spec"]["rules"]).iter().any(|rule| text(rule, "/host") == host))
        };
        self.projects.iter().map(|project| project.name).filter(serves).collect()
    }

    /// Each host has one project, which says so. An app that may sleep does, and connections are kept.
    pub(crate) fn check_edge_at_rest(&self, at: usize) {
        let (project, status) = (&self.projects[at], self.projects[at].status());
        if self.edge.pods.is_empty() {
            return;
        }
        for host in project.app().spec.domains.iter().chain([&format!("{}.{DOMAIN}", project.name)]) {
            let servers = self.servers_of(host);
            require(servers.len() <= 1, format_args!("two projects serve a host: {host}"));
            let is_told = status.domains.iter().any(|domain| domain.host == *host && domain.served);
            require(is_told == servers.contains(&project.name), format_args!("the status errs about {host}"));
        }
        require(self.has_its_access(at), "a route lacks the access of its app");
        let asks_for_sleep = project.app().spec.processes.get("web").is_some_and(|web| web.sleep.is_some());
        let may_sleep = asks_for_sleep || project.is_preview();
        let (found, wanted) = (self.sleep(at), may_sleep.then_some(SleepState::Asleep));
        require(found == wanted, format_args!("an idle app is {found:?}, and not {wanted:?}"));
        let keeps = self.edge.pods.iter().all(|pod| pod.keeps_connections(project.name));
        require(keeps, "connections are not kept at rest");
    }
}
