//! Whole passes over the app `shop`, whose writes are taken into what the next one observes.

mod access;
mod attempts;
mod closed_port;
mod commits;
mod config_vars;
mod connection;
mod declared;
mod disk_stop;
mod entrances;
mod exits;
mod health_checks;
mod hosts;
mod new_images;
mod paths;
mod paused;
mod pod_defaults;
mod policies;
mod policy_wait;
mod predictions;
mod previews;
mod process_builds;
mod process_images;
mod promotion;
mod pull;
mod rehearsal_request;
mod rehearsals;
mod rehearsed_updates;
mod requests;
mod restore_points;
mod restored;
mod rollback_config;
mod routes;
mod safeguards;
mod saved_images;
mod scaling;
mod sites;
mod sleep;
mod source_file;
mod start_order;
mod stopped_writers;
mod updates;
mod volumes;
mod watch;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::api::{App, AppStatus};
use crate::bindings::{Addon, AddonKind};
use crate::edge::{self, HostRecords, Traffic, annotation};
use crate::image::describe;
use crate::reconcile::{Observed, Plan, Question, Settings, Write, plan};

const OWN: &str = "shop.apps.example";
const EDGE: &str = "192.0.2.1";

#[derive(Default)]
struct World {
    observed: Observed,
    settings: Settings,
    second: i64,
    version: u32,
    dns: BTreeMap<String, HostRecords>,
    taken: Vec<String>,
    addons: BTreeMap<AddonKind, Vec<Addon>>,
    rehearsals: Vec<Arc<Value>>,
    traffic: Traffic,
    ports: crate::public_ports::Offer,
    /// A plan that asks about an image then fails the test.
    is_registry_slow: bool,
    /// Whether there may be several Volumes and claims. Otherwise each replaces the one before it.
    keeps_all_volumes: bool,
    /// The reasons of the Warning Events so far.
    warnings: Vec<String>,
}

fn image(digit: &str) -> String {
    format!("registry.example/shop@sha256:{}", digit.repeat(64))
}

fn merge(into: &mut Value, patch: &Value) {
    match patch.as_object() {
        Some(fields) => {
            if !into.is_object() {
                *into = json!({});
            }
            fields.iter().for_each(|(name, value)| merge(&mut into[name], value));
            into.as_object_mut().into_iter().for_each(|all| all.retain(|_, value| !value.is_null()));
        }
        None => *into = patch.clone(),
    }
}

impl World {
    /// An app that has not had a pass yet.
    fn new(mode: &str, spec: Value) -> Self {
        let mut world = Self::default();
        let routing = json!({"mode": mode, "domain": "apps.example", "gateway": "front/gate"});
        world.settings.config = json!({"routing": routing}).to_string().parse().unwrap();
        world.observed.app = App::new("shop", Default::default());
        let metadata = &mut world.observed.app.metadata;
        (metadata.namespace, metadata.uid) = (Some("app-shop".into()), Some("shop".into()));
        (world.observed.edge.owner, world.observed.edge.addresses) = (Some("edge".into()), vec![EDGE.into()]);
        world.edit(json!({"image": image("1")}));
        world.edit(spec);
        world
    }

    fn running(spec: Value) -> Self {
        let mut world = Self::new("edge", spec);
        world.run();
        assert_eq!(world.status().live_release, Some(1), "{:?}", world.status());
        world
    }

    fn edit(&mut self, patch: Value) {
        let mut spec = json!(self.observed.app.spec);
        merge(&mut spec, &patch);
        self.observed.app.spec = bko_base::json::from_value(&spec).unwrap();
    }

    fn plan(&self) -> Plan {
        self.plan_by(plan)
    }

