//! The endpoints of logs.

pub(crate) mod drains;
pub(crate) mod streams;
