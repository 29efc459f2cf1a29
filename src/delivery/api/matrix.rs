//! Each package in each cell of this cluster, and where their digests differ. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_delivery_core::api::Cell;
use bko_delivery_core::overview::{Row, State};
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::Serialize;

/// The key of a Cell's `spec.labels` that names its environment. Otherwise only a tree knows that.
const ENVIRONMENT: &str = "environment";

/// The packages of this cluster by cell. Other clusters and the tree are not known here.
#[derive(Serialize, JsonSchema)]
pub(super) struct PackageMatrix {
    /// The environments that Cells name in their label `environment`.
    environments: Vec<String>,
    /// By environment and name.
    columns: Vec<PackageColumn>,
    /// By name.
    packages: Vec<PackageSpread>,
}

/// A cell, or a namespace that has packages and no Cell.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PackageColumn {
    /// Its environment, if its Cell names one.
    environment: Option<String>,
    /// Its name.
    name: String,
    /// False for a namespace, and for a cell that packages name and that does not exist.
    is_cell: bool,
}

/// One package wherever it is deployed.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PackageSpread {
    /// Its name.
    package: String,
    /// How many different digests its deployments want.
    digests: usize,
    /// The versions that stand for several digests.
    ambiguous: Vec<String>,
    /// How many of its deployments are not ready.
    not_ready: usize,
    /// In the order of the columns.
    deployments: Vec<PackagePlacement>,
}

/// One PackageDeployment in the matrix.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct PackagePlacement {
    /// The index of its column.
    column: usize,
    /// Its namespace.
    namespace: String,
    /// Its name.
    name: String,
    /// The version that is wanted.
    version: String,
    /// The digest of that version, once it is known.
    digest: Option<String>,
    /// Numbers the package's digests from 0, in the order of the columns.
    variant: Option<usize>,
    /// As in the list of packages.
    #[schemars(with = "String")]
    state: State,
    /// Whether the wanted version is ready.
    ready: bool,
    /// The version of its newest run, if that had another digest.
    last_ran: Option<String>,
}

impl PackageMatrix {
    pub(super) fn of(rows: Vec<Row>, cells: &[Cell], environment: Option<&str>) -> Self {
        let placed = Vec::from_iter(rows.into_iter().map(|row| (column_of(&row, cells), row)));
        let all = BTreeSet::from_iter(cells.iter().map(column).chain(placed.iter().map(|(column, _)| column.clone())));
        let environments = BTreeSet::from_iter(all.iter().filter_map(|column| column.environment.clone()));
        let is_asked = |column: &PackageColumn| environment.is_none() || column.environment.as_deref() == environment;
        let columns = Vec::from_iter(all.into_iter().filter(is_asked));
        let mut packages = BTreeMap::<String, Vec<(usize, Row)>>::new();
        for (column, row) in placed {
            // A malformed object names no package.
            let package = if row.package.is_empty() { &row.name } else { &row.package }.clone();
            if let Ok(at) = columns.binary_search(&column) {
                packages.entry(package).or_default().push((at, row));
            }
        }
        Self {
            environments: Vec::from_iter(environments),
            columns,
            packages: packages.into_iter().map(spread).collect(),
        }
    }
}

fn column(cell: &Cell) -> PackageColumn {
    PackageColumn { environment: cell.spec.labels.get(ENVIRONMENT).cloned(), name: cell.name_any(), is_cell: true }
}

/// A package that names no cell runs in its own namespace.
fn column_of(row: &Row, cells: &[Cell]) -> PackageColumn {
    let is_its = |cell: &&Cell| match &row.cell {
        Some(name) => cell.metadata.name.as_ref() == Some(name),
        None => cell.spec.namespace == row.namespace,
    };
    let name = row.cell.as_ref().unwrap_or(&row.namespace);
    cells
        .iter()
        .find(is_its)
        .map_or_else(|| PackageColumn { environment: None, name: name.clone(), is_cell: false }, column)
}

fn spread((package, mut rows): (String, Vec<(usize, Row)>)) -> PackageSpread {
    rows.sort_by_key(|(column, _)| *column);
    let (mut variants, mut versions) = (BTreeMap::new(), BTreeMap::<String, BTreeSet<usize>>::new());
    let place = |(column, Row { namespace, name, version, wanted, state, ready, last_run, .. })| {
        let next = variants.len();
        let variant = wanted.clone().map(|digest| *variants.entry(digest).or_insert(next));
        versions.entry(version.clone()).or_default().extend(variant);
        let other = last_run.filter(|run| !run.digest.is_empty() && Some(&run.digest) != wanted.as_ref());
        let last_ran = other.map(|run| run.version);
        PackagePlacement { column, namespace, name, version, digest: wanted, variant, state, ready, last_ran }
    };
    let deployments = Vec::from_iter(rows.into_iter().map(place));
    PackageSpread {
        package,
        digests: variants.len(),
        ambiguous: versions.into_iter().filter(|(_, digests)| digests.len() > 1).map(|(version, _)| version).collect(),
        not_ready: deployments.iter().filter(|one| !one.ready).count(),
        deployments,
    }
}

#[cfg(test)]
mod tests {
    use bko_delivery_core::api::{CellSpec, Run};

    use super::*;

    fn matrix(environment: Option<&str>) -> PackageMatrix {
        let cells = [("a", "prod"), ("b", "dev"), ("empty", "prod")].map(|(name, environment)| {
            let labels = [(ENVIRONMENT.into(), environment.into())].into();
            Cell::new(name, CellSpec { namespace: format!("dk-{name}"), labels, ..CellSpec::default() })
        });
        let row = |namespace: &str, cell: Option<&str>, version: &str, digest: Option<&str>| Row {
            package: "orders".into(),
            namespace: namespace.into(),
            cell: cell.map(Into::into),
            version: version.into(),
            wanted: digest.map(Into::into),
            ready: digest.is_some(),
            last_run: Some(Run { version: "1".into(), digest: "x".into(), ..Run::default() }),
            ..Row::default()
        };
        let rows = vec![
            row("billing", Some("a"), "1", Some("x")),
            row("dk-a", None, "1", Some("y")),
            row("dk-b", None, "2", Some("z")),
            row("stray", None, "3", None),
        ];
        PackageMatrix::of(rows, &cells, environment)
    }

    #[test]
    fn a_package_stands_in_its_cell_and_its_digests_are_told_apart() {
        let PackageMatrix { environments, columns, packages } = matrix(None);
        assert_eq!(environments, ["dev", "prod"]);
        let columns = Vec::from_iter(columns.iter().map(|column| (&*column.name, column.is_cell)));
        assert_eq!(columns, [("stray", false), ("b", true), ("a", true), ("empty", true)]);
        let [orders] = &packages[..] else { panic!("expected one package") };
        let placed = orders.deployments.iter().map(|one| (one.column, one.variant, one.last_ran.is_some()));
        assert_eq!(
            Vec::from_iter(placed),
            [(0, None, true), (1, Some(0), true), (2, Some(1), false), (2, Some(2), true)]
        );
        assert_eq!((orders.digests, orders.not_ready), (3, 1));
        assert_eq!(orders.ambiguous, ["1"]);
    }

    #[test]
    fn digests_are_compared_within_the_environment_that_is_asked_for() {
        let PackageMatrix { environments, columns, packages } = matrix(Some("dev"));
        assert_eq!((environments.len(), columns.len(), packages[0].digests), (2, 1, 1));
        assert!(matrix(Some("unknown")).packages.is_empty());
    }
}
