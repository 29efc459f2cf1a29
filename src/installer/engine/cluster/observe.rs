//! Reads the live objects and predicts each apply, with concurrent lists and dry runs. Skips the
//! dry run where an apply would change nothing. Writes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bko_base::object::{Live, Object, ObjectId};
use bko_base::readiness::Pin;
use bko_core::bundle::policy::Policy;
use bko_core::manifest::is_own;
use bko_core::plan::prediction::{self, Applied, Observed, Step, Updated};
use bko_core::plan::{self, Action, Consent, Observation, Observations, Plan, Resolution};
use futures::{StreamExt as _, stream};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::applied::Mode;
use super::list::{self, Group};
use super::{Cluster, RequestError, definition};

/// How often an object that keeps changing is read again.
const MAX_REREADS: u32 = 3;

/// Observes every desired object, and resolves conflicts as policies and
/// consent have it. An object that passed a dry run, and still does not exist,
/// gets no second one.
///
/// # Errors
/// Everything that the API server refuses, so that all of it can be mended at once.
pub async fn observe(
    cluster: &Cluster,
    desired: &[Object],
    policies: &Policies,
    consent: Consent,
    dry_runs: &DryRunCache,
) -> Result<Observations, Vec<RequestError>> {
    let bundle = Bundle::new(cluster, desired, policies, consent, dry_runs).await.map_err(|error| vec![error])?;
    let bundle = &bundle;
    let mut seen = see(cluster, bundle, desired).await;
    let results: Vec<_> = stream::iter(desired)
        .map(|object| {
            let seen = seen.remove(&object.id);
            async move { (object.id.clone(), observe_one(cluster, bundle, object, seen).await) }
        })
        .buffer_unordered(cluster.limits.concurrency)
        .collect()
        .await;
    let (mut observations, mut errors) = (Observations::new(), BTreeMap::new());
    for (id, result) in results {
        match result {
            Ok(observation) => drop(observations.insert(id, observation)),
            // The same permission may be lacking for many objects.
            Err(error) => drop(errors.entry(error.to_string()).or_insert(error)),
        }
    }
    if errors.is_empty() { Ok(observations) } else { Err(errors.into_values().collect()) }
}

/// What each component declares.
pub type Policies = BTreeMap<String, Policy>;

/// Creations whose dry run has passed in this run.
#[derive(Debug, Default)]
pub struct DryRunCache {
    bodies: BTreeMap<ObjectId, [u8; 32]>,
    /// Namespaces that did not exist before.
    namespaces: BTreeSet<String>,
}

impl DryRunCache {
    /// Those of a plan.
    pub fn of(plan: &Plan) -> Self {
        let mut dry_runs = Self::default();
        for change in plan.changes().filter(|change| change.action == Action::Create) {
            if change.id.kind == "Namespace" && change.id.group.is_empty() {
                dry_runs.namespaces.insert(change.id.name.clone());
            }
            dry_runs.bodies.insert(change.id.clone(), fingerprint(change.body.expose()));
        }
        dry_runs
    }

    fn has(&self, object: &Object) -> bool {
        self.bodies.get(&object.id).is_some_and(|known| *known == fingerprint(&object.body))
    }
}

fn fingerprint(body: &Value) -> [u8; 32] {
    Sha256::digest(body.to_string().as_bytes()).into()
}

/// What a list has shown of an object.
enum ListedState {
    Absent,
    Live(Value),
    Unchanged(Pin),
}

/// Looks at objects of whose kind there are many. What it does not return is
/// looked at one by one.
async fn see(cluster: &Cluster, bundle: &Bundle<'_>, desired: &[Object]) -> BTreeMap<ObjectId, ListedState> {
    let groups = stream::iter(list::groups(desired)).map(|group| see_group(cluster, bundle, group));
    groups.buffer_unordered(cluster.limits.concurrency).flat_map(stream::iter).collect().await
}

