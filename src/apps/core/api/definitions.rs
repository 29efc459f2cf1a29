//! The CustomResourceDefinitions: the schemas of the types, and the rules that the API server holds. Pure.

use bko_workload::definition::Definition;
use kube_core::CustomResourceExt as _;
use serde_json::{Value, json};

use super::{App, Build, LogDrain, MariaDb, ObjectBucket, Postgres, Redis, Rehearsal, Release, Volume};

/// All kinds.
pub fn installed() -> Vec<Value> {
    let mut all = vec![app(), volume()];
    for mut made in [Build::crd(), Release::crd(), Rehearsal::crd()].map(Definition::new) {
        made.rule("spec", "self == oldSelf", "the spec cannot be changed: deploy again");
        all.push(made);
    }
    for mut addon in [postgres(), redis(), bucket(), mariadb()] {
        // An apply that takes the last field away leaves `null`, which the default replaces.
        addon.at("spec")["default"] = json!({});
        all.push(addon);
    }
    all.push(drain());
    all.into_iter().map(|definition| signed(definition.0)).collect()
}

/// Kubernetes knows no unsigned formats, and warns of them.
fn signed(value: Value) -> Value {
    match value {
        Value::Object(fields) => fields.into_iter().map(|(name, field)| (name, signed(field))).collect(),
        Value::Array(items) => items.into_iter().map(signed).collect(),
        text if text == "uint32" => json!("int64"),
        other => other,
    }
}

/// The API server cannot estimate the cost of comparing optional values, and refuses that.
fn unchanged(field: &str) -> String {
    format!("has(self.{field}) ? has(oldSelf.{field}) && self.{field} == oldSelf.{field} : !has(oldSelf.{field})")
}

fn app() -> Definition {
    let mut app = Definition::new(App::crd());
    app.rule("spec", "!(has(self.source) && has(self.image))", "set source or image, not both");
    app.rule("spec", &unchanged("id"), "id cannot be changed, because the project's images are named after it");
    app.one_of("spec.source", &["git", "blob"]);
    app.at("spec.processes")["maxProperties"] = json!(super::MOST_PROCESS_TYPES);
    // A larger number could not be read. Written as text, any amount can.
    for list in ["requests", "limits"] {
        let amount =
            &mut app.at("spec.processes")["additionalProperties"]["properties"]["resources"]["properties"][list];
        amount["additionalProperties"]["maximum"] = json!(i32::MAX);
        amount["additionalProperties"]["minimum"] = json!(0);
    }
    app
}

fn volume() -> Definition {
    let mut volume = Definition::new(Volume::crd());
    volume.at("spec.size")["maxLength"] = json!(32);
    volume.rule("", "size(self.metadata.name) <= 59", "the name must have at most 59 characters");
    let is_size = "isQuantity(self) && quantity(self).isGreaterThan(quantity('1000000'))";
    volume.rule("spec.size", is_size, "expected a size of at least 1Mi, such as 5Gi");
    volume.rule(
        "",
        "!isQuantity(self.spec.size) || !quantity(self.spec.size).isLessThan(quantity(oldSelf.spec.size)) \
         || has(oldSelf.status) && has(oldSelf.status.phase) && oldSelf.status.phase == 'Failed'",
        "a volume cannot shrink",
    );
    for field in ["storageClass", "accessMode", "fromSnapshot"] {
        let message = format!("{field} cannot be changed: create a new volume");
        volume.rule("spec", &unchanged(field), &message);
    }
    recoverable(volume)
}

/// From itself, data is only filled while there is none. The restore of a project asks for that.
fn recoverable(mut data: Definition) -> Definition {
    data.at("spec.recovery.from")["maxLength"] = json!(63);
    data.rule(
        "",
        "has(self.spec.recovery) ? self.spec.recovery.from == self.metadata.name \
         || has(oldSelf.spec.recovery) && self.spec.recovery == oldSelf.spec.recovery \
         : !has(oldSelf.spec.recovery) || has(oldSelf.status) && has(oldSelf.status.phase) \
         && oldSelf.status.phase != 'Restoring'",
        "recovery cannot be added or changed, or removed during a restore: restore under a new name",
    );
    data
}

/// Its name is part of those of Services and pods.
fn addon(mut addon: Definition) -> Definition {
    let is_name = "self.metadata.name.matches('^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$')";
    addon.rule(
        "",
        is_name,
        "the name must start with a letter and have at most 40 lowercase letters, digits and inner hyphens",
    );
    addon
}

/// A field of the spec keeps its value, or names the one that the controller has chosen. It may be left out.
fn stays_chosen(field: &str, open: &str) -> String {
    format!(
        "!has(self.spec.{field}) || self.spec.{field} == '{open}' || !has(oldSelf.status) \
         || !has(oldSelf.status.{field}) || self.spec.{field} == oldSelf.status.{field}"
    )
}

