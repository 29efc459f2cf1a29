//! One batch over one connection of syslog. IO: the given stream.
//!
//! Syslog acknowledges nothing, and a write proves only that the kernel has the bytes. But a receiver closes its side
//! when it has read to the end of ours, and resets it when it dies with bytes unread. So its close is the receipt.

use std::io::{self, ErrorKind};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};

/// A receiver that turns us away closes too, without waiting for our end. It gets this long to do so.
const HOLD: Duration = Duration::from_millis(250);
/// More than this cannot be written before such a receiver's reset arrives, so it is not held.
const BULK: usize = 256 << 10;

pub(crate) async fn send(mut stream: impl AsyncRead + AsyncWrite + Unpin, frames: &[u8]) -> io::Result<()> {
    stream.write_all(frames).await?;
    stream.flush().await?;
    let hold = if frames.len() < BULK { HOLD } else { Duration::ZERO };
    if let Ok(end) = tokio::time::timeout(hold, closed(&mut stream)).await {
        return end.and(Err(io::Error::other("it closed the connection before the end of the lines")));
    }
    stream.shutdown().await?;
    closed(&mut stream).await
}

async fn closed(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
    match tokio::io::copy(stream, &mut tokio::io::sink()).await {
        // Many close without the last word of TLS.
        Err(error) if error.kind() != ErrorKind::UnexpectedEof => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_close_after_our_end_is_a_receipt() {
        let (near, mut far) = tokio::io::duplex(64);
        let reads = async move { far.read_to_end(&mut Vec::new()).await.unwrap() };
        assert!(matches!(tokio::join!(send(near, b"1 a"), reads), (Ok(()), 3)));

        let (near, mut far) = tokio::io::duplex(64);
        far.shutdown().await.unwrap();
        assert!(send(near, b"1 a").await.is_err());

        let (near, _hangs) = tokio::io::duplex(64);
        assert!(tokio::time::timeout(Duration::from_secs(60), send(near, b"1 a")).await.is_err());
    }
}
