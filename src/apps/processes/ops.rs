//! The operations of processes, which the endpoints call.

pub(crate) mod exec;
pub(crate) mod instances;
pub(crate) mod one_off;
pub(crate) mod schedules;
