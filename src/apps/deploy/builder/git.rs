//! Fetches a commit with BuildKit's own Git source, so the Job needs no `git` and the daemon keeps the clone.
//! IO: one small build.

use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::api::{BuildFailure, Commit, Git};
use bko_apps_core::job;
use url::Url;

use crate::farm::{Farm, option, read};
use crate::pushed::Repository;
use crate::report::failure;
use crate::tree::invalid;

/// Exports the commit with its submodules into `root`. Returns its subject and author, if the daemon can export them.
pub(crate) async fn fetch(farm: &mut Farm<'_>, git: &Git, root: &Path) -> Result<Option<Commit>, BuildFailure> {
    let revision = farm.order.revision.as_deref().or(git.revision.as_deref()).filter(|revision| *revision != "HEAD");
    let address = address(&git.url, revision)?;
    farm.log.say(&format!("fetching {address}"));
    let dockerfile = farm.write("git/Dockerfile", "FROM source\n")?;
    let mut words = vec![option("--output=type=local,dest", root), dockerfile.with_file_name("").into()];
    if git.credentials_secret.is_some() {
        let login = login(farm)?;
        words.push(option("--secret=id=GIT_AUTH_HEADER,src", farm.write("git-login", &format!("basic {login}"))?));
    }
    let words_for = |address: &str| [&words[..], &["--".into(), option("--opt=context:source", address)]].concat();
    let mut fetched = farm.build(&words_for(&with_git_dir(&address))).await?.result();
    // An older BuildKit in `daemon.image` takes the query for a part of the repository's address.
    if fetched.as_ref().is_err_and(|failed| failed.reason == "BuildFailed") {
        fetched = farm.build(&words_for(&address)).await?.result();
    }
    let Err(failed) = fetched else { return Repository::take_from_checkout(root) };
    if failed.reason != "BuildFailed" {
        return Err(failed);
    }
    let hint = hint(&address, &failed.cause);
    Err(failure("SourceUnavailable", format!("cannot fetch {address}; {hint}: {}", failed.cause)))
}

/// The address with which BuildKit also exports `.git`, with a history of one commit.
fn with_git_dir(address: &str) -> String {
    let (repository, revision) = address.split_at(address.find('#').unwrap_or(address.len()));
    format!("{repository}?keep-git-dir=true{revision}")
}

/// The user and the token, in base64.
fn login(farm: &mut Farm<'_>) -> Result<String, BuildFailure> {
    let (token, file) = (farm.secret(&farm.args.git_dir.join("token"))?, farm.args.git_dir.join("username"));
    let named = if file.exists() { read(&file)? } else { String::new() };
    let user = Some(named.trim()).filter(|user| !user.is_empty()).unwrap_or(job::GIT_USER);
    let login = BASE64_STANDARD.encode(format!("{user}:{}", token.trim()));
    farm.log.hide(&login);
    Ok(login)
}

fn hint(address: &str, cause: &str) -> &'static str {
    if cause.contains("failed to update submodules") {
        "a submodule must be public, or be on github.com like its parent repository; otherwise deploy from a clone"
    } else if cause.contains("certificate") {
        "the build's git trusts only the CAs in the daemon's image: add your private CA to daemon.image"
    } else if address.contains("/_git/") {
        "Azure DevOps does not accept repository names with .git appended, which BuildKit requires; deploy from \
             a clone"
    } else {
        "check the URL, the revision, and the token of `app credentials` or of source.git.credentialsSecret"
    }
}

/// BuildKit takes an HTTP address for a repository only if it ends in `.git`.
fn address(url: &str, revision: Option<&str>) -> Result<String, BuildFailure> {
    let plain = |url: &Url| {
        let bare = !url.authority().contains('@') && url.query().is_none() && url.fragment().is_none();
        bare && matches!(url.scheme(), "http" | "https")
    };
    let url = Url::parse(url).ok().filter(plain);
    let url =
        url.ok_or_else(|| invalid("source.git.url: expected http or https, without credentials, ? and #".into()))?;
    let url = url.as_str().trim_end_matches('/');
    let url = url.strip_suffix(".git").unwrap_or(url);
    match revision {
        None => Ok(format!("{url}.git")),
        Some(revision) if revision.contains(':') || revision.starts_with('-') => {
            Err(invalid(format!("source.git.revision \"{revision}\" is not a branch, tag or commit")))
        }
        Some(revision) => Ok(format!("{url}.git#{revision}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_names_a_repository_and_nothing_else() {
        for url in ["https://h/a/b", "https://h/a/b.git", "https://h/a/b/"] {
            assert_eq!(address(url, Some("0a1b")).unwrap(), "https://h/a/b.git#0a1b");
        }
        for url in ["docker-image://a", "https://u:hunter2@h/a", "https://h/a#b", "https://h/a?b", "git@h:a"] {
            assert!(!address(url, None).unwrap_err().cause.contains("hunter2"), "{url}");
        }
        assert!(address("https://h/a", Some("main:folder")).is_err());
    }

    #[test]
    fn the_query_comes_before_the_revision() {
        assert_eq!(with_git_dir("https://h/a.git#0a1b"), "https://h/a.git?keep-git-dir=true#0a1b");
        assert_eq!(with_git_dir("https://h/a.git"), "https://h/a.git?keep-git-dir=true");
    }

    #[test]
    fn a_private_authority_is_named() {
        assert!(hint("https://h/a.git", "SSL certificate problem: self-signed certificate").ends_with("daemon.image"));
    }

    #[test]
    fn azure_devops_is_named() {
        let address = address("https://dev.azure.com/org/project/_git/shop", None).unwrap();
        assert!(hint(&address, "repository not found").starts_with("Azure DevOps"));
    }
}
