//! How many files this process may open: as many as its hard limit allows. Every
//! connection takes one or two, and shells give 1024.

use std::sync::OnceLock;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The soft limit that this process was started with.
static GIVEN: OnceLock<Option<u64>> = OnceLock::new();

/// Raises the soft limit to the hard one. A failure is logged, and only means fewer connections.
pub fn raise() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if GIVEN.set(current).is_err() || current == maximum {
        return;
    }
    match setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        Ok(()) => tracing::debug!(from = current, to = maximum, "raised the limit of open files"),
        Err(error) => tracing::warn!(%error, limit = current, "cannot raise the limit of open files"),
    }
}

/// The soft limit that programs started by this one should have, when it was
/// raised: whatever they run would inherit the higher one, and old programs
/// close every descriptor up to it, one by one. Those that want more raise it
/// themselves, as every program in Go does.
pub fn given() -> Option<u64> {
    GIVEN.get().copied().flatten().filter(|given| getrlimit(Resource::Nofile).current != Some(*given))
}