    fn plan_by(&self, plan: fn(&Observed, &Settings, Timestamp) -> Result<Plan, Box<Question>>) -> Plan {
        let mut observed = self.observed.clone();
        loop {
            let question = match plan(&observed, &self.settings, Timestamp::from_second(self.second).unwrap()) {
                Ok(plan) => return plan,
                Err(question) => *question,
            };
            let answers = &mut observed.answers;
            match question {
                Question::Pods => answers.pods = Some(Vec::new()),
                Question::Addons => answers.addons = Some(self.addons.clone()),
                Question::Rehearsals => {
                    let read = |one: &Arc<Value>| bko_base::json::from_value(&Value::clone(one)).unwrap();
                    answers.rehearsals = Some(self.rehearsals.iter().map(read).collect());
                }
                Question::Ports => answers.ports = Some(self.ports.clone()),
                Question::Turn => answers.turn = Some(false),
                Question::Dns(_) => answers.dns = Some(self.dns.clone()),
                Question::Hosts(_) => answers.taken_hosts = Some(self.taken.clone()),
                Question::Traffic { .. } => answers.traffic = Some(self.traffic),
                Question::Image { reference, .. } if !self.is_registry_slow => {
                    let config = json!({"config": {"User": "1000", "Cmd": ["serve"]}});
                    let found = describe(reference.clone(), &config, vec!["amd64".into()]);
                    answers.images.insert(reference, Ok(found));
                }
                Question::Images(queries) if !self.is_registry_slow => {
                    answers.images.extend(queries.iter().map(|query| (query.key(), Ok(process_images::found(query)))));
                }
                other => panic!("{other:?}"),
            }
        }
    }

    /// Runs passes until one writes nothing. Returns the kinds that were written, in order.
    fn settle(&mut self) -> Vec<String> {
        let mut kinds = Vec::new();
        loop {
            let writes = self.plan().writes;
            if writes.is_empty() {
                return kinds;
            }
            kinds.extend(writes.into_iter().map(|write| self.apply(write)));
            assert!(kinds.len() < 200, "it never rests: {kinds:?}");
        }
    }

    fn apply(&mut self, write: Write) -> String {
        let (Write::Create(object) | Write::Update(object) | Write::Status(object)) = &write else {
            match &write {
                Write::Event(event) if event["type"] == "Warning" => self.warnings.push(text(&event["reason"])),
                Write::Delete(object) => self.delete(object),
                _ => {}
            }
            return if matches!(write, Write::Event(_)) { "Event" } else { "deletion" }.into();
        };
        let (mut new, old) = (object.clone(), self.remove(object).unwrap_or_default());
        if new["metadata"]["uid"].is_null() {
            new["metadata"]["uid"] = new["metadata"]["name"].clone();
        }
        if new["kind"] == "Ingress" || new["kind"] == "HTTPRoute" {
            let created = old["metadata"]["creationTimestamp"].as_str().map(String::from);
            let now = Timestamp::from_second(self.second).unwrap();
            new["metadata"]["creationTimestamp"] = json!(created.unwrap_or_else(|| now.to_string()));
        }
        if new["kind"] == "Deployment" {
            new["metadata"]["generation"] = json!(old["metadata"]["generation"].as_i64().unwrap_or(0) + 1);
            new["status"] = old["status"].clone();
        } else if new["kind"] == "Ingress" {
            let step = i64::from(new["spec"] != old["spec"]);
            new["metadata"]["generation"] = json!(old["metadata"]["generation"].as_i64().unwrap_or(0) + step);
        } else if new["kind"] == "Service" && new["spec"]["clusterIP"].is_null() {
            new["spec"]["clusterIP"] = json!("10.96.0.7");
        }
        self.put(new);
        text(&object["kind"])
    }

    fn delete(&mut self, object: &Value) {
        self.remove(object);
        let stays =
            |kind: &str, name: &Option<String>| object["kind"] != kind || object["metadata"]["name"] != json!(name);
        self.observed.builds.retain(|one| stays("Build", &one.metadata.name));
        self.observed.claims.retain(|one| stays("PersistentVolumeClaim", &one.metadata.name));
        self.observed.jobs.retain(|one| stays("Job", &one.metadata.name));
        self.observed.releases.retain(|one| stays("Release", &one.metadata.name));
        self.observed.secrets.retain(|one| stays("Secret", &one.metadata.name));
    }

    fn list(&mut self, object: &Value) -> &mut Vec<Arc<Value>> {
        if object["kind"] == "Rehearsal" {
            return &mut self.rehearsals;
        }
        let Observed { edge: view, objects, .. } = &mut self.observed;
        if object["metadata"]["namespace"] == edge::NAMESPACE { &mut view.route } else { objects }
    }

