//! The flags that say how a bucket is reached. IO: the file of authorities, and the variables with the key.

use std::path::Path;

use anyhow::Context as _;
use bko_base::error::hinted;

use crate::place::{Addressing, Credentials, MARKER, Place, S3Settings};

/// How to reach a place that begins with `s3://`.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct S3Flags {
    /// URL of the S3 server, if it is not Amazon's; the key comes from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
    /// AWS_SESSION_TOKEN
    #[arg(long, env = "AWS_ENDPOINT_URL", hide_env_values = true, value_name = "URL")]
    pub s3_endpoint: Option<String>,
    /// Region of the bucket; us-east-1 by default
    #[arg(long, env = "AWS_REGION", hide_env_values = true, value_name = "REGION")]
    pub s3_region: Option<String>,
    /// Additional certificate authorities to trust for the S3 server
    #[arg(long, env = "AWS_CA_BUNDLE", hide_env_values = true, value_name = "PEM|FILE")]
    pub s3_ca_bundle: Option<String>,
    /// Where the bucket's name goes in a URL
    #[arg(long, value_enum, default_value_t, value_name = "STYLE")]
    pub s3_addressing: Addressing,
}

impl S3Flags {
    /// The place at `s3://BUCKET/PREFIX`, or else the folder of that name.
    pub fn place(&self, location: &str) -> anyhow::Result<Place> {
        if location.contains("://") {
            return Place::s3(location, self.settings()?);
        }
        // The Jobs of an installation must be able to read what is written into its folder.
        let is_shared = Path::new(location).join(MARKER).exists();
        Ok(if is_shared { Place::mounted(location, location) } else { Place::folder(location) })
    }

    /// The place and the name of one object or file.
    pub fn object(&self, location: &str) -> anyhow::Result<(Place, String)> {
        let (place, name) = match location.rfind(std::path::is_separator) {
            Some(at) => location.split_at(at + 1),
            None => (".", location),
        };
        Ok((self.place(place)?, name.to_owned()))
    }

    /// These flags, with the key that the environment holds.
    pub fn settings(&self) -> anyhow::Result<S3Settings> {
        let credentials = Credentials::from_env().ok_or_else(|| {
            hinted(
                "no access key is set for the bucket",
                "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; AWS profiles and instance roles are not used",
            )
        })?;
        self.settings_with(credentials)
    }

    /// These flags, with this key.
    #[expect(clippy::disallowed_methods, reason = "reads the file that a flag names")]
    pub fn settings_with(&self, credentials: Credentials) -> anyhow::Result<S3Settings> {
        let ca_bundle = match self.s3_ca_bundle.as_deref().unwrap_or_default() {
            pem if pem.is_empty() || pem.contains("-----BEGIN") => pem.into(),
            file => bko_runtime::file::read(file)
                .map(bko_base::text::pem)
                .with_context(|| format!("cannot read the certificate authorities in {file:?}"))?,
        };
        Ok(S3Settings {
            endpoint: self.s3_endpoint.clone(),
            region: self.s3_region.clone(),
            ca_bundle,
            addressing: self.s3_addressing,
            credentials,
        })
    }
}
