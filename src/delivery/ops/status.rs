//! What is wanted where, what runs, and why not. IO: the tree's files, and the API server of each environment.

#![expect(clippy::disallowed_methods, reason = "reads the tree, and finds a schedule's next start")]

mod workloads;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::Context as _;
use bko_base::fault::Fault;
use bko_delivery_core::api::PackageDeployment;
use bko_delivery_core::overview::{Row, State};
use bko_delivery_core::policy::{self, Cell, Environment, Policy};
use bko_delivery_core::tree::{self, Pin, Place, values};
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Client, ResourceExt as _};

use super::cluster::{Clusters, list};
use super::{Failure, reason, usage};
use workloads::Workloads;

/// Which rows. The default is all.
#[derive(Clone, Copy, Debug, Default)]
pub struct Filter<'a> {
    /// The name of a package or of a PackageDeployment.
    pub package: Option<&'a str>,
    /// The name of a cell.
    pub cell: Option<&'a str>,
}

impl Filter<'_> {
    /// By name, and then in the order of promotion.
    fn apply(self, mut rows: Vec<Row>) -> Vec<Row> {
        rows.retain(|row| self.package.is_none_or(|name| row.name == name || row.package == name));
        rows.retain(|row| self.cell.is_none() || row.cell.as_deref() == self.cell);
        rows.sort_by(|one, other| one.name.cmp(&other.name));
        rows
    }
}

/// Compares the tree, or one environment of it, with the clusters. Those that cannot be read are added to `unread`.
pub(crate) async fn of_tree(
    clusters: &dyn Clusters,
    root: &Path,
    environment: Option<&str>,
    filter: Filter<'_>,
    unread: &mut Vec<String>,
) -> Result<Vec<Row>, Failure> {
    let file = root.join(policy::FILE);
    let bytes = std::fs::read(&file).with_context(|| format!("cannot read {file:?}"))?;
    let policy = Policy::parse(&decode(policy::FILE, &bytes)?).map_err(usage)?;
    let environments = match environment {
        Some(name) => std::slice::from_ref(policy.environment(name).map_err(usage)?),
        None => &policy.environments,
    };
    let mut rows = Vec::new();
    for environment in environments {
        for cell in environment.cells.iter().filter(|cell| filter.cell.is_none_or(|name| name == cell.name)) {
            let pins = pins(root, &environment.name, &cell.name)?;
            rows.extend(of_cell(clusters, environment, cell, pins, unread).await);
        }
    }
    Ok(filter.apply(rows))
}

/// A cluster that cannot be read does not hide the others.
async fn of_cell(
    clusters: &dyn Clusters,
    environment: &Environment,
    cell: &Cell,
    pins: Vec<(String, Pin)>,
    unread: &mut Vec<String>,
) -> Vec<Row> {
    let export = format!("`bko-install pkg export --env {} | kubectl apply -f -`", environment.name);
    let read =
        async |context| of_cluster(&clusters.connect(context).await?, Some(&cell.namespace()), Filter::default()).await;
    let (live, state, note) = match environment.context.clone().or(clusters.named()) {
        None => (
            Vec::new(),
            State::Unknown,
            format!(
                "the environment has no context: pass --context, or set it in {}; a promotion runs once Flux, Argo CD or {export} has applied it",
                policy::FILE
            ),
        ),
        context => match read(context).await {
            Ok(live) => {
                (live, State::OutOfSync, format!("not in the cluster yet: run {export}, or wait for Flux or Argo CD"))
            }
            Err(failure) => {
                unread.push(format!("cannot read {}/{}: {}", environment.name, cell.name, reason(&failure)));
                (Vec::new(), State::Unknown, "the cluster cannot be read".to_owned())
            }
        },
    };
    let here = live.into_iter().filter(|row| row.cell.as_ref().is_none_or(|name| *name == cell.name));
    let mut rows: BTreeMap<String, Row> = here.map(|row| (row.name.clone(), row)).collect();
    for (name, pin) in pins {
        let absent = Row {
            package: name.clone(),
            name,
            namespace: cell.namespace(),
            state,
            notes: vec![note.clone()],
            ..Row::default()
        };
        rows.entry(absent.name.clone()).or_insert(absent).want(pin);
    }
    rows.into_values()
        .map(|row| Row { environment: Some(environment.name.clone()), cell: Some(cell.name.clone()), ..row })
        .collect()
}

