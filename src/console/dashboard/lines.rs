//! An answer of NDJSON, in batches that a page can take. IO: that answer's body.
#![expect(clippy::disallowed_methods, reason = "a batch is what comes within a time")]

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use axum::body::Body;
use futures::TryStreamExt as _;
use minijinja::value::Serde;
use minijinja::{Value, context};
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _};
use tokio::time::{Instant, timeout_at};
use tokio_util::io::StreamReader;

/// The most items and bytes of a batch. Beyond them the oldest are skipped, and counted.
const WINDOW: usize = 2000;
const BYTES: usize = 4 << 20;

pub(crate) struct Lines(tokio::io::Lines<Box<dyn AsyncBufRead + Send + Unpin>>);

#[derive(Default)]
pub(crate) struct Batch {
    lines: VecDeque<String>,
    bytes: usize,
    skipped: usize,
    pub(crate) is_last: bool,
}

impl Lines {
    pub(crate) fn new(body: Body) -> Self {
        let reader = StreamReader::new(body.into_data_stream().map_err(io::Error::other));
        Self((Box::new(reader) as Box<dyn AsyncBufRead + Send + Unpin>).lines())
    }

    /// What comes within a time.
    pub(crate) async fn within(&mut self, time: Duration) -> io::Result<Batch> {
        let (end, mut batch) = (Instant::now() + time, Batch::default());
        while Instant::now() < end && !batch.is_last {
            let Ok(line) = timeout_at(end, self.0.next_line()).await else { break };
            match line? {
                Some(line) => batch.push(line),
                None => batch.is_last = true,
            }
            tokio::task::consume_budget().await;
        }
        Ok(batch)
    }
}

impl Batch {
    fn push(&mut self, line: String) {
        self.bytes += line.len();
        self.lines.push_back(line);
        while self.lines.len() > WINDOW || self.bytes > BYTES {
            self.bytes -= self.lines.pop_front().map_or(0, |line| line.len());
            self.skipped += 1;
        }
    }

    pub(crate) fn items(&self) -> Vec<Value> {
        let item = |line: &String| serde_json::from_str::<serde_json::Value>(line).ok();
        self.lines.iter().filter_map(item).map(|item| Serde(item).into()).collect()
    }

    /// As a template gets it.
    pub(crate) fn value(&self, lines: Vec<Value>) -> Value {
        context! { lines, skipped => self.skipped }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_flood_leaves_its_last_lines_and_their_count() {
        let body = String::from_iter((0..5000).map(|number| format!("{number}\n")));
        let batch = Lines::new(body.into()).within(Duration::from_secs(600)).await.unwrap();
        let items = batch.items();
        assert_eq!((items.len(), items[0].as_i64(), batch.skipped, batch.is_last), (2000, Some(3000), 3000, true));
    }
}
