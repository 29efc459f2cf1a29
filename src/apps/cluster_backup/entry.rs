//! The small entries of a cluster's archive, such as the record of a dump or a list of images, which fit in memory.
//!
//! In: bytes to save, or the name of an entry. Out: an entry, or its bytes. IO: reads the archive.

use std::io::Cursor;

use anyhow::{Result, ensure};
use bko_backup_cluster::{Contents, Data, Reader};
use bko_base::error::hinted;
use bko_base::json;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::io::AsyncReadExt as _;

/// An entry of a project with these bytes.
pub(super) fn new(project: &str, name: String, bytes: Vec<u8>) -> Data<'static> {
    let reader: Reader = Box::pin(Cursor::new(bytes));
    Data { name, project: Some(project.to_owned()), open: Box::pin(async { Ok(reader) }) }
}

/// Reads the first `limit` bytes of an entry.
pub(super) async fn read(contents: &dyn Contents, name: &str, limit: u64) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    contents.read(name).await?.take(limit).read_to_end(&mut bytes).await?;
    Ok(bytes)
}

/// Decodes a JSON entry. Its field `format` is checked first, since the rest of a later format may look different.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8], known_format: u32) -> Result<T> {
    #[derive(Deserialize)]
    struct Header {
        format: u32,
    }
    let Header { format } = json::from_slice(bytes)?;
    ensure!(
        format == known_format,
        hinted("it was written by a newer version of the platform", "use that version or a later one")
    );
    Ok(json::from_slice(bytes)?)
}
