//! The decisions of delivery.
