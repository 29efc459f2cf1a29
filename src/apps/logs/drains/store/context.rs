//! Adds the lines around the matches of a search. IO: the store.
//!
//! The store's own `stream_context` counts the lines of a stream, which has all instances of an app. So the neighbours
//! of each match are selected by its pod.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use jiff::SignedDuration;

use super::Store;
use super::query::{self, Side};
use super::record::Record;
use super::search::MAX_ANSWER_BYTES;
use super::wire::Search;

/// How far from a match its neighbours are looked for. A busy instance has them in the first span, which is cheap.
const SPANS: [SignedDuration; 2] = [SignedDuration::from_secs(5), SignedDuration::from_hours(1)];
/// Older matches are left out after this time, so that the answer comes before the client gives up.
const TIME_LIMIT: Duration = Duration::from_secs(15);

/// The matches and their neighbours in order, each with whether it is only a neighbour, and whether older matches were
/// left out. `matches` has the oldest first.
pub(super) async fn surround(
    store: &Store,
    app_uid: &str,
    search: &Search,
    mut matches: Vec<Record>,
) -> anyhow::Result<(Vec<(Record, bool)>, bool)> {
    let (start, mut bytes, mut lines) = (Instant::now(), 0, BTreeMap::new());
    while bytes < MAX_ANSWER_BYTES
        && start.elapsed() < TIME_LIMIT
        && let Some(found) = matches.pop()
    {
        let side = |side, count| neighbours(store, app_uid, search, &found, (side, count));
        let (before, after) =
            tokio::try_join!(side(Side::Before, search.around.before), side(Side::After, search.around.after))?;
        let context = before.into_iter().chain(after).map(|record| (record, true));
        for (record, is_context) in context.chain([(found, false)]) {
            let line = lines.entry((record.order(), record.pod.clone())).or_insert_with(|| {
                bytes += record.text.len().max(record.raw.len());
                (record, is_context)
            });
            line.1 &= is_context;
        }
    }
    Ok((lines.into_values().collect(), !matches.is_empty()))
}

async fn neighbours(
    store: &Store,
    app_uid: &str,
    search: &Search,
    found: &Record,
    (side, count): (Side, u32),
) -> anyhow::Result<Vec<Record>> {
    let mut records = Vec::new();
    for span in SPANS {
        if records.len() < count as usize {
            let query = query::neighbours(app_uid, search, found, (side, count), span);
            records = store.select(&query, count, MAX_ANSWER_BYTES).await?.0;
        }
    }
    Ok(records)
}
