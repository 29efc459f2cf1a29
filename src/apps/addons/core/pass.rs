//! The plan for one add-on of any kind: its objects, its status, its Events and its finalizer.

use std::time::Duration;

use bko_apps_core::api::{API_VERSION, AddonStatus, READY, annotation, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_apps_core::project::namespace;
use bko_base::{condition, printable};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde::Serialize;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::names::{FINALIZER, MANAGED_BY};
use crate::project::Project;

const LONGEST_MESSAGE: usize = 1000;
/// Between two passes over a ready add-on that depends on something which no watch tells of.
pub(crate) const WHILE_UNWATCHED: Duration = Duration::from_secs(60);
/// Between two passes over any other ready one. They find a project's Role gone, or a clock that was set.
const AT_REST: Duration = Duration::from_secs(900);

/// An add-on in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It is on its way, and needs nobody's help.
    Pending,
    /// It is being filled from a backup.
    Restoring,
    /// It can be used.
    Ready,
    /// It needs somebody's help.
    Failed,
    /// It was deleted, and something holds it.
    Deleting,
}

/// What the status of an add-on is to say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// In one word.
    pub phase: Phase,
    /// The reason of the condition `Ready`.
    pub reason: &'static str,
    /// Its message, with the cure.
    pub message: String,
}

impl State {
    /// From its parts.
    pub fn new(phase: Phase, reason: &'static str, message: impl Into<String>) -> Self {
        Self { phase, reason, message: message.into() }
    }

    /// One that needs somebody's help.
    pub fn failed(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Phase::Failed, reason, message)
    }
}

/// One step of an add-on's plan. An object has `apiVersion`, `kind`, name and namespace, which need not be the add-on's.
#[derive(Clone, Debug, PartialEq)]
pub enum Write {
    /// Makes an object.
    Create(Value),
    /// Replaces the version that was observed.
    Update(Value),
    /// The same, but a refusal ends nothing: it becomes an Event.
    Attempt(Value),
    /// Deletes the object with this `metadata.uid`, if it exists.
    Delete(Value),
    /// Replaces the add-on's finalizers.
    Finalizers(Vec<String>),
    /// Replaces its status.
    Status(Value),
    /// Records an Event about it. Its loss is ignored.
    Event {
        /// Otherwise it is normal.
        is_warning: bool,
        /// One word.
        reason: String,
        /// For people.
        message: String,
    },
}

/// What to do.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// In order. The first failure ends the pass. After any write the add-on gets another.
    pub writes: Vec<Write>,
    /// When it needs one, even if no watch tells of a change.
    pub again: Option<Duration>,
}

/// A plan that is being made.
pub struct Pass<'a> {
    /// The add-on's kind.
    pub kind: AddonKind,
    /// Its metadata.
    pub metadata: &'a ObjectMeta,
    /// Its name.
    pub name: &'a str,
    /// Its namespace.
    pub namespace: &'a str,
    /// What was observed there.
    pub project: &'a Project,
    /// The installation's settings.
    pub config: &'a Config,
    /// The time.
    pub now: Timestamp,
    /// The plan so far.
    pub plan: Plan,
}

impl<'a> Pass<'a> {
    /// Begins with the finalizer, so that nothing is made for an add-on that could go unnoticed.
    pub fn new(
        kind: AddonKind,
        metadata: &'a ObjectMeta,
        project: &'a Project,
        config: &'a Config,
        now: Timestamp,
    ) -> Self {
        let [name, namespace] = [&metadata.name, &metadata.namespace].map(|text| text.as_deref().unwrap_or_default());
        let mut pass = Self { kind, metadata, name, namespace, project, config, now, plan: Plan::default() };
        let finalizers = metadata.finalizers.clone().unwrap_or_default();
        if !pass.is_deleted() && !finalizers.iter().any(|one| one == FINALIZER) {
            pass.write(Write::Finalizers([finalizers, vec![FINALIZER.into()]].concat()));
        }
        pass
    }

