//! The URL of a Git remote → where its forge is. IO: none.

use url::Url;

use crate::Kind;

/// A repository at a forge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// Scheme, host and port, without credentials.
    pub origin: String,
    /// `owner/name`; GitLab may have groups before it.
    pub repository: String,
}

impl Address {
    /// Reads `https://host/owner/name.git`, `ssh://…` and `git@host:owner/name`. A local path has no forge.
    pub fn of_remote(remote: &str) -> Option<Self> {
        let url = if remote.contains("://") {
            Url::parse(remote).ok()?
        } else {
            let (host, path) = remote.split_once(':').filter(|(host, _)| !host.contains('/'))?;
            Url::parse(&format!("ssh://{host}/{path}")).ok()?
        };
        let origin = match url.scheme() {
            "http" | "https" => url.origin().ascii_serialization(),
            _ => format!("https://{}", url.host_str()?),
        };
        let path = url.path().trim_matches('/');
        Some(Self { origin, repository: path.strip_suffix(".git").unwrap_or(path).to_owned() })
    }

    /// The kind of a public forge. Other hosts are never guessed: a wrong guess would send them another's token.
    pub fn kind(&self) -> Option<Kind> {
        match self.origin.as_str() {
            "https://github.com" => Some(Kind::GitHub),
            "https://gitlab.com" => Some(Kind::GitLab),
            "https://gitea.com" | "https://codeberg.org" => Some(Kind::Gitea),
            _ => self.ghe_host().map(|_| Kind::GitHub),
        }
    }

    /// The root of the REST API.
    pub fn api(&self, kind: Kind) -> String {
        match (kind, self.ghe_host()) {
            (Kind::GitHub, Some(host)) => format!("https://api.{host}"),
            (Kind::GitHub, _) if self.kind() == Some(kind) => "https://api.github.com".to_owned(),
            (Kind::GitHub, _) => format!("{}/api/v3", self.origin),
            (Kind::GitLab, _) => format!("{}/api/v4", self.origin),
            (Kind::Gitea, _) => format!("{}/api/v1", self.origin),
        }
    }

    /// `NAME.ghe.com`, where GitHub hosts an enterprise.
    fn ghe_host(&self) -> Option<&str> {
        let host = self.origin.strip_prefix("https://")?;
        host.strip_suffix(".ghe.com").filter(|name| !name.contains('.')).map(|_| host)
    }
}

/// Removes user and password from every URL in a text. Tokens often stand in the user's place.
pub fn without_credentials(text: &str) -> String {
    let parts = text.split("://").enumerate().map(|(index, part)| {
        let authority = part.split(|c: char| c == '/' || c.is_whitespace()).next().unwrap_or_default();
        authority.rfind('@').filter(|_| index > 0).map_or(part, |at| &part[at + 1..])
    });
    parts.collect::<Vec<_>>().join("://")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remote_tells_api_and_repository() {
        for (remote, kind, api, repository) in [
            ("git@github.com:a/b.git", Some(Kind::GitHub), "https://api.github.com", "a/b"),
            ("ssh://git@gitlab.com:2222/a/b/c", Some(Kind::GitLab), "https://gitlab.com/api/v4", "a/b/c"),
            ("https://token@codeberg.org/a/b.git/", Some(Kind::Gitea), "https://codeberg.org/api/v1", "a/b"),
            ("http://u:p@github.com.test:3000/a/b", None, "http://github.com.test:3000/api/v3", "a/b"),
        ] {
            let address = Address::of_remote(remote).unwrap();
            assert_eq!(address.kind(), kind);
            assert_eq!((&*address.api(kind.unwrap_or(Kind::GitHub)), &*address.repository), (api, repository));
        }
        assert_eq!((Address::of_remote("/a/b:c"), Address::of_remote("file:///a")), (None, None));
    }

    #[test]
    fn credentials_leave_every_url() {
        assert_eq!(without_credentials("a@b 'https://t@h/x@y' http://u:p@q@h z@"), "a@b 'https://h/x@y' http://h z@");
    }
}
