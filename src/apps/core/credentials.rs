//! A project's tokens of Git servers and logins of registries, and the one Secret that holds them. Pure.
//!
//! The Secret is a pull secret, with a pair of further keys for each Git server. So a build or a release names it as it
//! would name one that was made with kubectl.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_base::json;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, json};
use sha2::{Digest as _, Sha256};

/// The Secret's name. It belongs to the App.
pub const SECRET: &str = "bko-credentials";
/// The registry of an image whose name has none.
pub const DOCKER_HUB: &str = "docker.io";
/// The key with all logins. The other keys are made of it.
const LIST: &str = "logins.json";

/// What a credential opens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CredentialKind {
    /// The repositories of a Git server.
    Git,
    /// The images of a registry.
    Registry,
}

impl CredentialKind {
    /// As the API and the command line spell it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Git => "git",
            Self::Registry => "registry",
        }
    }
}

/// One credential. It has no `Debug`, so that no log can show it.
#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Login {
    /// What it opens.
    pub kind: CredentialKind,
    /// The [`origin`] of a Git server, or a registry as [`registry_of`] names it.
    pub server: String,
    /// Whose token it is.
    pub username: String,
    /// The token or the password.
    pub token: String,
    /// When it was stored.
    pub set_at: Option<Time>,
    /// By whom.
    pub set_by: Option<String>,
}

impl Login {
    /// `HOST[:PORT]`.
    pub fn host(&self) -> &str {
        self.server.split_once("://").map_or(&self.server, |(_, host)| host)
    }
}

/// `SCHEME://HOST[:PORT]` of a URL. All up to the first slash counts as the host, so what another parser could take for
/// another host is the origin of no login.
pub fn origin(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
    let origin = format!("{scheme}://{}", rest.split('/').next().unwrap_or_default()).to_ascii_lowercase();
    origin.strip_suffix(if scheme == "http" { ":80" } else { ":443" }).unwrap_or(&origin).to_owned()
}

/// The registry that an image's name leads to.
pub fn registry_of(image: &str) -> String {
    let first = image.split_once('/').map(|(first, _)| first.to_ascii_lowercase());
    let host = first.filter(|first| first == "localhost" || first.contains(['.', ':']));
    let is_of_docker = |host: &String| ["index.docker.io", "registry-1.docker.io"].contains(&host.as_str());
    host.filter(|host| !is_of_docker(host)).unwrap_or_else(|| DOCKER_HUB.into())
}

/// The logins of the Secret.
pub fn read(secret: &Secret) -> Vec<Login> {
    let list = secret.data.as_ref().and_then(|data| data.get(LIST));
    list.and_then(|list| json::from_slice(&list.0).ok()).unwrap_or_default()
}

/// Makes the Secret hold these logins and no others.
pub fn write(secret: &mut Secret, logins: &[Login]) {
    let (mut texts, mut auths) = (BTreeMap::from([(LIST.to_owned(), json::to_value(logins).to_string())]), Map::new());
    for Login { kind, server, username, token, .. } in logins {
        match kind {
            CredentialKind::Git => {
                texts.insert(git_key(server, "username"), username.clone());
                texts.insert(git_key(server, "token"), token.clone());
            }
            CredentialKind::Registry => {
                // Docker's clients look for Docker Hub only under this name.
                let key = if server == DOCKER_HUB { "https://index.docker.io/v1/" } else { server };
                auths.insert(key.into(), json!({"auth": BASE64_STANDARD.encode(format!("{username}:{token}"))}));
            }
        }
    }
    texts.insert(".dockerconfigjson".into(), json!({"auths": auths}).to_string());
    secret.type_ = Some("kubernetes.io/dockerconfigjson".into());
    secret.data = Some(texts.into_iter().map(|(key, text)| (key, ByteString(text.into_bytes()))).collect());
}

/// The key with the `token` or the `username` for a repository.
pub(crate) fn git_key(url: &str, part: &str) -> String {
    format!("git-{}-{part}", hex::encode(&Sha256::digest(origin(url))[..16]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(kind: CredentialKind, server: &str) -> Login {
        Login { kind, server: server.into(), username: "u".into(), token: "t".into(), set_at: None, set_by: None }
    }

    #[test]
    fn credentials_for_git_serve_one_origin_and_no_look_alike() {
        let mut secret = Secret::default();
        write(&mut secret, &[login(CredentialKind::Git, "https://git.example")]);
        let opens = |url: &str| secret.data.as_ref().unwrap().contains_key(&git_key(url, "token"));
        assert!(opens("https://git.example/a/b.git") && opens("https://Git.Example:443/c"));
        for host in ["git.example:8443", "git.example.other.example", "git.example@other.example", "git.example\\@o"] {
            assert!(!opens(&format!("https://{host}/a")), "{host}");
        }
        assert!(!opens("http://git.example/a") && !opens("https://other.example/git.example"));
    }

    #[test]
    fn credentials_for_registries_are_a_docker_configuration() {
        for (image, want) in [("a:1", DOCKER_HUB), ("a/b", DOCKER_HUB), ("index.docker.io/a", DOCKER_HUB)] {
            assert_eq!(registry_of(image), want);
        }
        assert_eq!(registry_of("R.example:5000/a/b:1"), "r.example:5000");
        let mut secret = Secret::default();
        write(&mut secret, &[DOCKER_HUB, "r.example"].map(|host| login(CredentialKind::Registry, host)));
        let want = json!({"auths": {"https://index.docker.io/v1/": {"auth": "dTp0"}, "r.example": {"auth": "dTp0"}}});
        assert_eq!(secret.data.as_ref().unwrap()[".dockerconfigjson"].0, want.to_string().as_bytes());
        assert_eq!(Vec::from_iter(read(&secret).iter().map(Login::host)), [DOCKER_HUB, "r.example"]);
    }
}
