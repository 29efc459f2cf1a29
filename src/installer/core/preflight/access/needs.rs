//! What each command needs to be allowed. Pure.
//!
//! Every new request that the engine makes, for an object or for its record, must be added here.

use std::collections::BTreeSet;

use bko_base::names::{IMAGE_TRIAL, INSTALLER_MANAGER};
use bko_base::object::ObjectId;
use serde_json::Value;

use super::place::{Place, Plurals, add, instances};
use super::roles::{grants, is_role, own_roles};
use super::{EVERYTHING, Needs, Permission, STAND_IN};
use crate::entry_point::EntryPoint;
use crate::manifest::{Declarations, Rendered};
use crate::plan::{Plan, stops_first};
use crate::preflight::requirements::Requirements;
use crate::preflight::{ports, secrets};

/// What a run does beside applying objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExtraOperations {
    /// Recorded objects that are no longer wanted.
    pub going: BTreeSet<ObjectId>,
    /// Definitions whose objects are moved to another stored version.
    pub migrated: BTreeSet<ObjectId>,
    /// Namespaces whose releases of Helm are taken over.
    pub releases: BTreeSet<String>,
}

impl From<&Plan> for ExtraOperations {
    fn from(plan: &Plan) -> Self {
        let migrated = plan.changes().filter(|change| !change.apply_options.storage_migrations.is_empty());
        Self {
            going: plan.deletions.iter().map(|deletion| deletion.id.clone()).collect(),
            migrated: migrated.map(|change| change.id.clone()).collect(),
            releases: plan.releases.iter().map(|release| release.namespace.clone()).collect(),
        }
    }
}

/// What counts of the cluster as it is.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// What the families need.
    pub requirements: Requirements,
    /// Leases that are shared with predecessors.
    pub leases: Vec<&'static str>,
    /// API groups whose objects are deleted before their definition is pruned, because of finalizers.
    pub finalized: Vec<&'static str>,
    /// Namespaces that do not exist yet: their objects are tried in [`STAND_IN`].
    pub missing: BTreeSet<String>,
    /// The plural names of resources.
    pub plurals: Plurals,
    /// The live versions of the installed roles. Bindings are dry-run while these still have their
    /// old rules.
    pub roles: Vec<Value>,
}

/// What an installation of these objects needs.
pub fn install(rendered: &Rendered, known: &Known, extra: &ExtraOperations) -> Needs {
    let Known { requirements, leases, finalized, missing, plurals, roles } = known;
    let mut needs = Needs::default();
    let to = &mut needs.install;
    for id in identities(rendered) {
        let at = Place::of(&id, plurals);
        let namespace = id.namespace.as_deref();
        add(to, namespace, &at, None, &["create"]);
        // Fields of a predecessor are freed by an update; a recreated object is deleted, and
        // watched until it is gone.
        add(to, namespace, &at, Some(&id.name), &["get", "patch", "update", "delete", "list", "watch"]);
        if namespace.is_some_and(|namespace| missing.contains(namespace)) {
            add(to, Some(STAND_IN), &at, None, &["create"]);
            add(to, Some(STAND_IN), &at, Some(&id.name), &["get", "patch"]);
        }
        // A schema that becomes tighter is tried on every live object.
        if let Some(instances) = instances(&id) {
            add(to, None, &instances, None, &["list"]);
        }
    }
    // Provided Secrets are read before the first write.
    for (namespace, name) in secrets::places(rendered) {
        add(to, Some(&namespace), &Place::new("", "secrets"), Some(&name), &["get"]);
    }
    for record in EntryPoint::all(rendered).into_iter().filter_map(|entry| entry.certificate) {
        add(to, record.namespace.as_deref(), &Place::of(&record, plurals), Some(&record.name), &["get"]);
    }
    record_and_lock(to, &rendered.operator_namespace);
    for namespace in pod_namespaces(rendered, requirements) {
        explanations(to, &namespace);
        let trial = if missing.contains(&namespace) { STAND_IN } else { &namespace };
        add(to, Some(trial), &Place::new("", "pods"), None, &["create"]);
        for resource in ["resourcequotas", "limitranges"] {
            add(&mut needs.checks, Some(&namespace), &Place::new("", resource), None, &["list"]);
        }
    }
    beside(to, extra, plurals, finalized);
    own_roles(to, rendered);
    extra.releases.iter().for_each(|namespace| handover(to, namespace, leases));
    let ours = rendered.objects.iter().filter(|object| is_role(&object.id)).map(|object| &*object.body);
    needs.grants = grants(ours.chain(roles));
    checks(&mut needs.checks);
    if ports::has_host_ports(rendered) {
        add(&mut needs.checks, None, &Place::new("", "pods"), None, &["list"]);
        add(&mut needs.checks, None, &Place::new("helm.cattle.io", "helmcharts"), None, &["list"]);
    }
    image_trials(&mut needs.checks, rendered);
    stuck_pods(&mut needs.checks, rendered);
    needs.checks.extend(requirements.permissions.iter().cloned());
    needs
}