async fn see_group(cluster: &Cluster, bundle: &Bundle<'_>, mut group: Group<'_>) -> Vec<(ObjectId, ListedState)> {
    let mut seen = Vec::new();
    let Some(id) = group.values().next().map(|object| object.id.clone()) else { return seen };
    if id.namespace.as_ref().is_some_and(|namespace| bundle.namespaces.contains(namespace)) {
        return seen;
    }
    let Ok(Some(resource)) = cluster.find_resource(&id).await else { return seen };
    // A namespace of this run's own holds little else: what a whole list does not show is not there.
    let fresh = id.namespace.as_ref().is_some_and(|namespace| bundle.dry_runs.namespaces.contains(namespace));
    let listed = cluster.each(&id, &resource, !fresh, |live| {
        let name = Live(&live).name().unwrap_or_default();
        let Some(object) = group.remove(name) else { return };
        let state = if bundle.is_unchanged(object, &live) {
            ListedState::Unchanged(Pin::of(&live))
        } else {
            ListedState::Live(live)
        };
        seen.push((object.id.clone(), state));
    });
    if listed.await.is_ok() && fresh {
        seen.extend(group.into_values().map(|object| (object.id.clone(), ListedState::Absent)));
    }
    seen
}

/// What comes with the bundle and is not there yet, and what is allowed.
struct Bundle<'a> {
    policies: &'a Policies,
    dry_runs: &'a DryRunCache,
    consent: Consent,
    namespaces: BTreeSet<String>,
    kinds: BTreeSet<(String, String)>,
    roles: BTreeSet<String>,
}

impl<'a> Bundle<'a> {
    async fn new(
        cluster: &Cluster,
        desired: &[Object],
        policies: &'a Policies,
        consent: Consent,
        dry_runs: &'a DryRunCache,
    ) -> Result<Self, RequestError> {
        let mut namespaces = BTreeSet::new();
        for object in desired.iter().filter(|o| o.id.kind == "Namespace" && o.id.group.is_empty()) {
            if cluster.get(&object.id).await?.is_none() {
                namespaces.insert(object.id.name.clone());
            }
        }
        let definitions = desired.iter().filter(|object| object.id.kind == "CustomResourceDefinition");
        let kinds = definitions.filter_map(|object| {
            let text = |pointer| object.body.pointer(pointer)?.as_str().map(str::to_owned);
            Some((text("/spec/group")?, text("/spec/names/kind")?))
        });
        let roles = desired.iter().filter(|o| matches!(o.id.kind.as_str(), "Role" | "ClusterRole"));
        let roles = roles.map(|o| o.id.name.clone()).collect();
        Ok(Self { policies, dry_runs, consent, namespaces, kinds: kinds.collect(), roles })
    }

    /// Whether nothing is to be done, or to be asked, about a live object.
    fn is_unchanged(&self, object: &Object, live: &Value) -> bool {
        prediction::is_needless(object, live, self.consent)
    }

    /// Whether this creation has passed a dry run already.
    fn passed_dry_run(&self, object: &Object) -> bool {
        !self.brings_kind(&object.id) && self.dry_runs.has(object)
    }

    fn brings_kind(&self, id: &ObjectId) -> bool {
        self.kinds.contains(&(id.group.clone(), id.kind.clone()))
    }

    /// A binding cannot be checked as long as its role is not there.
    fn brings_role_of(&self, object: &Object) -> bool {
        let role = object.body.pointer("/roleRef/name").and_then(Value::as_str);
        role.is_some_and(|role| self.roles.contains(role))
    }
}

