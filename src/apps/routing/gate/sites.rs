//! Which project is served at a host, as the edge's Ingresses say. IO: none.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use bko_api::{Outcome, Problem, Reason, Site, Sites};
use bko_apps_core::api::label;
use bko_runtime::lock;
use k8s_openapi::api::networking::v1::Ingress;
use kube::ResourceExt as _;

use crate::route::Route;

#[derive(Default)]
pub(crate) struct Hosts {
    /// By host and the name of the Ingress.
    projects: Mutex<BTreeMap<(String, String), String>>,
    is_filled: AtomicBool,
}

impl Hosts {
    /// Takes a change from the watch.
    pub(crate) fn observe(&self, old: Option<&Ingress>, new: Option<&Ingress>) {
        let keys = |ingress: &Ingress| {
            Vec::from_iter(Route::of(ingress).hosts.into_iter().map(|host| (host, ingress.name_any())))
        };
        let mut projects = lock(&self.projects);
        for key in old.into_iter().flat_map(keys) {
            projects.remove(&key);
        }
        if let Some((ingress, project)) = new.and_then(|new| Some((new, new.labels().get(label::APP)?))) {
            projects.extend(keys(ingress).into_iter().map(|key| (key, project.clone())));
        }
    }

    /// The watch has reported all that there is.
    pub(crate) fn open(&self) {
        self.is_filled.store(true, Ordering::SeqCst);
    }
}

impl Sites for Hosts {
    fn site(&self, host: &str) -> Outcome<Option<Site>> {
        if !self.is_filled.load(Ordering::SeqCst) {
            return Err(Problem::new(Reason::Unavailable, "the console has not read the apps' routes yet"));
        }
        let projects = lock(&self.projects);
        let of_host = projects.range((host.to_owned(), String::new())..).take_while(|((own, _), _)| own == host);
        let mut found = of_host.map(|(_, project)| project);
        let Some(project) = found.next() else { return Ok(None) };
        // Traefik may send the request to either, so a role in one must not open the other.
        if found.any(|other| other != project) {
            return Err(Problem::new(Reason::Unavailable, "this host is moving from one app to another"));
        }
        Ok(Some(Site { project: project.clone() }))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ingress(app: &str, host: &str) -> Ingress {
        let metadata = json!({"name": app, "labels": {label::APP: app}});
        bko_base::json::from_value(&json!({"metadata": metadata, "spec": {"rules": [{"host": host}]}})).unwrap()
    }

    #[test]
    fn a_host_has_a_project_only_while_one_app_routes_it() {
        let (hosts, shop, blog) = (Hosts::default(), ingress("shop", "a.test"), ingress("blog", "a.test"));
        let project = |host| hosts.site(host).map(|site| site.map(|site| site.project)).map_err(|it| it.reason);
        hosts.observe(None, Some(&shop));
        assert_eq!(project("a.test"), Err(Reason::Unavailable));
        hosts.open();
        assert_eq!((project("a.test"), project("a.tes")), (Ok(Some("shop".into())), Ok(None)));
        hosts.observe(None, Some(&blog));
        assert_eq!(project("a.test"), Err(Reason::Unavailable));
        hosts.observe(Some(&shop), None);
        assert_eq!(project("a.test"), Ok(Some("blog".into())));
    }
}
