//! The operations of monitoring, which the endpoints call.

pub(crate) mod metrics;
pub(crate) mod usage_report;
