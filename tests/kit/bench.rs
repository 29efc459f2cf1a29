//! What benches share: measuring, reporting, and data to measure with.

pub mod jobs;
pub mod orders;
pub mod peaks;
pub mod process;
pub mod rehearsal;
pub mod report;
