//! The runner of all Jobs that touch data: backups and restores of databases and volumes, and rehearsals.
//!
//! In: Jobs and pods as they were observed, and the time. Out: their state, and objects to write. IO: none.
//!
//! A caller builds its Job with `pod`, creates it once `slots` allows, and reads its `state` in each pass. It deletes
//! the Job after a status has the result. The steps of a Job, and when to try again, are up to the caller.
//!
//! | | |
//! |---|---|
//! | `pod` | builds a Job, its containers and its Secret |
//! | `preemption` | gives a Job its priority, and recognises one that was preempted |
//! | `slots` | limits how many Jobs run at once |
//! | `state` | decides whether a Job is starting, running, finished, or has failed |
//! | `seed` | the project's random value, from which the keys of its backups are derived |

pub(crate) mod pod;
pub(crate) mod preemption;
pub(crate) mod seed;
pub(crate) mod slots;
pub(crate) mod state;

use std::fmt;

use jiff::SignedDuration;

/// The state of a backup or a restore that has not failed: running, or finished with the result `R`.
pub(crate) enum Outcome<R> {
    Running(Progress),
    Succeeded(R),
}

impl<R> Outcome<R> {
    /// Converts the result, if there is one yet.
    pub(crate) fn map<T>(self, convert: impl FnOnce(R) -> T) -> Outcome<T> {
        match self {
            Self::Running(progress) => Outcome::Running(progress),
            Self::Succeeded(result) => Outcome::Succeeded(convert(result)),
        }
    }

    /// The outcome of work that waits for something, which `message` names.
    pub(crate) fn waiting(message: impl Into<String>) -> Self {
        Self::Running(Progress::Waiting(message.into()))
    }
}

/// What an unfinished Job is doing. It is displayed as a clause for a status.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Progress {
    /// The Job waits for something that its user should know of, such as a slot or a node.
    Waiting(String),
    /// The pod or its next container is starting, and nothing is known to prevent that.
    Starting,
    /// A container is running.
    Step(RunningStep),
    /// A backup's pod was preempted, so the backup starts again under a new name.
    Preempted,
}

/// The container of a Job that is running.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RunningStep {
    /// What a status calls the step.
    pub(crate) name: String,
    /// Whether it is the pod's main container, and not an init container.
    pub(crate) is_last: bool,
    /// How long it has been running.
    pub(crate) elapsed: SignedDuration,
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Waiting(message) => f.write_str(message),
            Self::Starting => f.write_str("the Job's pod is starting"),
            Self::Preempted => {
                f.write_str("the Job was preempted by pods with a higher priority, so the backup is restarting")
            }
            Self::Step(step) => write!(f, "running the step {}", step.name),
        }
    }
}
