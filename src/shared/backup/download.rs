//! An object on its way back. Only a download that ends without an error was whole.

use std::io::{self, Read};

use anyhow::{anyhow, ensure};
use bko_base::error::{hinted, one_line};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_util::io::StreamReader;

use crate::digest::{Digest, Hasher};
use crate::keys::{Identity, decrypt};

/// How many bytes move at a time.
pub(crate) const CHUNK: usize = 256 << 10;
/// The header of age has about 100 bytes for each recipient.
const LONGEST_HEAD: usize = 64 << 10;

pub(crate) type Chunks = BoxStream<'static, anyhow::Result<Bytes>>;

/// The bytes of an object.
pub struct Download(Chunks);

impl Download {
    pub(crate) fn new(chunks: Chunks) -> Self {
        Self(chunks.fuse().boxed())
    }

    /// Fails at the end unless the bytes were these.
    pub fn expecting(self, wanted: Digest) -> Self {
        let next = |(mut chunks, mut hasher, wanted): (Chunks, Hasher, Digest)| async move {
            let Some(chunk) = chunks.try_next().await? else {
                let found = hasher.digest();
                ensure!(
                    found == wanted,
                    hinted(
                        format!(
                            "the backup is truncated or damaged: {wanted} were written, but {found} were read back"
                        ),
                        "check the storage, and take another backup"
                    )
                );
                return Ok(None);
            };
            hasher.update(&chunk);
            Ok(Some((chunk, (chunks, hasher, wanted))))
        };
        Self::new(stream::try_unfold((self.0, Hasher::default(), wanted), next).boxed())
    }

    /// The bytes that were encrypted.
    pub fn decrypted(self, identities: &[Identity]) -> Self {
        let (identities, input, (sender, receiver)) = (identities.to_vec(), self.blocking(), mpsc::channel(2));
        let work = tokio::task::spawn_blocking(move || {
            let mut plain = decrypt(&identities, input)?;
            loop {
                let mut chunk = Vec::with_capacity(CHUNK);
                if plain.by_ref().take(CHUNK as u64).read_to_end(&mut chunk)? == 0 {
                    return anyhow::Ok(());
                }
                sender.blocking_send(Bytes::from(chunk)).map_err(|_| anyhow!("the reader stopped reading"))?;
            }
        });
        let chunks = stream::try_unfold((receiver, work), |(mut receiver, work)| async move {
            match receiver.recv().await {
                Some(chunk) => Ok(Some((chunk, (receiver, work)))),
                None => work.await?.map(|()| None),
            }
        });
        Self::new(chunks.boxed())
    }

    /// Whether it is a file of age that this key opens. Only its head is read.
    pub async fn is_opened_by(mut self, identity: &Identity) -> anyhow::Result<bool> {
        let mut head = Vec::new();
        while head.len() < LONGEST_HEAD {
            let Some(chunk) = self.0.try_next().await? else { break };
            head.extend_from_slice(&chunk);
        }
        Ok(decrypt(std::slice::from_ref(identity), head.as_slice()).is_ok())
    }

    /// Writes everything to `output`, and flushes it.
    pub async fn copy_to(mut self, output: &mut (impl AsyncWrite + Unpin)) -> anyhow::Result<Digest> {
        let mut hasher = Hasher::default();
        while let Some(chunk) = self.0.try_next().await? {
            hasher.update(&chunk);
            output.write_all(&chunk).await?;
        }
        output.flush().await?;
        Ok(hasher.digest())
    }

    /// All of a small object.
    pub async fn bytes(mut self, most: usize) -> anyhow::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        while let Some(chunk) = self.0.try_next().await? {
            ensure!(bytes.len() + chunk.len() <= most, "the file is larger than {most} bytes");
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes)
    }

    /// For what takes a reader.
    pub fn into_reader(self) -> impl AsyncRead + Send + Unpin + 'static {
        StreamReader::new(self.0.map_err(|error| io::Error::other(one_line(&error))))
    }

    /// For a thread that may block.
    pub(crate) fn blocking(self) -> impl Read + Send + 'static {
        Blocking(Handle::current(), self.into_reader())
    }
}

struct Blocking<R>(Handle, R);

impl<R: AsyncRead + Unpin> Read for Blocking<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.block_on(tokio::io::AsyncReadExt::read(&mut self.1, buffer))
    }
}
