//! Finds the repository that a build context belongs to.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use bko_base::printable;
use bko_engine::cli::exit::{Code, Failure};

use crate::client::builder::is_remote;
use crate::environment;

/// Why the repository is unknown.
#[derive(Debug, thiserror::Error)]
enum OriginError {
    #[error("cannot determine the repository: git is not installed")]
    NoGit,
    #[error("cannot determine the repository: \"{}\" is not in a git repository", .0.display())]
    NoRepository(PathBuf),
    #[error("cannot determine the repository: git refuses to read \"{}\", because it belongs to another user", .0.display())]
    Ownership(PathBuf),
    #[error("cannot determine the repository: the context has no git remote \"origin\"")]
    NoOrigin,
    #[error("cannot determine the repository: git failed in \"{}\": {said}", folder.display())]
    Git { folder: PathBuf, said: String },
    #[error("cannot determine the repository: cannot run git")]
    Run(#[source] io::Error),
    #[error("cannot determine the repository: \"{0}\" is an archive")]
    Archive(String),
    #[error("\"{0}\" is a local path, not a remote repository")]
    Local(String),
}

impl OriginError {
    fn hint(&self) -> String {
        let first = match self {
            Self::NoGit => "install git, or ".to_owned(),
            Self::Ownership(folder) => format!("git config --global --add safe.directory '{}', or ", folder.display()),
            _ => String::new(),
        };
        format!("{first}pass --repo, such as github.com/acme/shop: builds of one repository share a cache")
    }
}

/// The repository that was named, or else that of the context: its URL, or the remote "origin" of
/// its checkout.
pub(super) async fn repository(named: Option<&str>, context: &str) -> Result<String, Failure> {
    let found = match named {
        Some(repo) if is_path(repo) => Err(OriginError::Local(repo.to_owned())),
        Some(repo) => Ok(repo.to_owned()),
        None if is_remote(context) => of_url(context),
        None => origin(if context == "-" { "." } else { context }).await,
    };
    found.map_err(|error| {
        let hint = error.hint();
        Failure::new(Code::Usage, error).hint(hint)
    })
}

/// Whether the text is a file path, as opposed to `host/name`.
fn is_path(repo: &str) -> bool {
    repo.starts_with("file://") || matches!(repo.split('/').next(), Some("." | ".." | "~"))
}

fn of_url(context: &str) -> Result<String, OriginError> {
    let url = context.split(['#', '?']).next().unwrap_or_default();
    let fetched = url.starts_with("http://") || url.starts_with("https://");
    if fetched && !url.ends_with(".git") {
        return Err(OriginError::Archive(url.to_owned()));
    }
    Ok(url.to_owned())
}

/// Runs git, which gets none of our secrets.
pub(super) async fn git(folder: &Path, words: &[&str]) -> io::Result<Output> {
    let mut git = tokio::process::Command::new("git");
    for name in environment::secrets(std::env::vars_os().map(|(name, _)| name)) {
        git.env_remove(name);
    }
    git.current_dir(folder).args(words).env("LC_ALL", "C").stdin(Stdio::null()).kill_on_drop(true).output().await
}

async fn origin(context: &str) -> Result<String, OriginError> {
    let folder = std::path::absolute(context).unwrap_or_else(|_| Path::new(context).to_owned());
    let output = git(&folder, &["remote", "get-url", "origin"]).await;
    let output = output.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => OriginError::NoGit,
        _ => OriginError::Run(error),
    })?;
    if output.status.success() {
        let url = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        // The origin of a clone of a local folder does not identify the repository.
        let local = is_path(&url) || url.starts_with('/');
        return if local { Err(OriginError::Local(url)) } else { Ok(url) };
    }
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    Err(if said.contains("dubious ownership") || said.contains("unsafe repository") {
        OriginError::Ownership(folder)
    } else if said.contains("not a git repository") {
        OriginError::NoRepository(folder)
    } else if said.contains("No such remote") {
        OriginError::NoOrigin
    } else {
        OriginError::Git { folder, said: printable::line(&said, 300) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_its_own_repository_unless_it_is_an_archive() {
        for (context, want) in [
            ("https://github.com/acme/shop.git#main:web", Some("https://github.com/acme/shop.git")),
            ("git@github.com:acme/shop.git#main", Some("git@github.com:acme/shop.git")),
            ("https://example.org/shop.tar.gz", None),
        ] {
            assert_eq!(of_url(context).ok().as_deref(), want);
        }
    }

    #[test]
    fn paths_are_no_repositories() {
        for path in ["..", "../y", "./y", ".", "~/y", "file:///srv/y"] {
            assert!(is_path(path), "{path}");
        }
        for repo in ["github.com/acme/shop", "git@github.com:acme/shop", "shop", ".github", "..."] {
            assert!(!is_path(repo), "{repo}");
        }
    }
}