async fn observe_one(
    cluster: &Cluster,
    bundle: &Bundle<'_>,
    object: &Object,
    seen: Option<ListedState>,
) -> Result<Observation, RequestError> {
    if cluster.find_resource(&object.id).await?.is_none() {
        return if bundle.brings_kind(&object.id) {
            Ok(Observation::Unserved)
        } else {
            Err(RequestError::NotServed { object: Box::new(object.id.clone()) })
        };
    }
    if is_own(object) {
        check_scope(cluster, object).await?;
    }
    if object.id.namespace.as_ref().is_some_and(|namespace| bundle.namespaces.contains(namespace)) {
        if !bundle.passed_dry_run(object) {
            dry_run_create(cluster, object).await?;
        }
        return Ok(Observation::Absent);
    }
    let live = match seen {
        Some(ListedState::Unchanged(live)) => return Ok(Observation::Unchanged { live }),
        Some(ListedState::Live(live)) => Some(live),
        Some(ListedState::Absent) => None,
        None => cluster.get(&object.id).await?,
    };
    match live {
        Some(live) if bundle.is_unchanged(object, &live) => Ok(Observation::Unchanged { live: Pin::of(&live) }),
        Some(live) => predict(cluster, bundle, object, live).await,
        None if bundle.passed_dry_run(object) => Ok(Observation::Absent),
        None => match cluster.apply(&object.id, &object.body, Mode::DryRun { force: false }).await {
            Ok(_) => Ok(Observation::Absent),
            Err(RequestError::Refused { code: 404, .. }) if bundle.brings_role_of(object) => Ok(Observation::Absent),
            Err(error) => Err(error),
        },
    }
}

/// Only the cluster knows whether a kind is namespaced, if its definition is not in the profile.
async fn check_scope(cluster: &Cluster, object: &Object) -> Result<(), RequestError> {
    let Object { id, component, source, .. } = object;
    // The list is cached, since the kind has just been looked up.
    let Ok(resources) = cluster.kinds.list(id).await else { return Ok(()) };
    let resource = resources.iter().find(|resource| resource.kind == id.kind && !resource.name.contains('/'));
    let advice = match (resource.map(|resource| resource.namespaced), &id.namespace) {
        (Some(true), None) => "needs a namespace: give it one, or set `namespace`",
        (Some(false), Some(_)) => "has no namespace: list the kind under `clusterScoped`",
        _ => return Ok(()),
    };
    let message = format!("this kind {advice} of component \"{component}\" ({source})");
    Err(RequestError::Refused { object: Box::new(id.clone()), message, code: 400, causes: Vec::new() })
}

/// Dry-runs a creation whose namespace does not exist yet in `default`.
async fn dry_run_create(cluster: &Cluster, object: &Object) -> Result<(), RequestError> {
    let mut id = object.id.clone();
    id.namespace = Some("default".into());
    let mut body = Value::clone(&object.body);
    body["metadata"]["namespace"] = "default".into();
    let cluster = &cluster.reporting_as(&id, &object.id);
    match cluster.apply(&id, &body, Mode::DryRun { force: true }).await {
        Ok(_) => Ok(()),
        Err(RequestError::Deadline { last, .. }) => {
            Err(RequestError::Deadline { request: format!("check {}", object.id), last })
        }
        Err(RequestError::Refused { code: 404, .. }) if object.body.get("roleRef").is_some() => Ok(()),
        // An object of that name in `default` has nothing to do with ours, and
        // may well not become it.
        Err(RequestError::Refused { .. }) if cluster.get(&id).await?.is_some() => Ok(()),
        Err(RequestError::Refused { message, code, causes, .. }) => {
            Err(RequestError::Refused { object: Box::new(object.id.clone()), message, code, causes })
        }
        Err(RequestError::Malformed { why, .. }) => {
            Err(RequestError::Malformed { object: Box::new(object.id.clone()), why })
        }
        Err(error) => Err(error),
    }
}

/// Predicts the apply, and starts again if somebody writes the object meanwhile, since that would look like our change.
async fn predict(
    cluster: &Cluster,
    bundle: &Bundle<'_>,
    object: &Object,
    mut live: Value,
) -> Result<Observation, RequestError> {
    let mut rereads = 0;
    loop {
        let (observation, is_outdated) = dry_run(cluster, bundle, object, &live).await?;
        if !is_outdated || rereads == MAX_REREADS {
            return Ok(observation);
        }
        let Some(current) = cluster.get(&object.id).await? else { return Ok(Observation::Absent) };
        (live, rereads) = (current, rereads + 1);
    }
}

