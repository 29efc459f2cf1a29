//! What must hold before a digest is promoted. IO: none.

use std::sync::Arc;
use std::time::Duration;

use bko_core::document;
use bko_core::fault::{Fault, Faults};
use bko_core::value::strict;
use serde_json::{Map, Value};

use crate::api::{API_VERSION, Cell, CellSpec, DataSet, DataSetSpec, Store, StoreSpec};
use crate::package::Package;
use crate::policy::{self, Environment};
use crate::stores::{Catalog, lookup};

/// A gate is closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("gate \"{gate}\": {reason}")]
pub struct Refusal {
    /// `digest`, `signature`, `run`, `age` or `stores`.
    pub gate: &'static str,
    /// Why, and how to open it.
    pub reason: String,
}

/// What a gate found, for the pull request; or its refusal.
pub type Finding = Result<String, Refusal>;

/// Judges how long a digest has proved itself in the environment `before`. `None`: it has not.
pub fn has_run(environment: &Environment, before: &str, age: Option<Duration>) -> Finding {
    let deed = if environment.evidence == Some(policy::Evidence::Git) { "been merged" } else { "run successfully" };
    let Some(age) = age else {
        let reason = format!("this digest has not {deed} in {before}; promote it there first");
        return Err(Refusal { gate: "run", reason });
    };
    if age < environment.age() {
        let [age, wanted] = [age, environment.age()].map(humantime::format_duration);
        return Err(Refusal {
            gate: "age",
            reason: format!("this digest's age in {before} is {age}, and minAge is {wanted}"),
        });
    }
    Ok(format!("run: has {deed} in {before}"))
}

/// The Stores and DataSets in a file of `stores/`, placed in the cell's namespace.
pub fn store_objects(path: &str, text: &str, cell: &policy::Cell) -> Result<Vec<Value>, Faults> {
    let (documents, mut faults) = document::parse(path, text);
    let mut objects = Vec::new();
    for document in documents {
        let mut object = document.value.clone();
        if object["apiVersion"] != API_VERSION || !matches!(object["kind"].as_str(), Some("Store" | "DataSet")) {
            continue;
        }
        let (namespace, given) = (cell.namespace(), &object["metadata"]["namespace"]);
        if !object["metadata"]["name"].is_string() || (!given.is_null() && *given != namespace) {
            let message = format!("metadata: want a name, and the cell's namespace {namespace:?} or none");
            faults.push(Fault::at(path, document.line(&["metadata"]), message));
            continue;
        }
        if let Some(message) = spec_fault(&object) {
            let field = message.split(':').next().unwrap_or_default();
            let steps: Vec<_> = ["spec"].into_iter().chain(field.split('.')).collect();
            faults.push(Fault::at(path, document.line(&steps), format!("spec: {message}")));
        }
        object["metadata"]["namespace"] = namespace.into();
        objects.push(object);
    }
    if faults.is_empty() { Ok(objects) } else { Err(Faults(faults)) }
}

/// A field that is missing, unknown or of the wrong type. The API server would refuse the object.
fn spec_fault(object: &Value) -> Option<String> {
    let mut spec = object["spec"].clone();
    drop_empty(&mut spec);
    if object["kind"] == "Store" {
        strict::read::<StoreSpec>(&spec).err()
    } else {
        strict::read::<DataSetSpec>(&spec).err()
    }
}

/// The types do not write these values back, so they would pass for unknown fields.
fn drop_empty(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.retain(|_, field| {
            drop_empty(field);
            let is_empty = field.as_object().is_some_and(Map::is_empty) || field.as_array().is_some_and(Vec::is_empty);
            !(is_empty || field.is_null())
        }),
        Value::Array(items) => items.iter_mut().for_each(drop_empty),
        _ => {}
    }
}

/// The Stores and DataSets that an environment is known to have.
#[derive(Debug)]
pub struct Inventory<'a> {
    /// Tells the namespaces of cells.
    pub environment: &'a Environment,
    /// From the tree and from the cluster.
    pub objects: Vec<Value>,
}

impl Inventory<'_> {
    /// Follows the package's data sets to their stores, as the controller will.
    pub fn judge(&self, package: &Package, cell: &policy::Cell) -> Finding {
        let namespace = cell.namespace();
        let refuse =
            |gap| Refusal { gate: "stores", reason: format!("{gap}; add it to the cell's stores/ or its cluster") };
        lookup(package, &namespace, &namespace, self).map_err(|problem| refuse(problem.message))?;
        match package.migrations.iter().find(|migration| self.store(&namespace, &migration.store).is_none()) {
            Some(migration) => Err(refuse(format!("{} needs the store {:?}", migration.path, migration.store))),
            None => Ok("stores: the cell has all that the package needs".to_owned()),
        }
    }

    fn of(&self, kind: &str, namespace: &str) -> impl Iterator<Item = &Value> {
        self.objects.iter().filter(move |object| object["kind"] == kind && object["metadata"]["namespace"] == namespace)
    }
}

impl Catalog for Inventory<'_> {
    /// Whether one cell is open to another is for the cluster to say.
    fn cell(&self, name: &str) -> Option<Arc<Cell>> {
        let namespace = self.environment.cell(Some(name)).ok()?.namespace();
        let deploy_from = self.environment.cells.iter().map(policy::Cell::namespace).collect();
        Some(Arc::new(Cell::new(name, CellSpec { namespace, deploy_from, ..CellSpec::default() })))
    }

    fn data_sets(&self, namespace: &str) -> Vec<Arc<DataSet>> {
        self.of("DataSet", namespace)
            .filter_map(|object| serde_json::from_value(object.clone()).ok())
            .map(Arc::new)
            .collect()
    }

    fn store(&self, namespace: &str, name: &str) -> Option<Arc<Store>> {
        self.of("Store", namespace).find(|object| object["metadata"]["name"] == name)?;
        let mut store = Store::new(name, Default::default());
        store.metadata.namespace = Some(namespace.to_owned());
        Some(Arc::new(store))
    }
}
