//! Digests, repositories and references. They become parts of URLs and file names, so parsing is strict. Pure.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::str::FromStr;

use bko_base::printable;
use bko_base::value::syntax::{is_digest, is_tag, split_image};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

pub(crate) const DOCKER_HUB: &str = "docker.io";

/// A text that is no digest, repository or reference.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a valid {want}")]
pub struct ParseError {
    text: String,
    want: &'static str,
}

fn refuse(text: &str, want: &'static str) -> ParseError {
    // What stands before an `@` may be a password.
    let text = text.rsplit('@').next().unwrap_or_default();
    ParseError { text: printable::line(text, 300), want }
}

/// `sha256:` and 64 hexadecimal digits in lower case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Digest(String);

impl Digest {
    /// The digest of these bytes.
    pub fn of(bytes: &[u8]) -> Self {
        Self::from_hash(digest(&SHA256, bytes).as_ref())
    }

    /// The digest with this SHA-256 hash.
    pub fn from_hash(hash: &[u8]) -> Self {
        Self(format!("sha256:{}", hex::encode(hash)))
    }

    /// With the algorithm.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Without the algorithm.
    pub fn hex(&self) -> &str {
        &self.0["sha256:".len()..]
    }
}

impl FromStr for Digest {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        is_digest(text)
            .then(|| Self(text.to_owned()))
            .ok_or_else(|| refuse(text, "digest: expected sha256: and 64 digits"))
    }
}

impl TryFrom<String> for Digest {
    type Error = ParseError;

    fn try_from(text: String) -> Result<Self, ParseError> {
        text.parse()
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// `HOST[:PORT]/PATH`. A name without a host is on Docker Hub.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Repository {
    host: String,
    path: String,
}

impl Repository {
    /// The repository `path` under `HOST[:PORT][/PREFIX]`.
    ///
    /// # Errors
    /// `registry` does not begin with a host, or the path is not valid.
    pub fn under(registry: &str, path: &str) -> Result<Self, ParseError> {
        if !registry.split('/').next().is_some_and(|host| names_host(host) && is_host(host)) {
            return Err(refuse(registry, "registry: expected HOST, HOST:PORT or HOST/PREFIX"));
        }
        format!("{}/{path}", registry.trim_end_matches('/')).parse()
    }

    /// The registry, with its port.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// The name within the registry.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// A tag of this repository.
    ///
    /// # Errors
    /// The tag is not valid.
    pub fn tagged(&self, tag: &str) -> Result<Reference, ParseError> {
        if !is_tag(tag) {
            return Err(refuse(tag, "tag: expected up to 128 letters, digits, \"_\", \".\" and \"-\""));
        }
        Ok(Reference { repository: self.clone(), tag: Some(tag.to_owned()), digest: None })
    }

    /// A digest in this repository.
    pub fn at(&self, digest: &Digest) -> Reference {
        Reference { repository: self.clone(), tag: None, digest: Some(digest.clone()) }
    }

    /// Whether the registry is on this machine.
    pub fn is_local(&self) -> bool {
        is_loopback(split_port(&self.host).0)
    }
}

impl FromStr for Repository {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let (host, path) = text.split_once('/').filter(|(host, _)| names_host(host)).unwrap_or((DOCKER_HUB, text));
        if !is_host(host) || text.len() > 255 || !path.split('/').all(is_component) {
            return Err(refuse(text, "repository: expected HOST[:PORT]/NAME in lower case, without a scheme"));
        }
        let host = canonical(host);
        let library = if host == DOCKER_HUB && !path.contains('/') { "library/" } else { "" };
        Ok(Self { host, path: format!("{library}{path}") })
    }
}

impl fmt::Display for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.host, self.path)
    }
}

/// `REPOSITORY[:TAG][@DIGEST]`. The digest wins; with neither, the tag `latest` is meant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Reference {
    /// Where it is.
    pub repository: Repository,
    /// Its tag.
    pub tag: Option<String>,
    /// Its digest.
    pub digest: Option<Digest>,
}