/// To remove the pod that pulls an image, and its copy of a pull Secret.
fn image_trials(to: &mut BTreeSet<Permission>, rendered: &Rendered) {
    let single = rendered.objects.iter().filter(|object| stops_first(&object.body));
    for namespace in single.filter_map(|object| object.id.namespace.as_ref()).chain([&rendered.operator_namespace]) {
        for resource in ["pods", "secrets"] {
            add(to, Some(namespace.as_str()), &Place::new("", resource), Some(IMAGE_TRIAL), &["delete"]);
        }
    }
}

/// To replace the pods of a StatefulSet that are stuck on a failed revision.
fn stuck_pods(to: &mut BTreeSet<Permission>, rendered: &Rendered) {
    const MAX_PODS: u64 = 16;
    for set in rendered.objects.iter().filter(|object| object.id.kind == "StatefulSet") {
        for ordinal in 0..set.body["spec"]["replicas"].as_u64().unwrap_or(1).min(MAX_PODS) {
            let pod = format!("{}-{ordinal}", set.id.name);
            add(to, set.id.namespace.as_deref(), &Place::new("", "pods"), Some(&pod), &["delete"]);
        }
    }
}

fn beside(to: &mut BTreeSet<Permission>, extra: &ExtraOperations, plurals: &Plurals, finalized: &[&str]) {
    for id in &extra.going {
        removal(to, id, plurals);
        if let Some(instances) = instances(id) {
            add(to, None, &instances, None, &["list"]);
            if finalized.contains(&instances.group.as_str()) {
                add(to, None, &instances, None, &["watch", "delete"]);
            }
        }
    }
    for id in &extra.migrated {
        let status = Place::new(&id.group, "customresourcedefinitions/status");
        add(to, None, &status, Some(&id.name), &["patch"]);
        if let Some(instances) = instances(id) {
            add(to, None, &instances, None, &["list", "get", "update"]);
        }
    }
    extra.releases.iter().for_each(|namespace| to.extend(adoption(namespace, &BTreeSet::new(), plurals)));
}

/// To look at a recorded object, to delete it, and to see that it is gone.
fn removal(to: &mut BTreeSet<Permission>, id: &ObjectId, plurals: &Plurals) {
    let at = Place::of(id, plurals);
    add(to, id.namespace.as_deref(), &at, Some(&id.name), &["get", "delete", "list", "watch"]);
    // A namespace goes only when it holds nothing else.
    if id.group.is_empty() && id.kind == "Namespace" {
        add(to, Some(&id.name), &Place::new(EVERYTHING, EVERYTHING), None, &["list"]);
    }
}

