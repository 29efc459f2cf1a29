//! The cold cache of one host: its flags, its key, and what daemons get of it. IO: reads the environment.

use std::ffi::OsString;
use std::net::IpAddr;

use bko_farm_core::cold_cache::scope::BucketKey;
use bko_farm_core::cold_cache::{self, NO_METADATA};
use bko_farm_core::config::{FarmConfig, S3, description};
use clap::Args;
use http::Uri;

use super::environment;

/// The variable that names the file with the CA of the S3 server.
const CA_BUNDLE: &str = "AWS_CA_BUNDLE";
/// The variables that lead to the bucket.
const VARIABLES: [&str; 4] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", CA_BUNDLE];

fn variables() -> Vec<(String, OsString)> {
    let mut found = environment::of_this_process(&VARIABLES.map(str::to_owned));
    found.retain(|(name, value)| VARIABLES.contains(&name.as_str()) && !value.is_empty());
    found
}

fn variable(wanted: &str) -> Option<OsString> {
    variables().into_iter().find(|(name, _)| name == wanted).map(|(_, value)| value)
}

/// The bucket's key.
///
/// # Errors
/// Names the variable that is missing.
pub fn key() -> Result<BucketKey, String> {
    BucketKey::from_variables(|name| variable(name)?.into_string().ok())
}

/// The CA of the S3 server in PEM, or nothing.
#[expect(clippy::disallowed_methods, reason = "shell: reads the file that the user names")]
pub fn authorities() -> Vec<u8> {
    let bytes = variable(CA_BUNDLE).and_then(|file| bko_runtime::file::read(std::path::Path::new(&file)).ok());
    bytes.map(bko_base::text::pem).unwrap_or_default()
}

/// Flags of the cold cache.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Cold cache")]
pub struct BucketArgs {
    /// S3 bucket of the cold cache; its credentials come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
    #[arg(long, value_name = "NAME", value_parser = cold_cache::name)]
    s3_bucket: Option<String>,
    #[arg(long, value_name = "NAME", requires = "s3_bucket", value_parser = cold_cache::name,
          default_value_t = FarmConfig::defaults().s3.region.clone(), help = description("s3.region"))]
    s3_region: String,
    #[arg(long, value_name = "URL", requires = "s3_bucket", value_parser = cold_cache::url,
          help = description("s3.endpoint"))]
    s3_endpoint: Option<String>,
    #[arg(long, value_name = "DURATION", requires = "s3_bucket", help = description("s3.cacheExportInterval"),
          default_value_t = FarmConfig::defaults().s3.cache_export_interval.into())]
    s3_cache_export_interval: humantime::Duration,
    #[arg(long, value_name = "BOOL", requires = "s3_bucket", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", action = clap::ArgAction::Set, help = description("s3.sharedKey"))]
    s3_shared_key: Option<bool>,
}

impl BucketArgs {
    /// The bucket, if one is named.
    pub fn config(&self) -> Option<S3> {
        Some(S3 {
            bucket: self.s3_bucket.clone()?,
            region: self.s3_region.clone(),
            endpoint: self.s3_endpoint.clone().unwrap_or_default(),
            creds_secret: String::new(),
            shared_key: self.s3_shared_key == Some(true),
            cache_export_interval: *self.s3_cache_export_interval,
        })
    }

    /// The endpoint's port, if it is on this host's loopback. Builds reach that only when it is opened to them.
    pub(crate) fn loopback_port(&self) -> Option<u16> {
        let url: Uri = self.s3_endpoint.as_deref()?.parse().ok()?;
        let host = url.host()?.trim_matches(['[', ']']);
        let is_loopback = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        is_loopback.then(|| url.port_u16().unwrap_or(if url.scheme_str() == Some("http") { 80 } else { 443 }))
    }

    /// The variables for daemons that use the bucket. They are removed from `shared`, which forks get too.
    pub fn credentials(&self, shared: &mut Vec<(String, OsString)>) -> Vec<(String, OsString)> {
        if self.s3_bucket.is_none() {
            return Vec::new();
        }
        shared.retain(|(name, _)| !VARIABLES.contains(&name.as_str()));
        if let Err(missing) = key() {
            tracing::warn!("--s3-bucket has no credentials: {missing} in the environment of `up`");
        }
        let mut own = variables();
        own.retain(|(name, _)| name == CA_BUNDLE || self.s3_shared_key == Some(true));
        own.push((NO_METADATA.0.to_owned(), NO_METADATA.1.into()));
        own
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;

    #[test]
    fn an_endpoint_on_loopback_is_known_by_its_port() {
        for (endpoint, port) in [
            ("http://127.0.0.1:7070", Some(7070)),
            ("http://localhost", Some(80)),
            ("https://[::1]:8443", Some(8443)),
            ("https://s3.example.org:7070", None),
        ] {
            let words = ["up", "--s3-bucket=cache", "--s3-endpoint", endpoint];
            let matches = BucketArgs::augment_args(Command::new("up")).try_get_matches_from(words).unwrap();
            assert_eq!(BucketArgs::from_arg_matches(&matches).unwrap().loopback_port(), port, "{endpoint}");
        }
    }
}
