//! Checks exported objects of Kubernetes' common kinds against their schemas. Pure.
//!
//! An export meets no API server, and Flux applies an object without the fields that its kind does not have. A
//! misspelt field of a patch would therefore be lost in silence.

use std::collections::BTreeMap;

use k8s_openapi::Resource;
use k8s_openapi::api::{apps, autoscaling, batch, core, networking, policy, rbac};
use k8s_openapi::schemars::generate::SchemaSettings;
use k8s_openapi::schemars::transform::RecursiveTransform;
use k8s_openapi::schemars::{JsonSchema, Schema};
use serde_json::Value;

use crate::manifest::{Rendered, STORED_PROFILE};
use crate::preflight::schema::validate;

/// An `apiVersion`, a kind, and the function that returns its schema.
type Kind = (&'static str, &'static str, fn() -> Value);

const KINDS: [Kind; 18] = [
    kind::<apps::v1::DaemonSet>(),
    kind::<apps::v1::Deployment>(),
    kind::<apps::v1::StatefulSet>(),
    kind::<autoscaling::v2::HorizontalPodAutoscaler>(),
    kind::<batch::v1::CronJob>(),
    kind::<batch::v1::Job>(),
    kind::<core::v1::ConfigMap>(),
    kind::<core::v1::Namespace>(),
    kind::<core::v1::PersistentVolumeClaim>(),
    kind::<core::v1::Service>(),
    kind::<core::v1::ServiceAccount>(),
    kind::<networking::v1::Ingress>(),
    kind::<networking::v1::NetworkPolicy>(),
    kind::<policy::v1::PodDisruptionBudget>(),
    kind::<rbac::v1::ClusterRole>(),
    kind::<rbac::v1::ClusterRoleBinding>(),
    kind::<rbac::v1::Role>(),
    kind::<rbac::v1::RoleBinding>(),
];

const fn kind<K: Resource + JsonSchema>() -> Kind {
    (K::API_VERSION, K::KIND, schema_of::<K>)
}

fn schema_of<K: JsonSchema>() -> Value {
    let mut settings = SchemaSettings::draft07().with_transform(RecursiveTransform(relax));
    settings.inline_subschemas = true;
    settings.into_generator().into_root_schema_for::<K>().to_value()
}

/// The API server has defaults for some required fields, and accepts a fraction as a quantity.
fn relax(schema: &mut Schema) {
    schema.remove("required");
    schema.remove("x-kubernetes-int-or-string");
}

/// The API server ignores a null, such as the `creationTimestamp: null` of generated manifests.
fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        Value::Object(fields) => {
            let given = fields.iter().filter(|(_, field)| !field.is_null());
            given.map(|(name, field)| (name.clone(), without_nulls(field))).collect()
        }
        scalar => scalar.clone(),
    }
}

/// A line for each unknown field and each value of a wrong type, if the profile has patches or own components.
pub fn schema_faults(rendered: &Rendered) -> Vec<String> {
    if !rendered.objects.iter().any(|object| object.component == STORED_PROFILE) {
        return Vec::new();
    }
    let (mut schemas, mut lines) = (BTreeMap::new(), Vec::new());
    for object in &rendered.objects {
        let version = object.id.api_version();
        let Some((_, name, build)) = KINDS.iter().find(|kind| kind.0 == version && kind.1 == object.id.kind) else {
            continue;
        };
        let mut faults = Vec::new();
        validate(&mut faults, "", &without_nulls(&object.body), schemas.entry(name).or_insert_with(build), false);
        lines.extend(faults.into_iter().map(|fault| format!("{}: {fault}", object.id)));
    }
    lines
}
