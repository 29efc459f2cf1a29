//! Follows each input and output to its data set, and that to its store. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube_core::ResourceExt as _;

use super::Problem;
use crate::api::{Cell, DataSet, DataSetSpec, Store, label, reason};
use crate::manifest::{DataSetRef, store_variable};
use crate::package::Package;

/// Inputs and outputs of one package, and the data sets that they select. Tags multiply them.
const LINKS: usize = 1000;
/// The size of their specs as JSON. A large one that is named many times must not fill the server's memory.
const BYTES: usize = 4 << 20;

/// The objects that a lookup reads.
pub trait Catalog {
    /// The Cell of this name.
    fn cell(&self, name: &str) -> Option<Arc<Cell>>;
    /// Whether a Cell speaks for the namespace that it names. Only a cluster can deny that.
    ///
    /// # Errors
    /// The namespace is not granted to it.
    fn believe(&self, _cell: &Cell) -> Result<(), Problem> {
        Ok(())
    }
    /// The DataSets of a namespace.
    fn data_sets(&self, namespace: &str) -> Vec<Arc<DataSet>>;
    /// The Store of this name.
    fn store(&self, namespace: &str, name: &str) -> Option<Arc<Store>>;
}

/// Whether a package reads or writes a data set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// It reads.
    Input,
    /// It writes.
    Output,
}

/// A data set that a package uses, with its store.
#[derive(Clone)]
pub struct Link {
    /// How the package uses it.
    pub direction: Direction,
    /// Name of the data set.
    pub name: String,
    /// The data set.
    pub data_set: DataSetSpec,
    /// Its store.
    pub store: Arc<Store>,
    /// The way from the package to the store, for messages.
    pub chain: String,
}

/// The data sets of a package whose PackageDeployment is in `origin` and whose workload runs in `namespace`.
///
/// # Errors
/// The first gap, with the chain that leads to it; or two stores whose variables have one name.
pub fn lookup(package: &Package, origin: &str, namespace: &str, catalog: &dyn Catalog) -> Result<Vec<Link>, Problem> {
    let spec = &package.transform.spec;
    let (mut links, mut bytes) = (Vec::new(), 0);
    let sides = [(Direction::Input, "inputs", &spec.inputs), (Direction::Output, "outputs", &spec.outputs)];
    for (direction, field, references) in sides {
        for (index, reference) in references.iter().enumerate() {
            let start = format!("{field}[{index}]");
            let home = home(reference, origin, namespace, catalog).map_err(|problem| problem.after(&start))?;
            let found = data_sets(package, reference, &home, catalog);
            if found.is_empty() {
                let gap = format!("not found in the package or in namespace {home:?}");
                return Err(Problem::new(
                    "DataSetNotFound",
                    format!("{start} → data set {}: {gap}", wanted(reference)),
                ));
            }
            for (name, data_set) in found {
                let chain = format!("{start} → data set {name:?} → store {:?}", data_set.store);
                let store = catalog.store(&home, &data_set.store).ok_or_else(|| {
                    Problem::new(reason::STORE_NOT_FOUND, format!("{chain}: namespace {home:?} has no such Store"))
                })?;
                bytes += chain.len() + serde_json::to_vec(&data_set).map_or(0, |json| json.len());
                links.push(Link { direction, name, data_set, store, chain });
            }
            if links.len() > LINKS || bytes > BYTES {
                let most =
                    format!("{start}: a package may use at most {LINKS} data sets, with {} MiB in total", BYTES >> 20);
                return Err(Problem::new("TooManyDataSets", most));
            }
        }
    }
    refuse_clash(&links)?;
    Ok(links)
}

/// The namespace of a reference's store.
fn home(reference: &DataSetRef, origin: &str, namespace: &str, catalog: &dyn Catalog) -> Result<String, Problem> {
    let Some(name) = reference.cell.as_deref().filter(|name| !name.is_empty()) else { return Ok(namespace.to_owned()) };
    let cell =
        catalog.cell(name).ok_or_else(|| Problem::new("CellNotFound", format!("cell {name:?} does not exist")))?;
    catalog.believe(&cell)?;
    // The credentials reach whoever chose the package, and whoever reads Secrets where it runs.
    match [origin, namespace].into_iter().find(|reader| !cell.spec.is_open_to(reader)) {
        Some(reader) if cell.spec.namespace != namespace => {
            let message = format!(
                "cell {name:?} does not allow access from namespace {reader:?}; add the namespace to the Cell's \
                     deployFrom"
            );
            Err(Problem::new("CellNotOpen", message))
        }
        _ => Ok(cell.spec.namespace.clone()),
    }
}

/// The data sets that a reference selects: those of the package, else those of the namespace.
fn data_sets(
    package: &Package,
    reference: &DataSetRef,
    home: &str,
    catalog: &dyn Catalog,
) -> BTreeMap<String, DataSetSpec> {
    let own = reference.select(&package.datasets).map(|set| (set.metadata.name.clone(), set.spec.clone()));
    let mut found: BTreeMap<_, _> = own.collect();
    if found.is_empty() {
        for shared in catalog.data_sets(home) {
            let (name, labels) = (shared.name_any(), shared.labels());
            if reference.matches(&name, labels, labels.get(label::VERSION).map(String::as_str)) {
                found.insert(name, shared.spec.clone());
            }
        }
    }
    found
}

fn wanted(reference: &DataSetRef) -> String {
    let what = reference
        .dataset
        .as_ref()
        .map_or_else(|| format!("with tags {:?}", reference.tags), |name| format!("{name:?}"));
    what + &reference.version.as_ref().map(|range| format!(" in version {range:?}")).unwrap_or_default()
}

fn refuse_clash(links: &[Link]) -> Result<(), Problem> {
    let mut taken = BTreeMap::new();
    for Link { store, .. } in links {
        let suffix = store_variable(&store.name_any());
        let this = format!("{}/{}", store.namespace().unwrap_or_default(), store.name_any());
        if let Some(other) = taken.insert(suffix.clone(), this.clone()).filter(|other| *other != this) {
            let message = format!("stores {other:?} and {this:?} would both set DK_STORE_DSN_{suffix}; rename one");
            return Err(Problem::new("StoreNameClash", message));
        }
    }
    Ok(())
}
