//! The source store: archives by project and hash, in `DATA/sources/ID/SHA256`.
//!
//! In: `PUT`, `GET` and `HEAD /sources/ID/SHA256`, and `PUT /sources/ID` from a sender who does not know the hash.
//! Out: archives, the hash of an upload, and refusals as plain text. IO: the volume.
#![expect(clippy::disallowed_methods, reason = "shell: an archive's time is its age for the collection")]

pub(crate) mod histories;

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::Router;
use axum::body::{Body, BodyDataStream, HttpBody as _};
use axum::extract::{self, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, put};
use bko_apps_core::project::User;
use futures::StreamExt as _;
use sha2::{Digest as _, Sha256};
use tempfile::TempPath;
use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncWriteExt as _, BufWriter};
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::timeout;
use tokio_util::io::ReaderStream;

use crate::error::Error;
use crate::token::caller;

/// The folder of archives in the volume.
pub(crate) const FOLDER: &str = "sources";
/// That of uploads under way.
pub(crate) const UPLOADS: &str = "uploads";
/// Most bytes of an archive.
const LARGEST: u64 = 512 << 20;
/// How long an upload may be silent.
const SILENCE: Duration = Duration::from_secs(120);
/// Bytes of one read or write.
pub(crate) const CHUNK: usize = 256 << 10;

pub(crate) type Refusal = (StatusCode, String);
type Named = extract::Path<(String, String)>;

struct Store {
    key: Arc<[u8]>,
    archives: PathBuf,
    /// Uploads under way, on the same file system.
    uploads: PathBuf,
}

/// Opens the store, and removes the uploads that a killed predecessor left.
pub(crate) fn routes(data: &Path, key: Arc<[u8]>) -> Result<Router, Error> {
    let store = Store { key, archives: data.join(FOLDER), uploads: data.join(UPLOADS) };
    for folder in [&store.archives, &store.uploads] {
        std::fs::create_dir_all(folder).map_err(Error::file("create", folder))?;
    }
    for entry in std::fs::read_dir(&store.uploads).map_err(Error::file("read", &store.uploads))? {
        entry.and_then(|entry| std::fs::remove_file(entry.path())).map_err(Error::file("empty", &store.uploads))?;
    }
    let routes = Router::new().route("/sources/{id}/{sha256}", get(download).put(upload));
    Ok(routes.route("/sources/{id}", put(add)).with_state(Arc::new(store)))
}

/// Whether it is a project's id.
pub(crate) fn is_id(text: &str) -> bool {
    text.len() == 25 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'z'))
}

