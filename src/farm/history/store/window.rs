//! A window of a log. Only the chunks that can have its lines are decompressed.

use std::ops::Range;

use bko_farm_history_core::answer::Window;
use bko_farm_history_core::question::{Log, WINDOW};
use bko_farm_history_core::report::Line;
use rusqlite::Connection;

use super::error::Result;
use super::live::Live;
use super::{chunk, erased, logs, sql};

/// A window ends before its text exceeds this, unless it is empty.
const MOST_BYTES: usize = 1 << 20;

pub(super) fn window(db: &Connection, live: &Live, asked: &Log) -> Result<Option<Window>> {
    let (text, tail) = (sql::searched(&asked.q)?, live.get(&asked.build).tail);
    let has_ended = "SELECT status != 'running' FROM builds WHERE id = ?";
    let Some(is_final) = sql::value(db, has_ended, [&asked.build])? else { return Ok(None) };
    let written = logs::written(db, &asked.build)?;
    let tail = &tail[tail.partition_point(|line| line.number <= written.lines)..];
    let total = tail.last().map_or(written.lines, |line| line.number);
    if written.is_dropped {
        let is_erased = erased::has(db, &asked.build)?;
        return Ok(Some(Window { total, is_final, is_dropped: true, is_erased, ..Window::default() }));
    }
    let search = Search { db, chunks: candidates(db, asked, &text)?, tail, step: asked.step, text: &text };
    let wanted = asked.from.unwrap_or(1)..asked.before.unwrap_or(u32::MAX);
    let limit = asked.limit.unwrap_or(WINDOW).clamp(1, WINDOW);
    let lines = search.lines(&wanted, asked.from.is_some(), limit as usize)?;
    let seen = match (lines.first(), lines.last()) {
        (Some(first), Some(last)) => first.number..last.number + 1,
        _ => wanted,
    };
    let earlier = search.lines(&(1..seen.start), false, 1)?.first().map(|line| line.number + 1);
    let later = search.lines(&(seen.end..u32::MAX), true, 1)?.first().map(|line| line.number);
    Ok(Some(Window { lines, total, earlier, later, is_final, is_dropped: false, is_erased: false }))
}

/// The rows of the chunks that may have a match, with the numbers of their lines, in order.
fn candidates(db: &Connection, asked: &Log, text: &str) -> Result<Vec<(i64, Range<u32>)>> {
    let all = "SELECT rowid, first, last + 1, iif(?2, steps, x''), iif(?3, trigrams, x'') FROM chunks
        WHERE id = ?1 ORDER BY first";
    let found = sql::all(db, all, (&asked.build, asked.step.is_some(), !text.is_empty()), |row| {
        let (steps, trigrams): (Vec<u8>, Vec<u8>) = (row.get(3)?, row.get(4)?);
        let may_match = asked.step.is_none_or(|step| chunk::has_step(&steps, step)) && chunk::may_have(&trigrams, text);
        Ok(may_match.then_some((row.get(0)?, row.get(1)?..row.get(2)?)))
    })?;
    Ok(found.into_iter().flatten().collect())
}

struct Search<'a> {
    db: &'a Connection,
    chunks: Vec<(i64, Range<u32>)>,
    tail: &'a [Line],
    step: Option<u32>,
    text: &'a str,
}

impl Search<'_> {
    /// The first or the last matches among these numbers, in order.
    fn lines(&self, numbers: &Range<u32>, is_forward: bool, limit: usize) -> Result<Vec<Line>> {
        let chunks = self.chunks.iter().filter(|(_, has)| has.start < numbers.end && numbers.start < has.end);
        let pieces = turned(chunks.map(Some).chain([None]).collect(), is_forward);
        let (mut found, mut bytes) = (Vec::new(), 0);
        'pieces: for piece in pieces {
            let lines = piece.map_or_else(|| Ok(self.tail.to_vec()), |(row, has)| self.chunk(*row, has.start))?;
            for line in turned(lines, is_forward) {
                if !numbers.contains(&line.number) || !self.matches(&line) {
                    continue;
                }
                bytes += line.text.len();
                if bytes > MOST_BYTES && !found.is_empty() {
                    break 'pieces;
                }
                found.push(line);
                if found.len() == limit {
                    break 'pieces;
                }
            }
        }
        Ok(turned(found, is_forward))
    }

    fn chunk(&self, row: i64, first: u32) -> Result<Vec<Line>> {
        let data: Option<Vec<u8>> = sql::value(self.db, "SELECT data FROM chunks WHERE rowid = ?", [row])?;
        chunk::unpack(&data.unwrap_or_default(), first)
    }

    fn matches(&self, line: &Line) -> bool {
        self.step.is_none_or(|step| step == line.step)
            && (self.text.is_empty() || chunk::plain(&line.text).contains(self.text))
    }
}

fn turned<T>(mut items: Vec<T>, is_forward: bool) -> Vec<T> {
    if !is_forward {
        items.reverse();
    }
    items
}
