//! How erasing a log in the farm reaches the copy of the family that ran the build. Neither knows the other.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use futures::future::BoxFuture;

use crate::Outcome;

/// Shared by all parts of a console. The part that keeps copies fills it when it starts.
pub type LogKeeperSlot = Arc<OnceLock<Arc<dyn LogKeeper>>>;

/// A family that builds in the farm, and keeps its own copy of each log. Its caller has checked the right.
pub trait LogKeeper: Send + Sync {
    /// The copy of this build's log. None if the build is not of this family, or the family no longer has it.
    fn find<'a>(&'a self, build: &'a FarmBuild) -> BoxFuture<'a, Outcome<Option<LogCopy>>>;

    /// Returns once nobody can read the copy. It can be repeated.
    fn erase<'a>(&'a self, copy: &'a LogCopy) -> BoxFuture<'a, Outcome<()>>;
}

/// What the farm knows of a build.
#[derive(Clone, Debug)]
pub struct FarmBuild {
    /// The repository of its builder.
    pub repo: String,
    /// The verified subject of its caller, if that is known.
    pub subject: Option<String>,
    /// The app and the number that its client has named.
    pub deploy: Option<(String, u32)>,
    /// When it began.
    pub started: SystemTime,
}

/// The log that an app keeps of one of its builds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogCopy {
    /// The app.
    pub app: String,
    /// The build's number in that app.
    pub number: u32,
    /// Whether that build still runs, so that its log cannot be erased yet.
    pub is_running: bool,
}

/// The subject of a sentence.
impl fmt::Display for LogCopy {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "The log of build {} of the app {}", self.number, self.app)
    }
}
