//! One namespace of the API server: versions, uids, generations, compare-and-swap, immutability.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bko_apps_core::api::{App, Build, Release};
use bko_apps_core::reconcile::Write;
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Secret;
use serde::Deserialize;
use serde_json::{Value, json};

/// A version of an object. It is parsed once, however often it is read.
pub(crate) struct Object {
    pub(crate) value: Arc<Value>,
    typed: Box<dyn std::any::Any>,
}

impl Object {
    fn new(value: Value) -> Rc<Self> {
        let typed: Box<dyn std::any::Any> = match text(&value, "/kind") {
            "App" => Box::new(App::deserialize(&value).unwrap()),
            "Build" => Box::new(Build::deserialize(&value).unwrap()),
            "Release" => Box::new(Release::deserialize(&value).unwrap()),
            "Job" => Box::new(Job::deserialize(&value).unwrap()),
            "Secret" => Box::new(Secret::deserialize(&value).unwrap()),
            _ => Box::new(()),
        };
        Rc::new(Self { value: Arc::new(value), typed })
    }

    pub(crate) fn typed<T: 'static>(&self) -> &T {
        self.typed.downcast_ref().unwrap()
    }

    pub(crate) fn name(&self) -> &str {
        text(&self.value, "/metadata/name")
    }

    pub(crate) fn uid(&self) -> &str {
        text(&self.value, "/metadata/uid")
    }
}

/// The string at a path, or an empty one.
pub(crate) fn text<'a>(value: &'a Value, path: &str) -> &'a str {
    path.split('/').skip(1).fold(value, |value, key| &value[key]).as_str().unwrap_or_default()
}

/// The items of a list that may be absent.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The objects of one kind, by name.
pub(crate) type List = BTreeMap<String, Rc<Object>>;

/// Why a write was not made.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Refusal {
    Exists,
    Conflict,
    NotFound,
    Invalid(&'static str),
}

/// What a write did.
pub(crate) struct Change {
    pub(crate) old: Option<Rc<Object>>,
    pub(crate) new: Option<Rc<Object>>,
}

#[derive(Default)]
pub(crate) struct Store {
    /// Every state that each kind has had, since a cache may hold any of them.
    pub(crate) history: BTreeMap<String, Vec<List>>,
    pub(crate) version: u64,
    /// The changes that the invariants have not seen yet.
    pub(crate) changes: Vec<Change>,
}

impl Store {
    pub(crate) fn list(&self, kind: &str) -> impl Iterator<Item = &Rc<Object>> {
        self.history.get(kind).and_then(|states| states.last()).into_iter().flat_map(List::values)
    }

