//! What a value may be.
//!
//! In: a declaration, and a value from a profile or the command line. Out: the value as templates see it, or what is
//! wrong with it. IO: none.

mod egress;
mod format;
mod labels;
pub mod placement;
mod spec;
pub mod strict;
pub mod suggest;
pub mod syntax;

pub use format::{Format, Rule};
pub use spec::{Type, ValueSpec};
pub use suggest::did_you_mean;
