//! The contract between the API and a family. It names none.
//!
//! A family declares each [`Operation`] as a constant, binds a handler to it, and gives the console the resulting
//! [`Endpoint`]s in a [`Part`]. The console identifies the caller, checks the right that an operation needs, enforces the
//! limits and writes the audit trail, so a handler does none of that. [`console`] declares the console's own operations.

mod call;
pub mod console;
mod endpoint;
pub mod handler;
mod log_keeper;
pub mod need;
mod operation;
mod part;
mod room;
pub mod socket;

pub use bko_api_core::lifetime::{Incarnation, Inventory};
pub use bko_api_core::problem::{Problem, Reason};
pub use bko_api_core::rights::{Caller, Right};
pub use bko_api_core::two_factor::RecoveryFile;
pub use call::{Call, LONGEST_BODY, refusal};
pub use endpoint::{Content, Endpoint, Route, Schema};
pub use log_keeper::{FarmBuild, LogCopy, LogKeeper, LogKeeperSlot};
pub use need::{Need, authorise, inheriting, without_deployer_limits};
pub use operation::{Download, Lines, Operation, Upload, WebSocket};
pub use part::{Folder, Host, Part, Projects, Recovery, Running, Site, Sites};
pub use room::{Place, Room};

/// A value, or why there is none.
pub type Outcome<T> = Result<T, Problem>;
