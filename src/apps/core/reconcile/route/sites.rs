//! The routes of an app's sites. A site is served while both the App and the release that runs have it.

use bko_base::json;
use bko_workload::live::{self, LiveExt as _};
use serde_json::Value;

use super::host_set::HostSet;
use super::hosts::Group;
use super::{access, paths};
use crate::api::{Access, Protocol, SiteStatus, label};
use crate::config::RoutingMode;
use crate::reconcile::context::{Pass, Step, ask};
use crate::reconcile::{Question, openness, own_address};
use crate::render::{self, Backend, Entrance};
use crate::sites::{self, Declared};
use crate::validate;

/// Seconds between two looks at a host that another project has. Its end starts no pass of this app.
const CONFLICT_INTERVAL: u64 = 60;

pub(super) struct SiteRoute {
    name: String,
    access: Access,
    /// The host below the platform's domain.
    own: String,
    domains: Vec<String>,
    /// Where it leads, or why it has no route.
    target: Result<Target, &'static str>,
    /// Its hosts behind the edge.
    pub(super) hosts: HostSet,
    /// Those of its hosts that belong to other projects, in another routing mode.
    taken: Vec<String>,
}

struct Target {
    process: String,
    port: i32,
    protocol: Protocol,
}

impl Target {
    fn of(released: &Declared<'_>) -> Option<Self> {
        let (port, protocol) = (released.site.port.or(released.process.port)?, released.site.protocol);
        Some(Self { process: released.process_name.into(), port, protocol: protocol.unwrap_or_default() })
    }
}

/// The App's sites, before their hosts are judged.
pub(super) fn all(pass: &Pass<'_>) -> Vec<SiteRoute> {
    let release = pass.release(pass.status.target_release).or(pass.release(pass.status.live_release));
    let released = release.map(|release| sites::declared(&release.spec.processes)).unwrap_or_default();
    let mut routes = Vec::new();
    for (name, declared) in sites::declared(&pass.app.spec.processes) {
        let access = access::of_site(pass.app, name);
        let target = match obstacle(pass, access) {
            Some(why) => Err(why),
            None => released.get(name).and_then(Target::of).ok_or("no release with this site is running"),
        };
        routes.push(SiteRoute {
            name: name.into(),
            access,
            own: sites::host(pass.name, name, pass.config),
            domains: if pass.preview.is_some() { Vec::new() } else { declared.site.domains.clone() },
            target,
            hosts: HostSet::default(),
            taken: Vec::new(),
        });
    }
    routes
}

fn obstacle(pass: &Pass<'_>, access: Access) -> Option<&'static str> {
    match pass.config.routing.mode {
        RoutingMode::None => Some("this installation does not create routes"),
        _ if pass.preview.is_some() && openness::is_internal(pass) => Some("the preview is internal"),
        RoutingMode::Edge => None,
        _ if access != Access::Public => Some("a sign-in needs the platform's edge"),
        _ if pass.app.spec.maintenance => Some("a maintenance page needs the platform's edge"),
        _ => None,
    }
}

/// Finds the hosts that belong to other projects, where routes lie in the project.
pub(super) fn find_taken(pass: &Pass<'_>, routes: &mut [SiteRoute]) -> Step {
    if routes.iter().all(|route| route.target.is_err()) {
        return Ok(());
    }
    let Some(taken) = &pass.observed.answers.taken_hosts else {
        // A pass asks only once, so the hosts of `web` are among them.
        let of_web = pass.app.spec.domains.iter().filter(|host| validate::host(host, pass.config).is_ok()).cloned();
        return ask(Question::Hosts(of_web.chain(routes.iter().flat_map(|route| route.valid_hosts(pass))).collect()));
    };
    for route in routes {
        route.taken = route.valid_hosts(pass).into_iter().filter(|host| taken.contains(host)).collect();
    }
    Ok(())
}

impl SiteRoute {
    /// What is to be judged behind the edge. Custom domains can be proved before the site has a route.
    pub(super) fn group(&self) -> Option<Group> {
        let is_routed = self.target.is_ok();
        (is_routed || !self.domains.is_empty()).then(|| Group {
            own: self.own.clone(),
            domains: self.domains.clone(),
            is_routed,
        })
    }

    /// Its name, if it leads somewhere.
    pub(super) fn routed_name(&self) -> Option<&str> {
        self.target.is_ok().then_some(self.name.as_str())
    }

    pub(super) fn obstacle(&self) -> Option<String> {
        self.target.as_ref().err().map(|why| format!("the site {} has no route: {why}", self.name))
    }

    fn valid_hosts(&self, pass: &Pass<'_>) -> Vec<String> {
        let custom = self.domains.iter().filter(|host| validate::host(host, pass.config).is_ok());
        std::iter::once(&self.own).chain(custom).cloned().collect()
    }

    fn service_name(&self) -> String {
        format!("site--{}", self.name)
    }

    /// Its objects in the edge's namespace. The state of the app's sleep is only on the route of `web`.
    pub(super) fn edge_objects(&self, pass: &Pass<'_>, owner: &str, has_waking_check: bool) -> Vec<Value> {
        let Some(target) = self.target.as_ref().ok().filter(|_| self.hosts.is_served()) else { return Vec::new() };
        let service = live::find(&pass.observed.objects, "Service", &self.service_name());
        let mut route = self.hosts.route(pass, owner, self.access);
        route.site = Some(&self.name);
        route.has_waking_check = has_waking_check;
        route.protocol = target.protocol;
        route.backend = service.and_then(|service| service.cluster_ip()).map(Backend::at);
        route.paths = paths::at_edge(pass, Some(&self.name));
        // Only the instances of `web` have Services of their own.
        route.settings.affinity = false;
        route.objects()
    }

    /// Its objects in the project.
    pub(super) fn project_objects(&self, pass: &Pass<'_>) -> Vec<Value> {
        let Ok(target) = &self.target else { return Vec::new() };
        let metadata = render::labelled(pass.metadata(self.service_name()), label::ENTRANCE, "site");
        let entrance = Entrance { metadata, app: pass.name, process: &target.process };
        let policy = entrance.http_policy([target.port], pass.config).filter(|_| pass.config.network_policy);
        let mut objects = vec![json::to_value(&entrance.http_service(Some(target.port), target.protocol))];
        objects.extend(policy.iter().map(json::to_value));
        let mut hosts = self.valid_hosts(pass);
        hosts.retain(|host| !self.taken.contains(host));
        if pass.config.routing.mode != RoutingMode::Edge && !hosts.is_empty() {
            let paths = paths::in_project(pass, Some(&self.name));
            objects.push(render::route(&entrance.metadata, &hosts, &paths, &pass.config.routing));
        }
        objects
    }

    /// Notes its state in the status.
    pub(super) fn report(&self, pass: &mut Pass<'_>) {
        let is_refused = self.hosts.domains.first().is_some_and(|own| !own.served) || self.taken.contains(&self.own);
        let message = match &self.target {
            Err(why) => Some((*why).to_owned()),
            Ok(_) if is_refused => Some(format!("{} belongs to another project: rename the site", self.own)),
            Ok(_) => self.taken.first().map(|host| format!("{host} belongs to another project")),
        };
        if self.target.is_ok() && message.is_some() {
            pass.again(CONFLICT_INTERVAL);
        }
        let url = own_address::url(pass, &self.own).filter(|_| self.target.is_ok() && !is_refused);
        pass.status.sites.insert(self.name.clone(), SiteStatus { access: self.access, url, message });
    }
}
