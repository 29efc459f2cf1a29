//! The address that somebody has typed → the server of a credential, and what is asked there to try it. Pure.

use bko_apps_core::credentials::{CredentialKind, DOCKER_HUB, origin, registry_of};
use reqwest::Url;

const LONGEST_ADDRESS: usize = 1024;

#[derive(Debug)]
pub(super) struct Target {
    /// As a login names it.
    pub(super) server: String,
    /// What only the credential opens.
    pub(super) probe: Url,
    /// The repository in a registry, if the address names an image.
    pub(super) repository: Option<String>,
}

impl Target {
    /// `plain` are the registries without TLS.
    pub(super) fn read(kind: CredentialKind, address: &str, plain: &[String]) -> Result<Self, String> {
        let address = Some(address.trim().trim_end_matches('/')).filter(|address| address.len() <= LONGEST_ADDRESS);
        let (target, want) = match kind {
            CredentialKind::Git => (address.and_then(Self::git), "a repository such as https://github.com/acme/shop"),
            CredentialKind::Registry => (
                address.and_then(|address| Self::registry(address, plain)),
                "a registry such as ghcr.io or docker.io, or an image with its registry",
            ),
        };
        target.ok_or_else(|| {
            format!("address: expected {want}, without a user or a token, in up to {LONGEST_ADDRESS} bytes")
        })
    }

    fn git(address: &str) -> Option<Self> {
        let url = web_address(address).filter(|url| url.path() != "/" && url.query().is_none())?;
        let probe = web_address(&format!("{url}/info/refs?service=git-upload-pack"))?;
        Some(Self { server: origin(url.as_str()), probe, repository: None })
    }

    /// Unlike the name of an image, it must name Docker Hub: a slip of the hand must not send a password there.
    fn registry(address: &str, plain: &[String]) -> Option<Self> {
        let (scheme, rest) = address.split_once("://").unzip();
        let (host, image) = rest.unwrap_or(address).split_once('/').unwrap_or((rest.unwrap_or(address), ""));
        let is_name = |text: &str, more: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || more.contains(c));
        let names_host = (host == "localhost" || host.contains(['.', ':'])) && is_name(host, ".-:[]");
        if !names_host || !is_name(image, "._-/:@") || image.contains("..") {
            return None;
        }
        let server = registry_of(&format!("{host}/"));
        let scheme = scheme.unwrap_or(if plain.contains(&server) { "http" } else { "https" });
        let root = format!("{scheme}://{}/v2/", if server == DOCKER_HUB { "registry-1.docker.io" } else { &server });
        // Docker's configuration names a registry with the version of its API.
        if matches!(image, "" | "v1" | "v2") {
            return Some(Self { server, probe: web_address(&root)?, repository: None });
        }
        let (name, digest) = image.split_once('@').map_or((image, None), |(name, digest)| (name, Some(digest)));
        let (name, tag) = name.split_once(':').unwrap_or((name, "latest"));
        let library = if server == DOCKER_HUB && !name.contains('/') { "library/" } else { "" };
        let probe = web_address(&format!("{root}{library}{name}/manifests/{}", digest.unwrap_or(tag)))?;
        Some(Self { server, probe, repository: Some(format!("{library}{name}")) })
    }
}

/// An HTTP or HTTPS URL without a user, a password or a fragment.
pub(super) fn web_address(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
    (!url.authority().contains('@') && url.fragment().is_none()).then_some(url)
}

#[cfg(test)]
mod tests {
    use CredentialKind::{Git, Registry};

    use super::*;

    #[test]
    fn credentials_name_their_server_and_what_to_ask_it() {
        let refs = "https://git.example/a/b.git/info/refs?service=git-upload-pack";
        for (kind, address, server, probe) in [
            (Git, " https://Git.example:443/a/b.git/", "https://git.example", refs),
            (Registry, "R.example", "r.example", "https://r.example/v2/"),
            (Registry, "plain.example:5000", "plain.example:5000", "http://plain.example:5000/v2/"),
            (Registry, "https://index.docker.io/v1/", "docker.io", "https://registry-1.docker.io/v2/"),
            (Registry, "r.example/a/b", "r.example", "https://r.example/v2/a/b/manifests/latest"),
            (Registry, "r.example/a:1@sha256:0", "r.example", "https://r.example/v2/a/manifests/sha256:0"),
        ] {
            let target = Target::read(kind, address, &["plain.example:5000".into()]).unwrap();
            assert_eq!((target.server.as_str(), target.probe.as_str()), (server, probe));
        }
    }

    #[test]
    fn credentials_in_an_address_are_refused_and_not_repeated() {
        let of_git = ["https://canary@h.example/a", "https://h.example", "https://h.example/a?canary", "git@h:canary"];
        let of_registries = ["canary", "acme/shop", "u:canary@r.example", "r.example/../a", "ftp://r.example"];
        for (kind, address) in of_git.map(|it| (Git, it)).into_iter().chain(of_registries.map(|it| (Registry, it))) {
            assert!(!Target::read(kind, address, &[]).unwrap_err().contains("canary"), "{address}");
        }
    }
}
