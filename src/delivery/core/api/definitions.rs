//! The CustomResourceDefinitions: the schemas of the types, and the rules that the API server holds. Pure.
//!
//! The rules stand here and not on the types, whose schemas also describe the files of a package.

use bko_workload::definition::Definition;
use kube_core::CustomResourceExt as _;
use serde_json::Value;

use super::{Cell, ClickHouseMigration, DataSet, PackageDeployment, PostgresMigration, Store};

/// All kinds.
pub fn installed() -> Vec<Value> {
    let mut data_set = Definition::new(DataSet::crd());
    data_set.one_of("spec", &["table", "prefix", "topic"]);
    data_set.rule("spec", "!(has(self.schema) && has(self.schemaRef))", "set schema or schemaRef, not both");
    let mut store = Definition::new(Store::crd());
    // People write `port: 5432`. No type of a definition allows a string, a number and a boolean.
    store.at("spec.connection")["additionalProperties"] =
        Value::from_iter([("x-kubernetes-preserve-unknown-fields", true)]);
    store.one_of("spec.migrations.envFrom.*", &["secretRef", "configMapRef"]);
    [vec![Definition::new(Cell::crd()).0, data_set.0, package_deployment(), store.0], migrations()].concat()
}

fn migrations() -> Vec<Value> {
    let with_rules = |mut definition: Definition| {
        for field in ["store", "database", "order"] {
            let message = format!("{field} cannot change: create a new migration");
            definition.rule(&format!("spec.{field}"), "self == oldSelf", &message);
        }
        definition.one_of("spec", &["sql", "statements"]);
        definition.one_of("spec.envFrom.*", &["secretRef", "configMapRef"]);
        definition.0
    };
    [Definition::new(ClickHouseMigration::crd()), Definition::new(PostgresMigration::crd())].map(with_rules).into()
}

fn package_deployment() -> Value {
    let mut definition = Definition::new(PackageDeployment::crd());
    definition.rule(
        "",
        "!has(self.spec.schedule) || size(self.metadata.name) <= 52",
        "with a schedule the name may have at most 52 characters, the limit for a CronJob",
    );
    for probe in ["spec.livenessProbe", "spec.readinessProbe"] {
        definition.one_of(probe, &["httpGet", "exec", "tcpSocket"]);
    }
    for field in ["requests.cpu", "requests.memory", "limits.cpu", "limits.memory"] {
        let rule = "isQuantity(self) && !self.startsWith('-')";
        definition.rule(&format!("spec.resources.{field}"), rule, "expected a quantity, such as 250m or 512Mi");
    }
    definition.0
}

#[cfg(test)]
mod tests {
    #[test]
    #[expect(clippy::disallowed_methods, reason = "the manifest is a file")]
    fn the_manifest_is_that_of_the_types() {
        let path = "../../../manifests/delivery-crd/crds.yaml";
        let documents: Vec<String> = super::installed().iter().map(bko_base::emit::to_yaml).collect();
        let generated = format!("# Generated from src/delivery/core/api by a test.\n{}", documents.join("---\n"));
        if std::env::var_os("BKO_UPDATE").is_some() {
            std::fs::write(path, &generated).unwrap();
        }
        assert!(std::fs::read_to_string(path).unwrap() == generated, "{path} is stale: set BKO_UPDATE=1");
    }
}
