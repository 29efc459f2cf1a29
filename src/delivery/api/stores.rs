//! Stores as the API shows them. No setting of one is among it. Pure.

use std::collections::BTreeMap;

use bko_base::printable::printable;
use bko_delivery_core::api::{Store, StoreProbe, condition};
use bko_delivery_core::migrations::Step;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::remedy::MigrationRemedy;
use super::view::PackageMigration;

/// The stores of this cluster.
#[derive(Serialize, JsonSchema)]
pub(super) struct DeliveryStores {
    /// By namespace and name.
    stores: Vec<DeliveryStore>,
    /// The migrations that need a person, also those whose store does not exist.
    stuck: Vec<PackageMigration>,
}

/// A store with its migrations.
#[derive(Serialize, JsonSchema)]
pub(super) struct DeliveryStoreDetail {
    #[serde(flatten)]
    store: DeliveryStore,
    /// By database and order, of packages and of none.
    migrations: Vec<PackageMigration>,
    /// Those that need a person.
    stuck: Vec<PackageMigration>,
}

/// A database, bucket or broker.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct DeliveryStore {
    /// Its namespace.
    namespace: String,
    /// Its name.
    name: String,
    /// Its technology, such as `postgres`.
    connector: String,
    /// How the controller checks it.
    probe: StoreProbe,
    /// Whether its settings are complete and its probe passes.
    ready: bool,
    /// Why, in one word.
    reason: String,
    /// The same for people.
    message: String,
    /// Whether no migration may begin.
    suspended: bool,
    /// How many migrations it has.
    migration_count: usize,
    /// How many of them are applied.
    applied_count: usize,
    /// How many need a person.
    stuck_count: usize,
}

impl DeliveryStores {
    pub(super) fn of(stores: &[Store], steps: &[Step]) -> Self {
        let mut by_store = BTreeMap::<(&str, &str), Vec<Step>>::new();
        for step in steps {
            by_store.entry((step.namespace(), step.place().0)).or_default().push(step.clone());
        }
        let one = |store: &Store| {
            let (namespace, name) = (store.namespace().unwrap_or_default(), store.name_any());
            DeliveryStore::of(store, by_store.get(&(&namespace, &name)).map_or(&[], Vec::as_slice))
        };
        Self { stores: stores.iter().map(one).collect(), stuck: PackageMigration::stuck(steps) }
    }
}

impl DeliveryStoreDetail {
    /// `steps` are the store's own.
    pub(super) fn of(store: &Store, steps: &[Step]) -> Self {
        Self {
            store: DeliveryStore::of(store, steps),
            migrations: steps.iter().map(Into::into).collect(),
            stuck: PackageMigration::stuck(steps),
        }
    }
}

impl DeliveryStore {
    fn of(store: &Store, steps: &[Step]) -> Self {
        let ready = store.status.as_ref().and_then(|status| condition::find(&status.conditions, condition::READY));
        let ready = ready.filter(|ready| ready.observed_generation == store.metadata.generation);
        Self {
            namespace: store.namespace().unwrap_or_default(),
            name: store.name_any(),
            connector: store.spec.connector.clone(),
            probe: store.spec.probe.unwrap_or_default(),
            ready: ready.is_some_and(|ready| ready.status == "True"),
            reason: ready.map_or("Pending", |ready| &ready.reason).into(),
            message: printable(ready.map_or("the controller has not processed this spec yet", |ready| &ready.message)),
            suspended: store.spec.migrations.as_ref().is_some_and(|all| all.suspend == Some(true)),
            migration_count: steps.len(),
            applied_count: steps.iter().filter(|step| step.status.applied).count(),
            stuck_count: steps.iter().filter_map(MigrationRemedy::of).count(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::remedy::tests::step;
    use super::*;

    #[test]
    fn a_store_counts_its_own_migrations_and_shows_no_setting() {
        let store = |namespace: &str| -> Store {
            let spec =
                json!({"connector": "postgres", "connection": {"host": "hunter2"}, "secrets": {"password": "hunter2"}});
            bko_base::json::from_value(&json!({"metadata": {"name": "db", "namespace": namespace}, "spec": spec}))
                .unwrap()
        };
        let all = DeliveryStores::of(
            &[store("dk"), store("other")],
            &["Applied", "Unreachable", "Unreachable", "Pending"].map(step),
        );
        let counts = Vec::from_iter(all.stores.iter().map(|it| (it.migration_count, it.applied_count, it.stuck_count)));
        assert_eq!((counts, all.stuck.len(), all.stores[0].ready), (vec![(4, 1, 2), (0, 0, 0)], 1, false));
        assert!(!json!(all).to_string().contains("hunter2"));
    }
}
