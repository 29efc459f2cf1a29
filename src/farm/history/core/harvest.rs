//! Makes the report and the log of a build from what BuildKit tells. Nothing leaves here unmasked.
//!
//! In: the build's [`Options`], the events of its status stream, and its [`Ending`]. Out: a
//! [`Report`](crate::report::Report) and numbered lines. No IO.
//!
//! | | |
//! |---|---|
//! | `draft` | one build, from its begin to its end |
//! | `options`, `arguments` | what its client has asked for, and which of that is secret |
//! | `log` | turns output into lines |
//! | `steps` | turns the verdicts of [`bko_farm_core::insight`] into steps |
//! | `recipes` | what has changed in a step that its name does not show |
//! | `failure`, `provenance` | what BuildKit keeps of a build that has ended |

mod arguments;
mod draft;
mod failure;
mod log;
mod options;
mod provenance;
mod recipes;
mod steps;
#[cfg(test)]
mod tests;

pub use arguments::Fingerprints;
pub use draft::{Checkpoint, Draft, Ending};
pub use failure::Fault;
pub use log::{Tally, weight};
pub use options::Options;
pub use provenance::Provenance;
