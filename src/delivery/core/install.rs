//! Delivery as the installer sees it.

use bko_core::family::Family;

/// Delivery of data packages.
pub const FAMILY: Family = Family::new("delivery", crate::api::GROUP, &[]);