/// What it takes to remove these objects, their custom resources, and the
/// record; with the caches, if they go, too.
pub fn uninstall(
    objects: &BTreeSet<ObjectId>,
    namespace: &str,
    delete_caches: bool,
    plurals: &Plurals,
) -> BTreeSet<Permission> {
    let mut needs = BTreeSet::new();
    record_and_lock(&mut needs, namespace);
    for id in objects {
        removal(&mut needs, id, plurals);
        if let Some(instances) = instances(id) {
            add(&mut needs, None, &instances, None, &["list", "watch", "delete"]);
        }
    }
    let claims = Place::new("", "persistentvolumeclaims");
    let verbs: &[&str] = if delete_caches { &["list", "watch", "delete"] } else { &["list"] };
    for namespace in objects.iter().filter_map(|id| id.namespace.as_deref()).collect::<BTreeSet<_>>() {
        add(&mut needs, Some(namespace), &claims, None, verbs);
    }
    needs
}

/// To see who leads, and to give the Lease back for a controller that has gone.
fn handover(to: &mut BTreeSet<Permission>, namespace: &str, leases: &[&str]) {
    for lease in leases {
        add(to, Some(namespace), &Place::new("coordination.k8s.io", "leases"), Some(lease), &["get", "update"]);
    }
    add(to, Some(namespace), &Place::new("", "pods"), None, &["list"]);
}

/// What it takes to make Helm forget its releases in a namespace, and to give them back; `retired`
/// are objects of theirs that must not go on. The names of a release's Secrets are not known in
/// advance.
pub fn adoption(namespace: &str, retired: &BTreeSet<ObjectId>, plurals: &Plurals) -> BTreeSet<Permission> {
    let mut needs = BTreeSet::new();
    retired.iter().for_each(|id| removal(&mut needs, id, plurals));
    add(&mut needs, Some(namespace), &Place::new("", "secrets"), None, &["list", "create", "patch", "delete"]);
    needs
}

/// What it takes to take releases over: the same, and to hand the lead over.
pub fn takeover(
    namespace: &str,
    leases: &[&str],
    retired: &BTreeSet<ObjectId>,
    plurals: &Plurals,
) -> BTreeSet<Permission> {
    let mut needs = adoption(namespace, retired, plurals);
    handover(&mut needs, namespace, leases);
    needs
}

/// What it takes to replace an authority.
pub fn rotation(declared: &Declarations, namespace: &str) -> BTreeSet<Permission> {
    let (mut needs, secrets) = (BTreeSet::new(), Place::new("", "secrets"));
    add(&mut needs, Some(namespace), &Place::new("", "configmaps"), Some(Declarations::CONFIG_MAP), &["get"]);
    for (namespace, name) in declared.places() {
        add(&mut needs, Some(&namespace), &secrets, None, &["create"]);
        add(&mut needs, Some(&namespace), &secrets, Some(&name), &["get", "patch"]);
    }
    // Pods that do not know of a new authority yet.
    for spec in declared.certificates.iter().filter(|spec| !spec.is_authority()) {
        add(&mut needs, Some(&spec.namespace), &Place::new("", "pods"), None, &["list"]);
    }
    needs
}

/// Every object that the engine writes.
pub fn identities(rendered: &Rendered) -> BTreeSet<ObjectId> {
    let secret = |(namespace, name): (String, String)| ObjectId::core("Secret", Some(&namespace), &name);
    let objects = rendered.objects.iter().map(|object| object.id.clone());
    objects.chain(rendered.declarations().places().map(secret)).collect()
}

/// The installer's own state beside the control plane.
fn record_and_lock(to: &mut BTreeSet<Permission>, namespace: &str) {
    let (maps, leases) = (Place::new("", "configmaps"), Place::new("coordination.k8s.io", "leases"));
    // Parts of the record are named by what they hold.
    add(to, Some(namespace), &maps, None, &["create", "get", "list", "patch", "delete"]);
    add(to, Some(namespace), &leases, None, &["create"]);
    add(to, Some(namespace), &leases, Some(INSTALLER_MANAGER), &["get", "list", "watch", "update", "delete"]);
}

