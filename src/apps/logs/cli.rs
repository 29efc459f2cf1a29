//! The verbs of logs.

pub(crate) mod drains;
pub(crate) mod logs;
