//! The result files of a build. A failed build leaves no result of an earlier one.
#![expect(clippy::disallowed_methods, reason = "reads and writes what the builder wrote of the image")]

use std::fs::OpenOptions;
use std::io;
use std::path::{Path, PathBuf};

use super::builder::{Builder, Job};
use super::error::BuildError;
use super::session::Build;

/// The field of the metadata that has the digest of the image.
const IMAGE: &str = "containerimage.digest";

/// Removes what an earlier build wrote.
pub(super) fn forget(build: &mut Build) -> Result<(), (PathBuf, io::Error)> {
    let files = [build.job.metadata_file().clone(), build.digest_file.clone(), iid_file(build).cloned()];
    for path in files.into_iter().flatten() {
        remove(&path).map_err(|source| (path, source))?;
    }
    Ok(())
}

fn iid_file(build: &Build) -> Option<&PathBuf> {
    match &build.job {
        Job::Build(spec) => spec.iid_file.as_ref(),
        Job::Bake(_) => None,
    }
}

/// A file is removed, or emptied where that cannot be; a pipe or a device holds
/// nothing of earlier builds.
fn remove(path: &Path) -> io::Result<()> {
    let plain = path.symlink_metadata().is_ok_and(|metadata| metadata.is_file());
    if !path.is_file() || (plain && std::fs::remove_file(path).is_ok()) {
        return Ok(());
    }
    OpenOptions::new().write(true).truncate(true).open(path).map(drop)
}

/// Redirects the metadata to a private file where needed: the digest is read from it, and buildctl
/// makes the file world-writable whatever the umask. Returns the path that the user asked for.
pub(super) fn keep_metadata(build: &mut Build) -> Option<PathBuf> {
    let buildctl = matches!(build.builder, Builder::Buildctl(_));
    let wanted = build.job.metadata_file().take_if(|_| buildctl);
    let identified = buildctl && iid_file(build).is_some();
    if wanted.is_some() || identified || (build.digest_file.is_some() && build.job.metadata_file().is_none()) {
        *build.job.metadata_file() = Some(build.private.path("metadata.json"));
    }
    wanted
}

/// Writes the results of a successful build. `wanted` comes from [`keep_metadata`].
pub(super) fn write(build: &mut Build, wanted: Option<PathBuf>) -> Result<(), BuildError> {
    let Some(kept) = build.job.metadata_file().clone() else { return Ok(()) };
    if let Some(path) = wanted {
        let written = std::fs::read(&kept).and_then(|text| std::fs::write(&path, text));
        written.map_err(|source| BuildError::Metadata { path, source })?;
    }
    // buildx writes the ID by itself, and like this.
    if let Some(path) = iid_file(build).filter(|_| matches!(build.builder, Builder::Buildctl(_))) {
        let id = digest(&kept, "containerimage.config.digest").or_else(|_| digest(&kept, IMAGE));
        let written = std::fs::write(path, id.unwrap_or_default());
        written.map_err(|error| BuildError::Digest { path: path.clone(), why: error.to_string() })?;
    }
    let Some(path) = &build.digest_file else { return Ok(()) };
    let failed = |why: String| BuildError::Digest { path: path.clone(), why };
    let digest = digest(&kept, IMAGE).map_err(failed)?;
    std::fs::write(path, format!("{digest}\n")).map_err(|error| failed(error.to_string()))
}

fn digest(metadata: &Path, field: &str) -> Result<String, String> {
    let text = std::fs::read_to_string(metadata).map_err(|error| error.to_string())?;
    let json: serde_json::Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    let digest = json[field].as_str().map(str::to_owned);
    digest.ok_or_else(|| "the builder reported none, because nothing was exported as an image".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn what_an_earlier_build_wrote_is_removed_and_nothing_else() {
        let scratch = tempfile::tempdir().unwrap();
        let path = |name: &str| scratch.path().join(name);
        std::fs::write(path("digest"), "sha256:old").unwrap();
        std::fs::write(path("target"), "sha256:old").unwrap();
        std::os::unix::fs::symlink(path("target"), path("link")).unwrap();
        for name in ["digest", "link", "none"] {
            remove(&path(name)).unwrap();
        }
        assert!(!path("digest").exists() && path("link").exists());
        assert_eq!(std::fs::read(path("target")).unwrap(), b"");
        remove(Path::new("/dev/null")).unwrap();
        remove(scratch.path()).unwrap();
        assert!(Path::new("/dev/null").exists() && scratch.path().exists());
    }
}
