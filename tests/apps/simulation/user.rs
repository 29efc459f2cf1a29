//! What people do: the requests of `app …`, written as the command line writes them, and some vandalism.

use bko_apps_core::api::{API_VERSION, annotation};
use bko_apps_core::project;
use bko_apps_core::reconcile::Write;
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use crate::controller::Worker;
use crate::registry::Flavour;
use crate::store::Object;
use crate::world::{Project, World, time};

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
}

impl World {
    /// `app create`, with so many controllers at work on it.
    pub(crate) fn create(&mut self, name: &'static str, controllers: usize) -> usize {
        let at = self.projects.len();
        self.projects.push(Project { name, ..Project::default() });
        self.workers.extend((0..controllers).map(|controller| Worker::new(controller, at)));
        let app = json!({
            "apiVersion": API_VERSION, "kind": "App",
            "metadata": {"name": name, "namespace": project::namespace(name)},
            "spec": {"rollout": {"deadline": "2m"}, "build": {"timeout": "2m"}},
        });
        self.apply(at, Write::Create(app));
        at
    }

    fn apply(&mut self, at: usize, write: Write) {
        self.projects[at].store.write(write, time(self.now)).unwrap();
        self.publish(at);
    }

    pub(crate) fn ask(&mut self, at: usize, request: &Request) {
        self.note(at, || format!("a person asks: {request:?}"));
        if let Request::Config(name, value) = request {
            self.set_config(at, name, value);
        }
        let (name, token) = (self.projects[at].name, self.fresh());
        let mut app = Value::clone(&self.projects[at].store.get("App", name).unwrap().value);
        let (spec, status) = (&mut app["spec"], self.projects[at].status());
        let annotated = match *request {
            Request::Source(flavour) => {
                (spec["source"], spec["image"]) = (json!({"blob": {"sha256": flavour.hash(token)}}), Value::Null);
                Some((annotation::DEPLOYED_AT, token.to_string()))
            }
            Request::Image(flavour) => {
                let image = format!("images.example.com/{name}:latest");
                self.push(&image, flavour);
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
                Some((annotation::ROLLBACK_TO, format!("{to}@{token}")))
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
        };
        for (name, value) in annotated.into_iter().chain([(annotation::REQUEST, token.to_string())]) {
            app["metadata"]["annotations"][name] = json!(value);
        }
        self.apply(at, Write::Update(app));
    }

    fn set_config(&mut self, at: usize, name: &str, value: &str) {
        let app = self.projects[at].name;
        let found = self.projects[at].store.get("Secret", &project::config_secret(app));
        let metadata = json!({"name": project::config_secret(app), "namespace": project::namespace(app)});
        let new = || json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata});
        let mut secret = found.as_ref().map_or_else(new, |secret| Value::clone(&secret.value));
        secret["data"][name] = json!(ByteString(value.into()));
        self.apply(at, if found.is_some() { Write::Update(secret) } else { Write::Create(secret) });
    }

    /// Deletes one of the objects of a kind that are picked.
    pub(crate) fn delete(&mut self, at: usize, kind: &str, is_picked: impl Fn(&Object) -> bool) {
        let picked: Vec<_> = self.projects[at].store.list(kind).filter(|object| is_picked(object)).cloned().collect();
        if let Some(object) = self.rng.choice(picked) {
            self.note(at, || format!("a person deletes {kind} {}", object.name()));
            self.reach(&format!("a person deletes a {kind}"));
            self.projects[at].store.remove(&object);
            self.publish(at);
        }
    }

    /// Takes a pod away. A Deployment's comes back from the template that it had, as its ReplicaSet sees to.
    pub(crate) fn evict(&mut self, at: usize, index: usize) {
        let pod = self.projects[at].pods.remove(index);
        self.note(at, || format!("pod {} is evicted", pod.name));
        if pod.owner.value["kind"] == "Deployment" {
            self.add_pod(at, pod.owner);
        }
        self.stir(at);
        self.publish(at);
    }

    pub(crate) fn fill_quota(&mut self, at: usize, is_full: bool) {
        self.note(at, || format!("the quota is full: {is_full}"));
        self.projects[at].is_full = is_full;
        self.stir(at);
        self.publish(at);
    }
}
