//! Delivery of data packages.