    /// The name of its project.
    pub fn app(&self) -> &'a str {
        self.namespace.strip_prefix(&namespace("")).unwrap_or(self.namespace)
    }

    /// An annotation of the add-on.
    pub fn annotation(&self, name: &str) -> Option<&'a str> {
        self.metadata.annotations.as_ref()?.get(name).map(String::as_str)
    }

    /// Whether somebody has deleted it.
    pub fn is_deleted(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Whether its data is to go with it: by its policy, by the annotation, or as that of a preview.
    pub fn deletes_data(&self, by_policy: bool) -> bool {
        by_policy || self.project.is_preview || self.annotation(annotation::DELETE_DATA) == Some("true")
    }

    /// The state of a deleted add-on that must go on serving its app.
    pub fn bound(&self) -> Option<State> {
        let (name, app) = (self.name, self.app());
        let message = format!(
            "app \"{app}\" still uses it: run `bko-install app detach {name}`, and it goes once that release is live"
        );
        (self.is_deleted() && self.project.binds(self.kind.name(), name))
            .then(|| State::new(Phase::Deleting, "Bound", message))
    }

    /// Adds a write.
    pub fn write(&mut self, write: Write) {
        self.plan.writes.push(write);
    }

    /// Asks for another pass after at most this time.
    pub fn again(&mut self, after: Duration) {
        self.plan.again = Some(self.plan.again.map_or(after, |asked| asked.min(after)));
    }

    /// Records an Event. It belongs after the write that keeps the next pass from repeating it.
    pub fn event(&mut self, is_warning: bool, reason: &str, message: impl Into<String>) {
        self.write(Write::Event { is_warning, reason: reason.into(), message: message.into() });
    }

    /// The metadata of data, which outlives the add-on.
    pub fn kept(&self, name: String) -> ObjectMeta {
        let labels = [(label::APP, self.app()), (label::MANAGED_BY, MANAGED_BY), (self.kind.label(), self.name)];
        let labels = Some(labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into());
        ObjectMeta { name: Some(name), namespace: Some(self.namespace.into()), labels, ..ObjectMeta::default() }
    }

    /// The metadata of an object that goes with it.
    pub fn owned(&self, name: String) -> ObjectMeta {
        let owner = OwnerReference {
            api_version: API_VERSION.into(),
            kind: self.kind.name().into(),
            name: self.name.into(),
            uid: self.metadata.uid.clone().unwrap_or_default(),
            controller: Some(true),
            block_owner_deletion: None,
        };
        ObjectMeta { owner_references: Some(vec![owner]), ..self.kept(name) }
    }

    /// The object of this name in the project, if it is there. It was made for this add-on, or for one of its name.
    ///
    /// # Errors
    /// The name is taken by somebody else's.
    pub fn own(&self, kind: &str, name: &str) -> Result<Option<&'a Value>, State> {
        match self.project.object(kind, name) {
            Some(live) if live["metadata"]["labels"][self.kind.label()] != self.name => Err(taken(kind, name)),
            found => Ok(found),
        }
    }

    /// The same for a Secret.
    ///
    /// # Errors
    /// The name is taken by somebody else's.
    pub fn own_secret(&self, name: &str) -> Result<Option<&'a Secret>, State> {
        let is_own = |live: &Secret| {
            live.metadata.labels.iter().flatten().any(|(key, value)| key == self.kind.label() && value == self.name)
        };
        match self.project.secret(name) {
            Some(live) if !is_own(live) => Err(taken("Secret", name)),
            found => Ok(found),
        }
    }

    /// Makes an object of the [`KINDS`](crate::project::KINDS), or gives it the fields that `wanted` names. Returns
    /// whether it had them.
    ///
    /// # Errors
    /// The name is taken by somebody else's.
    pub fn keep(&mut self, mut wanted: Value) -> Result<bool, State> {
        let sum = hash(&wanted.to_string());
        let [kind, name] = [&wanted["kind"], &wanted["metadata"]["name"]].map(|it| it.as_str().unwrap_or_default());
        let live = self.own(kind, name)?;
        let generation = live.and_then(|live| live["metadata"]["generation"].as_i64()).unwrap_or(0);
        let notes = &mut wanted["metadata"]["annotations"];
        (notes[annotation::HASH], notes[annotation::GENERATION]) = (json!(sum), json!((generation + 1).to_string()));
        let Some(live) = live else {
            self.write(Write::Create(wanted));
            return Ok(false);
        };
        let noted = |name: &str| live["metadata"]["annotations"][name].as_str().unwrap_or_default();
        if noted(annotation::HASH) == sum
            && noted(annotation::GENERATION).parse().is_ok_and(|ours: i64| generation <= ours)
        {
            return Ok(true);
        }
        // Others have set the address of a Service, and much of a Cluster.
        let mut new = live.clone();
        merge(&mut new, wanted);
        self.write(Write::Update(new));
        Ok(false)
    }

    /// Makes a Secret that outlives the add-on, or gives it these keys. Returns whether it had them.
    ///
    /// # Errors
    /// The name is taken by somebody else's.
    pub fn keep_secret(&mut self, name: String, type_: &str, keys: &[(&str, &str)]) -> Result<bool, State> {
        self.keep_marked_secret(name, type_, keys, None)
    }

    /// The same, with a further label that is `true`.
    pub(crate) fn keep_marked_secret(
        &mut self,
        name: String,
        type_: &str,
        keys: &[(&str, &str)],
        mark: Option<&str>,
    ) -> Result<bool, State> {
        let live = self.own_secret(&name)?;
        let new = || Secret { metadata: self.kept(name), type_: Some(type_.into()), ..Secret::default() };
        let mut secret = live.cloned().unwrap_or_else(new);
        let data = keys.iter().map(|(key, text)| ((*key).to_owned(), ByteString(text.as_bytes().into())));
        secret.data.get_or_insert_default().extend(data);
        secret.metadata.labels.get_or_insert_default().extend(mark.map(|mark| (mark.to_owned(), "true".to_owned())));
        match live {
            Some(live) if *live == secret => return Ok(true),
            Some(_) => self.write(Write::Update(json!(secret))),
            None => self.write(Write::Create(json!(secret))),
        }
        Ok(false)
    }

    /// Deletes an object of the project or a Secret, if it is there and the add-on's.
    pub fn delete(&mut self, kind: &str, name: &str) {
        let secret = self.own_secret(name).ok().flatten().filter(|_| kind == "Secret");
        let secret = secret.map(|live| json!(Secret { metadata: live.metadata.clone(), ..Secret::default() }));
        let live = secret.or_else(|| self.own(kind, name).ok().flatten().cloned());
        self.plan.writes.extend(live.filter(|live| live["metadata"]["deletionTimestamp"].is_null()).map(Write::Delete));
    }

    /// Ends the plan by letting a deleted add-on go.
    pub fn release(mut self) -> Plan {
        let (ours, others): (Vec<_>, _) =
            self.metadata.finalizers.iter().flatten().cloned().partition(|one| one == FINALIZER);
        if !ours.is_empty() {
            self.write(Write::Finalizers(others));
        }
        self.plan
    }

    /// Ends it with the status, if that differs from `old`. `common` finds in it what [`tell`] writes.
    pub fn finish<S: PartialEq + Serialize>(
        mut self,
        state: &State,
        old: Option<&S>,
        mut status: S,
        common: fn(&mut S) -> &mut AddonStatus,
    ) -> Plan {
        let event = tell(common(&mut status), state, self.metadata, self.now);
        if old != Some(&status) {
            self.write(Write::Status(json!(status)));
            self.plan.writes.extend(event);
        }
        // Pods cannot be watched in the whole cluster. That a ready one fails, its StatefulSet tells.
        self.again(match state.phase {
            Phase::Pending | Phase::Restoring => Duration::from_secs(3),
            Phase::Failed | Phase::Deleting => Duration::from_secs(10),
            Phase::Ready if self.plan.writes.is_empty() => AT_REST,
            // An attempt that is refused changes nothing.
            Phase::Ready => WHILE_UNWATCHED,
        });
        self.plan
    }
}

