//! An object of unknown size on its way into a bucket. One part is sent while the next one fills.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use anyhow::{Context as _, ensure};
use bko_base::error::hinted;
use bytes::Bytes;
use http::header;
use roxmltree::Document;
use rusty_s3::Method;
use tokio_util::task::AbortOnDropHandle;

use super::refusal::{Refusal, elements, text};
use super::s3::{Bucket, Request};

/// The size of parts, unless the object is known to need larger ones.
const PART: usize = 16 << 20;
/// Two parts are in memory at a time.
const LARGEST_PART: u64 = 512 << 20;
/// An object that is in memory as a whole goes in one request up to this size.
const LARGEST_AT_ONCE: usize = 128 << 20;
const MOST_PARTS: usize = 10_000;

pub(crate) struct Parts {
    bucket: Arc<Bucket>,
    key: String,
    /// Some servers demand that all parts have one size.
    part: usize,
    filling: Vec<u8>,
    /// There is none while the object fits one part.
    upload: Option<String>,
    sending: Option<AbortOnDropHandle<anyhow::Result<String>>>,
    etags: Vec<String>,
}

impl Parts {
    pub(super) fn new(bucket: Arc<Bucket>, key: String) -> Self {
        Self { bucket, key, part: PART, filling: Vec::new(), upload: None, sending: None, etags: Vec::new() }
    }

    pub(super) fn reserve(&mut self, bytes: u64) -> anyhow::Result<()> {
        ensure!(self.upload.is_none(), "the size was announced after the first part was uploaded");
        let part = part_for(bytes)
            .ok_or_else(|| hinted("the backup is larger than 4.7 TiB", "back up to a folder instead"))?;
        self.part = self.part.max(part);
        Ok(())
    }

    /// Before the only write, which has so many bytes.
    pub(super) fn at_once(&mut self, bytes: usize) {
        if bytes <= LARGEST_AT_ONCE {
            self.part = bytes;
        }
    }

    pub(super) async fn write(&mut self, mut bytes: &[u8]) -> anyhow::Result<()> {
        while !bytes.is_empty() {
            if self.filling.len() == self.part {
                self.send().await?;
            }
            let (now, later) = bytes.split_at(bytes.len().min(self.part - self.filling.len()));
            self.filling.reserve_exact(self.part - self.filling.len());
            self.filling.extend_from_slice(now);
            bytes = later;
        }
        Ok(())
    }

    async fn send(&mut self) -> anyhow::Result<()> {
        self.settle().await?;
        let most = (self.part as u64 * MOST_PARTS as u64) >> 30;
        ensure!(
            self.etags.len() < MOST_PARTS,
            hinted(format!("the backup is larger than {most} GiB"), "back up to a folder instead")
        );
        let upload = match &self.upload {
            Some(upload) => upload.clone(),
            None => {
                let (_, answer) = self.bucket.ask(&Request::new(Method::Post, &self.key, &[("uploads", "")])).await?;
                let document = Document::parse(&answer)?;
                let upload = text(document.root_element(), "UploadId").context("the server did not start an upload")?;
                self.upload.insert(upload.to_owned()).clone()
            }
        };
        let (bucket, key, number) = (self.bucket.clone(), self.key.clone(), (self.etags.len() + 1).to_string());
        let body = Bytes::from(std::mem::take(&mut self.filling));
        self.sending = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let request = Request::new(Method::Put, &key, &[("partNumber", &number), ("uploadId", &upload)]);
            let (headers, _) = bucket.ask(&Request { body, ..request }).await?;
            Ok(headers.get(header::ETAG).context("the server returned no ETag for a part")?.to_str()?.to_owned())
        })));
        Ok(())
    }

    async fn settle(&mut self) -> anyhow::Result<()> {
        if let Some(sending) = self.sending.take() {
            self.etags.push(sending.await??);
        }
        Ok(())
    }

    pub(super) async fn commit(&mut self) -> anyhow::Result<()> {
        let Some(upload) = self.upload.clone() else {
            let body = std::mem::take(&mut self.filling).into();
            return create(&self.bucket, Request { body, ..Request::new(Method::Put, &self.key, &[]) }).await;
        };
        self.send().await?;
        self.settle().await?;
        let part = |(number, etag): (u32, &String)| {
            let etag = etag.replace('&', "&amp;").replace('<', "&lt;");
            format!("<Part><ETag>{etag}</ETag><PartNumber>{number}</PartNumber></Part>")
        };
        let parts: String = (1..).zip(&self.etags).map(part).collect();
        let body = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>").into();
        create(&self.bucket, Request { body, ..Request::new(Method::Post, &self.key, &[("uploadId", &upload)]) })
            .await?;
        self.upload = None;
        Ok(())
    }

    pub(super) async fn abort(mut self) -> anyhow::Result<()> {
        // A part that arrives after the abort would be kept.
        let _ = self.settle().await;
        match &self.upload {
            Some(upload) => abort(&self.bucket, &self.key, upload).await,
            None => Ok(()),
        }
    }
}

/// Whole MiB, with room for what encryption and tar add.
fn part_for(bytes: u64) -> Option<usize> {
    let part = bytes.saturating_add(bytes / 50).div_ceil(MOST_PARTS as u64).next_multiple_of(1 << 20);
    usize::try_from(part).ok().filter(|_| part <= LARGEST_PART)
}

/// Sends the request that makes the object appear, on the condition that there is none if the server knows conditions.
async fn create(bucket: &Bucket, mut request: Request<'_>) -> anyhow::Result<()> {
    loop {
        let is_conditional = !bucket.learned.lacks_conditions.load(Relaxed);
        request.headers = Vec::from_iter(is_conditional.then_some(("if-none-match", "*")));
        let Err(error) = bucket.ask(&request).await else { return Ok(()) };
        match error.downcast_ref::<Refusal>() {
            Some(refusal) if is_conditional && refusal.is_not_implemented() => {
                bucket.learned.lacks_conditions.store(true, Relaxed);
            }
            // The answer to an earlier attempt was lost. Reading back shows whose object it is.
            Some(refusal) if refusal.repeated && (refusal.status == 412 || refusal.code == "NoSuchUpload") => {
                return Ok(());
            }
            _ => return Err(error),
        }
    }
}

async fn abort(bucket: &Bucket, key: &str, upload: &str) -> anyhow::Result<()> {
    bucket.ask(&Request::new(Method::Delete, key, &[("uploadId", upload)])).await.map(drop)
}

/// Aborts the uploads of a key that a killed run left open. Their parts are paid for, and no listing shows them.
pub(super) async fn abort_all(bucket: &Bucket, key: &str) -> anyhow::Result<()> {
    let (_, answer) = bucket.ask(&Request::new(Method::Get, "", &[("prefix", key), ("uploads", "")])).await?;
    let document = Document::parse(&answer)?;
    let ours = elements(&document, "Upload").filter(|upload| text(*upload, "Key") == Some(key));
    let uploads: Vec<_> = ours.filter_map(|upload| text(upload, "UploadId")).collect();
    for upload in uploads {
        abort(bucket, key, upload).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_grow_with_the_object_as_far_as_memory_allows() {
        let mebibytes = |gibibytes: u64| part_for(gibibytes << 30).map(|part| part >> 20);
        assert_eq!([150, 157, 1024, 4812, 5120].map(mebibytes), [Some(16), Some(17), Some(107), Some(503), None]);
        assert_eq!(part_for(u64::MAX), None);
    }
}
