//! The log of one pod for one drain, from container to container, until the pod is gone. IO: in `answer`.

mod answer;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::log_lines::addons::PasswordMask;
use bko_base::clock::Clock;
use bko_runtime::backoff::Backoff;
use bko_runtime::lock;
use bko_runtime::watches::Cache;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use tokio::sync::watch;

use self::answer::End;
use crate::buffer::{Batch, Buffer};
use crate::containers::{self, Container};
use crate::format::{Encoder, Format};
use crate::ledger::{Ledger, Part, Trouble};
use crate::position::{Mark, Origin, Position};
use crate::story::Sources;

/// Longer than the kubelet takes to tell the API server of a new container.
const DOUBT: Duration = Duration::from_secs(2);
/// So many requests in a row fail before the status says so.
const PATIENCE: u32 = 4;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(16));

/// What the tasks of one drain share.
pub(crate) struct Drain {
    pub(crate) project: String,
    pub(crate) format: Format,
    /// The bytes of each record that are kept free for structured data.
    pub(crate) reserved: usize,
    /// When it was made. Earlier lines are not sent.
    pub(crate) since: Timestamp,
    pub(crate) clock: Clock,
    pub(crate) api: Api<Pod>,
    pub(crate) pods: Cache<Pod>,
    /// Tells of each change of `pods`.
    pub(crate) changes: watch::Sender<()>,
    pub(crate) buffer: Buffer,
    pub(crate) ledger: Arc<Mutex<Ledger>>,
    /// The further sources of the log store. A user's drain has none.
    pub(crate) story: Option<Arc<Sources>>,
}

impl Drain {
    pub(crate) fn encoder(&self, origin: &Origin, is_gap: bool) -> Encoder {
        Encoder::new(self.format, &self.project, origin, is_gap).leaving(self.reserved)
    }

    pub(crate) fn announce(&self, batch: &mut Batch, origin: &Origin, gap: String) {
        batch.push(&self.encoder(origin, true), self.clock.now(), gap.as_bytes());
        batch.gaps.push(gap);
    }

    pub(crate) fn pod(&self, name: &str, uid: &str) -> Option<Arc<Pod>> {
        let pod = self.pods.get(&bko_apps_core::project::namespace(&self.project), name);
        pod.filter(|pod| pod.metadata.uid.as_deref() == Some(uid))
    }
}

pub(crate) struct Reader {
    drain: Arc<Drain>,
    uid: Arc<str>,
    /// As it was last seen.
    pod: Arc<Pod>,
    encoder: Encoder,
    /// Only the log of an add-on is masked.
    mask: Option<PasswordMask>,
    /// How far its lines are in the buffer.
    position: Position,
    /// Whether the last answer came to the end of the log. If the container goes now, nothing is missing.
    is_caught_up: bool,
    /// The last line, while it has no line break.
    rest: Option<(Timestamp, Vec<u8>)>,
    /// Whether the last answer lacked something.
    is_in_doubt: bool,
    failures: u32,
    /// The time of the line for which a stream was last taken to have stalled.
    probed: Option<Timestamp>,
}

impl Reader {
    pub(crate) fn new(drain: Arc<Drain>, uid: Arc<str>, mut position: Position) -> Self {
        let is_caught_up = std::mem::take(&mut position.is_at_end);
        let encoder = drain.encoder(&position.origin, false);
        let pod = drain.pod(&position.origin.pod, &uid).unwrap_or_default();
        Self {
            drain,
            uid,
            pod,
            encoder,
            mask: None,
            position,
            is_caught_up,
            rest: None,
            is_in_doubt: false,
            failures: 0,
            probed: None,
        }
    }

    pub(crate) fn with_mask(self, mask: Option<PasswordMask>) -> Self {
        Self { mask, ..self }
    }

    fn push(&self, batch: &mut Batch, time: Timestamp, text: &[u8]) {
        match &self.mask {
            Some(mask) => batch.push(&self.encoder, time, mask.apply(&String::from_utf8_lossy(text)).as_bytes()),
            None => batch.push(&self.encoder, time, text),
        }
    }

    /// Returns the pod's UID.
    pub(crate) async fn run(mut self) -> Arc<str> {
        let mut changes = self.drain.changes.subscribe();
        while let Some(pod) = self.look() {
            self.pod = pod;
            match self.next() {
                Some(container) => {
                    let pause = self.read(&container).await;
                    tokio::time::sleep(pause).await;
                }
                None => drop(changes.changed().await),
            }
        }
        while self.next().is_some() {
            self.finish();
        }
        self.finish();
        self.drain.buffer.add(|batch| batch.positions.insert(self.uid.clone(), None));
        self.uid
    }

    fn look(&self) -> Option<Arc<Pod>> {
        self.drain.pod(&self.position.origin.pod, &self.uid)
    }

