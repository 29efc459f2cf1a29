//! Decides what an apply would make of a live object: adopt, change, recreate or refuse.
//!
//! In: [`Observed`]. Out: [`Step`], the verdict or the dry run that it still needs. No IO.

use bko_base::object::Object;
use serde_json::Value;

use super::observation::{ApplyOptions, Observation};
use super::ownership::{
    Consent, HelmRelease, Resolution, helm_release, is_applied, is_ours, predecessors, tracker, without_predecessors,
};
use super::replace::{Cause, Loss, immutable, loss};
use super::unchanged::is_noop_apply;

/// What is known of a live object so far.
pub struct Observed<'a> {
    object: &'a Object,
    live: &'a Value,
    consent: Consent,
    recreate: Loss,
    /// The answer to [`Step::ExamineDefinition`]: versions that objects must leave first.
    pub storage_migrations: Option<Vec<String>>,
    /// The answer to [`Step::DryRunApply`].
    pub applied: Option<Applied>,
    /// How the conflicts of that apply were resolved.
    pub resolution: Resolution,
    /// The answer to [`Step::DryRunUpdate`].
    pub updated: Option<Updated>,
    /// The answer to [`Step::DryRunCreate`].
    pub created: Option<Value>,
}

/// How the dry run of an apply ended.
#[derive(PartialEq)]
pub enum Applied {
    /// The object would become this.
    Accepted(Value),
    /// The definition is refused only until its objects have been migrated.
    AwaitsMigration,
    /// The object is invalid, perhaps because of a predecessor's field that will go.
    InvalidWithPredecessor,
    /// These fields cannot be changed.
    Immutable(String),
}

/// How the dry run of an update ended.
pub enum Updated {
    /// The object would become this.
    Accepted(Value),
    /// The caller may not update.
    Forbidden,
    /// These fields cannot be changed.
    Immutable(String),
}

/// What the caller does next. After a request it decides again.
#[derive(PartialEq)]
pub enum Step {
    /// Check the live objects of this definition against the new one.
    ExamineDefinition,
    /// Dry-run the apply, and resolve its conflicts.
    DryRunApply,
    /// Dry-run an update to this body, which lacks the predecessors' fields.
    DryRunUpdate(Value),
    /// Dry-run the creation of the object under another name.
    DryRunCreate,
    /// Refuse: this GitOps tool would undo the apply.
    Tracked(String),
    /// Refuse: the object belongs to this release, and nobody asked to adopt it.
    Inherited(HelmRelease),
    /// Refuse: the object cannot be changed, and recreating it loses too much.
    Immutable {
        /// Which fields cannot be changed.
        why: String,
        /// What would be lost.
        loss: Loss,
    },
    /// The verdict.
    Done(Observation),
}

impl<'a> Observed<'a> {
    /// An object before any dry run. `recreate` is the loss that its component accepts.
    pub fn new(object: &'a Object, live: &'a Value, consent: Consent, recreate: Loss) -> Self {
        let resolution = Resolution::default();
        Self {
            object,
            live,
            consent,
            recreate,
            storage_migrations: None,
            applied: None,
            resolution,
            updated: None,
            created: None,
        }
    }

    fn apply_options(&self) -> ApplyOptions {
        // A predecessor keeps the fields that it still owned after our first apply.
        let inherits = self.consent.adopt || (!is_applied(self.live) && is_ours(self.live));
        ApplyOptions {
            force: self.resolution.force,
            predecessors: if inherits { predecessors(self.live) } else { Vec::new() },
            ignore_fields: self.resolution.ignore_fields.clone(),
            storage_migrations: self.storage_migrations.clone().unwrap_or_default(),
        }
    }

    /// Whether somebody has written the object between its reading and the dry run, whose result then has that write.
    pub fn is_outdated(&self) -> bool {
        let version = |object: &Value| object["metadata"]["resourceVersion"].clone();
        matches!(&self.applied, Some(Applied::Accepted(predicted)) if version(predicted) != version(self.live))
    }

