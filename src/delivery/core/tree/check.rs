//! What the API server or the controller would refuse in a rendered object. IO: none.
//!
//! It is refused before the commit, because one bad object stops Flux for a whole cell.

use bko_base::dns;
use bko_workload::cron;
use serde_json::{Map, Value};

use crate::api::{PackageDeployment, PackageDeploymentSpec, bounds};
use crate::manifest::workload;
use crate::reconcile::validate::{self, SpecFault, given};

const KIND: &str = "PackageDeployment";
const RESOURCES: [&str; 2] = ["cpu", "memory"];

/// The names of the fields of the spec.
pub(super) fn fields() -> impl Iterator<Item = &'static str> + Clone {
    bounds::schema(KIND)["properties"].as_object().into_iter().flat_map(Map::keys).map(String::as_str)
}

/// All faults of an object. A field that the controller refuses is not reported again.
pub(super) fn faults(raw: &Value) -> Vec<SpecFault> {
    let object: PackageDeployment = match bko_base::json::from_value(raw) {
        Ok(object) => object,
        Err(error) => return vec![SpecFault::new("", error.to_string())],
    };
    let mut faults = validate::spec_faults(&object);
    let bounds = bounds::faults(KIND, &raw["spec"]).into_iter();
    let bounds = bounds.map(|(path, what)| SpecFault::at(path.trim_start_matches("spec."), &what));
    for fault in workload_faults(&object.spec).into_iter().chain(resource_faults(&raw["spec"])).chain(bounds) {
        if faults.iter().all(|earlier| earlier.field != fault.field) {
            faults.push(fault);
        }
    }
    faults
}

/// What the cluster takes, and nobody means.
pub(super) fn warnings(raw: &Value) -> Vec<SpecFault> {
    let doubt = |name: &str| {
        let message = workload::limit(name, raw["spec"]["resources"]["limits"][name].as_str()?).err()?;
        Some(SpecFault::at(&format!("resources.limits.{name}"), &message))
    };
    RESOURCES.into_iter().filter_map(doubt).collect()
}

/// What Kubernetes would refuse in the Job, CronJob or Deployment.
fn workload_faults(spec: &PackageDeploymentSpec) -> Vec<SpecFault> {
    let mut faults = Vec::new();
    let mut require = |holds: bool, field: &str, message: &str| {
        faults.extend((!holds).then(|| SpecFault::at(field, message)));
    };
    if let Some(schedule) = &spec.schedule {
        if let Some(Err(message)) = schedule.cron.as_deref().map(cron::check) {
            require(false, "schedule", &message);
        }
        require(spec.package.name.len() <= 52, "schedule", "needs a package name of at most 52 characters");
        require(given(&schedule.timezone).is_none_or(workload::is_zone), "schedule.timezone", workload::ZONE);
    }
    require(given(&spec.package.namespace).is_none_or(dns::is_name), "namespace", workload::NAME);
    require(given(&spec.service_account_name).is_none_or(dns::is_name), "serviceAccountName", workload::NAME);
    for (index, secret) in spec.image_pull_secrets.iter().enumerate() {
        let is_name = secret.name.is_empty() || dns::is_name(&secret.name);
        require(is_name, &format!("imagePullSecrets[{index}].name"), workload::NAME);
    }
    let successes = spec.liveness_probe.as_ref().and_then(|probe| probe.success_threshold);
    require(
        successes.is_none_or(|count| count == 1),
        "livenessProbe.successThreshold",
        "set it to 1, or remove the field",
    );
    faults
}

fn resource_faults(spec: &Value) -> Vec<SpecFault> {
    let mut faults = Vec::new();
    for name in RESOURCES {
        let [request, limit] = ["requests", "limits"].map(|side| {
            let text = spec["resources"][side][name].as_str()?;
            let checked = workload::quantity(name, text);
            checked
                .map_err(|message| faults.push(SpecFault::at(&format!("resources.{side}.{name}"), &message)))
                .ok()?;
            Some(text)
        });
        if let Some((request, limit)) = request.zip(limit).filter(|(request, limit)| workload::exceeds(request, limit))
        {
            let message = format!("{request} is above the limit of {limit}; lower it, or raise the limit");
            faults.push(SpecFault::at(&format!("resources.requests.{name}"), &message));
        }
    }
    faults
}
