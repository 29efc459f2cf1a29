//! Where the lines of one drain wait: one batch fills while another is delivered. IO: none.
//!
//! When it is full, readers stop reading, and further lines wait on the nodes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_runtime::lock;
use jiff::Timestamp;
use tokio::sync::Notify;

use crate::format::{Encoder, Format};
use crate::position::Position;

const MOST_BYTES: usize = 512 << 10;
/// How long a batch that is not full waits for more.
const LINGER: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Batch {
    most_records: usize,
    /// Of one request. A batch may be larger, since it takes the last line of a container without waiting.
    most_bytes: usize,
    bytes: Vec<u8>,
    /// Where each record ends.
    ends: Vec<usize>,
    /// What those records say that announce gaps.
    pub(crate) gaps: Vec<String>,
    /// What holds for each pod once the receiver has taken it. A pod without a position is done with.
    pub(crate) positions: BTreeMap<Arc<str>, Option<Position>>,
}

impl Batch {
    pub(crate) fn new(format: Format) -> Self {
        // A batch of syslog costs a connection.
        let most_records = if format.is_syslog() { 10_000 } else { 500 };
        Self { most_records, most_bytes: format.most_bytes(), ..Self::default() }
    }

    pub(crate) fn push(&mut self, encoder: &Encoder, time: Timestamp, text: &[u8]) {
        encoder.write(&mut self.bytes, time, text, |end| self.ends.push(end));
    }

    pub(crate) fn count(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn records(&self, range: &Range<usize>) -> &[u8] {
        let start = |record: usize| record.checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.bytes[start(range.start)..start(range.end)]
    }

    /// Its records, in ranges that each fit one request.
    pub(crate) fn parts(&self) -> Vec<Range<usize>> {
        let fits = |part: Range<usize>| part.len() <= self.most_records && self.records(&part).len() <= self.most_bytes;
        let mut parts: Vec<Range<usize>> = Vec::new();
        for record in 0..self.count() {
            match parts.last_mut().filter(|part| fits(part.start..record + 1)) {
                Some(part) => part.end += 1,
                None => parts.push(record..record + 1),
            }
        }
        parts
    }

    fn is_empty(&self) -> bool {
        self.ends.is_empty() && self.positions.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.ends.len() >= self.most_records || self.bytes.len() >= MOST_BYTES
    }
}

pub(crate) struct Buffer {
    batch: Mutex<Batch>,
    /// Readers get room in the order in which they asked, so a loud pod starves no other.
    turn: tokio::sync::Mutex<()>,
    emptied: Notify,
    filled: Notify,
}

impl Buffer {
    pub(crate) fn new(format: Format) -> Self {
        Self { batch: Batch::new(format).into(), turn: ().into(), emptied: Notify::new(), filled: Notify::new() }
    }

    /// Waits for room, and lets `write` use it. It has to set its pod's position.
    pub(crate) async fn fill<T>(&self, write: impl FnOnce(&mut Batch) -> T) -> T {
        let _turn = self.turn.lock().await;
        while lock(&self.batch).is_full() {
            self.emptied.notified().await;
        }
        self.add(write)
    }

    /// The same without waiting, for the little that is said once for each container.
    pub(crate) fn add<T>(&self, write: impl FnOnce(&mut Batch) -> T) -> T {
        let mut batch = lock(&self.batch);
        let (was_empty, written) = (batch.is_empty(), write(&mut batch));
        if was_empty || batch.is_full() {
            self.filled.notify_one();
        }
        written
    }

    /// Waits for the next batch, and takes it in exchange for the last, whose memory is used again.
    pub(crate) async fn exchange(&self, last: &mut Batch) {
        last.bytes.clear();
        last.ends.clear();
        last.gaps.clear();
        last.positions.clear();
        self.until(|batch| !batch.is_empty()).await;
        let _ = tokio::time::timeout(LINGER, self.until(Batch::is_full)).await;
        std::mem::swap(last, &mut lock(&self.batch));
        self.emptied.notify_one();
    }

    async fn until(&self, holds: fn(&Batch) -> bool) {
        while !holds(&lock(&self.batch)) {
            self.filled.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use crate::position::Origin;

    #[test]
    fn no_request_is_larger_than_its_limit_with_all_around_the_lines() {
        let (mut batch, encoder) =
            (Batch::new(Format::Loki), Encoder::new(Format::Loki, "shop", &Origin::default(), false));
        (0..6).for_each(|_| batch.push(&encoder, Timestamp::UNIX_EPOCH, &vec![0x1b; 64 << 10]));
        (0..600).for_each(|_| batch.push(&encoder, Timestamp::UNIX_EPOCH, b"a"));
        let parts = batch.parts();
        assert!(
            parts.iter().all(|part| part.len() <= 500 && Format::Loki.body(batch.records(part)).1.len() <= 1_000_000)
        );
        assert!(parts.len() == 4 && parts.into_iter().flatten().eq(0..612));
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_batch_holds_readers_until_it_is_taken_and_another_lingers() {
        let (buffer, mut batch) = (Buffer::new(Format::Json), Batch::new(Format::Json));
        let encoder = Encoder::new(Format::Json, "shop", &Origin::default(), false);
        let line = |batch: &mut Batch| {
            batch.push(&encoder, Timestamp::UNIX_EPOCH, b"a");
        };
        for _ in 0..500 {
            buffer.fill(line).await;
        }
        tokio::task::yield_now().await;
        assert!(buffer.fill(line).now_or_never().is_none());
        assert!(buffer.exchange(&mut batch).now_or_never().is_some() && batch.count() == 500);
        buffer.fill(line).await;
        assert!(buffer.exchange(&mut batch).now_or_never().is_none());
        buffer.exchange(&mut batch).await;
        assert_eq!(batch.count(), 1);
    }
}
