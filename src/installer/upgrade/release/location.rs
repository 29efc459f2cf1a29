//! Where a file of a release is. In: a URL or a path. Out: the file's bytes, up to a limit. IO: HTTP, or the file.
//!
//! A request says nothing about the installation: it has no version, query, cookie or referrer.

use std::fmt;
use std::io::{self, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_runtime::http_client::{self, Proxy, tls};
use reqwest::redirect::Policy;
use reqwest::{StatusCode, Url};
use tokio::io::AsyncReadExt as _;

use super::{Error, ErrorKind, LIST_FILE, SIGNATURE_FILE};

/// Unlike that of our other clients, it has no version.
const USER_AGENT: &str = "bko-install";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a server may send nothing.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// GitHub redirects from the latest release to its tag, and from there to another host.
const MAX_REDIRECTS: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Location {
    Web(Url),
    File(PathBuf),
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Web(url) => f.write_str(url.as_str()),
            Self::File(path) => write!(f, "{path:?}"),
        }
    }
}

impl Location {
    /// The file `name` in the folder at `address`. An address that already ends with that name is accepted too.
    pub(super) fn in_folder(address: &str, name: &str) -> Result<Self, Error> {
        let refused = |message: &str| {
            let hint = "set it with `cluster init --set upgrades.releases=https://HOST/PATH`, or to an absolute \
                        path; `cluster upgrade --from ARCHIVE` needs no address";
            ErrorKind::Local.error(message, hint)
        };
        if address.is_empty() {
            return Err(refused("this installation has no address for releases"));
        }
        let folder = address.strip_suffix(&format!("/{name}")).unwrap_or(address);
        if address.starts_with('/') {
            return Ok(Self::File(Path::new(folder).join(name)));
        }
        // The address is not quoted, because it may contain a password.
        let url = Url::parse(&format!("{}/{name}", folder.trim_end_matches('/'))).ok().filter(is_plain);
        url.map(Self::Web).ok_or_else(|| {
            refused("upgrades.releases must be an HTTP or HTTPS URL without a login or a query, or an absolute path")
        })
    }

    /// The file `name` in the same folder.
    pub(super) fn sibling(&self, name: &str) -> Self {
        match self {
            Self::Web(url) => {
                let (mut sibling, folder) = (url.clone(), url.path().rsplit_once('/').unwrap_or_default().0);
                sibling.set_path(&format!("{folder}/{name}"));
                Self::Web(sibling)
            }
            Self::File(path) => Self::File(path.with_file_name(name)),
        }
    }

    /// Where a link in this file leads. `None` for a local file.
    pub(super) fn resolve(&self, link: &str) -> Option<Self> {
        match self {
            Self::Web(url) => url.join(link).ok().filter(is_plain).map(Self::Web),
            Self::File(_) => None,
        }
    }

    /// Copies the file to `out`, and returns whether it exists. It stops one byte after `limit`, so the caller can tell
    /// that the file is too large.
    pub(super) async fn copy_to(
        &self,
        out: &mut (dyn Write + Send),
        limit: u64,
        timeout: Duration,
    ) -> Result<bool, Error> {
        let mut out = Limited { out, left: limit.saturating_add(1) };
        let copy = async {
            match self {
                Self::Web(url) => self.download(url, &mut out).await,
                Self::File(path) => self.read(path, &mut out).await,
            }
        };
        let result = tokio::time::timeout(timeout, copy).await;
        result.map_err(|_| self.unreachable(&format!("it took more than {} seconds", timeout.as_secs())).temporary())?
    }

    async fn download(&self, url: &Url, out: &mut Limited<'_>) -> Result<bool, Error> {
        // The error's own URL may be that of a redirect, with a token in its query.
        let failed = |error: reqwest::Error| {
            let is_lasting = error.is_redirect() || bko_runtime::http_client::of_tls(&error).is_some();
            let failure = self.unreachable(&format!("{:#}", anyhow::Error::new(error.without_url())));
            if is_lasting { failure } else { failure.temporary() }
        };
        let client = client(url).map_err(|error| self.unreachable(&format!("{error:#}")))?;
        let mut response = client.get(url.clone()).send().await.map_err(failed)?;
        match response.status() {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND => return Ok(false),
            status => {
                let failure = self.unreachable(&format!("the server answered {status}"));
                return Err(if matches!(status.as_u16(), 408 | 429 | 502..=504) {
                    failure.temporary()
                } else {
                    failure
                });
            }
        }
        while out.left > 0
            && let Some(chunk) = response.chunk().await.map_err(failed)?
        {
            out.append(&chunk)?;
        }
        Ok(true)
    }

