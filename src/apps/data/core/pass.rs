//! A pass: one round of reconciling an add-on, which is a database, a key-value store or a bucket.
//!
//! In: the add-on's metadata and its observed [`Project`]. Out: a [`Plan`] of writes. IO: none.
//!
//! The code of each kind begins with [`Pass::new`], and declares its objects with the methods in `objects`. It ends
//! with [`Pass::finish`], which writes the status, or with [`Pass::release`], which lets Kubernetes delete the add-on.

mod objects;

use std::time::Duration;

use bko_apps_core::api::{AddonStatus, READY, annotation};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_apps_core::deletion::{self, Circumstances, Decision};
use bko_apps_core::project::namespace;
use bko_base::write::Write;
use bko_base::{condition, printable};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Serialize;
use sha2::{Digest as _, Sha256};

pub(crate) use self::objects::decode;
use crate::names::FINALIZER;
use crate::own;
use crate::project::Project;

const LONGEST_MESSAGE: usize = 1000;
/// The interval between passes over a ready add-on that depends on something which is not watched.
pub(crate) const WHILE_UNWATCHED: Duration = Duration::from_secs(60);
/// The interval between passes over an idle, ready add-on. They notice a deleted Role, or a clock that was set.
const IDLE_INTERVAL: Duration = Duration::from_secs(900);

/// The value of an add-on's `status.phase`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The add-on is starting, and needs nobody's help.
    Pending,
    /// The add-on is being restored from a backup.
    Restoring,
    /// The add-on can be used.
    Ready,
    /// The add-on needs somebody's help.
    Failed,
    /// The add-on was deleted, and its removal waits for something.
    Deleting,
}

/// An add-on's phase and its condition `Ready`. A step that cannot continue returns a state as its error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// The value of `status.phase`.
    pub phase: Phase,
    /// The reason of the condition `Ready`.
    pub reason: &'static str,
    /// The message of the condition `Ready`, as it is stored and shown.
    pub message: String,
}

impl State {
    /// A state with this phase, reason and message.
    pub fn new(phase: Phase, reason: &'static str, message: impl Into<String>) -> Self {
        Self { phase, reason, message: message.into() }
    }

    /// A state with the phase `Failed`.
    pub fn failed(reason: &'static str, message: impl Into<String>) -> Self {
        Self::new(Phase::Failed, reason, message)
    }
}

/// The result of a pass.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The writes, in order. The first failure stops the pass. After any write the add-on gets another pass.
    /// A deletion takes the object with its UID in any version. [`own`] makes the writes to the add-on itself.
    pub writes: Vec<Write>,
    /// The time until the next pass, if no watch reports a change before.
    pub again: Option<Duration>,
    /// Whether a restore waits for a slot, so that the next pass should begin as soon as another Job frees one.
    pub awaits_slot: bool,
}

impl Plan {
    /// Asks for another pass after at most this time.
    pub(crate) fn again_within(&mut self, after: Duration) {
        self.again = Some(self.again.map_or(after, |asked| asked.min(after)));
    }
}

/// The inputs of a pass over one add-on, and the plan that the pass builds.
pub struct Pass<'a> {
    /// The add-on's kind.
    pub kind: AddonKind,
    /// The add-on's metadata.
    pub metadata: &'a ObjectMeta,
    /// The add-on's name.
    pub name: &'a str,
    /// The add-on's namespace.
    pub namespace: &'a str,
    /// The live objects in the add-on's namespace.
    pub project: &'a Project,
    /// The installation's settings.
    pub config: &'a Config,
    /// The time of the pass.
    pub now: Timestamp,
    /// The plan so far.
    pub plan: Plan,
}

impl<'a> Pass<'a> {
    /// Begins a pass. The first write adds our finalizer, so that the add-on cannot vanish and leave objects behind.
    pub fn new(
        kind: AddonKind,
        metadata: &'a ObjectMeta,
        project: &'a Project,
        config: &'a Config,
        now: Timestamp,
    ) -> Self {
        let [name, namespace] = [&metadata.name, &metadata.namespace].map(|text| text.as_deref().unwrap_or_default());
        let mut pass = Self { kind, metadata, name, namespace, project, config, now, plan: Plan::default() };
        if !pass.is_deleted() && !pass.has_finalizer() {
            let finalizers = metadata.finalizers.clone().unwrap_or_default();
            pass.write(own::finalizers([finalizers, vec![FINALIZER.into()]].concat()));
        }
        pass
    }

