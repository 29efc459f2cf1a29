//! The operations of logs, which the endpoints call.

pub mod drains;
pub(crate) mod erase;
pub(crate) mod logs;
