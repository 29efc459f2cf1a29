//! What all event loops and their tasks share. IO: none but the mailboxes' wake-ups.

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_util::task::TaskTracker;

use super::config::{Config, Deps};
use super::directory::Directory;
use super::mailbox::{Mailbox, Message, Owner};
use super::metrics::Metrics;
use super::refusals::Refusals;
use super::socket;
use super::streams::Streams;
use super::tally::ConnectionLimits;
use super::wake::Waker;

/// How many refused clients may linger at once to read their alert.
const LINGERING: usize = 256;

pub(super) struct Gateway {
    pub(super) config: Config,
    pub(super) directory: Arc<Directory>,
    pub(super) streams: Arc<Streams>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) waker: Arc<Waker>,
    pub(super) tally: ConnectionLimits,
    pub(super) refusals: Refusals,
    pub(super) lingering: Arc<Semaphore>,
    /// One for each loop; at least one.
    pub(super) mailboxes: Arc<[Mailbox]>,
    /// The loops, and what they gave to tokio.
    pub(super) tasks: TaskTracker,
    runtime: Handle,
}

impl Gateway {
    /// Must be called on the runtime that is to do the waiting.
    pub(super) fn new(mut config: Config, links: Deps) -> io::Result<Self> {
        let Deps { directory, streams, metrics, waker } = links;
        config.congestion_control = config.congestion_control.filter(|name| socket::allows(name));
        let loops = config.loops.map(NonZeroUsize::from).or_else(|| std::thread::available_parallelism().ok());
        let loops = loops.map_or(1, usize::from).min(u16::MAX.into());
        let mailboxes: Arc<[Mailbox]> = (0..loops).map(|_| Mailbox::new()).collect::<io::Result<_>>()?;
        let owners = mailboxes.clone();
        let evicted = move |Owner { home, id }| owners[usize::from(home)].post(Message::Evicted(id));
        Ok(Self {
            config,
            directory,
            streams,
            metrics,
            waker,
            tally: ConnectionLimits::new(evicted),
            refusals: Refusals::default(),
            lingering: Arc::new(Semaphore::new(LINGERING)),
            mailboxes,
            tasks: TaskTracker::new(),
            runtime: Handle::current(),
        })
    }

    pub(super) fn tell_all(&self, message: impl Fn() -> Message) {
        self.mailboxes.iter().for_each(|mailbox| mailbox.post(message()));
    }

    /// Queues work that waits for tokio.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.tasks.spawn_on(task, &self.runtime)
    }

    /// Lets tokio write a log line: a slow reader of the log must not stall a loop's streams.
    pub(super) fn log(&self, line: impl FnOnce() + Send + 'static) {
        self.spawn(async { line() });
    }
}
