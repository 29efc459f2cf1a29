//! What people do: the requests of `app …`, written as the command line writes them, and some vandalism.

use std::sync::Arc;

use bko_apps_core::api::annotation;
use bko_apps_core::project;
use bko_simulation::{Cluster as _, Kind, qualified, reach, say};
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use crate::apps::addons::Slot;
use crate::apps::registry::Flavour;
use crate::apps::world::World;

#[derive(Clone, Debug)]
pub(crate) enum Request {
    Source(Flavour),
    Image(Flavour),
    /// A config var. `MODE` can be `crash` or `unmigratable`.
    Config(&'static str, String),
    /// Gives `web` another size.
    Resize,
    Scale(u8),
    /// `None` is the previous live release.
    Rollback(Option<u32>),
    Restart,
    /// The latest build and the latest release.
    Cancel,
    /// Sets `rollout.onFailure` to `hold`.
    Hold,
    /// Lets `web` sleep as soon as an App can.
    Sleep,
    Domains(&'static [&'static str]),
    /// Sets `access`.
    SignIn(&'static str),
    Attach(Slot),
    Detach(Slot),
    /// Makes this the only volume of `web`.
    Mount(&'static str),
    /// Sets `rehearsal.enabled`.
    Rehearse,
}

pub(crate) const USER: &str = "user";

impl World {
    /// `app create`. Its builds and rollouts may take so long.
    pub(crate) fn create(&self, name: &'static str, limit: &str) {
        self.state().add_project(name);
        let objects = project::objects(name, &self.state().settings.config);
        for kind in [Kind::Namespace, Kind::RoleBinding] {
            self.put(USER, kind, objects.iter().find(|object| object["kind"] == kind.type_meta().1).unwrap().clone());
        }
        let metadata = json!({"name": name, "namespace": project::namespace(name)});
        let spec = json!({"rollout": {"deadline": limit}, "build": {"timeout": limit}});
        self.put(USER, Kind::App, json!({"metadata": metadata, "spec": spec}));
    }

    /// Marks the App as one that only the command line has written, so that its settings return after a failure.
    pub(crate) fn manage_here(&self, at: usize) {
        let mut app = self.app(at);
        app["metadata"]["managedFields"] = json!([{"manager": "bko-install"}]);
        self.put(USER, Kind::App, app);
    }

    /// `app destroy`.
    pub(crate) fn destroy(&self, at: usize) {
        let namespace = project::namespace(self.state().projects[at].name);
        self.delete(USER, Kind::Namespace, &format!("/{namespace}"));
    }

    fn app(&self, at: usize) -> Value {
        Value::clone(&self.state().projects[at].objects.list(Kind::App).next().unwrap().value)
    }

    /// Changes the App in a way that means nothing, so that every controller reads the project anew.
    pub(crate) fn touch(&self, at: usize) {
        let mut app = self.app(at);
        app["metadata"]["annotations"]["example.com/touched"] = self.state().fresh().to_string().into();
        self.put(USER, Kind::App, app);
    }

    pub(crate) fn ask(&self, at: usize, request: &Request) {
        let name = self.state().projects[at].name;
        let mut app = self.app(at);
        say(USER, format_args!("asks of {name}: {request:?}"));
        if let Request::Config(variable, value) = request {
            self.set_config(name, variable, value);
        }
        let token = self.state().fresh();
        let (spec, status) = (&mut app["spec"], self.state().projects[at].status());
        let annotated = match *request {
            Request::Source(flavour) => {
                (spec["source"], spec["image"]) = (json!({"blob": {"sha256": flavour.hash(token)}}), Value::Null);
                Some((annotation::DEPLOYED_AT, token.to_string()))
            }
            Request::Image(flavour) => {
                let image = format!("images.example.com/{name}:latest");
                self.state().push(&image, flavour);
                (spec["source"], spec["image"]) = (Value::Null, json!(image));
                Some((annotation::DEPLOYED_AT, token.to_string()))
            }
            Request::Config(..) => None,
            Request::Resize => {
                let size = &mut spec["processes"]["web"]["size"];
                *size = json!(if *size == "small" { "tiny" } else { "small" });
                None
            }
            Request::Scale(replicas) => {
                spec["processes"]["web"]["replicas"] = json!(replicas);
                None
            }
            Request::Rollback(number) => {
                let to = number.map_or("previous".into(), |number| number.to_string());
                Some((annotation::ROLLBACK_TO, format!("{to}+restore-config@{token}")))
            }
            Request::Restart => Some((annotation::RESTARTED_AT, token.to_string())),
            Request::Cancel => {
                let [build, release] = [status.latest_build, status.latest_release].map(Option::unwrap_or_default);
                Some((annotation::CANCEL, format!("b{build},v{release}")))
            }
            Request::Hold => {
                spec["rollout"]["onFailure"] = json!("hold");
                None
            }
            Request::Sleep => {
                spec["processes"]["web"]["sleep"] = json!({"after": "10s"});
                None
            }
            Request::SignIn(access) => {
                spec["access"] = json!(access);
                None
            }
            Request::Attach(slot) | Request::Detach(slot) => {
                let mut bindings = self.state().projects[at].app().spec.bindings.clone();
                bindings.retain(|binding| *binding != slot.binding());
                bindings.extend(matches!(request, Request::Attach(_)).then(|| slot.binding()));
                spec["bindings"] = json!(bindings);
                Some((annotation::BOUND_AT, token.to_string()))
            }
            Request::Mount(volume) => {
                spec["processes"]["web"]["volumes"] = json!([{"name": volume, "path": "/data"}]);
                None
            }
            Request::Rehearse => {
                spec["rehearsal"]["enabled"] = json!(true);
                None
            }
            Request::Domains(hosts) => {
                spec["domains"] = json!(hosts);
                None
            }
        };
        for (name, value) in annotated.into_iter().chain([(annotation::REQUEST, token.to_string())]) {
            app["metadata"]["annotations"][name] = json!(value);
        }
        self.put(USER, Kind::App, app);
    }

    fn set_config(&self, app: &str, name: &str, value: &str) {
        let new = json!({"metadata": {"name": project::config_secret(app), "namespace": project::namespace(app)}});
        let mut secret = self.get(Kind::Secret, &qualified(&new)).map_or(new, Arc::unwrap_or_clone);
        secret["data"][name] = json!(ByteString(value.into()));
        self.put(USER, Kind::Secret, secret);
    }

    /// Deletes one of the objects of a kind that are picked.
    pub(crate) fn remove(&self, at: usize, kind: Kind, is_picked: impl Fn(&str) -> bool) {
        let mut picked: Vec<_> = self.state().projects[at].objects.list(kind).cloned().collect();
        picked.retain(|object| is_picked(object.name()));
        if let Some(object) = fastrand::choice(picked) {
            reach(format!("a person deletes a {kind:?}"));
            self.delete(USER, kind, &qualified(&object.value));
        }
    }

    /// Takes a pod away. A Deployment's comes back from the template that it had, as its ReplicaSet sees to.
    pub(crate) fn evict(&self, at: usize, index: usize) {
        let mut state = self.state();
        let pod = state.projects[at].pods.remove(index);
        say(USER, format_args!("evicts pod {}", pod.name));
        if pod.owner.kind == Kind::Deployment {
            state.add_pod(at, pod.owner);
        }
        state.projects[at].stir();
    }

    pub(crate) fn fill_quota(&self, at: usize, is_full: bool) {
        let project = &mut self.state().projects[at];
        say(USER, format_args!("the quota of {} is full: {is_full}", project.name));
        project.is_full = is_full;
        project.stir();
    }
}
