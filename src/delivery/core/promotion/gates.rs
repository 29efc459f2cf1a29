//! What must hold before a digest is promoted. IO: none.

use std::sync::Arc;
use std::time::Duration;

use bko_base::object::Live;
use serde_json::Value;

use crate::api::{Cell, CellSpec, DataSet, Store};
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
            |gap| Refusal { gate: "stores", reason: format!("{gap}; add it to the cell's stores/ or to its cluster") };
        lookup(package, &namespace, &namespace, self).map_err(|problem| refuse(problem.message))?;
        match package.migrations.iter().find(|migration| self.store(&namespace, &migration.store).is_none()) {
            Some(migration) => Err(refuse(format!("{} needs the store {:?}", migration.path, migration.store))),
            None => Ok("stores: the cell has all that the package needs".to_owned()),
        }
    }

    fn of(&self, kind: &str, namespace: &str) -> impl Iterator<Item = &Value> {
        self.objects.iter().filter(move |object| object["kind"] == kind && Live(object).namespace() == Some(namespace))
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
            .filter_map(|object| bko_base::json::from_value(object).ok())
            .map(Arc::new)
            .collect()
    }

    fn store(&self, namespace: &str, name: &str) -> Option<Arc<Store>> {
        self.of("Store", namespace).find(|object| Live(object).name() == Some(name))?;
        let mut store = Store::new(name, Default::default());
        store.metadata.namespace = Some(namespace.to_owned());
        Some(Arc::new(store))
    }
}