    /// The name of the add-on's project.
    pub fn app(&self) -> &'a str {
        self.namespace.strip_prefix(&namespace("")).unwrap_or(self.namespace)
    }

    /// An annotation of the add-on.
    pub fn annotation(&self, name: &str) -> Option<&'a str> {
        self.metadata.annotations.as_ref()?.get(name).map(String::as_str)
    }

    /// Whether the add-on's deletion has been requested.
    pub fn is_deleted(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    /// Whether an earlier pass has added our finalizer.
    pub(crate) fn has_finalizer(&self) -> bool {
        self.metadata.finalizers.iter().flatten().any(|one| one == FINALIZER)
    }

    /// What the deletion of the add-on does to its data.
    pub fn deletion(&self, source: &BackupSource) -> Decision {
        let circumstances = Circumstances {
            is_data_requested: self.annotation(annotation::DELETE_DATA) == Some("true"),
            is_preview: self.project.is_preview,
            can_back_up: !self.config.backup.url.is_empty() && self.project.has_ready_pod(),
            is_drill: self.config.drill,
        };
        deletion::decide(source, circumstances)
    }

    /// The state of a deleted add-on that must go on serving its app.
    pub fn bound(&self) -> Option<State> {
        let (name, app) = (self.name, self.app());
        let message = format!(
            "app \"{app}\" still uses this add-on: run `bko-install app detach {name}`, and the add-on is \
                 deleted once that release is live"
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
        self.plan.again_within(after);
    }

    /// Records an Event. It belongs after the write that keeps the next pass from repeating it.
    pub fn event(&mut self, is_warning: bool, reason: &str, message: impl Into<String>) {
        self.write(own::event(is_warning, reason, message));
    }

    /// Ends the pass by removing our finalizer, so that Kubernetes completes the add-on's deletion.
    pub fn release(mut self) -> Plan {
        let (ours, others): (Vec<_>, _) =
            self.metadata.finalizers.iter().flatten().cloned().partition(|one| one == FINALIZER);
        if !ours.is_empty() {
            self.write(own::finalizers(others));
        }
        self.plan
    }

    /// Ends the pass by putting `state` into `status`, and writing that if it differs from `old`.
    /// `common` returns the part of the status that all kinds of add-on share.
    pub fn finish<S: PartialEq + Serialize>(
        mut self,
        state: &State,
        old: Option<&S>,
        mut status: S,
        common: fn(&mut S) -> &mut AddonStatus,
    ) -> Plan {
        let event = tell(common(&mut status), state, self.metadata, self.now);
        if old != Some(&status) {
            self.write(own::status(&status));
            self.plan.writes.extend(event);
        }
        // Pods cannot be watched in the whole cluster. The failure of a ready pod shows in its StatefulSet.
        self.again(match state.phase {
            Phase::Pending | Phase::Restoring => Duration::from_secs(3),
            Phase::Failed | Phase::Deleting => Duration::from_secs(10),
            Phase::Ready if self.plan.writes.is_empty() => IDLE_INTERVAL,
            // A refused `Write::Attempt` triggers no watch, so it is retried by time.
            Phase::Ready => WHILE_UNWATCHED,
        });
        self.plan
    }
}

/// Sets the phase and the condition `Ready` of a status. Returns an Event if the reason has changed.
pub fn tell(status: &mut AddonStatus, state: &State, metadata: &ObjectMeta, now: Timestamp) -> Option<Write> {
    let has_new_reason = condition::find(&status.conditions, READY).is_none_or(|ready| ready.reason != state.reason);
    let message = printable::line(&state.message, LONGEST_MESSAGE);
    let ready = condition::new(READY, state.phase == Phase::Ready, state.reason, &message, None, now);
    condition::set(&mut status.conditions, ready);
    // `Ready` comes first, as in all our kinds.
    status.conditions.sort_by_key(|condition| condition.type_ != READY);
    (status.phase, status.observed_generation) = (Some(format!("{:?}", state.phase)), metadata.generation);
    has_new_reason.then(|| own::event(state.phase == Phase::Failed, state.reason, message))
}

/// The state of an add-on that needs the name of an object which belongs to something else.
pub(crate) fn name_taken(kind: &str, name: &str) -> State {
    State::failed("NameTaken", format!("a {kind} named \"{name}\" already exists: give the add-on another name"))
}

/// The first 16 hexadecimal digits of the SHA-256 of a text.
pub(crate) fn hash(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..8])
}
