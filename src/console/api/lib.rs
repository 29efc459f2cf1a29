//! The contract between the API and a family. It names none.
//!
//! A family gives the console a [`Part`], whose [`Endpoint`]s call its operations. The console knows the caller, checks
//! the right that an endpoint needs, holds the limits and writes the audit trail. So a handler does none of that.

mod call;
mod endpoint;
mod need;
mod part;
mod room;
pub mod socket;

pub use bko_api_core::lifetime::{Incarnation, Inventory};
pub use bko_api_core::problem::{Problem, Reason};
pub use bko_api_core::rights::{Caller, Right};
pub use call::{Call, LONGEST_BODY, problem, refusal};
pub use endpoint::{Answer, Content, Endpoint, Handler, Route, Schema};
pub use need::{Need, authorise, inheriting};
pub use part::{Folder, Host, Part, Projects, Running, Site, Sites};
pub use room::{Place, Room};

/// A value, or why there is none.
pub type Outcome<T> = Result<T, Problem>;
