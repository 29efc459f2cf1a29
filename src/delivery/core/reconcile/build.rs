//! What all desired objects share: names, labels, owner and pod. And whether a live object is as desired.

use std::collections::BTreeMap;

use bko_workload::{job, pod};
use k8s_openapi::api::batch::v1::JobSpec;
use k8s_openapi::api::core::v1::{PodSpec, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube_core::Resource;
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::observed::{Observed, annotated, name, namespace, uid};
use super::pull::Pulled;
use super::settings::Settings;
use super::shape;
use super::validate::given;
use super::verdict::Verdict;
use crate::api::{annotation, label};
use crate::stores::StoreSecret;

/// The package's version, which a label cannot always hold.
pub const VERSION: &str = "datakit.infoblox.dev/version";
/// On a CronJob or Deployment: the generation and a hash of the spec that it was last given.
pub const REVISION: &str = "datakit.infoblox.dev/revision";

/// A package that may run, with everything that its objects are built from.
pub struct Desired<'a> {
    /// What the pass knows.
    pub observed: &'a Observed,
    /// Where it runs.
    pub namespace: &'a str,
    /// The package.
    pub pulled: &'a Pulled,
    /// How it runs.
    pub settings: Settings,
}

impl Desired<'_> {
    /// The PackageDeployment's name.
    pub fn name(&self) -> &str {
        name(&self.observed.object.metadata)
    }

    /// The package's digest.
    pub fn digest(&self) -> &str {
        &self.pulled.package.digest
    }

    /// The package's version.
    pub fn version(&self) -> &str {
        &self.observed.object.spec.package.version
    }

    /// Whether an object is in the namespace where the package runs now.
    pub(crate) fn is_here(&self, metadata: &ObjectMeta) -> bool {
        namespace(metadata) == self.namespace
    }

    /// The labels and annotations of every object and template.
    pub fn marks(&self) -> ObjectMeta {
        let object = &self.observed.object;
        let hex = self.digest().trim_start_matches("sha256:");
        let labels = [
            (label::NAME, object.spec.package.name.as_str()),
            (label::VERSION, self.version()),
            (label::MANAGED_BY, label::CONTROLLER),
            (label::PACKAGE, &object.spec.package.name),
            (label::MODE, self.settings.mode.as_str()),
            (label::DEPLOYMENT, self.name()),
            (label::OWNER, uid(&object.metadata)),
            (label::DIGEST, hex.get(..16).unwrap_or(hex)),
        ];
        let labels = labels.into_iter().chain(given(&object.spec.cell).map(|cell| (label::CELL, cell)));
        let labels: BTreeMap<_, _> = labels.map(|(key, value)| (key.to_owned(), label_value(value))).collect();
        let mut marks = ObjectMeta { labels: Some(labels), ..ObjectMeta::default() };
        annotate(&mut marks, annotation::OWNER, &format!("{}/{}", namespace(&object.metadata), self.name()));
        annotate(&mut marks, annotation::DIGEST, self.digest());
        annotate(&mut marks, VERSION, self.version());
        marks
    }

    /// The labels and annotations of a pod.
    pub(crate) fn pod_marks(&self) -> ObjectMeta {
        shape::marked(self.marks(), &self.observed.object.spec)
    }

    /// The metadata of an object. An owner in another namespace would count as gone, so there it has none.
    pub fn metadata(&self, name: &str) -> ObjectMeta {
        let object = &self.observed.object;
        let owner = object.controller_owner_ref(&()).filter(|_| self.is_here(&object.metadata));
        ObjectMeta {
            name: Some(name.to_owned()),
            namespace: Some(self.namespace.to_owned()),
            owner_references: owner.map(|owner| vec![owner]),
            ..self.marks()
        }
    }

    /// The metadata of the CronJob or Deployment with this spec.
    ///
    /// Every generation changes it. A late write of a former leader then meets a conflict.
    pub(crate) fn revised(&self, spec: &Value) -> ObjectMeta {
        let generation = self.observed.object.metadata.generation.unwrap_or_default();
        let mut metadata = self.metadata(self.name());
        annotate(&mut metadata, REVISION, &format!("{generation}-{}", hash(spec.clone())));
        metadata
    }

    /// The variables of the stores.
    pub fn stores(&self) -> Option<&StoreSecret> {
        self.observed.stores.as_ref().ok()?.as_ref()
    }

    /// The Secret that holds them.
    pub fn secret(&self) -> Option<Secret> {
        self.stores().map(|stores| Secret { metadata: self.metadata(&stores.name), ..stores.secret.clone() })
    }

    /// The pod, or why its image cannot run here.
    pub fn pod(&self) -> Result<PodSpec, Verdict> {
        let Some(image) = self.pulled.package.pinned_image().and_then(|image| image.parse().ok()) else {
            let message =
                "the package does not pin its image by digest: push a new version with `bko-install pkg push`";
            return Err(Verdict::stalled("ImageNotPinned", message));
        };
        let non_root = self.observed.restricted;
        if let Some(user) = self.pulled.image_user.as_deref().filter(|user| non_root && !pod::is_non_root(user)) {
            let message = format!(
                "namespace {:?} enforces runAsNonRoot, and the image's user is {:?}: \
                 give the image a numeric user such as `USER 65532`",
                self.namespace,
                if user.is_empty() { "root" } else { user }
            );
            return Err(Verdict::stalled("ImageRunsAsRoot", message));
        }
        let mut process = pod::Process { non_root, ..self.settings.process.clone() };
        // The stores come first, so that the package's variables can refer to them.
        let stores = self.stores().map(|stores| stores.env.clone()).unwrap_or_default();
        process.env.retain(|own| stores.iter().all(|store| store.name != own.name));
        process.env = [stores, process.env].concat();
        let mut defaults = self.observed.cell_pull_secrets.clone();
        defaults.retain(|secret| !process.pull_secrets.contains(secret));
        process.pull_secrets.extend(defaults);
        Ok(shape::placed(pod::spec(image, process), &self.observed.object.spec))
    }

    /// One run.
    pub fn job(&self) -> Result<JobSpec, Verdict> {
        Ok(job::spec(self.pod_marks(), self.pod()?, &self.settings.limits))
    }
}

