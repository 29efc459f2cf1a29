//! One request for a container's log, into the buffer. IO: the API server.

use std::pin::pin;
use std::time::Duration;

use futures::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _};
use jiff::Timestamp;
use kube::api::LogParams;
use tokio::time::{sleep, timeout};

use super::Reader;
use crate::buffer::Batch;
use crate::containers::{self, Container};
use crate::cursor::{self, Cursor, Step};

const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// After so much silence, a second request asks whether the stream has stalled. It doubles while the app is quiet.
const SILENCE: Duration = Duration::from_secs(10);
const LONGEST_SILENCE: Duration = Duration::from_secs(80);
/// An open stream still has the lines of a deleted pod. They wait so long for a receiver that takes nothing.
const AFTERLIFE: Duration = Duration::from_secs(600);

/// How an answer ended.
pub(super) enum End {
    /// With the last line that the node had.
    Whole,
    /// The node has nothing between the position and this time.
    Missing(Timestamp),
    /// The node has nothing of this container, or nothing from the position on.
    Absent,
    /// The pod has changed, so it may be that of another container.
    Overtaken,
    /// It broke, stalled or leapt.
    Cut,
    Failed(String),
}

impl Reader {
    pub(super) async fn answer(&mut self, container: &Container, opened: Timestamp) -> End {
        let log = match timeout(OPEN_TIMEOUT, self.open(container)).await {
            Ok(Ok(Some(log))) => log,
            Ok(Ok(None)) => return End::Overtaken,
            Ok(Err(kube::Error::Api(status))) if [400, 404].contains(&status.code) => return End::Absent,
            Ok(Err(kube::Error::Api(status))) => return End::Failed(status.message),
            Ok(Err(error)) => return End::Failed(error.to_string()),
            Err(_) => return End::Failed("the API server does not answer".into()),
        };
        let begun = container.started.filter(|_| !self.is_caught_up).map(|started| started.max(self.drain.since));
        let (mut log, mut cursor) = (pin!(log), Cursor::new(self.position.mark, opened).due_from(begun));
        let (mut silence, mut is_overdue) = (SILENCE, false);
        loop {
            let mut bytes = match timeout(silence, log.fill_buf()).await {
                Ok(Ok([])) => return self.ended(&cursor),
                Ok(Ok(bytes)) => bytes,
                Ok(Err(_)) => return End::Cut,
                Err(_) if is_overdue => return End::Cut,
                Err(_) => {
                    is_overdue = self.is_overdue(container).await;
                    silence = if is_overdue { SILENCE / 2 } else { LONGEST_SILENCE.min(2 * silence) };
                    continue;
                }
            };
            let length = bytes.len();
            if let Some(end) = self.take(&mut cursor, &mut bytes).await {
                return end;
            }
            log.consume_unpin(length);
            (silence, is_overdue) = (SILENCE, false);
        }
    }

    fn params(&self, container: &Container) -> LogParams {
        let (name, previous) = (containers::name(&self.pod).cloned(), container.is_previous);
        LogParams { container: name, previous, timestamps: true, ..LogParams::default() }
    }

    /// A request cannot name a container's id. So the pod is read once more, to see that it is still the same.
    async fn open(&self, container: &Container) -> kube::Result<Option<impl AsyncBufRead + use<>>> {
        let (api, name, since) = (&self.drain.api, &self.position.origin.pod, self.drain.since);
        let since_time = self.position.mark.and_then(cursor::since).max(Some(since));
        let params = LogParams { follow: !container.has_ended, since_time, ..self.params(container) };
        let log = api.log_stream(name, &params).await?;
        let is_same = |it: &Container| it.id == container.id && it.is_previous == container.is_previous;
        let pod = api.get_opt(name).await?;
        Ok(pod.is_none_or(|pod| containers::served(&pod, since).iter().any(is_same)).then_some(log))
    }

    /// Brings all of these bytes into the buffer, unless the answer ends with them.
    async fn take(&mut self, cursor: &mut Cursor, bytes: &mut &[u8]) -> Option<End> {
        let (drain, uid, origin) = (self.drain.clone(), self.uid.clone(), self.position.origin.clone());
        let mut abandoned = pin!(async {
            while drain.pod(&origin.pod, &uid).is_some() {
                sleep(LONGEST_SILENCE).await;
            }
            sleep(AFTERLIFE).await;
        });
        loop {
            tokio::select! {
                biased;
                taken = drain.buffer.fill(|batch| self.write(batch, cursor, bytes)) => match taken {
                    Ok(false) => {}
                    Ok(true) => break,
                    Err(end) => return Some(end),
                },
                () = &mut abandoned => return Some(End::Cut),
            }
        }
        if cursor.has_found_log() {
            self.recover();
        }
        None
    }

    /// Returns whether the batch had room for all.
    fn write(&mut self, batch: &mut Batch, cursor: &mut Cursor, bytes: &mut &[u8]) -> Result<bool, End> {
        let now = self.drain.clock.now();
        let taken = loop {
            match cursor.next(bytes, now) {
                Some(Step::Line(time, text)) => self.push(batch, time, text),
                Some(Step::Missing(time)) => break Err(End::Missing(time)),
                Some(Step::Leap) => break Err(End::Cut),
                None => break Ok(true),
            }
            if batch.is_full() {
                break Ok(false);
            }
        };
        if self.position.mark != cursor.mark {
            (self.position.mark, self.is_caught_up, self.is_in_doubt, self.rest) = (cursor.mark, false, false, None);
            self.store(batch);
        }
        taken
    }

    fn ended(&mut self, cursor: &Cursor) -> End {
        if !cursor.has_found_log() {
            return End::Absent;
        }
        self.recover();
        self.rest = cursor.rest().map(|(time, text)| (time, text.to_vec()));
        End::Whole
    }

    /// Whether a silent stream should have brought something: its end, or a line that the node has.
    async fn is_overdue(&mut self, container: &Container) -> bool {
        let served = self.look().map(|pod| containers::served(&pod, self.drain.since)).unwrap_or_default();
        if !served.iter().any(|it| it.id == container.id && !it.has_ended) {
            return true;
        }
        let last = self.line_time(container, Some(1)).await;
        let known = self.position.mark.map_or(self.drain.since, |mark| mark.time);
        // The last piece of a long line is later than the line, so the same time is no reason twice.
        last > Some(known) && std::mem::replace(&mut self.probed, last) != last
    }

    /// The time of the first line in the present file, or in its tail.
    pub(super) async fn line_time(&self, container: &Container, tail_lines: Option<i64>) -> Option<Timestamp> {
        let params = LogParams { tail_lines, limit_bytes: Some(64), ..self.params(container) };
        let mut line = Vec::new();
        let read = async {
            let log = self.drain.api.log_stream(&self.position.origin.pod, &params).await.ok()?;
            pin!(log).take(64).read_to_end(&mut line).await.ok()
        };
        timeout(OPEN_TIMEOUT, read).await.ok()??;
        cursor::stamp(&line).map(|(time, _)| time)
    }
}
