//! Cells and Stores as the command line shows them. No setting of a Store is among it. Pure.

use std::collections::BTreeMap;

use bko_base::table::{Line, render};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube_core::{ObjectMeta, ResourceExt as _};
use serde::Serialize;

use super::status::Verdict;
use crate::api::{Cell, Store, StoreProbe, condition};

/// Whether an object is ready, and why.
#[derive(Debug, Serialize)]
struct State {
    ready: bool,
    reason: String,
    message: String,
}

impl State {
    fn of(metadata: &ObjectMeta, conditions: &[Condition]) -> Self {
        match condition::find(conditions, condition::READY)
            .filter(|ready| ready.observed_generation == metadata.generation)
        {
            Some(ready) => {
                Self { ready: ready.status == "True", reason: ready.reason.clone(), message: ready.message.clone() }
            }
            None => Self {
                ready: false,
                reason: "Pending".into(),
                message: "the controller has not processed this spec yet".into(),
            },
        }
    }

    fn line(&self, mut cells: Vec<String>) -> Line {
        cells.extend([if self.ready { "yes" } else { "no" }.to_owned(), self.reason.clone()]);
        Line { cells, notes: (!self.ready).then(|| self.message.clone()).into_iter().collect() }
    }
}

/// One Cell.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CellView {
    name: String,
    namespace: String,
    deploy_from: Vec<String>,
    labels: BTreeMap<String, String>,
    store_count: i32,
    package_count: i32,
    #[serde(flatten)]
    state: State,
}

impl From<Cell> for CellView {
    fn from(Cell { metadata, spec, status }: Cell) -> Self {
        let status = status.unwrap_or_default();
        Self {
            state: State::of(&metadata, &status.conditions),
            name: metadata.name.unwrap_or_default(),
            namespace: spec.namespace,
            deploy_from: spec.deploy_from,
            labels: spec.labels,
            store_count: status.store_count,
            package_count: status.package_count,
        }
    }
}

impl CellView {
    /// A table of cells. With `details` it tells who may deploy to each, and its labels.
    pub fn table(cells: &[Self], details: bool, width: usize) -> String {
        let lines: Vec<_> = cells.iter().map(|cell| cell.line(details)).collect();
        render(&["CELL", "NAMESPACE", "STORES", "PACKAGES", "READY", "REASON"], &lines, width)
    }

    fn line(&self, details: bool) -> Line {
        let Self { name, namespace, store_count, package_count, .. } = self;
        let mut line =
            self.state.line(vec![name.clone(), namespace.clone(), store_count.to_string(), package_count.to_string()]);
        if details {
            let others = self.deploy_from.iter().filter(|other| *other != namespace);
            line.notes.push(others.fold(format!("open to: {namespace}"), |list, other| format!("{list}, {other}")));
            line.notes.extend(self.labels.iter().map(|(name, value)| format!("label: {name}={value}")));
        }
        line
    }
}

/// One Store.
#[derive(Debug, Serialize)]
pub struct StoreView {
    name: String,
    namespace: String,
    connector: String,
    probe: StoreProbe,
    #[serde(flatten)]
    state: State,
}

impl From<&Store> for StoreView {
    fn from(store: &Store) -> Self {
        Self {
            name: store.name_any(),
            namespace: store.namespace().unwrap_or_default(),
            connector: store.spec.connector.clone(),
            probe: store.spec.probe.unwrap_or_default(),
            state: State::of(&store.metadata, &store.status.clone().unwrap_or_default().conditions),
        }
    }
}

impl StoreView {
    /// A store with the verdict of a probe in place of its status.
    pub fn probed(store: &Store, probe: StoreProbe, Verdict { ready, reason, message }: Verdict) -> Self {
        Self { probe, state: State { ready, reason: reason.to_owned(), message }, ..store.into() }
    }

    /// Whether it is ready.
    pub fn is_ready(&self) -> bool {
        self.state.ready
    }

    /// A table of stores.
    pub fn table(stores: &[Self], width: usize) -> String {
        let line = |store: &Self| {
            store.state.line(vec![
                store.name.clone(),
                store.connector.clone(),
                format!("{:?}", store.probe).to_lowercase(),
            ])
        };
        render(&["STORE", "CONNECTOR", "PROBE", "READY", "REASON"], &stores.iter().map(line).collect::<Vec<_>>(), width)
    }
}