/// Whether it is a SHA-256 in hex.
pub(crate) fn is_hash(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

impl Store {
    /// The project's folder, if the names are well-formed and the caller owns it.
    fn folder(&self, headers: &HeaderMap, id: &str, sha256: Option<&str>) -> Result<PathBuf, Refusal> {
        if !is_id(id) || !sha256.is_none_or(is_hash) {
            let want = "expected /sources/ID/SHA256, with a project's id and 64 digits of lower-case hex\n";
            return Err((StatusCode::BAD_REQUEST, want.into()));
        }
        if caller(&self.key, headers) != Some(User::Push(id.into())) {
            let want = "expected the header X-Shpyrd-Token with the key \"token\" of this project's Secret bko-push\n";
            return Err((StatusCode::UNAUTHORIZED, want.into()));
        }
        Ok(self.archives.join(id))
    }

    /// Returns the hash.
    async fn receive(&self, body: &mut BodyDataStream, folder: &Path, sha256: Option<&str>) -> Result<String, Refusal> {
        let (temporary, found) = spool(&self.uploads, body, sha256, fits).await?;
        tokio::fs::create_dir_all(folder).await.map_err(disk)?;
        let older = block_in_place(|| histories::list(folder)).map_err(disk)?;
        temporary.persist(folder.join(&found)).map_err(|error| disk(error.error))?;
        for folder in [folder, &self.archives] {
            File::open(folder).await.map_err(disk)?.sync_all().await.map_err(disk)?;
        }
        let (newest, scratch) = (folder.join(&found), self.uploads.clone());
        spawn_blocking(move || {
            if let Err(error) = histories::share(&newest, &older, &scratch) {
                tracing::warn!(%error, "older pushed histories keep their own copies of their packs");
            }
        });
        Ok(found)
    }
}

/// Writes an upload into a temporary file, and returns that with its hash.
pub(crate) async fn spool(
    uploads: &Path,
    body: &mut BodyDataStream,
    sha256: Option<&str>,
    fits: fn(u64) -> Result<(), Refusal>,
) -> Result<(TempPath, String), Refusal> {
    // Dropping `temporary` removes the file, also when the connection drops this future.
    let (file, temporary) = tempfile::NamedTempFile::new_in(uploads).map_err(disk)?.into_parts();
    let (mut file, mut hash, mut size) = (BufWriter::with_capacity(CHUNK, File::from_std(file)), Sha256::new(), 0);
    let cut = || (StatusCode::BAD_REQUEST, "the upload was interrupted; send it again\n".to_owned());
    while let Some(chunk) = timeout(SILENCE, body.next()).await.map_err(|_| cut())? {
        let chunk = chunk.map_err(|_| cut())?;
        size += chunk.len() as u64;
        fits(size)?;
        hash.update(&chunk);
        file.write_all(&chunk).await.map_err(disk)?;
    }
    let found = hex::encode(hash.finalize());
    if let Some(sha256) = sha256.filter(|sha256| *sha256 != found) {
        return Err((StatusCode::BAD_REQUEST, format!("the archive's SHA-256 is {found}, not {sha256}\n")));
    }
    file.flush().await.map_err(disk)?;
    file.get_ref().sync_all().await.map_err(disk)?;
    Ok((temporary, found))
}

async fn upload(State(store): State<Arc<Store>>, named: Named, headers: HeaderMap, body: Body) -> Response {
    let (id, sha256) = &*named;
    take(&store, id, Some(sha256), &headers, body).await
}

async fn add(State(store): State<Arc<Store>>, id: extract::Path<String>, headers: HeaderMap, body: Body) -> Response {
    take(&store, &id, None, &headers, body).await
}

async fn take(store: &Store, id: &str, sha256: Option<&str>, headers: &HeaderMap, body: Body) -> Response {
    let (announced, mut body) = (body.size_hint().lower(), body.into_data_stream());
    let stored = async {
        let folder = store.folder(headers, id, sha256)?;
        fits(announced)?;
        store.receive(&mut body, &folder, sha256).await
    };
    match stored.await {
        Ok(found) => (StatusCode::CREATED, found).into_response(),
        Err(refusal) => refuse(refusal, body).await,
    }
}

/// Reads on for a while, since a client that is still sending would see a broken pipe instead of the reason.
pub(crate) async fn refuse(refusal: Refusal, mut body: BodyDataStream) -> Response {
    let patience = if refusal.0.is_server_error() { SILENCE } else { Duration::from_secs(2) };
    let _ = timeout(patience, async { while let Some(Ok(_)) = body.next().await {} }).await;
    refusal.into_response()
}

async fn download(State(store): State<Arc<Store>>, named: Named, headers: HeaderMap) -> Result<Response, Refusal> {
    let (id, sha256) = &*named;
    let path = store.folder(&headers, id, Some(sha256))?.join(sha256);
    let absent = || (StatusCode::NOT_FOUND, "the archive does not exist; deploy again to upload it\n".to_owned());
    // Who finds an archive does not upload it, so it must outlast the next collection as a new one would.
    let (bytes, length) =
        block_in_place(|| histories::open(&path, SystemTime::now())).map_err(disk)?.ok_or_else(absent)?;
    Ok(stream(bytes, length))
}

/// Answers with a file as it is read.
pub(crate) fn serve(file: std::fs::File) -> Result<Response, Refusal> {
    let length = file.metadata().map_err(disk)?.len();
    Ok(stream(Box::new(File::from_std(file)), length))
}

fn stream(bytes: Box<dyn AsyncRead + Send + Unpin>, length: u64) -> Response {
    let length = length.to_string();
    let headers = [(header::CONTENT_LENGTH, length.as_str()), (header::CONTENT_TYPE, "application/octet-stream")];
    (headers, Body::from_stream(ReaderStream::with_capacity(bytes, CHUNK))).into_response()
}

fn fits(size: u64) -> Result<(), Refusal> {
    if size > LARGEST {
        let text =
            format!("the archive is larger than {} MiB; exclude files that the build does not need\n", LARGEST >> 20);
        return Err((StatusCode::PAYLOAD_TOO_LARGE, text));
    }
    Ok(())
}

pub(crate) fn disk(error: io::Error) -> Refusal {
    tracing::error!(%error, "the source store cannot use its volume");
    if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) {
        let text = "the registry's volume is full; run `bko-install app registry collect`, \
                    or enlarge its claim in the namespace bko-apps\n";
        return (StatusCode::INSUFFICIENT_STORAGE, text.into());
    }
    (StatusCode::INTERNAL_SERVER_ERROR, format!("the source store cannot use its volume: {error}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_checked_before_they_become_a_path() {
        let store = Store { key: Arc::from(*b"key"), archives: "/s".into(), uploads: "/u".into() };
        let ask = |id: &str, hash: &str| {
            let token = User::Push(id.into()).token(&store.key).parse().unwrap();
            let headers = HeaderMap::from_iter([("x-shpyrd-token".parse().unwrap(), token)]);
            store.folder(&headers, id, Some(hash)).map_err(|(status, _)| status.as_u16())
        };
        let (id, hash) = ("a".repeat(25), "0".repeat(64));
        assert_eq!(ask(&id, &hash), Ok(Path::new("/s").join(&id)));
        assert_eq!(ask(&format!("../{}", &id[3..]), &hash), Err(400));
        assert_eq!(ask(&id, &format!("../{}", &hash[3..])), Err(400));
        assert_eq!(ask("", &hash), Err(400));
    }

    #[test]
    fn a_full_volume_says_how_to_make_room() {
        let (status, text) = disk(rustix::io::Errno::NOSPC.into());
        assert_eq!(status, 507);
        assert!(text.contains("app registry collect"), "{text}");
        assert_eq!(disk(rustix::io::Errno::IO.into()).0, 500);
    }
}
