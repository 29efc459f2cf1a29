//! The lines of a pod's log. IO: reads the API server's answer.

use std::io;

use futures::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, Stream};

/// A longer line comes in pieces, so a pod cannot fill the reader's memory.
const LONGEST_LINE: u64 = 1 << 20;

/// The lines of [`kube::Api::log_stream`], without their ends. If the answer breaks off, an error is the last item.
pub fn lines(log: impl AsyncBufRead) -> impl Stream<Item = io::Result<String>> {
    futures::stream::try_unfold(Box::pin(log), |mut log| async move {
        let mut line = Vec::new();
        let bytes = log.as_mut().take(LONGEST_LINE).read_until(b'\n', &mut line).await?;
        Ok((bytes > 0).then(|| (String::from_utf8_lossy(&line).trim_end_matches(['\n', '\r']).to_owned(), log)))
    })
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt as _;

    use super::*;

    #[tokio::test]
    async fn any_bytes_become_lines_of_bounded_length() {
        let long = "x".repeat(1 << 20);
        let log = [b"a\r\n\n\xff\n", long.as_bytes(), b"rest"].concat();
        let read: Vec<_> = lines(log.as_slice()).try_collect().await.unwrap();
        assert!(read == ["a", "", "\u{fffd}", &long, "rest"]);
    }
}