fn label_value(text: &str) -> String {
    let fit = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '-' | '.') { c } else { '_' };
    text.chars().map(fit).take(63).collect::<String>().trim_matches(['-', '.', '_']).to_owned()
}

/// Sets an annotation.
pub fn annotate(metadata: &mut ObjectMeta, key: &str, value: &str) {
    metadata.annotations.get_or_insert_default().insert(key.to_owned(), value.to_owned());
}

/// Live metadata with the desired labels and annotations. Those of others stay.
pub fn overlaid(live: &ObjectMeta, desired: ObjectMeta) -> ObjectMeta {
    let mut metadata = live.clone();
    let labels = metadata.labels.get_or_insert_default();
    labels.remove(label::CELL);
    labels.extend(desired.labels.unwrap_or_default());
    metadata.annotations.get_or_insert_default().extend(desired.annotations.unwrap_or_default());
    metadata
}

/// Whether a live object was last written for the desired revision.
pub fn is_current(live: &ObjectMeta, desired: &ObjectMeta) -> bool {
    annotated(live, REVISION) == annotated(desired, REVISION)
}

/// A typed value as JSON.
pub fn json(value: &impl Serialize) -> Value {
    serde_json::to_value(value).unwrap_or_default()
}

/// Ten hex digits. The order of fields does not count: an upgrade must not run everything again.
pub fn hash(mut value: Value) -> String {
    value.sort_all_objects();
    hex::encode(&Sha256::digest(value.to_string())[..5])
}

/// Whether everything desired is in the live value. The API server adds defaults, leaves out zeros and
/// respells quantities.
pub fn covers(live: &Value, desired: &Value) -> bool {
    match (live, desired) {
        (_, Value::Object(fields)) => fields
            .iter()
            .all(|(key, desired)| matches!(key.as_str(), "resources" | "divisor") || covers(&live[key], desired)),
        (Value::Array(live), Value::Array(desired)) => {
            live.len() == desired.len() && live.iter().zip(desired).all(|(live, desired)| covers(live, desired))
        }
        (Value::Null, _) => desired == "" || desired == 0,
        _ => live == desired,
    }
}
