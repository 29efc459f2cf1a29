//! The CustomResourceDefinitions: the schemas of the types, and the rules that the API server holds. Pure.
//!
//! The rules stand here and not on the types, whose schemas also describe the files of a package.

use kube_core::CustomResourceExt;
use serde_json::{Value, json};

use super::{Cell, ClickHouseMigration, DataSet, PackageDeployment, PostgresMigration, Store};

/// All kinds.
pub fn installed() -> Vec<Value> {
    let mut data_set = Definition::of::<DataSet>();
    data_set.one_of("spec", &["table", "prefix", "topic"]);
    data_set.rule("spec", "!(has(self.schema) && has(self.schemaRef))", "set schema or schemaRef, not both");
    let mut store = Definition::of::<Store>();
    store.one_of("spec.migrations.envFrom.*", &["secretRef", "configMapRef"]);
    [vec![Definition::of::<Cell>().0, data_set.0, package_deployment(), store.0], migrations()].concat()
}

fn migrations() -> Vec<Value> {
    let with_rules = |mut definition: Definition| {
        for field in ["store", "database", "order"] {
            let message = format!("{field} cannot change: make a new migration");
            definition.rule(&format!("spec.{field}"), "self == oldSelf", &message);
        }
        definition.one_of("spec", &["sql", "statements"]);
        definition.one_of("spec.envFrom.*", &["secretRef", "configMapRef"]);
        definition.0
    };
    [Definition::of::<ClickHouseMigration>(), Definition::of::<PostgresMigration>()].map(with_rules).into()
}

fn package_deployment() -> Value {
    let mut definition = Definition::of::<PackageDeployment>();
    definition.rule(
        "",
        "!has(self.spec.schedule) || size(self.metadata.name) <= 52",
        "with a schedule the name has at most 52 characters, as that of a CronJob",
    );
    for probe in ["spec.livenessProbe", "spec.readinessProbe"] {
        definition.one_of(probe, &["httpGet", "exec", "tcpSocket"]);
    }
    for field in ["requests.cpu", "requests.memory", "limits.cpu", "limits.memory"] {
        let rule = "isQuantity(self) && !self.startsWith('-')";
        definition.rule(&format!("spec.resources.{field}"), rule, "want a quantity, such as 250m or 512Mi");
    }
    definition.0
}

struct Definition(Value);

impl Definition {
    fn of<K: CustomResourceExt>() -> Self {
        let mut definition = Self(json!(K::crd()));
        normalise(&mut definition.0);
        definition.at("")["description"] = definition.at("spec")["description"].clone();
        // kstatus takes an object without a status for ready, before any controller has seen it.
        definition.at("status")["default"] = json!({"observedGeneration": -1});
        definition
    }

    /// The schema of a field, by a path with dots. `*` is an item of a list.
    fn at(&mut self, path: &str) -> &mut Value {
        let root = &mut self.0["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        path.split_terminator('.').fold(root, |schema, name| match name {
            "*" => &mut schema["items"],
            _ => &mut schema["properties"][name],
        })
    }

    fn rule(&mut self, path: &str, rule: &str, message: &str) {
        let rule = json!({"message": message, "rule": rule});
        match &mut self.at(path)["x-kubernetes-validations"] {
            Value::Array(rules) => rules.push(rule),
            none => *none = json!([rule]),
        }
    }

    fn one_of(&mut self, path: &str, fields: &[&str]) {
        let present: Vec<String> = fields.iter().map(|field| format!("has(self.{field})")).collect();
        let rule = format!("[{}].exists_one(present, present)", present.join(", "));
        self.rule(path, &rule, &format!("set exactly one of {}", fields.join(", ")));
    }
}

/// Writes a definition as the API server returns it, so that an applied one has no drift. Without
/// `nullable` the server drops a `null`. Kubernetes' essays on its own types are left out.
fn normalise(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|name, field| {
                let is_essay = name == "description" && field.as_str().is_some_and(|text| text.len() > 120);
                name != "nullable" && !is_essay && *field != json!([])
            });
            fields.values_mut().for_each(normalise);
        }
        Value::Array(items) => {
            items.retain(|item| !item.is_null());
            items.iter_mut().for_each(normalise);
        }
        Value::Number(number) => {
            if let Some(whole) = number.as_f64().filter(|number| number.fract() == 0.0) {
                *value = json!(whole as i64);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    #[test]
    #[expect(clippy::disallowed_methods, reason = "the manifest is a file")]
    fn the_manifest_is_that_of_the_types() {
        let path = "../../../manifests/delivery-crd/crds.yaml";
        let documents: Vec<String> = super::installed().iter().map(bko_core::emit::to_yaml).collect();
        let generated = format!("# Generated from src/delivery/core/api by a test.\n{}", documents.join("---\n"));
        if std::env::var_os("BKO_UPDATE").is_some() {
            std::fs::write(path, &generated).unwrap();
        }
        assert!(std::fs::read_to_string(path).unwrap() == generated, "{path} is stale: set BKO_UPDATE=1");
    }
}