    /// The container to read. If it is a new one, the position moves to its start.
    fn next(&mut self) -> Option<Container> {
        let next = containers::next(&self.pod, self.drain.since, &self.position)?;
        let last = self.position.container.clone();
        if last.as_ref().is_some_and(|(id, _)| **id == next.id) {
            return Some(next);
        }
        self.finish();
        // An older pod may have restarted before there was a drain.
        let is_new = self.pod.metadata.creation_timestamp.as_ref().is_some_and(|made| made.0 >= self.drain.since);
        let unread =
            last.map(|(_, restarts)| restarts + 1).or(is_new.then_some(0)).map_or(0, |due| next.restarts - due);
        let (origin, container) = (self.position.origin.clone(), Some((next.id.as_str().into(), next.restarts)));
        self.position = Position { origin, container, ..Position::default() };
        self.note((unread > 0).then(|| format!("of {unread} of its runs, which ended before they were read")));
        Some(next)
    }

    /// Reads one answer, and returns how long to wait before the next.
    async fn read(&mut self, container: &Container) -> Duration {
        let (before, opened) = (self.position.mark, self.drain.clock.now());
        let end = self.answer(container, opened).await;
        let (has_news, was_in_doubt) = (self.position.mark != before, std::mem::take(&mut self.is_in_doubt));
        match end {
            End::Whole => {
                self.is_caught_up = true;
                self.store_end();
                // A connection to the kubelet that breaks can look the same, so the last answer is one without news.
                match (container.has_ended, has_news) {
                    (true, false) => self.finish(),
                    (true, true) => {}
                    (false, _) => return Duration::from_secs(1),
                }
            }
            // Unless the file has an earlier line, nothing tells a rotation from an app that was silent at first.
            End::Missing(time) if before.is_none() => {
                let is_whole = self.line_time(container, None).await.is_some_and(|first| first < time);
                self.skip_to(time, (!is_whole).then(|| format!("from its start and before {time}, if there was any")));
            }
            // The log was rotated while the app was silent.
            End::Missing(time) if self.is_caught_up && time > opened => self.skip_to(time, None),
            End::Missing(time) if was_in_doubt => {
                self.skip_to(time, Some(format!("{} and before {time}", self.after())))
            }
            End::Absent if was_in_doubt && container.has_ended => self.finish(),
            // The answer may have been that of a newer container.
            End::Missing(_) | End::Absent if !was_in_doubt => {
                self.is_in_doubt = true;
                return DOUBT;
            }
            End::Missing(_) | End::Absent => return self.fail("the node does not give it out"),
            End::Overtaken => return DOUBT / 8,
            End::Cut => {
                self.is_caught_up = false;
                return DOUBT / 8;
            }
            End::Failed(why) => {
                self.is_caught_up &= container.has_ended || self.pod.metadata.deletion_timestamp.is_some();
                return self.fail(&why);
            }
        }
        Duration::ZERO
    }

    fn fail(&mut self, why: &str) -> Duration {
        self.failures += 1;
        if self.failures >= PATIENCE {
            let pod = &self.position.origin.pod;
            let trouble = Trouble::new("LogUnreadable", format!("cannot read the log of pod {pod}: {why}"));
            lock(&self.drain.ledger).set(Part::Pod(pod.clone()), Some(trouble));
        }
        BACKOFF.pause(self.failures)
    }

    fn recover(&mut self) {
        if std::mem::take(&mut self.failures) >= PATIENCE {
            lock(&self.drain.ledger).set(Part::Pod(self.position.origin.pod.clone()), None);
        }
    }

    fn skip_to(&mut self, time: Timestamp, gap: Option<String>) {
        self.position.mark = Some(Mark { time, count: 0 });
        self.note(gap);
    }

    /// Is done with the present container, whether or not all of it was read.
    fn finish(&mut self) {
        self.recover();
        if self.position.container.is_none() || std::mem::replace(&mut self.position.is_done, true) {
            return;
        }
        // A last line without a line break is sent here, and the mark is before it.
        let after = self.rest.as_ref().map_or_else(|| self.after(), |(time, _)| format!("after {time}"));
        let gap = (!std::mem::take(&mut self.is_caught_up)).then(|| format!("{after} and up to its end"));
        if let Some((time, text)) = self.rest.take() {
            self.drain.buffer.add(|batch| {
                self.push(batch, time, &text);
                self.store(batch);
            });
        }
        self.is_in_doubt = false;
        self.note(gap);
    }

    fn after(&self) -> String {
        self.position.mark.map_or("from its start".into(), |mark| format!("after {}", mark.time))
    }

    /// Puts the position into the buffer, with the announcement of a gap if there is one.
    fn note(&self, gap: Option<String>) {
        let origin = &self.position.origin;
        self.drain.buffer.add(|batch| {
            if let Some(span) = gap {
                let gap = format!("the node no longer has the log of {} ({}) {span}", origin.instance, origin.pod);
                self.drain.announce(batch, origin, gap);
            }
            self.store(batch);
        });
    }

    /// Confirming the end of a deleted pod's log takes seconds. A forwarder that takes over meanwhile finds the pod
    /// gone, and must know that its log was read. The next position that is stored replaces this one.
    fn store_end(&self) {
        if self.rest.is_none() && self.look().is_none_or(|pod| pod.metadata.deletion_timestamp.is_some()) {
            let position = Position { is_at_end: true, ..self.position.clone() };
            self.drain.buffer.add(|batch| batch.positions.insert(self.uid.clone(), Some(position)));
        }
    }

    fn store(&self, batch: &mut Batch) {
        batch.positions.insert(self.uid.clone(), Some(self.position.clone()));
    }
}
