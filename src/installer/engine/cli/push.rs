//! How the commands that push our image reach a registry.
#![expect(clippy::disallowed_methods, reason = "the command line reads the files that it is given")]

use std::path::PathBuf;

use anyhow::Context as _;
use bko_core::profile::Values;
use bko_registry::{Client, Credentials, Reference, Settings};
use clap::Args;
use serde_json::Value;

use super::exit::{Code, Failure};
use crate::image::PushError;

/// How the registry of our image is reached.
#[derive(Args, Clone, Debug, Default)]
pub struct PushArgs {
    /// Folder of Docker's config.json, for logins and credential helpers [default: ~/.docker]
    #[arg(long, env = "DOCKER_CONFIG", value_name = "DIR")]
    docker_config: Option<String>,
    /// PEM file of certificate authorities to trust for the registry, in addition to the system's
    #[arg(long, value_name = "FILE")]
    registry_ca: Option<PathBuf>,
    /// Connect to this registry without TLS
    #[arg(long, value_name = "HOST")]
    plain_http: Vec<String>,
}

impl PushArgs {
    /// Docker's logins and credential helpers.
    pub fn credentials(&self) -> Credentials {
        let named = self.docker_config.as_deref().filter(|folder| !folder.is_empty()).map(PathBuf::from);
        let folder = named.or_else(|| Some(std::env::home_dir()?.join(".docker")));
        Credentials::default().or_docker(folder.map(|folder| folder.join("config.json")), Vec::new())
    }

    /// A client with these settings and those of the flags.
    ///
    /// # Errors
    /// Exit code 2 when the authorities cannot be read.
    pub fn client(&self, mut settings: Settings) -> Result<Client, Failure> {
        settings.plain_http.extend(self.plain_http.iter().cloned());
        if let Some(file) = &self.registry_ca {
            let read = bko_runtime::file::read(file)
                .map(bko_base::text::pem)
                .with_context(|| format!("cannot read --registry-ca {file:?}"));
            settings.authorities.extend(read.map_err(|error| Failure::new(Code::Usage, error))?);
        }
        Client::new(settings, self.credentials()).map_err(|error| Failure::new(Code::Usage, error))
    }
}

/// What the installation knows of registries holds for the push too, so that a later run needs no flag.
pub(crate) fn settings(values: &Values) -> Settings {
    let bundle = values.get("registries.caBundle").and_then(Value::as_str).unwrap_or_default();
    let plain = values.get("registries.http").and_then(Value::as_array).into_iter().flatten();
    Settings {
        authorities: if bundle.is_empty() { Vec::new() } else { format!("{bundle}\n").into_bytes() },
        plain_http: plain.filter_map(Value::as_str).map(str::to_owned).collect(),
        ..Settings::default()
    }
}

/// Reads `REPOSITORY[:TAG]`.
///
/// # Errors
/// It is malformed, has a digest, or lacks the registry or the name.
pub fn destination(text: &str) -> Result<Reference, String> {
    const WANT: &str = "expected a registry and a name in lower case, such as registry.example.org/tools/bko-install";
    // A registry alone would be read as the name of an official image of Docker Hub.
    let reference = text.parse::<Reference>().ok().filter(|_| text.contains('/')).ok_or(WANT)?;
    if reference.digest.is_some() {
        Err("omit the digest, which is computed from the image".into())
    } else {
        Ok(reference)
    }
}

/// A push that failed, with its hint.
pub fn failure(error: PushError) -> Failure {
    let is_temporary = matches!(&error, PushError::Registry { source, .. } if source.is_temporary());
    Failure {
        code: if is_temporary { Code::NotReady } else { Code::Failed },
        hint: error.hint(),
        error: Some(error.into()),
    }
}
