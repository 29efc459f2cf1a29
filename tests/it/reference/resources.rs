//! Every field of every kind, from the types that the CustomResourceDefinitions are made of.

use std::collections::BTreeSet;

use bko_apps_core::api as apps;
use bko_delivery_core::api as delivery;
use bko_farm_core::api as farm;
use k8s_openapi::schemars::JsonSchema;
use serde_json::Value;

use super::fields::{Field, Fields, schema_of};
use super::{Page, in_code};

/// A kind's name, with the schemas of its spec and its status.
fn kind<Spec: JsonSchema, Status: JsonSchema>(name: &str) -> (&str, Value, Value) {
    (name, schema_of::<Spec>(), schema_of::<Status>())
}

fn kinds() -> [(&'static str, Value, Value); 17] {
    [
        kind::<farm::BuildProjectSpec, farm::BuildProjectStatus>("BuildProject"),
        kind::<apps::AppSpec, apps::AppStatus>("App"),
        kind::<apps::BuildSpec, apps::BuildStatus>("Build"),
        kind::<apps::ReleaseSpec, apps::ReleaseStatus>("Release"),
        kind::<apps::RehearsalSpec, apps::RehearsalStatus>("Rehearsal"),
        kind::<apps::VolumeSpec, apps::VolumeStatus>("Volume"),
        kind::<apps::PostgresSpec, apps::PostgresStatus>("Postgres"),
        kind::<apps::MariaDbSpec, apps::MariaDbStatus>("MariaDB"),
        kind::<apps::RedisSpec, apps::RedisStatus>("Redis"),
        kind::<apps::ObjectBucketSpec, apps::BucketStatus>("ObjectBucket"),
        kind::<apps::LogDrainSpec, apps::DrainStatus>("LogDrain"),
        kind::<delivery::CellSpec, delivery::CellStatus>("Cell"),
        kind::<delivery::PackageDeploymentSpec, delivery::PackageDeploymentStatus>("PackageDeployment"),
        kind::<delivery::StoreSpec, delivery::StoreStatus>("Store"),
        kind::<delivery::DataSetSpec, delivery::DataSetStatus>("DataSet"),
        kind::<delivery::PostgresMigrationSpec, delivery::MigrationStatus>("PostgresMigration"),
        kind::<delivery::ClickHouseMigrationSpec, delivery::MigrationStatus>("ClickHouseMigration"),
    ]
}

/// The specs of the definitions that the installer applies.
fn installed() -> Vec<Value> {
    let read = |file| std::fs::read_to_string(format!("manifests/{file}")).unwrap();
    let texts = ["crd/crd.yaml", "apps-crd/crds.yaml", "delivery-crd/crds.yaml"].map(read);
    let documents = texts.iter().flat_map(|text| text.split("\n---\n"));
    documents.map(|text| serde_yaml::from_str::<Value>(text).unwrap()["spec"].take()).collect()
}

/// The messages of the rules that the API server holds, as the items of a list.
fn rules(schema: &Value, path: &str, found: &mut Vec<String>) {
    for rule in schema["x-kubernetes-validations"].as_array().into_iter().flatten() {
        let at = if path.is_empty() { String::new() } else { format!("`{}`: ", &path[1..]) };
        found.push(format!("- {at}{}", rule["message"].as_str().unwrap()));
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        rules(field, &format!("{path}.{name}"), found);
    }
    if let Some(items) = schema.get("items") {
        rules(items, &format!("{path}[]"), found);
    }
}

fn names(schema: &Value) -> BTreeSet<&String> {
    schema["properties"].as_object().unwrap().keys().collect()
}

#[test]
fn the_page_has_every_field_of_every_kind() {
    let (kinds, installed, mut fields) = (kinds(), installed(), Fields::default());
    assert_eq!(kinds.len(), installed.len(), "a kind is installed that `kinds` lacks");
    let link = |name: &str| format!("[{name}](#{})", name.to_lowercase());
    let mut page = Page::new("resources", "Kubernetes resources");
    page.paragraph(
        "This page lists every field of the kinds that the platform installs, and `kubectl explain` shows them too. In \
         a path, `[]` is an item of a list and `*` any key of a map. A required field below an optional one is needed \
         only if that is there. Kubernetes' own types are not expanded. [Reasons](reasons.md) explains the conditions.",
    );
    page.paragraph(&Vec::from_iter(kinds.iter().map(|(name, ..)| link(name))).join(", "));
    for (name, spec, status) in &kinds {
        let definition = installed.iter().find(|it| it["names"]["kind"] == *name).unwrap();
        let (version, text) = (&definition["versions"][0], |value: &Value| value.as_str().unwrap().to_owned());
        let schema = &version["schema"]["openAPIV3Schema"];
        for (part, ours) in [("spec", spec), ("status", status)] {
            assert_eq!(names(ours), names(&schema["properties"][part]), "{name}.{part}");
        }
        let short = definition["names"]["shortNames"].as_array().into_iter().flatten();
        page.block(&format!("## {name}"));
        page.paragraph(&format!(
            "{} Its `apiVersion` is `{}/{}`, and it is {}. kubectl knows it as {}.",
            text(&schema["properties"]["spec"]["description"]),
            text(&definition["group"]),
            text(&version["name"]),
            if definition["scope"] == "Cluster" { "cluster-scoped" } else { "namespaced" },
            in_code([&definition["names"]["plural"]].into_iter().chain(short).map(text)),
        ));
        let of_spec = fields.of(spec, &format!("the spec of {}", link(name)));
        page.table(["Field of `spec`", "Type", "Default", "Meaning"], of_spec.into_iter().map(Field::row));
        let mut held = Vec::new();
        rules(schema, "", &mut held);
        if !held.is_empty() {
            page.block("The API server enforces these rules:");
            page.block(&held.join("\n"));
        }
        let of_status = fields.of(status, &format!("the status of {}", link(name))).into_iter().map(Field::row);
        page.table(["Field of `status`", "Type", "Meaning"], of_status.map(|[path, kind, _, text]| [path, kind, text]));
    }
    page.is_current();
}
