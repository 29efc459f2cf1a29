//! Chunks of NDJSON → its items. Pure.

use futures::{Stream, StreamExt as _};
use serde::de::DeserializeOwned;

use crate::Outcome;
use crate::error::{cut, failed, unreadable};

/// In bytes.
const LONGEST_LINE: usize = 4 << 20;

/// The items, up to the first failure. Empty lines, which keep a connection open, are skipped.
pub(crate) fn items<T: DeserializeOwned, B: AsRef<[u8]>>(
    address: impl ToString,
    chunks: impl Stream<Item = Outcome<B>> + Unpin,
) -> impl Stream<Item = Outcome<T>> {
    let lines = Lines { address: address.to_string(), chunks, buffer: Vec::new(), start: 0 };
    futures::stream::try_unfold(lines, async |mut lines| Ok(lines.next().await?.map(|item| (item, lines))))
}

struct Lines<S> {
    address: String,
    chunks: S,
    buffer: Vec<u8>,
    /// What is before it has been read.
    start: usize,
}

impl<B: AsRef<[u8]>, S: Stream<Item = Outcome<B>> + Unpin> Lines<S> {
    async fn next<T: DeserializeOwned>(&mut self) -> Outcome<Option<T>> {
        let mut searched = self.start;
        loop {
            let end = self.buffer[searched..].iter().position(|byte| *byte == b'\n').map(|at| searched + at);
            if end.unwrap_or(self.buffer.len()) - self.start > LONGEST_LINE {
                return Err(failed(format!("{} sent a line longer than {LONGEST_LINE} bytes", self.address)));
            }
            if let Some(end) = end {
                let line = self.buffer[self.start..end].trim_ascii();
                (self.start, searched) = (end + 1, end + 1);
                if !line.is_empty() {
                    return bko_base::json::from_slice(line)
                        .map(Some)
                        .map_err(|error| unreadable(&self.address, &error));
                }
                continue;
            }
            self.buffer.drain(..self.start);
            (self.start, searched) = (0, self.buffer.len());
            match self.chunks.next().await {
                Some(chunk) => self.buffer.extend_from_slice(chunk?.as_ref()),
                None if self.buffer.is_empty() => return Ok(None),
                None => return Err(cut(&self.address)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::is_temporary;

    /// A failure is whether it is temporary.
    async fn read(chunks: &[Result<&str, ()>]) -> Vec<Result<u32, bool>> {
        let items = items("a", futures::stream::iter(chunks.iter().map(|chunk| chunk.map_err(|()| cut(&"a")))));
        items.map(|item| item.map_err(|failure| is_temporary(&failure))).collect().await
    }

    #[tokio::test]
    async fn lines_do_not_depend_on_chunks() {
        assert_eq!(read(&[Ok("1"), Ok("2\n\n3\r\n4"), Ok(""), Ok("\n")]).await, [Ok(12), Ok(3), Ok(4)]);
    }

    #[tokio::test]
    async fn a_stream_that_is_cut_has_not_ended() {
        assert_eq!(read(&[Ok("1\n2")]).await, [Ok(1), Err(true)]);
        assert_eq!(read(&[Ok("1\n"), Err(()), Ok("2\n")]).await, [Ok(1), Err(true)]);
    }

    #[tokio::test]
    async fn a_line_has_a_limit() {
        assert_eq!(read(&[Ok(&" ".repeat(LONGEST_LINE)), Ok("1\n")]).await, [Err(false)]);
    }
}