    async fn read(&self, path: &Path, out: &mut Limited<'_>) -> Result<bool, Error> {
        let failed = |error: io::Error| self.unreachable(&error.to_string());
        let mut file = match tokio::fs::File::open(path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            opened => opened.map_err(failed)?,
        };
        let mut buffer = vec![0; 1 << 20];
        while out.left > 0
            && let count @ 1.. = file.read(&mut buffer).await.map_err(failed)?
        {
            out.append(&buffer[..count])?;
        }
        Ok(true)
    }

    pub(super) fn missing(&self) -> Error {
        self.unreachable("it does not exist").not_found()
    }

    fn unreachable(&self, why: &str) -> Error {
        let hint = match self {
            Self::Web(_) => "check the value upgrades.releases, the network, and HTTPS_PROXY".to_owned(),
            Self::File(_) => format!("put the release's archive, {LIST_FILE} and {SIGNATURE_FILE} into that folder"),
        };
        ErrorKind::Unreachable.error(format!("cannot read {self}: {why}"), hint)
    }
}

/// Drops what exceeds a number of bytes.
struct Limited<'a> {
    out: &'a mut (dyn Write + Send),
    left: u64,
}

impl Limited<'_> {
    fn append(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let count = bytes.len().min(usize::try_from(self.left).unwrap_or(usize::MAX));
        self.left -= count as u64;
        self.out.write_all(&bytes[..count]).map_err(|error| {
            ErrorKind::Local.error(format!("cannot save the download: {error}"), "check the free disk space")
        })
    }
}

fn is_plain(url: &Url) -> bool {
    let has_login = !url.username().is_empty() || url.password().is_some();
    matches!(url.scheme(), "http" | "https") && !has_login && url.query().is_none() && url.fragment().is_none()
}

fn client(url: &Url) -> anyhow::Result<reqwest::Client> {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    let proxy = if is_loopback { Proxy::Never } else { Proxy::FromEnvironment };
    let redirects = Policy::custom(|attempt| match redirect_refusal(attempt.previous(), attempt.url()) {
        Some(refusal) => attempt.error(refusal),
        None => attempt.follow(),
    });
    let builder = http_client::builder(tls::config(&[])?, proxy).redirect(redirects).referer(false);
    Ok(builder.user_agent(USER_AGENT).connect_timeout(CONNECT_TIMEOUT).read_timeout(READ_TIMEOUT).build()?)
}

/// Why a redirect is not followed. `previous` begins with the URL that was requested first.
fn redirect_refusal(previous: &[Url], next: &Url) -> Option<&'static str> {
    if previous.len() > MAX_REDIRECTS {
        Some("too many redirects")
    } else if next.scheme() != "https" && previous.iter().any(|url| url.scheme() == "https") {
        Some("a redirect leads from HTTPS to an address without it")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_plain_url_or_an_absolute_path() {
        let list = |address: &str| Location::in_folder(address, LIST_FILE);
        for address in ["https://example.org/a", "https://example.org/a/", "https://example.org/a/releases.json"] {
            assert_eq!(list(address).unwrap().to_string(), "https://example.org/a/releases.json");
        }
        assert_eq!(list("/srv/releases").unwrap(), Location::File("/srv/releases/releases.json".into()));
        for address in ["", "dist", "ftp://example.org", "https://me:hunter2@example.org", "https://h/?id=hunter2"] {
            let error = list(address).unwrap_err();
            assert!(error.kind == ErrorKind::Local && !error.problem.line().contains("hunter2"), "{error:?}");
        }
    }

    #[test]
    fn a_redirect_may_change_the_host_but_never_leaves_https() {
        let [plain, secure, other] =
            ["http://a.example", "https://a.example", "https://b.example/?token=1"].map(|url| Url::parse(url).unwrap());
        let previous = [plain.clone(), secure];
        assert_eq!(redirect_refusal(&previous[..1], &plain), None);
        assert_eq!(redirect_refusal(&previous, &other), None);
        assert!(redirect_refusal(&previous, &plain).unwrap().contains("from HTTPS"));
    }
}
