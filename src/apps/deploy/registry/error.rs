//! What can go wrong in the registry's server and in the node's agent. Pure.

use std::io;
use std::path::{Path, PathBuf};

/// A failure of either.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{verb} \"{}\"", path.display())]
    UseFile { verb: &'static str, path: PathBuf, source: io::Error },
    #[error("generate the key that signs tokens: {0}")]
    MakeKey(String),
    #[error("start Distribution: {0}")]
    StartDistribution(String),
    #[error("run garbage-collect: {0}")]
    SweepBlobs(String),
    #[error("connect to the API server: {0}")]
    Connect(String),
    #[error("mark the Release {0} as trimmed")]
    MarkRelease(String, #[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("list {0}")]
    List(String, #[source] Box<dyn std::error::Error + Send + Sync>),
    #[error("\"{}\" has no certificate in PEM", .0.display())]
    ReadAuthority(PathBuf),
    #[error("\"{}\" was not written by this agent, and is left unchanged; remove it to let the agent write it", .0.display())]
    ReplaceFile(PathBuf),
    #[error("an existing line in the node's /etc/hosts maps {name} to {found:?}; remove that line")]
    ReplaceLine { name: &'static str, found: String },
    #[error("the node's /etc/hosts was replaced by another file, which this container sees after its restart")]
    FollowHosts,
    #[error(transparent)]
    Remove(RemovalError),
}

/// Why no image is removed.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum RemovalError {
    #[error("\"{0}\" is not under farm/; the images of apps go with their releases")]
    NotOfFarm(String),
    #[error("the registry has no image \"{0}\"")]
    Missing(String),
    #[error(
        "an app or one of its releases uses \"{0}\"; deploy another image, and remove it when those releases are gone"
    )]
    InUse(String),
}

impl Error {
    /// For `map_err`: says what was done to which file.
    pub(crate) fn file(verb: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::UseFile { verb, path: path.to_owned(), source }
    }

    /// One line with all causes.
    pub(crate) fn line(self) -> String {
        format!("{:#}", anyhow::Error::new(self)).replace('\n', " ")
    }
}

/// Turns "not found" into nothing.
pub(crate) fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
