//! The console's `settings.json`, as the installer renders it. Pure.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use bko_base::network::Networks;
use serde::{Deserialize, Deserializer, de};
use serde_json::Value;
use url::Url;

/// What the file of `--config` holds. Every field may be left out.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Settings {
    /// The public address, such as `https://shpyrd.example.org`, or nothing. It is kept as a browser spells an origin.
    pub url: String,
    /// Whether visitors come through the edge, which adds their address to `X-Forwarded-For`.
    pub behind_edge: bool,
    /// Other proxies that are believed about their client's address.
    #[serde(deserialize_with = "networks")]
    pub trusted_proxies: Networks,
    /// The settings of each family that is installed.
    pub parts: BTreeMap<String, Value>,
    /// The OpenID provider.
    pub oidc: Option<Oidc>,
    /// Whether people may sign in with a local password.
    pub passwords: bool,
    /// What one replica allows.
    pub limits: Limits,
    /// Who may create a project without being a platform-admin.
    pub(crate) creators: Creators,
    /// For how many days audit entries are kept. Without it they never expire.
    pub(crate) audit_days: Option<NonZeroU32>,
    /// The namespace and name of the ConfigMap in which expiring tokens are published.
    pub(crate) token_report: Option<(String, String)>,
}

/// Those who may create a project, and become its admin.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Creators {
    /// The people of these teams.
    pub(crate) teams: Vec<String>,
    /// Whoever can sign in, which with a provider is whoever has an account there.
    pub(crate) everybody: bool,
}

/// An OpenID provider, and the console as its client.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Oidc {
    /// As its tokens name it.
    pub issuer: String,
    /// The console's name there.
    pub client_id: String,
    /// The file with the client's secret. A public client has none.
    #[serde(default)]
    pub client_secret_file: Option<PathBuf>,
    /// What is asked for.
    #[serde(default)]
    pub scopes: Vec<String>,
    /// The claim that lists a person's groups. Empty for none.
    #[serde(default)]
    pub groups_claim: String,
    /// Further authorities of the provider's certificate, in PEM.
    #[serde(default)]
    pub ca_bundle: String,
}

/// What one replica allows.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Limits {
    /// Open streams.
    pub streams: usize,
    /// Those of one person, or of the admin token.
    pub streams_per_caller: usize,
    /// Uploads under way.
    pub uploads: usize,
    /// Those of one person, or of the admin token.
    pub uploads_per_caller: usize,
    /// Other changes under way. Each may hold a body in memory.
    pub changes: usize,
    /// Those of one person, or of the admin token.
    pub changes_per_caller: usize,
    /// Open WebSockets: commands, shells, dumps, and the connections of tunnels.
    pub sockets: usize,
    /// Those of one person, or of the admin token.
    pub sockets_per_caller: usize,
    /// After so many seconds without a byte in either direction, one is closed.
    pub socket_idle_seconds: u64,
    /// Wrong credentials from one address in a minute.
    pub failures_per_minute: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            streams: 1000,
            streams_per_caller: 32,
            uploads: 16,
            uploads_per_caller: 4,
            changes: 128,
            changes_per_caller: 64,
            sockets: 128,
            sockets_per_caller: 32,
            socket_idle_seconds: 3600,
            failures_per_minute: 30,
        }
    }
}

impl Settings {
    /// Reads the file's text.
    ///
    /// # Errors
    /// When a field is unknown or wrong.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let mut settings: Self = serde_json::from_str(text)?;
        if !settings.url.is_empty() {
            settings.url = origin(&settings.url).context("url")?;
        }
        ensure!(
            settings.oidc.is_none() || !settings.url.is_empty(),
            "oidc: needs the setting url, to which the provider redirects"
        );
        Ok(settings)
    }
}

fn networks<'de, D: Deserializer<'de>>(list: D) -> Result<Networks, D::Error> {
    let list = Vec::<String>::deserialize(list)?;
    list.join(",").parse().map_err(|error| de::Error::custom(format!("trustedProxies: {error}")))
}

fn origin(text: &str) -> anyhow::Result<String> {
    let url = Url::parse(text)?;
    let origin = url.origin().ascii_serialization();
    let is_plain = matches!(url.scheme(), "http" | "https") && url.as_str() == format!("{origin}/");
    ensure!(is_plain, "expected https://HOST or https://HOST:PORT, without a path");
    Ok(origin)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trusted_proxies_are_networks_or_are_refused() {
        let settings = Settings::parse(r#"{"trustedProxies": ["10.0.0.0/8", "2001:db8::1"]}"#).unwrap();
        assert_eq!(settings.trusted_proxies, "10.0.0.0/8,2001:db8::1".parse().unwrap());
        assert_eq!(Settings::parse("{}").unwrap().trusted_proxies, Networks::default());
        let error = Settings::parse(r#"{"trustedProxies": ["ingress"]}"#).unwrap_err().to_string();
        assert!(error.starts_with(r#"trustedProxies: "ingress" is not a network"#), "{error}");
    }

    #[test]
    fn the_address_is_an_origin_or_is_refused() {
        let url = |url: &str| Settings::parse(&format!(r#"{{"url": "{url}"}}"#)).map(|settings| settings.url).ok();
        assert_eq!(url("https://Shpyrd.example.org:443/").as_deref(), Some("https://shpyrd.example.org"));
        assert_eq!(url("").as_deref(), Some(""));
        for wrong in ["example.org", "https://example.org/console", "https://me@example.org", "ftp://example.org"] {
            assert_eq!(url(wrong), None, "{wrong}");
        }
    }
}