    fn becomes(&self, predicted: Value) -> Step {
        Step::Done(Observation::Present { live: self.live.clone(), predicted, apply_options: self.apply_options() })
    }
}

impl Applied {
    /// What a refusal of the API server means; `None` when it ends the run.
    pub fn refused(observed: &Observed<'_>, code: u16, causes: &[Cause]) -> Option<Self> {
        let apply_options = observed.apply_options();
        if code != 422 {
            None
        } else if !apply_options.storage_migrations.is_empty() {
            let stored = |cause: &Cause| cause.field.starts_with("status.storedVersions");
            (!causes.is_empty() && causes.iter().all(stored)).then_some(Self::AwaitsMigration)
        } else if let Some(why) = immutable(code, causes) {
            Some(Self::Immutable(why))
        } else {
            (!apply_options.predecessors.is_empty()).then_some(Self::InvalidWithPredecessor)
        }
    }
}

/// Whether a live object needs neither a change nor a dry run.
pub fn is_needless(object: &Object, live: &Value, consent: Consent) -> bool {
    let inherits = (consent.adopt || is_ours(live)) && !predecessors(live).is_empty();
    let others = tracker(&object.id, live).is_some() || helm_release(live).is_some();
    !consent.look && !inherits && !others && is_noop_apply(live, &object.body)
}

/// Decides what becomes of the object.
pub fn decide(observed: &Observed<'_>) -> Step {
    let Observed { object, live, consent, .. } = *observed;
    if !consent.look {
        if let Some(owner) = tracker(&object.id, live) {
            return Step::Tracked(owner);
        }
        if let Some(release) = helm_release(live).filter(|_| !consent.adopt && !is_ours(live)) {
            return Step::Inherited(release);
        }
        if object.id.kind == "CustomResourceDefinition" && observed.storage_migrations.is_none() {
            return Step::ExamineDefinition;
        }
    }
    let apply_options = observed.apply_options();
    let Some(applied) = &observed.applied else {
        let is_as_installed =
            consent.look && apply_options.predecessors.is_empty() && is_noop_apply(live, &object.body);
        return if is_as_installed { observed.becomes(live.clone()) } else { Step::DryRunApply };
    };
    match applied {
        Applied::AwaitsMigration => migrated(observed),
        Applied::Accepted(_) if !apply_options.storage_migrations.is_empty() => migrated(observed),
        Applied::Accepted(predicted) if apply_options.predecessors.is_empty() => observed.becomes(predicted.clone()),
        Applied::Accepted(predicted) => adopted(observed, predicted),
        Applied::InvalidWithPredecessor => as_if_new(observed),
        Applied::Immutable(why) => recreated(observed, why),
    }
}

/// No dry run shows a definition after a migration. It gets the desired versions.
fn migrated(observed: &Observed<'_>) -> Step {
    let mut predicted = observed.live.clone();
    predicted["spec"]["versions"] = observed.object.body["spec"]["versions"].clone();
    observed.becomes(predicted)
}

/// The apply removes the predecessors' unwanted fields. An update shows the defaults that replace them.
fn adopted(observed: &Observed<'_>, applied: &Value) -> Step {
    let mut left = without_predecessors(observed.live, applied);
    let managed = left["metadata"].as_object_mut().and_then(|metadata| metadata.remove("managedFields"));
    left["metadata"]["resourceVersion"] = observed.live["metadata"]["resourceVersion"].clone();
    let mut predicted = match &observed.updated {
        None => return Step::DryRunUpdate(left),
        Some(Updated::Immutable(why)) => return recreated(observed, why),
        Some(Updated::Accepted(predicted)) => predicted.clone(),
        // An apply needs no permission to update, so a prediction without defaults must do.
        Some(Updated::Forbidden) => left,
    };
    predicted["metadata"]["managedFields"] = managed.unwrap_or_default();
    observed.becomes(predicted)
}

