//! How the builds of one daemon are read. Reading changes nothing, and no call is an activity of that daemon.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::report::{Line, Report};

/// The URI in the only client certificate that a companion answers.
pub const READER: &str = "bko://server";

/// Where a companion serves [`Feed::offers`], as JSON.
pub const OFFERS_PATH: &str = "/v1/offers";
/// Where it serves [`Feed::report`]. The query has `reference`.
pub const REPORT_PATH: &str = "/v1/report";
/// Where it serves [`Feed::log`]. The query has `reference` and `from`. `DELETE` is [`Feed::erase`].
pub const LOG_PATH: &str = "/v1/log";

/// No answer is larger. A report of 5,000 steps with the longest names has about 7 MiB.
pub const ANSWER_BYTES: usize = 12 << 20;

/// One build that a companion can tell of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Offer {
    /// BuildKit's name for it.
    pub reference: String,
    /// Whether its report and its log are final.
    pub is_final: bool,
}

/// A companion, in this process or over the network. An error is a sentence for the log.
#[async_trait]
pub trait Feed: Send + Sync {
    /// The builds that run and those in the spool, the oldest first.
    async fn offers(&self) -> Result<Vec<Offer>, String>;

    /// A build as it is now; none if it is no longer offered.
    async fn report(&self, reference: &str) -> Result<Option<Report>, String>;

    /// The next lines of its log, from the one with this number; none at its present end. A line keeps its number.
    async fn log(&self, reference: &str, from: u32) -> Result<Vec<Line>, String>;

    /// Removes the log of a build that has ended, from the spool and from BuildKit's own history.
    async fn erase(&self, reference: &str) -> Result<(), String>;
}