/// Makes the dry runs that [`prediction::decide`] asks for until it has a verdict. Also says whether `live` is outdated.
async fn dry_run(
    cluster: &Cluster,
    bundle: &Bundle<'_>,
    object: &Object,
    live: &Value,
) -> Result<(Observation, bool), RequestError> {
    let boxed = || Box::new(object.id.clone());
    let recreate = bundle.policies.get(&object.component).map(|policy| policy.recreate).unwrap_or_default();
    let mut observed = Observed::new(object, live, bundle.consent, recreate);
    loop {
        match prediction::decide(&observed) {
            Step::ExamineDefinition => {
                observed.storage_migrations = Some(definition::examine(cluster, object, live, bundle.consent).await?)
            }
            Step::DryRunApply => {
                let answer = apply_as_allowed(cluster, bundle, object, live, &mut observed.resolution).await;
                observed.applied = Some(applied(answer, &observed)?);
            }
            Step::DryRunUpdate(body) => {
                observed.updated = Some(updated(cluster.dry_run_update(&object.id, &body).await)?);
            }
            Step::DryRunCreate => observed.created = Some(anew(cluster, object).await?),
            Step::Tracked(owner) => return Err(RequestError::Tracked { object: boxed(), owner }),
            Step::Inherited(release) => return Err(RequestError::Inherited { object: boxed(), release }),
            Step::Immutable { why, loss } => return Err(RequestError::Immutable { object: boxed(), why, loss }),
            Step::Done(observation) => return Ok((observation, observed.is_outdated())),
        }
    }
}

/// The answer to an apply as a value. An error that the prediction cannot use stays an error.
fn applied(answer: Result<Value, RequestError>, observed: &Observed<'_>) -> Result<Applied, RequestError> {
    answer.map(Applied::Accepted).or_else(|error| match &error {
        RequestError::Refused { code, causes, .. } => Applied::refused(observed, *code, causes).ok_or(error),
        _ => Err(error),
    })
}

/// The same for an update.
fn updated(answer: Result<Value, RequestError>) -> Result<Updated, RequestError> {
    answer.map(Updated::Accepted).or_else(|error| match &error {
        RequestError::Forbidden { .. } => Ok(Updated::Forbidden),
        RequestError::Refused { code, causes, .. } => {
            plan::immutable(*code, causes).map(Updated::Immutable).ok_or(error)
        }
        _ => Err(error),
    })
}

/// What our apply would make of an object, with conflicts resolved.
async fn apply_as_allowed(
    cluster: &Cluster,
    bundle: &Bundle<'_>,
    object: &Object,
    live: &Value,
    resolved: &mut Resolution,
) -> Result<Value, RequestError> {
    let none = Policy::default();
    let policy = bundle.policies.get(&object.component).unwrap_or(&none);
    // What is left to its owner may make room for the next conflict.
    for _ in 0..4 {
        let body = plan::without(&object.body, &resolved.ignore_fields);
        let conflicts = match cluster.apply(&object.id, &body, Mode::DryRun { force: resolved.force }).await {
            Err(RequestError::Conflict { conflicts, .. }) => conflicts,
            other => return other,
        };
        let resolution = plan::resolve(live, &body, &conflicts, &policy.conflicts, bundle.consent)
            .map_err(|fields| RequestError::Contested { object: Box::new(object.id.clone()), fields })?;
        resolved.force |= resolution.force;
        resolved.ignore_fields.extend(resolution.ignore_fields);
    }
    Err(RequestError::Conflict { object: Box::new(object.id.clone()), conflicts: Vec::new() })
}

/// What the object would be if it were new: made under another name, because
/// the old one is still there.
async fn anew(cluster: &Cluster, object: &Object) -> Result<Value, RequestError> {
    let mut new = object.clone();
    new.id.name = format!("{}-anew", object.id.name.chars().take(50).collect::<String>());
    Arc::make_mut(&mut new.body)["metadata"]["name"] = new.id.name.as_str().into();
    let mut predicted = cluster.apply(&new.id, &new.body, Mode::DryRun { force: false }).await?;
    predicted["metadata"]["name"] = object.id.name.as_str().into();
    Ok(predicted)
}
