//! The statuses of Stores, DataSets and Cells. The same findings give the same status at any time. Pure.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{INVALID, Problem};
use crate::api::condition::{self, ACCESS_GRANTED, READY, RECONCILING, STALLED};
use crate::api::{Cell, CellStatus, DataSet, DataSetStatus, PackageDeployment, Store, StoreProbe, StoreStatus, reason};

/// The reason for a namespace in which the controller lacks rights.
pub const ACCESS_DENIED: &str = "AccessDenied";

/// Whether something holds, and why.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Verdict {
    /// Whether it holds.
    pub ready: bool,
    /// The reason of its condition.
    pub reason: &'static str,
    /// The message of its condition.
    pub message: String,
}

impl From<Problem> for Verdict {
    fn from(Problem { reason, message }: Problem) -> Self {
        Self { ready: false, reason, message: bko_base::printable::clip(&message, 1000) }
    }
}

impl Verdict {
    fn holds(reason: &'static str, message: impl Into<String>) -> Self {
        Self { ready: true, reason, message: message.into() }
    }

    /// The verdict on a store that has passed this probe.
    pub fn passed(probe: StoreProbe) -> Self {
        match probe {
            StoreProbe::None => Self::holds("Configured", "the settings are complete"),
            StoreProbe::Tcp => Self::holds("Reachable", "the server accepts connections"),
            StoreProbe::Login => Self::holds("Connected", "the server accepts the login"),
        }
    }

    fn condition(&self, type_: &str, holds: bool, generation: Option<i64>, now: Timestamp) -> Condition {
        condition::new(type_, holds, self.reason, &self.message, generation, now)
    }

    /// Sets Ready and, as kstatus has it, Stalled or Reconciling while Ready is false.
    fn record(&self, conditions: &mut Vec<Condition>, generation: Option<i64>, now: Timestamp) {
        condition::set(conditions, self.condition(READY, self.ready, generation, now));
        let stalled = self.reason == INVALID;
        for (type_, holds) in [(STALLED, stalled), (RECONCILING, !self.ready && !stalled)] {
            if holds {
                condition::set(conditions, self.condition(type_, true, generation, now));
            } else {
                conditions.retain(|condition| condition.type_ != type_);
            }
        }
    }
}

/// The status of a store.
pub fn store(store: &Store, verdict: &Verdict, now: Timestamp) -> StoreStatus {
    let mut conditions = store.status.clone().unwrap_or_default().conditions;
    verdict.record(&mut conditions, store.metadata.generation, now);
    StoreStatus { ready: verdict.ready, conditions, observed_generation: store.metadata.generation }
}

/// The status of a data set, which depends only on whether its Store exists.
pub fn data_set(data_set: &DataSet, store_exists: bool, now: Timestamp) -> DataSetStatus {
    let store = &data_set.spec.store;
    let verdict = if store_exists {
        Verdict::holds(reason::STORE_RESOLVED, format!("Store {store:?} exists"))
    } else {
        Problem::new(reason::STORE_NOT_FOUND, format!("this namespace has no Store {store:?}")).into()
    };
    let mut conditions = data_set.status.clone().unwrap_or_default().conditions;
    verdict.record(&mut conditions, data_set.metadata.generation, now);
    DataSetStatus { conditions, observed_generation: data_set.metadata.generation }
}

/// The status of a cell. `denied` says which rights the controller lacks in its namespace.
pub fn cell(cell: &Cell, denied: Option<String>, stores: usize, packages: usize, now: Timestamp) -> CellStatus {
    let verdict = match denied {
        None => Verdict::holds(
            "NamespaceReady",
            format!("the controller has the permissions that it needs in {:?}", cell.spec.namespace),
        ),
        Some(message) => Verdict { ready: false, reason: ACCESS_DENIED, message },
    };
    let (mut conditions, generation) = (cell.status.clone().unwrap_or_default().conditions, cell.metadata.generation);
    verdict.record(&mut conditions, generation, now);
    condition::set(&mut conditions, verdict.condition(ACCESS_GRANTED, verdict.ready, generation, now));
    let [store_count, package_count] = [stores, packages].map(|count| i32::try_from(count).unwrap_or(i32::MAX));
    CellStatus { ready: verdict.ready, store_count, package_count, conditions, observed_generation: generation }
}

/// Whether a PackageDeployment targets the cell, and may do so.
pub fn targets(deployment: &PackageDeployment, cell: &Cell) -> bool {
    let origin = deployment.metadata.namespace.as_deref().unwrap_or_default();
    match deployment.spec.cell.as_deref() {
        None | Some("") => origin == cell.spec.namespace,
        named => named == cell.metadata.name.as_deref() && cell.spec.is_open_to(origin),
    }
}