    fn remove(&mut self, object: &Value) -> Option<Value> {
        let is_same =
            |old: &Arc<Value>| old["kind"] == object["kind"] && old["metadata"]["name"] == object["metadata"]["name"];
        let list = self.list(object);
        let at = list.iter().position(is_same)?;
        Some(Arc::unwrap_or_clone(list.remove(at)))
    }

    fn put(&mut self, mut object: Value) {
        self.remove(&object);
        self.version += 1;
        object["metadata"]["resourceVersion"] = json!(self.version.to_string());
        if object["kind"] == "Volume" {
            put_among(&mut self.observed.volumes, &object, self.keeps_all_volumes);
        } else if object["kind"] == "PersistentVolumeClaim" {
            put_among(&mut self.observed.claims, &object, self.keeps_all_volumes);
        } else if !self.observed.absorb(&object) {
            self.list(&object).push(Arc::new(object));
        }
    }

    /// Makes each Deployment complete, and its instances the endpoints.
    fn converge(&mut self) {
        let deployments = self.observed.objects.iter().filter(|object| object["kind"] == "Deployment");
        for mut live in Vec::from_iter(deployments.map(|live| Value::clone(live))) {
            let (count, generation) = (live["spec"]["replicas"].clone(), live["metadata"]["generation"].clone());
            live["status"] = json!({
                "observedGeneration": generation, "replicas": count, "updatedReplicas": count,
                "readyReplicas": count, "availableReplicas": count,
            });
            self.put(live);
        }
        self.endpoint(json!({"ready": self.replicas() > 0}));
    }

    fn endpoint(&mut self, conditions: Value) {
        let metadata =
            json!({"name": "shop-web-x", "namespace": "app-shop", "labels": {edge::SERVICE_LABEL: "shop-web"}});
        self.put(json!({"kind": "EndpointSlice", "metadata": metadata, "endpoints": [{"conditions": conditions}]}));
    }

    /// Until nothing more happens, in a cluster in which all instances start at once.
    fn run(&mut self) {
        for _ in 0..4 {
            self.settle();
            self.converge();
        }
        assert_eq!(self.settle(), [""; 0]);
    }

    fn status(&self) -> &AppStatus {
        self.observed.app.status.as_ref().unwrap()
    }

    /// Type, status and reason of each condition.
    fn conditions(&self) -> Vec<String> {
        self.status().conditions.iter().map(|one| format!("{} {} {}", one.type_, one.status, one.reason)).collect()
    }

    /// An object of the project, or null.
    fn object(&self, kind: &str, name: &str) -> Value {
        let found = self.observed.objects.iter().find(|it| it["kind"] == kind && it["metadata"]["name"] == name);
        found.map(|found| Value::clone(found)).unwrap_or_default()
    }

    /// An object of the route, or null.
    fn routed(&self, kind: &str) -> Value {
        let found = self.observed.edge.route.iter().find(|it| it["kind"] == kind && !edge::is_side_route(it));
        found.map(|found| Value::clone(found)).unwrap_or_default()
    }

    /// An annotation of the route, by the end of its name. It is empty when it is not there.
    fn annotation(&self, kind: &str, end: &str) -> String {
        let object = self.routed(kind);
        let mut all = object["metadata"]["annotations"].as_object().into_iter().flatten();
        all.find(|(name, _)| name.ends_with(end)).map(|(_, value)| text(value)).unwrap_or_default()
    }

    fn hosts(&self) -> Vec<String> {
        edge::hosts_of(&self.routed("Ingress")).map(String::from).collect()
    }

    fn replicas(&self) -> i64 {
        self.object("Deployment", "shop-web")["spec"]["replicas"].as_i64().unwrap_or(0)
    }

    /// What the console does for a request.
    fn knock(&mut self, state: &str) {
        let mut ingress = self.routed("Ingress");
        ingress["metadata"]["annotations"][annotation::SLEEP] = json!(state);
        self.put(ingress);
    }
}

/// Replaces the object of the same name, or else adds this one.
fn put_among<K: kube_core::Resource + serde::de::DeserializeOwned>(
    all: &mut Vec<Arc<K>>,
    object: &Value,
    keeps_others: bool,
) {
    let new: K = bko_base::json::from_value(object).unwrap();
    all.retain(|_| keeps_others);
    match all.iter().position(|old| old.meta().name == new.meta().name) {
        Some(at) => all[at] = Arc::new(new),
        None => all.push(Arc::new(new)),
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