/// Puts a state into a status. Returns its Event, if it is news.
pub fn tell(status: &mut AddonStatus, state: &State, metadata: &ObjectMeta, now: Timestamp) -> Option<Write> {
    let is_news = condition::find(&status.conditions, READY).is_none_or(|ready| ready.reason != state.reason);
    let message = printable::line(&state.message, LONGEST_MESSAGE);
    let ready = condition::new(READY, state.phase == Phase::Ready, state.reason, &message, None, now);
    condition::set(&mut status.conditions, ready);
    // It is the first, as in every other kind.
    status.conditions.sort_by_key(|condition| condition.type_ != READY);
    (status.phase, status.observed_generation) = (Some(format!("{:?}", state.phase)), metadata.generation);
    is_news.then(|| Write::Event { is_warning: state.phase == Phase::Failed, reason: state.reason.into(), message })
}

pub(crate) fn taken(kind: &str, name: &str) -> State {
    State::failed("NameTaken", format!("the name of its {kind} \"{name}\" is taken: give the add-on another name"))
}

pub(crate) fn hash(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..8])
}

fn merge(live: &mut Value, wanted: Value) {
    match (live, wanted) {
        (Value::Object(live), Value::Object(fields)) => {
            for (name, field) in fields {
                if field.is_null() {
                    live.remove(&name);
                } else {
                    merge(live.entry(name).or_insert(Value::Null), field);
                }
            }
        }
        (live, wanted) => *live = wanted,
    }
}
