//! What happens during a run, as values.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bko_base::object::{ObjectId, Runlevel};
use bko_core::entry_point::Record;
use bko_core::plan::{Counts, Deletion, Level, Plan, Progress};
use serde::Serialize;

/// Where events go.
pub type Reporter = Arc<dyn Fn(Event) + Send + Sync>;

/// One thing that happened; never holds a secret.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Event {
    /// The plan is made.
    Planned {
        /// How many objects each action concerns.
        #[serde(flatten)]
        counts: Counts,
        /// Every level that has objects, in order.
        levels: Vec<PlannedLevel>,
        /// The deletions that follow when every level is ready.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        steps: Vec<PlannedStep>,
    },
    /// An installation is about to be removed.
    Removing {
        /// What goes, in order.
        steps: Vec<PlannedStep>,
        /// What stays.
        kept: Vec<PlannedKept>,
    },
    /// Nothing has to be written.
    UpToDate,
    /// Something is done so that the nodes have an image.
    Image {
        /// Its reference.
        image: String,
        /// `pushing it`.
        step: String,
    },
    /// The record was written.
    Recorded {
        /// The recorded state.
        state: Progress,
    },
    /// A level begins.
    Level {
        /// Which one.
        runlevel: Runlevel,
        /// How many of its objects are written.
        writes: usize,
        /// How many objects it has.
        objects: usize,
    },
    /// An object was written.
    Applied {
        /// The object.
        object: ObjectId,
        /// What was done.
        verb: Verb,
    },
    /// Objects begin to be deleted.
    Step {
        /// The title of the step.
        title: String,
        /// The number of objects.
        deletions: usize,
    },
    /// An object was deleted, or will be gone when its finalizers are done.
    Deleted {
        /// The object.
        object: ObjectId,
    },
    /// An object that was deleted, and had to be waited for, is gone.
    Gone {
        /// The object.
        object: ObjectId,
    },
    /// Every object of a step is gone.
    StepDone {
        /// Which one.
        title: String,
        /// Since the step began.
        duration_ms: u64,
    },
    /// An object that is no longer part of the installation stays.
    Kept {
        /// The object.
        object: ObjectId,
        /// The reason.
        why: String,
    },
    /// An object is not ready yet.
    Waiting {
        /// The object.
        object: ObjectId,
        /// What it waits for.
        why: String,
    },
    /// An object that had to be waited for is ready.
    Ready {
        /// The object.
        object: ObjectId,
    },
    /// Every object of a level is ready.
    LevelReady {
        /// Which one.
        runlevel: Runlevel,
        /// Since the level began.
        duration_ms: u64,
    },
    /// Everything is installed, and an entry point is not ready yet. It comes again when the reason changes.
    Phase {
        /// What is awaited.
        phase: Phase,
        /// The Service.
        object: ObjectId,
        /// How things are now.
        why: String,
    },
    /// A phase that had to be waited for is over.
    PhaseDone {
        /// Which one.
        phase: Phase,
        /// The Service.
        object: ObjectId,
    },
    /// The run waits, and these records should lead to a Service.
    DnsRecords {
        /// The Service.
        object: ObjectId,
        /// The records.
        records: Vec<Record>,
    },
    /// A request is tried again.
    Retrying {
        /// What was asked.
        request: String,
        /// Why it did not succeed.
        why: String,
        /// Until the next attempt.
        delay_ms: u64,
    },
    /// The run has failed, and begins to return to the last good revision.
    Returning {
        /// The revision's number.
        revision: u32,
        /// Why the run failed, with the Events and log lines from before the return.
        cause: String,
    },
    /// The installation is back at the revision.
    Returned {
        /// The revision's number.
        revision: u32,
    },
    /// The return has failed too.
    ReturnFailed {
        /// The revision's number.
        revision: u32,
        /// The return's error.
        why: String,
    },
    /// The run has failed, and its changes stay.
    NotReturned {
        /// Why there is no return.
        why: String,
    },
    /// The run was asked to end.
    Stopping,
    /// Something that a person should know and that does not stop the run.
    Warning {
        /// The message.
        message: String,
    },
}

/// One level of the plan, for display.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlannedLevel {
    /// Which one.
    pub runlevel: Runlevel,
    /// Its components by name.
    pub components: Vec<PlannedComponent>,
}

/// One component within a level.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlannedComponent {
    /// Its name.
    pub name: String,
    /// How many of its objects are written.
    pub writes: usize,
    /// Its objects; as JSON, how many.
    #[serde(serialize_with = "count")]
    pub objects: Vec<ObjectId>,
}

fn count<S: serde::Serializer>(objects: &[ObjectId], serializer: S) -> Result<S::Ok, S::Error> {
    objects.len().serialize(serializer)
}

/// Objects that are deleted together.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlannedStep {
    /// The title of the step.
    pub title: String,
    /// The objects.
    pub objects: Vec<ObjectId>,
}

