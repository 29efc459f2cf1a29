//! What a copy of a cache holds of its project's builds. `cache_folder/forget.sh` removes the same in a pod.
#![expect(clippy::disallowed_methods, reason = "shell: reads the records of a cache")]

use std::fs;
use std::io;
use std::path::Path;

use super::folder::remove_inherited;

/// How the media types of logs, traces, provenance and errors end. Layers and manifests are shared with the cache.
const BLOBS: [&str; 4] = ["status.v0", "json.v0", "toto+json", "status+proto"];

/// How the media type of a log begins. Every build has one.
const LOG: &str = "application/vnd.buildkit.status";

/// What stands between a media type and the 64 digits of its digest, in Protocol Buffers.
const DIGEST: &str = "\x12Gsha256:";

/// Removes BuildKit's history and the spools of others from a cache whose daemon does not run. BuildKit would serve
/// the blobs of that history even without their records.
///
/// # Errors
/// Some of it stays, or the history has logs whose blobs cannot be identified.
pub fn forget_builds(cache_dir: &Path, owner: &str) -> io::Result<()> {
    let records = cache_dir.join("history.db");
    if records.is_file() {
        let content = fs::read(&records)?;
        let content = String::from_utf8_lossy(&content);
        if content.contains(LOG) && blobs(&content).next().is_none() {
            return Err(io::Error::other("history.db has builds in an unknown format: use a supported BuildKit"));
        }
        for worker in fs::read_dir(cache_dir)? {
            let folder = worker?.path().join("content/blobs/sha256");
            let files = blobs(&content).map(|digest| folder.join(digest));
            if folder.is_dir() {
                files.filter(|file| file.exists()).try_for_each(fs::remove_file)?;
            }
        }
        fs::remove_file(records)?;
    }
    remove_inherited(cache_dir, owner).map(drop)
}

fn blobs(records: &str) -> impl Iterator<Item = &str> {
    let own = records.match_indices(DIGEST).filter(|(at, _)| BLOBS.iter().any(|kind| records[..*at].ends_with(kind)));
    let digests = own.filter_map(|(at, _)| records[at + DIGEST.len()..].get(..64));
    digests.filter(|digest| digest.bytes().all(|byte| byte.is_ascii_hexdigit()))
}