impl Reference {
    /// The path of its manifest below the repository.
    pub(crate) fn path(&self) -> Result<String, ParseError> {
        let tag = self.tag.as_deref().unwrap_or("latest");
        match &self.digest {
            Some(digest) => Ok(format!("manifests/{digest}")),
            None => self.repository.tagged(tag).map(|_| format!("manifests/{tag}")),
        }
    }
}

impl FromStr for Reference {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let (name, tag, digest) = split_image(text);
        let (digest, repository) = (digest.map(str::parse).transpose()?, name.parse::<Repository>()?);
        match tag {
            Some(tag) => Ok(Self { digest, ..repository.tagged(tag)? }),
            None => Ok(Self { repository, tag: None, digest }),
        }
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.repository)?;
        self.tag.iter().try_for_each(|tag| write!(f, ":{tag}"))?;
        self.digest.iter().try_for_each(|digest| write!(f, "@{digest}"))
    }
}

/// One spelling for each host.
pub(crate) fn canonical(host: &str) -> String {
    match host.to_ascii_lowercase().as_str() {
        "index.docker.io" | "registry-1.docker.io" => DOCKER_HUB.to_owned(),
        host => host.to_owned(),
    }
}

pub(crate) fn is_loopback(name: &str) -> bool {
    name == "localhost" || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

fn names_host(first: &str) -> bool {
    first == "localhost" || first.contains(['.', ':'])
}

fn split_port(host: &str) -> (&str, &str) {
    host.rsplit_once(':').filter(|_| !host.ends_with(']')).unwrap_or((host, "443"))
}

fn is_host(host: &str) -> bool {
    let (name, port) = split_port(host);
    let label = |label: &str| !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
    let address = name.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
    port.parse::<u16>().is_ok() && address.map_or(name.split('.').all(label), |ip| ip.parse::<Ipv6Addr>().is_ok())
}

fn is_component(component: &str) -> bool {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let separator = |text: &str| matches!(text, "." | "_" | "__") || text.bytes().all(|byte| byte == b'-');
    component.starts_with(plain) && component.ends_with(plain) && component.split(plain).all(separator)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_read_as_docker_reads_them() {
        let pinned = format!("[::1]:5000/a__b/c--d:1.0_x@{}", Digest::of(b""));
        for (text, want) in [
            ("alpine", "docker.io/library/alpine"),
            ("index.docker.io/acme/app:1", "docker.io/acme/app:1"),
            ("localhost/app", "localhost/app"),
            ("R.example:5000/app", "r.example:5000/app"),
            (&pinned, &pinned),
        ] {
            assert_eq!(text.parse::<Reference>().unwrap().to_string(), want);
        }
    }

    #[test]
    fn nothing_escapes_into_a_url_and_no_password_is_shown() {
        let paths = ["", "r.io/", "r.io/a/../b", "r.io/a?x", "r.io/a:1#", "r.io/a:..", "r.io/A", "r.io/a%2f", "../a"];
        for text in paths.into_iter().chain(["https://r.io/a", "me:hunter2@r.io/a", "r.io/a@sha256:1", "r.io:x/a"]) {
            assert!(!text.parse::<Reference>().unwrap_err().to_string().contains("hunter2"));
            assert!(!text.parse::<Repository>().unwrap_err().to_string().contains("hunter2"));
        }
    }

    #[test]
    fn a_digest_has_one_form() {
        let (upper, long) = (format!("sha256:{}", "0A".repeat(32)), format!("sha256:{}", "0".repeat(65)));
        let (other, path) = (format!("sha512:{}", "0a".repeat(64)), format!("sha256:{}/", "0".repeat(63)));
        for text in ["/etc/victim", "../../token", "", "sha256:", "sha256:\n", &upper, &long, &other, &path] {
            let error = bko_base::json::from_value::<Digest>(&text.into()).unwrap_err().to_string();
            assert!(error.contains("is not a valid digest"), "{error}");
        }
    }
}
