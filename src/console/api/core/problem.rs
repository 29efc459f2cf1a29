//! The body of every answer that is no success.

pub use bko_base::error::{Problem, Reason};
