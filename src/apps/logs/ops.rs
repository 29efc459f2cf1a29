//! The operations of logs, which the endpoints call.

pub(crate) mod drains;
pub(crate) mod logs;