/// Why something is not ready: pods, their last lines, Events.
fn explanations(to: &mut BTreeSet<Permission>, namespace: &str) {
    add(to, Some(namespace), &Place::new("", "pods"), None, &["list", "watch"]);
    add(to, Some(namespace), &Place::new("apps", "replicasets"), None, &["list", "watch"]);
    add(to, Some(namespace), &Place::new("", "pods/log"), None, &["get"]);
    add(to, Some(namespace), &Place::new("", "events"), None, &["list"]);
}

/// Namespaces that pods run in: ours, and the families'.
pub fn pod_namespaces(rendered: &Rendered, requirements: &Requirements) -> BTreeSet<String> {
    let workloads = rendered.objects.iter().filter(|object| object.body.pointer("/spec/template/spec").is_some());
    let ours = workloads.filter_map(|object| object.id.namespace.clone());
    ours.chain(requirements.pods.iter().map(|trial| trial.namespace.clone())).collect()
}

fn checks(to: &mut BTreeSet<Permission>) {
    for (group, resource) in [
        ("", "nodes"),
        ("", "services"),
        ("admissionregistration.k8s.io", "mutatingwebhookconfigurations"),
        ("admissionregistration.k8s.io", "mutatingadmissionpolicies"),
        ("admissionregistration.k8s.io", "mutatingadmissionpolicybindings"),
    ] {
        add(to, None, &Place::new(group, resource), None, &["list"]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(group: &str, kind: &str, namespace: Option<&str>, name: &str) -> ObjectId {
        let (group, kind, name) = (group.to_owned(), kind.to_owned(), name.to_owned());
        ObjectId { group, version: "v1".into(), kind, namespace: namespace.map(str::to_owned), name }
    }

    fn told(needs: &BTreeSet<Permission>) -> Vec<String> {
        needs.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn what_goes_takes_its_custom_resources_and_a_look_at_all_in_its_namespace() {
        let definition = id("apiextensions.k8s.io", "CustomResourceDefinition", None, "things.example.org");
        let objects = [definition, id("", "Namespace", None, "farm"), id("", "Secret", Some("farm"), "s")].into();
        let needs = told(&uninstall(&objects, "farm", false, &Plurals::new()));
        for expected in [
            "delete things.example.org in the whole cluster",
            "watch things.example.org in the whole cluster",
            "delete customresourcedefinitions.apiextensions.k8s.io \"things.example.org\" in the whole cluster",
            "list *.* in namespace \"farm\"",
            "delete namespaces \"farm\" in the whole cluster",
            "watch secrets \"s\" in namespace \"farm\"",
            "list persistentvolumeclaims in namespace \"farm\"",
        ] {
            assert!(needs.iter().any(|line| line == expected), "{expected}: {needs:#?}");
        }
        let caches = "delete persistentvolumeclaims in namespace \"farm\"";
        assert!(!needs.iter().any(|line| line == caches));
        let needs = told(&uninstall(&objects, "farm", true, &Plurals::new()));
        assert!(needs.iter().any(|line| line == caches), "{needs:#?}");
    }

    #[test]
    fn a_run_takes_what_its_plan_does_besides() {
        let definition = id("apiextensions.k8s.io", "CustomResourceDefinition", None, "things.example.org");
        let going = [id("example.org", "Mouse", Some("farm"), "m")].into();
        let extra = ExtraOperations { going, migrated: [definition].into(), releases: ["helm".to_owned()].into() };
        let mut needs = BTreeSet::new();
        let plurals = [(("example.org".to_owned(), "Mouse".to_owned()), "mice".to_owned())].into();
        beside(&mut needs, &extra, &plurals, &[]);
        let needs = told(&needs);
        for expected in [
            "delete mice.example.org \"m\" in namespace \"farm\"",
            "patch customresourcedefinitions/status.apiextensions.k8s.io \"things.example.org\" in the whole cluster",
            "update things.example.org in the whole cluster",
            "delete secrets in namespace \"helm\"",
        ] {
            assert!(needs.iter().any(|line| line == expected), "{expected}: {needs:#?}");
        }
    }
}
