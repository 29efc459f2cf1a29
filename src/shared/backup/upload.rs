//! A backup on its way to a place. IO: the place, and the clock.
#![expect(clippy::disallowed_methods, reason = "a record says when it was read back")]

use std::io::Write as _;

use age::stream::StreamWriter;
use anyhow::{Context as _, ensure};
use bko_base::error::hinted;
use jiff::Timestamp;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::digest::{Digest, Hasher};
use crate::download::CHUNK;
use crate::keys::{Recipient, encrypt};
use crate::place::{Place, Sink};
use crate::record::{BEGUN, LONGEST_RECORD, RECORD, RECORD_FORMAT, Record};
use crate::spill::Spill;

/// A backup that counts once [`finish`](Self::finish) succeeds. After an error call [`abort`](Self::abort); what
/// a dropped or killed one leaves is swept by a later [`Place::prune`].
pub struct Upload {
    place: Place,
    name: String,
    created: Timestamp,
    sink: Sink,
    cipher: Option<StreamWriter<Spill>>,
    encrypted: Spill,
    stored: Hasher,
    /// A write failed or was cancelled, so bytes are missing.
    has_gap: bool,
}

impl Upload {
    /// Begins a backup that is encrypted on its way. `now` becomes its time in listings and for retention.
    pub async fn begin(place: &Place, name: &str, recipients: &[Recipient], now: Timestamp) -> anyhow::Result<Self> {
        let encrypted = Spill::default();
        let cipher = Some(encrypt(recipients, encrypted.clone())?);
        Ok(Self { cipher, encrypted, ..Self::begin_encrypted(place, name, now).await? })
    }

    /// Begins a backup whose bytes are a file of age already.
    pub async fn begin_encrypted(place: &Place, name: &str, now: Timestamp) -> anyhow::Result<Self> {
        ensure!(
            name.ends_with(".age"),
            hinted(format!("{name:?} cannot be the name of a backup"), "use a name that ends with .age")
        );
        let mark = format!("{name}{BEGUN}");
        let begin = async {
            let was_begun = place.has(&mark).await?;
            if was_begun {
                // A killed run of this name has left them. If they stay, they only take room.
                let _ = place.discard_drafts(name).await;
            }
            let sink = place.create(name).await?;
            ensure!(
                !place.has(&format!("{name}{RECORD}")).await?,
                hinted("the record of an earlier backup with that name already exists", "choose another name")
            );
            if !was_begun {
                place.put(&mark, format!("{now}\n").as_bytes()).await?;
            }
            Ok(sink)
        };
        let sink = begin.await.with_context(|| format!("cannot write {}", place.locate(name)))?;
        let (place, name, encrypted, stored) = (place.clone(), name.to_owned(), Spill::default(), Hasher::default());
        Ok(Self { place, name, created: now, sink, cipher: None, encrypted, stored, has_gap: false })
    }

    /// Says about how many bytes will come at most, before the first. Without it, an object of a bucket ends at 156 GiB.
    pub fn reserve(&mut self, bytes: u64) -> anyhow::Result<()> {
        self.sink.reserve(bytes).with_context(|| format!("cannot write {}", self.place.locate(&self.name)))
    }

    /// Adds bytes.
    pub async fn write(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        ensure!(!std::mem::replace(&mut self.has_gap, true), GAP);
        for chunk in bytes.chunks(CHUNK) {
            match &mut self.cipher {
                Some(cipher) => cipher.write_all(chunk)?,
                None => self.encrypted.write_all(chunk)?,
            }
            self.store().await.with_context(|| format!("cannot write {}", self.place.locate(&self.name)))?;
        }
        self.has_gap = false;
        Ok(())
    }

    /// Adds all of `input`, and says what that was. The caller must know that its end is not its writer's death.
    pub async fn copy(&mut self, mut input: impl AsyncRead + Unpin) -> anyhow::Result<Digest> {
        let (mut buffer, mut hasher) = (vec![0; CHUNK], Hasher::default());
        loop {
            let count = input.read(&mut buffer).await.inspect_err(|_| self.has_gap = true)?;
            if count == 0 {
                return Ok(hasher.digest());
            }
            hasher.update(&buffer[..count]);
            self.write(&buffer[..count]).await?;
        }
    }

    async fn store(&mut self) -> anyhow::Result<()> {
        let bytes = self.encrypted.take();
        self.stored.update(&bytes);
        self.sink.write(&bytes).await
    }

    /// Ends the object, reads all of it back, and only then writes its record, with `about` in the clear.
    pub async fn finish(mut self, about: Value) -> anyhow::Result<Record> {
        let location = self.place.locate(&self.name);
        if let Err(error) = self.commit().await {
            self.abort().await;
            return Err(error.context(format!("cannot write {location}")));
        }
        let Self { place, name, created, stored, .. } = self;
        let digest = stored.digest();
        let found = place.read(&name).await?.expecting(digest.clone()).copy_to(&mut tokio::io::sink()).await;
        found.with_context(|| format!("cannot read {location} back"))?;
        let record = Record { format: RECORD_FORMAT, name, created, verified: Timestamp::now(), digest, about };
        let (file, text) = (format!("{}{RECORD}", record.name), serde_json::to_vec_pretty(&record)?);
        place.put(&file, &text).await?;
        let found = place.read(&file).await?.bytes(LONGEST_RECORD).await;
        let is_same = found
            .with_context(|| format!("{location} was uploaded, but its metadata file cannot be read back"))?
            == text;
        ensure!(
            is_same,
            hinted(format!("the record of {location} is not the one that was written"), "check the storage")
        );
        // A key that may not delete leaves the mark, and the record outweighs it.
        let _ = place.delete(&format!("{}{BEGUN}", record.name)).await;
        Ok(record)
    }

    async fn commit(&mut self) -> anyhow::Result<()> {
        ensure!(!self.has_gap, GAP);
        self.cipher.take().map(StreamWriter::finish).transpose()?;
        self.store().await?;
        ensure!(self.stored.digest().size > 0, "the backup is empty");
        self.sink.commit().await
    }

    /// Takes back what was written, as far as the place can be reached.
    pub async fn abort(self) {
        let Self { place, name, sink, .. } = self;
        if sink.abort().await.is_ok() && matches!(place.has(&name).await, Ok(false)) {
            let _ = place.delete(&format!("{name}{BEGUN}")).await;
        }
    }
}

const GAP: &str = "an earlier write failed, so the backup is incomplete";