fn postgres() -> Definition {
    let mut database = addon(Definition::new(Postgres::crd()));
    for field in ["version", "provider"] {
        database.at(&format!("spec.{field}"))["maxLength"] = json!(16);
        database.at(&format!("status.{field}"))["maxLength"] = json!(16);
    }
    database.at("spec.instances")["minimum"] = json!(1);
    database.at("spec.instances")["maximum"] = json!(9);
    let way = "run `app pg backup NAME`, then `app pg restore NAME --as NEW`";
    let message = "the major version cannot be changed here: use the version in status.version, or run `app pg upgrade NAME \
         --version N`";
    database.rule("", &stays_chosen("version", ""), message);
    database.rule("", &stays_chosen("provider", "auto"), &format!("the provider cannot be changed: {way}"));
    restorable(database)
}

fn mariadb() -> Definition {
    let mut database = addon(Definition::new(MariaDb::crd()));
    database.at("spec.version")["maxLength"] = json!(16);
    database.at("status.version")["maxLength"] = json!(16);
    let message = "the version cannot be changed: run `app mariadb restore NAME --as NEW --version VERSION`";
    database.rule("", &stays_chosen("version", ""), message);
    restorable(database)
}

fn restorable(mut database: Definition) -> Definition {
    database.rule(
        "",
        // From itself it only fills a database that is empty. The restore of a project asks for that.
        "has(self.spec.recovery) ? self.spec.recovery.from == self.metadata.name \
         || has(oldSelf.spec.recovery) && self.spec.recovery == oldSelf.spec.recovery \
         : !has(oldSelf.spec.recovery) || has(oldSelf.status) && has(oldSelf.status.phase) \
         && oldSelf.status.phase in ['Ready', 'Failed']",
        "recovery cannot be added or changed, or removed during a restore: a restore creates a new database",
    );
    database
}

fn redis() -> Definition {
    let mut store = addon(Definition::new(Redis::crd()));
    store.at("spec.engine")["maxLength"] = json!(16);
    let both = |test: &str| format!("({test}) == ({})", test.replace("self.", "oldSelf."));
    store.rule(
        "spec",
        &both("has(self.engine) && self.engine == 'redis'"),
        "engine cannot be changed: create a new Redis",
    );
    store.rule(
        "spec",
        &both("has(self.persistent) && self.persistent"),
        "persistent cannot be changed: create a new Redis",
    );
    recoverable(store)
}

fn bucket() -> Definition {
    let mut bucket = addon(Definition::new(ObjectBucket::crd()));
    bucket.rule(
        "spec",
        "!has(self.versioning) || !self.versioning",
        "buckets do not support versioning: remove versioning",
    );
    bucket.rule("spec", &unchanged("secretName"), "secretName cannot be changed");
    bucket.at("spec.maxBytes")["minimum"] = json!(1);
    bucket.at("spec.retentionDays")["minimum"] = json!(1);
    bucket.at("spec.retentionDays")["maximum"] = json!(36_500);
    recoverable(bucket)
}

fn drain() -> Definition {
    let mut drain = Definition::new(LogDrain::crd());
    drain.at("spec.url")["maxLength"] = json!(2048);
    drain.at("spec.format")["maxLength"] = json!(16);
    drain.at("spec.processes")["maxItems"] = json!(32);
    // No type of a definition allows a string and an object. The forwarder checks the field.
    let description = drain.at("spec.headersFrom")["description"].take();
    *drain.at("spec.headersFrom") = json!({"description": description, "x-kubernetes-preserve-unknown-fields": true});
    let has_no_user = "!self.url.matches('^[^/]*//[^/?#]*@')";
    drain.rule(
        "spec",
        has_no_user,
        "url must not contain a user or password: put an Authorization header into headersFrom",
    );
    let fits = "!has(self.format) || self.format.startsWith('syslog') == self.url.startsWith('syslog')";
    drain.rule(
        "spec",
        fits,
        "format must be json, loki or betterstack for HTTP, and syslog or syslog-lines for syslog",
    );
    drain
}

#[cfg(test)]
mod tests {
    #[test]
    #[expect(clippy::disallowed_methods, reason = "the manifest is a file")]
    fn the_manifest_is_that_of_the_types() {
        let path = "../../../manifests/apps-crd/crds.yaml";
        let documents: Vec<String> = super::installed().iter().map(bko_base::emit::to_yaml).collect();
        let generated = format!("# Generated from src/apps/core/api by a test.\n{}", documents.join("---\n"));
        let is_current = || std::fs::read_to_string(path).is_ok_and(|text| text == generated);
        if std::env::var_os("BKO_UPDATE").is_some() && !is_current() {
            std::fs::write(path, &generated).unwrap();
        }
        assert!(is_current(), "{path} is stale: set BKO_UPDATE=1");
    }
}
