//! The endpoints of logs.

pub(crate) mod drains;
pub(crate) mod stored;
pub(crate) mod streams;
