//! Keeps the history of a daemon's builds: reads each build once, spools it beside the cache, and offers it as a
//! [`Feed`]. It has a task and a connection of its own, so it never delays the observer.
//!
//! In: the observer's word on which builds there are. Out: the feed. IO: the daemon's socket, and the spool.
//!
//! | | |
//! |---|---|
//! | `schedule` | which build is read when |
//! | `reading` | one build, from its record to its report |
//! | `source` | what the daemon is asked |
//! | `desk` | the builds that are being read, and the spool, behind one lock |
//! | `spool`, `frames`, `folder` | what is stored, the format of a log, and files that others could tamper with |
//! | `inherited` | what a copy of a cache must lose |
//! | [`listener`] | the feed over TLS |

mod desk;
mod folder;
mod frames;
mod inherited;
pub mod listener;
mod reading;
mod schedule;
mod source;
mod spool;

use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use bko_farm_history_core::feed::{Feed, Offer};
use bko_farm_history_core::report::{Line, Report};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::appraiser::Ledger;
use super::observer::Observer;
use desk::SharedDesk;
pub use inherited::forget_builds;
use reading::Reader;
use source::Source;

/// How long the end of a daemon waits for its last builds to be spooled.
const SETTLE: Duration = Duration::from_secs(2);

/// How long an erasure waits for the daemon. The spool must have its turn before the collector gives the call up.
const FORGET: Duration = Duration::from_secs(5);

/// Where the builds of a daemon are spooled.
#[derive(Clone, Debug)]
pub struct Place {
    /// The daemon's cache.
    pub cache_dir: PathBuf,
    /// The key of its project. The spool of another key came with a copy of the cache, and is removed.
    pub owner: String,
    /// The size of the spool.
    pub bytes: u64,
}

/// The history of one daemon. It can still be read when that has stopped.
#[derive(Clone)]
pub struct Harvest {
    place: Place,
    desk: SharedDesk,
    ledger: watch::Sender<Ledger>,
    is_busy: watch::Sender<bool>,
    /// Its daemon, once it runs.
    source: watch::Sender<Option<Source>>,
}

impl std::fmt::Debug for Harvest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Harvest").field("place", &self.place).finish_non_exhaustive()
    }
}

impl Harvest {
    /// It touches nothing until it runs, and its daemon has answered.
    pub fn new(place: Place) -> Self {
        let (desk, ledger, is_busy, source) = Default::default();
        Self { place, desk, ledger, is_busy, source }
    }

    /// Runs the observer, and harvests what that sees.
    pub async fn run(self, observer: Observer) {
        let Self { place, desk, ledger, is_busy, source } = self;
        let reader = Reader { source: Source::new(observer.daemon.connect_again()), desk, ledger: ledger.clone() };
        source.send_replace(Some(reader.source.clone()));
        let schedule = schedule::run(reader, place, observer.observation.subscribe(), is_busy);
        let _schedule = AbortOnDropHandle::new(tokio::spawn(schedule));
        observer.run_with(Some(ledger)).await;
    }

    /// Waits briefly until no build is being read. What is left is harvested at the daemon's next start.
    pub async fn settle(&self) {
        let mut is_busy = self.is_busy.subscribe();
        drop(tokio::time::timeout(SETTLE, is_busy.wait_for(|is_busy| !is_busy)).await);
    }
}

#[async_trait]
impl Feed for Harvest {
    async fn offers(&self) -> Result<Vec<Offer>, String> {
        self.desk.with(|desk| Ok(desk.spool.offers())).await.map_err(unreadable)
    }

    async fn report(&self, reference: &str) -> Result<Option<Report>, String> {
        let (reference, timings) = (reference.to_owned(), self.ledger.borrow().timings());
        self.desk.with(move |desk| desk.report(&reference, &timings)).await.map_err(unreadable)
    }

    async fn log(&self, reference: &str, from: u32) -> Result<Vec<Line>, String> {
        let reference = reference.to_owned();
        self.desk.with(move |desk| desk.spool.log(&reference, from)).await.map_err(unreadable)
    }

    /// BuildKit's record goes first, since a spool that is lost is filled from it.
    async fn erase(&self, reference: &str) -> Result<(), String> {
        let source = self.source.borrow().clone().ok_or("the build's daemon has not started")?;
        let (is_gone, reference) = (tokio::time::timeout(FORGET, source.forget(reference)).await, reference.to_owned());
        let erased = self.desk.with(move |desk| desk.spool.erase_log(&reference)).await;
        erased.map_err(|error| format!("cannot erase the log from the spool: {error}"))?;
        let is_gone =
            is_gone.map_err(|_| "the build's daemon is not responding")?.map_err(|error| error.to_string())?;
        is_gone.then_some(()).ok_or_else(|| "BuildKit has postponed the deletion of its own record".to_owned())
    }
}

fn unreadable(error: std::io::Error) -> String {
    format!("cannot read the spool of builds: {error}")
}
