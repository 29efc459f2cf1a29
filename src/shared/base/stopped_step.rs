//! The markers of the line that a guard of resources writes into the log of a build step before it stops that step.
//!
//! The step's log is the only channel from the guard to whoever started the build. The guard and its readers may be of
//! different releases, so these markers are a protocol and must not be reworded. IO: none.

/// The start of the line. The cause follows.
pub const PREFIX: &str = "bko-install ends this step: ";
/// The start of the cause if the build has reached its memory limit. Any other cause is a lack of disk space.
pub const OUT_OF_MEMORY: &str = "out of memory";