/// The object keeps its identity, and gets the content of a new one.
fn as_if_new(observed: &Observed<'_>) -> Step {
    let Some(mut predicted) = observed.created.clone() else { return Step::DryRunCreate };
    for key in ["uid", "resourceVersion", "generation", "creationTimestamp"] {
        predicted["metadata"][key] = observed.live["metadata"][key].clone();
    }
    observed.becomes(predicted)
}

/// The object is recreated if its component accepts the loss. Data is never lost.
fn recreated(observed: &Observed<'_>, why: &str) -> Step {
    let (why, loss) = (why.to_owned(), loss(&observed.object.id, observed.live));
    if loss > observed.recreate || loss == Loss::Data {
        return Step::Immutable { why, loss };
    }
    let Some(predicted) = observed.created.clone() else { return Step::DryRunCreate };
    Step::Done(Observation::Immutable { live: observed.live.clone(), predicted, why, loss })
}

#[cfg(test)]
mod tests {
    use bko_base::object::{ObjectId, Runlevel};
    use serde_json::json;

    use super::*;

    const PLAIN: Consent = Consent { adopt: false, force: false, look: false, prune: false };
    const ADOPT: Consent = Consent { adopt: true, ..PLAIN };
    const LOOK: Consent = Consent { look: true, ..PLAIN };
    const DEFINITION: &str = "CustomResourceDefinition";

    fn body(origin: &str) -> Value {
        json!({"metadata": {}, "spec": {"versions": origin}})
    }

    fn object(kind: &str) -> Object {
        let (id, body) = (ObjectId::core(kind, None, "a"), body("desired").into());
        Object { id, component: "c".into(), runlevel: Runlevel::Rc0, body, source: String::new() }
    }

    fn live() -> Value {
        json!({"metadata": {"managedFields": [{"manager": "helm", "operation": "Update", "fieldsV1": {}}]}})
    }

    #[test]
    fn the_owner_is_checked_before_any_request() {
        let tracked = json!({"metadata": {"labels": {"argocd.argoproj.io/instance": "x"}}});
        let release = json!({"meta.helm.sh/release-name": "r", "meta.helm.sh/release-namespace": "n"});
        let helm = json!({"metadata": {"annotations": release}});
        for (kind, live, consent, step) in [
            ("Service", &tracked, ADOPT, Step::Tracked("Argo CD application x".into())),
            ("Service", &tracked, LOOK, Step::DryRunApply),
            ("Service", &helm, PLAIN, Step::Inherited(HelmRelease { name: "r".into(), namespace: "n".into() })),
            ("Service", &helm, ADOPT, Step::DryRunApply),
            (DEFINITION, &helm, ADOPT, Step::ExamineDefinition),
            (DEFINITION, &helm, LOOK, Step::DryRunApply),
        ] {
            let decided = decide(&Observed::new(&object(kind), live, consent, Loss::None));
            assert!(decided == step, "{kind} {live} {consent:?}");
        }
    }

    #[test]
    fn a_look_needs_no_dry_run_of_an_object_that_is_as_installed() {
        let object = Object { body: json!({"data": {"a": "1"}}).into(), ..object("ConfigMap") };
        let fields = json!({"f:data": {"f:a": {}}});
        let ours = json!({"manager": bko_base::names::INSTALLER_MANAGER, "operation": "Apply", "fieldsV1": fields});
        let step = |value: &str| {
            let live = json!({"metadata": {"managedFields": [ours]}, "data": {"a": value, "measured": "7"}});
            decide(&Observed::new(&object, &live, LOOK, Loss::None))
        };
        assert!(matches!(step("1"), Step::Done(Observation::Present { live, predicted, .. }) if live == predicted));
        assert!(step("2") == Step::DryRunApply);
    }

