//! Brings each batch of a drain to its receiver, however long that takes. IO: the receiver.

use std::time::Duration;

use bko_runtime::backoff::Backoff;
use bko_runtime::lock;

use crate::buffer::Batch;
use crate::ledger::{Part, Trouble};
use crate::position::Origin;
use crate::reader::Drain;
use crate::receiver::Receiver;

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(30));
/// So often a batch is cut off before its records are suspected.
const CUTS: u32 = 3;

pub(crate) struct Delivery<'a> {
    drain: &'a Drain,
    receiver: Receiver,
    /// In a row.
    failures: u32,
}

impl<'a> Delivery<'a> {
    pub(crate) fn new(drain: &'a Drain, receiver: Receiver) -> Self {
        Self { drain, receiver, failures: 0 }
    }

    pub(crate) async fn run(mut self) {
        while let Err(trouble) = self.receiver.check().await {
            self.pause(trouble).await;
        }
        self.recover();
        let mut batch = Batch::new(self.drain.format);
        loop {
            self.drain.buffer.exchange(&mut batch).await;
            let announced = batch.gaps.len();
            let left_out = self.deliver(&mut batch).await;
            let lines = batch.count().saturating_sub(announced + left_out);
            lock(&self.drain.ledger).commit(&mut batch, lines, self.drain.clock.now());
        }
    }

    /// What the receiver refuses for good, or cuts off again and again, is halved until the lines at fault are alone.
    /// Returns how many records are left out.
    async fn deliver(&mut self, batch: &mut Batch) -> usize {
        let (mut left, mut cuts, mut left_out) = (Vec::from_iter(batch.parts().into_iter().rev()), 0, 0);
        while let Some(range) = left.pop() {
            let records = batch.records(&range);
            let Err(trouble) = self.send(records).await else {
                self.recover();
                continue;
            };
            // Halving would store the others again at each step.
            if let Some(refused) = trouble.refused_part {
                left_out += refused.min(range.len());
                batch.gaps.push(self.insist(format!("records were skipped: {trouble}")).await);
                continue;
            }
            cuts += u32::from(trouble.is_cut_off);
            let is_refused = trouble.reason == Trouble::LINES_REFUSED;
            let is_suspect = is_refused || (trouble.is_cut_off && cuts >= CUTS && self.probe().await.is_ok());
            let gap = match (is_suspect, range.len()) {
                (false, _) => Err(trouble),
                (true, 1) if is_refused => self.replace(records.len(), &trouble).await.map(Some),
                (true, 1) => self.single_out(records, &trouble).await,
                (true, _) => {
                    let middle = range.start.midpoint(range.end);
                    left.extend([middle..range.end, range.start..middle]);
                    continue;
                }
            };
            match gap {
                Ok(gap) => {
                    left_out += usize::from(gap.is_some());
                    batch.gaps.extend(gap);
                    self.recover();
                }
                Err(trouble) => {
                    left.push(range);
                    self.pause(trouble).await;
                }
            }
        }
        left_out
    }

    /// Returns the gap that replaces a record which is always cut off, or none if the receiver has taken it after all.
    ///
    /// A cut names no cause. So the record must fail each time, while the receiver takes all else in between. The runs
    /// differ in length, since a balancer with dead servers fails in a rhythm.
    async fn single_out(&mut self, record: &[u8], cut: &Trouble) -> Result<Option<String>, Trouble> {
        for run in 1..=CUTS {
            for _ in 0..run {
                if self.is_taken(record).await? {
                    return Ok(None);
                }
            }
            self.probe().await?;
            self.probe().await?;
        }
        let gap = self.replace(record.len(), cut).await.map_err(|mut trouble| {
            if let Some(other) = self.drain.format.other_framing().filter(|_| trouble.is_cut_off) {
                trouble.message =
                    format!("{trouble}; the receiver accepts no lines, so it may need the format {}", other.name());
            }
            trouble
        })?;
        // The gap may have been the first record after an outage.
        Ok((!self.is_taken(record).await?).then_some(gap))
    }

    /// False if it is cut off.
    async fn is_taken(&mut self, record: &[u8]) -> Result<bool, Trouble> {
        match self.send(record).await {
            Err(trouble) if trouble.is_cut_off => Ok(false),
            sent => sent.map(|()| true),
        }
    }

    /// Succeeds if the receiver is up: it takes a batch without records, or answers that it wants some.
    async fn probe(&mut self) -> Result<(), Trouble> {
        match self.receiver.send(&[]).await {
            Err(trouble) if trouble.reason == Trouble::LINES_REFUSED => Ok(()),
            sent => sent,
        }
    }

    /// Announces a gap in the place of a line. If that is refused too, the line was not at fault, and so it stays.
    async fn replace(&mut self, bytes: usize, refusal: &Trouble) -> Result<String, Trouble> {
        let gap = format!("a record of {bytes} bytes was skipped: {refusal}");
        self.announce(&gap).await.map(|()| gap)
    }

    /// Announces a gap, however long that takes.
    async fn insist(&mut self, gap: String) -> String {
        while let Err(trouble) = self.announce(&gap).await {
            self.pause(trouble).await;
        }
        self.recover();
        gap
    }

    async fn announce(&mut self, gap: &str) -> Result<(), Trouble> {
        let mut record = Vec::new();
        self.drain.encoder(&Origin::forwarder(), true).write(&mut record, self.drain.clock.now(), gap.as_bytes(), drop);
        self.send(&record).await
    }

    async fn send(&mut self, records: &[u8]) -> Result<(), Trouble> {
        self.receiver.send(records).await.inspect_err(|_| lock(&self.drain.ledger).count_error())
    }

    /// One failure may be a connection that had gone stale, so it takes two to say so.
    async fn pause(&mut self, trouble: Trouble) {
        if self.failures > 0 || [Trouble::ADDRESS_REFUSED, "Timeout"].contains(&trouble.reason) {
            lock(&self.drain.ledger).set(Part::Receiver, Some(trouble));
        }
        tokio::time::sleep(BACKOFF.pause(self.failures)).await;
        self.failures += 1;
    }

    fn recover(&mut self) {
        if std::mem::take(&mut self.failures) > 0 {
            lock(&self.drain.ledger).set(Part::Receiver, None);
        }
    }
}
