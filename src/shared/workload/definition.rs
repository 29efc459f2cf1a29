//! The CustomResourceDefinition of a kind that describes workloads, with rules that the API server holds.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use serde_json::{Value, json};

/// A definition with one version, as JSON.
#[derive(Clone, Debug)]
pub struct Definition(pub Value);

impl Definition {
    /// From what `kube` derives of a type with a status.
    pub fn new(derived: CustomResourceDefinition) -> Self {
        let mut definition = Self(json!(derived));
        normalise(&mut definition.0);
        definition.at("")["description"] = definition.at("spec")["description"].clone();
        // kstatus takes an object without a status for ready, before any controller has seen it.
        definition.at("status")["default"] = json!({"observedGeneration": -1});
        definition
    }

    /// The schema of a field, by a path with dots. `*` is an item of a list.
    pub fn at(&mut self, path: &str) -> &mut Value {
        let root = &mut self.0["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        path.split_terminator('.').fold(root, |schema, name| match name {
            "*" => &mut schema["items"],
            _ => &mut schema["properties"][name],
        })
    }

    /// Adds a CEL rule to a field.
    pub fn rule(&mut self, path: &str, rule: &str, message: &str) {
        let rule = json!({"message": message, "rule": rule});
        match &mut self.at(path)["x-kubernetes-validations"] {
            Value::Array(rules) => rules.push(rule),
            none => *none = json!([rule]),
        }
    }

    /// Requires exactly one of these fields.
    pub fn one_of(&mut self, path: &str, fields: &[&str]) {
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