    #[test]
    fn a_dry_run_of_a_later_version_of_the_object_is_outdated() {
        let (object, version) = (object("ConfigMap"), |it: &str| json!({"metadata": {"resourceVersion": it}}));
        let live = version("7");
        for (answered, is_outdated) in [("7", false), ("8", true)] {
            let applied = Some(Applied::Accepted(version(answered)));
            let observed = Observed { applied, ..Observed::new(&object, &live, LOOK, Loss::None) };
            assert_eq!(observed.is_outdated(), is_outdated);
        }
    }

    #[test]
    fn only_some_refusals_leave_a_prediction() {
        let (object, live, fixed) = (object(DEFINITION), live(), "field is immutable");
        for (consent, storage_migrations, code, field, message, applied) in [
            (PLAIN, false, 422, "spec", "wrong", None),
            (ADOPT, false, 400, "spec", "wrong", None),
            (ADOPT, false, 422, "spec", "wrong", Some(Applied::InvalidWithPredecessor)),
            (ADOPT, false, 422, "spec", fixed, Some(Applied::Immutable("spec cannot be changed".into()))),
            (ADOPT, true, 422, "spec", fixed, None),
            (PLAIN, true, 422, "status.storedVersions[0]", "wrong", Some(Applied::AwaitsMigration)),
        ] {
            let storage_migrations = storage_migrations.then(|| vec!["v0".to_owned()]);
            let observed = Observed { storage_migrations, ..Observed::new(&object, &live, consent, Loss::None) };
            let causes = [Cause { reason: "FieldValueInvalid".into(), field: field.into(), message: message.into() }];
            assert!(Applied::refused(&observed, code, &causes) == applied, "{consent:?} {code} {causes:?}");
        }
    }

    #[test]
    fn the_dry_runs_lead_to_a_verdict() {
        let (accepted, fixed) = (|| Applied::Accepted(body("applied")), || Applied::Immutable(String::new()));
        let origin = |predicted: Value| predicted["spec"]["versions"].as_str().unwrap().to_owned();
        for (kind, consent, recreate, applied, updated, created, expected) in [
            ("Service", PLAIN, Loss::None, accepted(), None, false, "applied"),
            ("Service", ADOPT, Loss::None, accepted(), None, false, "update?"),
            ("Service", ADOPT, Loss::None, accepted(), Some(Updated::Accepted(body("updated"))), false, "updated"),
            ("Service", ADOPT, Loss::None, accepted(), Some(Updated::Forbidden), false, "applied"),
            ("Service", ADOPT, Loss::None, accepted(), Some(Updated::Immutable(String::new())), false, "downtime"),
            ("Service", ADOPT, Loss::None, Applied::InvalidWithPredecessor, None, false, "create?"),
            ("Service", ADOPT, Loss::None, Applied::InvalidWithPredecessor, None, true, "created"),
            ("Service", PLAIN, Loss::Downtime, fixed(), None, false, "create?"),
            ("Service", PLAIN, Loss::Downtime, fixed(), None, true, "deleted and created"),
            ("PersistentVolumeClaim", PLAIN, Loss::Data, fixed(), None, false, "data would be lost"),
            (DEFINITION, ADOPT, Loss::None, accepted(), None, false, "desired"),
            (DEFINITION, PLAIN, Loss::None, Applied::AwaitsMigration, None, false, "desired"),
        ] {
            let (object, live) = (object(kind), live());
            let observed = Observed {
                storage_migrations: (kind == DEFINITION).then(|| vec!["v0".to_owned()]),
                applied: Some(applied),
                updated,
                created: created.then(|| body("created")),
                ..Observed::new(&object, &live, consent, recreate)
            };
            let verdict = match decide(&observed) {
                Step::DryRunUpdate(_) => "update?".to_owned(),
                Step::DryRunCreate => "create?".to_owned(),
                Step::Immutable { loss, .. } => loss.to_string(),
                Step::Done(Observation::Present { predicted, .. }) => origin(predicted),
                Step::Done(Observation::Immutable { predicted, .. }) => format!("deleted and {}", origin(predicted)),
                _ => "another step".to_owned(),
            };
            assert_eq!(verdict, expected, "{kind} {consent:?}");
        }
    }
}