    pub(crate) fn all<T: 'static>(&self, kind: &str) -> impl Iterator<Item = &T> {
        self.list(kind).map(|object| object.typed())
    }

    pub(crate) fn get(&self, kind: &str, name: &str) -> Option<Rc<Object>> {
        self.history.get(kind)?.last()?.get(name).cloned()
    }

    pub(crate) fn everything(&self) -> impl Iterator<Item = &Rc<Object>> {
        self.history.values().filter_map(|states| states.last()).flat_map(List::values)
    }

    pub(crate) fn write(&mut self, write: Write, now: Timestamp) -> Result<(), Refusal> {
        match write {
            Write::Create(value) => self.create(value, now),
            Write::Update(value) => self.update(value),
            Write::Status(mut value) => {
                let old = self.current(&value)?;
                self.set_status(&old, value["status"].take());
                Ok(())
            }
            Write::Delete(value) => self.delete(&value),
            Write::Event(_) => Ok(()),
        }
    }

    fn find(&self, value: &Value) -> Option<Rc<Object>> {
        self.get(text(value, "/kind"), text(value, "/metadata/name"))
    }

    /// The stored object, if the preconditions of a write hold. One that is left out holds, as in Kubernetes.
    fn current(&self, value: &Value) -> Result<Rc<Object>, Refusal> {
        let old = self.find(value).ok_or(Refusal::NotFound)?;
        let holds = |path| ["", text(&old.value, path)].contains(&text(value, path));
        if holds("/metadata/uid") && holds("/metadata/resourceVersion") { Ok(old) } else { Err(Refusal::Conflict) }
    }

    fn create(&mut self, mut value: Value, now: Timestamp) -> Result<(), Refusal> {
        if ["/apiVersion", "/kind", "/metadata/name", "/metadata/namespace"]
            .iter()
            .any(|at| text(&value, at).is_empty())
        {
            return Err(Refusal::Invalid("it lacks its kind or its name"));
        }
        if !text(&value, "/metadata/resourceVersion").is_empty() {
            return Err(Refusal::Invalid("a new object has a resource version"));
        }
        if self.find(&value).is_some() {
            return Err(Refusal::Exists);
        }
        value.as_object_mut().unwrap().remove("status");
        value["metadata"]["uid"] = json!(format!("{}-{}", text(&value, "/metadata/namespace"), self.version));
        value["metadata"]["generation"] = json!(1);
        value["metadata"]["creationTimestamp"] = json!(now.to_string());
        self.commit(None, Some(value));
        Ok(())
    }

    fn update(&mut self, mut value: Value) -> Result<(), Refusal> {
        let old = self.current(&value)?;
        let differs = |path| old.value.pointer(path) != value.pointer(path);
        let is_fixed = match text(&value, "/kind") {
            "Release" | "Build" => differs("/spec"),
            "Deployment" => differs("/spec/selector"),
            "Job" => differs("/spec/template"),
            "Secret" => old.value["immutable"] == true && (differs("/data") || differs("/immutable")),
            _ => false,
        };
        if is_fixed {
            return Err(Refusal::Invalid("an immutable field changes"));
        }
        // The annotations of a Deployment count, since they are copied to its ReplicaSets.
        let rises = differs("/spec") || value["kind"] == "Deployment" && differs("/metadata/annotations");
        for field in ["uid", "creationTimestamp", "resourceVersion"] {
            value["metadata"][field] = old.value["metadata"][field].clone();
        }
        value["metadata"]["generation"] =
            json!(old.value["metadata"]["generation"].as_u64().unwrap() + u64::from(rises));
        match old.value.get("status") {
            Some(status) => value["status"] = status.clone(),
            None => drop(value.as_object_mut().unwrap().remove("status")),
        }
        if value != *old.value {
            self.commit(Some(old), Some(value));
        }
        Ok(())
    }

    pub(crate) fn set_status(&mut self, old: &Rc<Object>, status: Value) {
        if old.value["status"] != status {
            let mut value = Value::clone(&old.value);
            value["status"] = status;
            self.commit(Some(old.clone()), Some(value));
        }
    }

    fn delete(&mut self, value: &Value) -> Result<(), Refusal> {
        match self.current(value) {
            Ok(old) => self.commit(Some(old), None),
            Err(Refusal::NotFound) => {}
            Err(refusal) => return Err(refusal),
        }
        Ok(())
    }

    pub(crate) fn remove(&mut self, object: &Rc<Object>) {
        self.commit(Some(object.clone()), None);
    }

    fn commit(&mut self, old: Option<Rc<Object>>, new: Option<Value>) {
        self.version += 1;
        let new = new.map(|mut value| {
            value["metadata"]["resourceVersion"] = json!(self.version.to_string());
            Object::new(value)
        });
        let object = new.as_ref().or(old.as_ref()).unwrap();
        let states = self.history.entry(text(&object.value, "/kind").into()).or_insert_with(|| vec![List::new()]);
        let mut list = states.last().unwrap().clone();
        match &new {
            Some(new) => list.insert(new.name().into(), new.clone()),
            None => list.remove(object.name()),
        };
        states.push(list);
        self.changes.push(Change { old, new });
    }
}
