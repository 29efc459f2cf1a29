//! What the steps of a Job share, and the files that one leaves for the next.

use std::fs::File;
use std::io::{self, BufReader, Cursor, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use bko_apps_data_core::dump::job::{CA, KEY, LOG_URL, Order, URL};
use bko_apps_data_core::dump::key_id;
use bko_apps_data_core::restic::Saved;
use bko_backup::{Hasher, Identity, Place, Recipient};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::database::Database;
use crate::location;

/// How many bytes move at a time.
pub(crate) const CHUNK: usize = 256 << 10;
/// How many characters of an error are reported, so that its hint still fits into a termination message.
pub(crate) const LONGEST_CAUSE: usize = 400;
const NOTE: &str = "note.json";
/// A connection that lasts finds out within half a minute that the server's node is gone.
const KEEPALIVES: &str = "keepalives_idle=10&keepalives_interval=5&keepalives_count=4&tcp_user_timeout=30000";
/// The first bytes of a zstd frame. An archive of `pg_dump` begins with `PGDMP`.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

pub(crate) struct Job<'a> {
    pub(crate) order: Order,
    pub(crate) work: &'a Path,
    pub(crate) scratch: &'a Path,
    pub(crate) secrets: &'a Path,
}

impl Job<'_> {
    /// The encrypted dump or base.
    pub(crate) fn file(&self) -> PathBuf {
        self.work.join("dump.age")
    }

    /// What it holds.
    pub(crate) fn decrypted(&self) -> anyhow::Result<impl Read + use<>> {
        let file = BufReader::with_capacity(CHUNK, File::open(self.file()).context("cannot open the dump")?);
        bko_backup::decrypt(&[self.identity()?], file).context(
            "the project's backup key cannot decrypt the dump, which is damaged or was encrypted with another key",
        )
    }

    /// The dump of a PostgreSQL as `pg_restore` reads it, whether it was stored or an earlier step has handed it over.
    pub(crate) fn archive(&self) -> anyhow::Result<Box<dyn Read + Send>> {
        decompressed(self.decrypted()?).context("cannot read the dump")
    }

    /// Leaves what the next steps must know of the dump.
    pub(crate) fn write_note(&self, note: &impl Serialize) -> anyhow::Result<()> {
        std::fs::write(self.work.join(NOTE), serde_json::to_vec(note)?).context("cannot write to the Job's disk")
    }

    pub(crate) fn note<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        Ok(bko_base::json::from_slice(
            &std::fs::read(self.work.join(NOTE)).context("the Job's dump step left no result, so try again")?,
        )?)
    }

    pub(crate) fn secret(&self, name: &str) -> anyhow::Result<String> {
        std::fs::read_to_string(self.secrets.join(name)).with_context(|| format!("cannot read the Job's {name:?}"))
    }

    pub(crate) fn identity(&self) -> anyhow::Result<Identity> {
        Identity::from_hex(&self.secret(KEY)?).ok().context("the Job's key is not 64 digits")
    }

    /// The operator's public keys.
    pub(crate) fn recipients(&self) -> anyhow::Result<Vec<Recipient>> {
        location::recipients(&self.order.place)
    }

    /// Those and the project's.
    pub(crate) fn all_recipients(&self) -> anyhow::Result<Vec<Recipient>> {
        Ok([self.recipients()?, vec![self.identity()?.recipient()]].concat())
    }

    pub(crate) fn key_id(&self) -> anyhow::Result<String> {
        self.secret(KEY).map(|secret| key_id(&secret))
    }

    /// The tenant's database, once it answers.
    pub(crate) fn database(&self) -> anyhow::Result<Database> {
        let ca = self.secret(CA).ok().filter(|pem| !pem.trim().is_empty());
        let database = Database::new(self.secret(URL)?.trim(), self.order.reader.as_deref())?;
        let database = database.trusting(ca, &self.scratch.join(CA))?;
        database.wait(|| false).context("cannot connect to the database")?;
        Ok(database)
    }

    /// Its server, for the role that reads the log.
    pub(crate) fn streamer(&self) -> anyhow::Result<Database> {
        Ok(Database::new(self.secret(LOG_URL)?.trim(), None)?.with_options(KEEPALIVES))
    }

    /// The folder of its dumps.
    pub(crate) fn place(&self) -> anyhow::Result<Place> {
        location::open(&self.order.place)?.below(&self.order.folder)
    }
}

/// What a zstd stream holds. Any other stream is returned as it is.
fn decompressed(mut stream: impl Read + Send + 'static) -> io::Result<Box<dyn Read + Send>> {
    let mut head = Vec::new();
    stream.by_ref().take(ZSTD_MAGIC.len() as u64).read_to_end(&mut head)?;
    let is_compressed = head == ZSTD_MAGIC;
    let whole = Cursor::new(head).chain(stream);
    if is_compressed { Ok(Box::new(zstd::Decoder::new(whole)?)) } else { Ok(Box::new(whole)) }
}

/// A stream, and the digest of what has passed.
pub(crate) struct Hashed<T>(pub(crate) T, pub(crate) Hasher);

impl<T> Hashed<T> {
    pub(crate) fn new(stream: T) -> Self {
        Self(stream, Hasher::default())
    }

    pub(crate) fn sha256(&self) -> Option<String> {
        Some(self.1.digest().sha256)
    }
}

impl<T: Read> Hashed<T> {
    /// Reads the rest, and fails unless all of it was the one file of this snapshot.
    pub(crate) fn expect_all_of(mut self, saved: &Saved) -> anyhow::Result<()> {
        io::copy(&mut self, &mut io::sink())?;
        ensure!(
            self.sha256() == saved.sha256,
            "the SHA-256 of the downloaded data differs from that of the saved data"
        );
        Ok(())
    }
}

impl<T: Read> Read for Hashed<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|count| self.1.update(&buffer[..*count]))
    }
}

impl<T: Write> Write for Hashed<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).inspect(|count| self.1.update(&bytes[..*count]))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(file: &[u8]) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        decompressed(Cursor::new(file.to_vec()))?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    #[test]
    fn an_archive_reads_the_same_with_and_without_zstd_and_a_cut_one_fails() {
        let archive = format!("PGDMP{}", "a row\n".repeat(100_000)).into_bytes();
        let compressed = zstd::encode_all(archive.as_slice(), 1).unwrap();
        assert_eq!(read(&archive).unwrap(), archive);
        assert_eq!(read(&compressed).unwrap(), archive);
        assert_eq!(read(b"PG").unwrap(), b"PG");
        assert_eq!(read(&compressed[..compressed.len() - 1]).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
