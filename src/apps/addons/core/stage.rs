//! The plan for a rehearsal: copies of the app's databases, its release command on them, and both releases after it.
//!
//! The Jobs of a step are made before the status names that step, so a Job that is missing then is lost, and is not
//! made again. A verdict is in the status before anything is deleted, and final only after that.
//!
//! | | |
//! |---|---|
//! | `queue` | whose turn it is |
//! | `context`, `steps` | what a pass has observed and decided; the order of its steps |
//! | `copies`, `migration`, `checks` | the three steps that run something |
//! | `rollback` | the end of the last: whether the live release's command still runs |
//! | `servers`, `pods`, `isolation` | the scratch add-ons; the pods with the app's code; what keeps those from all else |
//! | `runs`, `tail` | what has become of a Job; its last lines without rows |
//! | `verdict` | findings against the app's limits |

mod checks;
mod context;
mod copies;
mod isolation;
mod migration;
mod pods;
mod queue;
mod rollback;
mod runs;
mod servers;
mod steps;
mod tail;
#[cfg(test)]
mod tests;
mod verdict;

pub use self::context::{Log, Observed, Plan};
pub use self::queue::has_turn;
pub use self::steps::plan;