impl PlannedStep {
    /// The step that deletes these; nothing when there are none.
    pub fn of(title: &str, deletions: &[Deletion]) -> Option<Self> {
        let objects: Vec<ObjectId> = deletions.iter().map(|deletion| deletion.id.clone()).collect();
        (!objects.is_empty()).then(|| Self { title: title.to_owned(), objects })
    }
}

/// An object that stays.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlannedKept {
    /// The object.
    pub object: ObjectId,
    /// The reason.
    pub why: String,
}

/// The title of the prune step.
pub(crate) const PRUNED: &str = "objects that are no longer needed";

impl Event {
    /// A plan is made.
    pub fn planned(plan: &Plan) -> Self {
        let level = |level: &Level| {
            let mut components: BTreeMap<&str, PlannedComponent> = BTreeMap::new();
            for change in &level.changes {
                let new = || PlannedComponent { name: change.component.clone(), writes: 0, objects: Vec::new() };
                let component = components.entry(&change.component).or_insert_with(new);
                component.writes += usize::from(change.action.is_change());
                component.objects.push(change.id.clone());
            }
            PlannedLevel { runlevel: level.runlevel, components: components.into_values().collect() }
        };
        Self::Planned {
            counts: plan.counts(),
            levels: plan.levels.iter().map(level).collect(),
            steps: PlannedStep::of(PRUNED, &plan.deletions).into_iter().collect(),
        }
    }
}

/// What was done to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verb {
    /// It did not exist.
    Created,
    /// It was changed.
    Configured,
    /// It was deleted and made anew.
    Recreated,
}

/// What an entry point gets after the installation, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// The address of its load balancer.
    Address,
    /// The records that lead there.
    Dns,
    /// Its certificate.
    Certificate,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Address => "the address",
            Self::Dns => "the DNS records",
            Self::Certificate => "the certificate",
        })
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Planned { counts, .. } => write!(f, "plan: {counts}"),
            Self::Removing { steps, kept } => {
                let count: usize = steps.iter().map(|step| step.objects.len()).sum();
                write!(f, "removing: {count} to delete, {} kept", kept.len())
            }
            Self::Image { image, step } => write!(f, "image {image}: {step}"),
            Self::UpToDate => write!(f, "nothing to write"),
            Self::Recorded { state: Progress::Applying } => write!(f, "recorded the start of the run"),
            Self::Recorded { state: Progress::Installed } => write!(f, "recorded the success"),
            Self::Recorded { state: Progress::Failed } => write!(f, "recorded the failure"),
            Self::Recorded { state: Progress::Uninstalling } => write!(f, "recorded the start of the uninstall"),
            Self::Level { runlevel, writes, objects } => {
                write!(f, "{runlevel}: {writes} of {objects} objects to write")
            }
            Self::Applied { object, verb: Verb::Created } => write!(f, "created {object}"),
            Self::Applied { object, verb: Verb::Configured } => write!(f, "configured {object}"),
            Self::Applied { object, verb: Verb::Recreated } => write!(f, "recreated {object}"),
            Self::Step { title, deletions } => write!(f, "{title}: {deletions} to delete"),
            Self::Deleted { object } => write!(f, "deleted {object}"),
            Self::Gone { object } => write!(f, "gone {object}"),
            Self::StepDone { title, duration_ms } => write!(f, "{title}: gone after {duration_ms} ms"),
            Self::Kept { object, why } => write!(f, "kept {object}: {why}"),
            Self::Waiting { object, why } => write!(f, "waiting for {object}: {why}"),
            Self::Ready { object } => write!(f, "ready {object}"),
            Self::LevelReady { runlevel, duration_ms } => write!(f, "{runlevel}: ready after {duration_ms} ms"),
            Self::Phase { phase, object, why } => write!(f, "waiting for {phase} of {object}: {why}"),
            Self::PhaseDone { phase, object } => write!(f, "done waiting for {phase} of {object}"),
            Self::DnsRecords { object, records } => {
                write!(f, "create these DNS records for {object}:")?;
                records.iter().try_for_each(|record| write!(f, "\n  {record}"))
            }
            Self::Retrying { request, why, delay_ms } => write!(f, "trying again in {delay_ms} ms to {request}: {why}"),
            Self::Returning { revision, cause } => {
                write!(f, "returning to revision {revision}, because {}", cause.lines().next().unwrap_or_default())
            }
            Self::Returned { revision } => write!(f, "returned to revision {revision}"),
            Self::ReturnFailed { revision, why } => write!(f, "the return to revision {revision} failed: {why}"),
            Self::NotReturned { why } => write!(f, "not returning to an earlier revision: {why}"),
            Self::Stopping => write!(f, "stopping after the current requests; press Ctrl-C again to stop immediately"),
            Self::Warning { message } => write!(f, "warning: {message}"),
        }
    }
}