/// The packages of one namespace, or of all.
pub async fn of_cluster(client: &Client, namespace: Option<&str>, filter: Filter<'_>) -> Result<Vec<Row>, Failure> {
    let (mut seen, mut rows) = (BTreeMap::new(), Vec::new());
    for raw in list(client, ApiResource::erase::<PackageDeployment>(&()), namespace, ListParams::default()).await? {
        let own = raw.namespace().unwrap_or_default();
        let object = match parse(&raw) {
            Ok(object) => object,
            Err(error) => {
                rows.push(malformed(&raw, &format!("the object is malformed: {error}")));
                continue;
            }
        };
        let target = object.status.as_ref().and_then(|status| status.namespace.clone()).unwrap_or(own);
        if !seen.contains_key(&target) {
            seen.insert(target.clone(), Workloads::read(client, &target).await);
        }
        rows.push(match seen.get_mut(&target) {
            Some(Ok(workloads)) => workloads.row(client, &object).await,
            unread => {
                let mut row = Row::of(&object, Default::default());
                row.notes.extend(unread.and_then(|unread| unread.as_ref().err()).map(|error| format!("{error:#}")));
                row
            }
        });
    }
    Ok(filter.apply(rows))
}

/// What the PackageDeployments alone tell, in one namespace or in all. It needs no right to pods or Events.
pub(crate) async fn of_objects(client: &Client, namespace: Option<&str>) -> Result<Vec<Row>, Failure> {
    let all = list(client, ApiResource::erase::<PackageDeployment>(&()), namespace, ListParams::default()).await?;
    // The error would quote a value.
    let row = |raw| {
        parse(raw).map_or_else(|_| malformed(raw, "the object is malformed"), |it| Row::of(&it, Default::default()))
    };
    Ok(all.iter().map(row).collect())
}

fn parse(raw: &DynamicObject) -> serde_json::Result<PackageDeployment> {
    bko_base::json::from_value(&serde_json::to_value(raw)?)
}

fn malformed(raw: &DynamicObject, note: &str) -> Row {
    let (name, namespace) = (raw.name_any(), raw.namespace().unwrap_or_default());
    Row { name, namespace, notes: vec![note.into()], ..Row::default() }
}

/// What is promoted to a cell.
fn pins(root: &Path, environment: &str, cell: &str) -> Result<Vec<(String, Pin)>, Failure> {
    let (apps, mut pins) = (root.join(tree::cell_folder(environment, cell)).join("apps"), Vec::new());
    for entry in present(std::fs::read_dir(&apps), &apps)?.into_iter().flatten() {
        let place = Place::new(environment, cell, &entry?.file_name().to_string_lossy());
        let file = root.join(place.values());
        if let Some(bytes) = present(std::fs::read(&file), &file)? {
            let text = decode(&place.values(), &bytes)?;
            pins.extend(values::pin(&place.values(), &text).map_err(usage)?.map(|pin| (place.package, pin)));
        }
    }
    Ok(pins)
}

fn decode(path: &str, bytes: &[u8]) -> Result<String, Failure> {
    bko_base::text::decode(bytes).map(Into::into).map_err(|error| usage(Fault::at(path, error.line, error.to_string())))
}

fn present<T>(read: std::io::Result<T>, path: &Path) -> anyhow::Result<Option<T>> {
    match read {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        read => read.map(Some).with_context(|| format!("cannot read {path:?}")),
    }
}
