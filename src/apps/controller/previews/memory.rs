//! What is remembered of a parent between passes. All of it may be lost. IO: none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use bko_apps_core::connection::Repository;
use bko_apps_core::preview::{Message, Request};
use bko_apps_core::reconcile::Unavailable;
use bko_runtime::queue::Key;
use jiff::Timestamp;

/// Before a server that was away is asked again.
const RETRY: Duration = Duration::from_secs(15);

pub(super) type Memories = Mutex<BTreeMap<Key, Memory>>;

#[derive(Default)]
pub(super) struct Memory {
    /// The parent's UID and its repository. With others, nothing that is remembered holds.
    pub(super) basis: (Option<String>, Option<Repository>),
    pub(super) listing: Option<Listing>,
    /// Why a preview could not be given a commit.
    pub(super) obstacles: BTreeMap<(u32, String), Setback>,
    pub(super) told: BTreeMap<u32, Message>,
    /// Why the forge has not taken a message.
    pub(super) unheard: BTreeMap<u32, Setback>,
}

/// The forge's last answer.
pub(super) struct Listing {
    /// The parent's mark of its last webhook, from before the question.
    pub(super) notified: Option<String>,
    /// The numbers of which it tells whether they are open.
    pub(super) covered: BTreeSet<u32>,
    pub(super) requests: Result<Vec<Request>, String>,
    pub(super) until: Timestamp,
}

/// What has failed, and until when it is not tried again.
pub(super) struct Setback {
    pub(super) why: String,
    pub(super) is_rate_limit: bool,
    pub(super) until: Timestamp,
}

impl Setback {
    pub(super) fn new(cause: Unavailable, now: Timestamp, poll: Duration) -> Self {
        let is_rate_limit = matches!(cause, Unavailable::RateLimited(_));
        let (why, pause) = match cause {
            Unavailable::Away(why) | Unavailable::RateLimited(why) => (why, RETRY.min(poll)),
            Unavailable::Missing(why) => (why, poll),
        };
        Self { why, is_rate_limit, until: now.checked_add(pause).unwrap_or(now) }
    }
}

impl Memory {
    /// How long it is until the first of these things is out of date.
    pub(super) fn lasts(&self, now: Timestamp) -> Option<Duration> {
        let setbacks = self.obstacles.values().chain(self.unheard.values()).map(|setback| setback.until);
        let first = setbacks.chain(self.listing.as_ref().map(|listing| listing.until)).min()?;
        Some(first.duration_since(now).try_into().unwrap_or_default())
    }
}
