//! Plans a rehearsal: the app's databases are copied, the release command runs on the copies, and then the new and the
//! live release are checked on them.
//!
//! In: a Rehearsal and what was observed of its project. Out: the next writes, from [`plan`]. IO: none.
//!
//! A step's Jobs are created before the status names that step. A Job that is missing afterwards was therefore deleted,
//! and is never run twice. The findings are stored before anything is deleted, and the phase becomes final after that.
//! The pods may still be stopping then, unless something needs their capacity.
//!
//! | Module | Purpose |
//! |---|---|
//! | `queue` | which rehearsal gets the next slot |
//! | `restart` | a new attempt after a preemption |
//! | `planner`, `steps` | the state of one pass, and the order of the steps |
//! | `copies`, `migration`, `checks` | the steps: restore the backups, run the release command, start both releases |
//! | `rollback` | the last check: whether the live release's command still works |
//! | `update` | what differs for an update of images, which starts a whole stack on copies of its volumes too |
//! | `head_start` | pods that start during the step before their own |
//! | `servers`, `server_pods` | the scratch servers, which stand in for the add-ons |
//! | `app_pods`, `isolation` | the pods with the app's code, and their separation from everything real |
//! | `objects`, `job_state` | creating Jobs and Secrets, and what a Job's state means for the rehearsal |
//! | `limits`, `log_tail` | objections to locks, renames and lost data, and the redacted log of a failure |

mod app_pods;
mod checks;
mod copies;
mod head_start;
mod isolation;
mod job_state;
mod limits;
mod log_tail;
mod migration;
mod objects;
mod planner;
mod queue;
mod restart;
mod rollback;
mod server_pods;
mod servers;
mod steps;
#[cfg(test)]
mod tests;
mod update;

pub(crate) use self::copies::report_name;
pub use self::limits::objections;
pub use self::planner::{Log, Observed, Plan};
pub use self::queue::{has_slot, has_slot as has_turn, has_slot_among};
pub use self::steps::plan;
