//! The flags of every verb that talks to a registry.
//!
//! In: flags and `DK_REGISTRY_TOKEN`. Out: a client. IO: reads the file of authorities.
#![expect(clippy::disallowed_methods, reason = "shell: a token has no flag, so that it is in no argument list")]

use std::path::PathBuf;

use anyhow::{Context as _, bail};
use bko_registry::{Client, Credentials, Reference, Repository, Settings};
use clap::Args;

use crate::ops::Failure;
pub use crate::ops::registry_failure as failure;

const TOKEN: &str = "DK_REGISTRY_TOKEN";
const HEADING: &str = "Registry options";

/// The variables that a credential helper does not get, by how their names begin.
///
/// It does get the tokens of forges: a helper may need one to log in to that forge's registry.
const HIDDEN: [&str; 3] = [TOKEN, "COSIGN_PASSWORD", "BUILDKIT_OPERATOR_"];

/// How registries are reached.
#[derive(Args, Clone, Debug)]
pub struct RegistryArgs {
    /// The registry of your packages; only its host gets $DK_REGISTRY_TOKEN
    #[arg(long, env = "DK_REGISTRY", value_name = "HOST[/PREFIX]", help_heading = HEADING)]
    pub registry: Option<String>,
    /// The user whose password or token is in $DK_REGISTRY_TOKEN
    #[arg(long, env = "DK_REGISTRY_USER", value_name = "NAME", help_heading = HEADING)]
    registry_user: Option<String>,
    /// Folder of Docker's config.json, for logins and credential helpers [default: ~/.docker]
    #[arg(long, env = "DOCKER_CONFIG", value_name = "DIR", help_heading = HEADING)]
    pub docker_config: Option<PathBuf>,
    /// CA certificates in PEM to trust in addition to the system's
    #[arg(long, env = "DK_REGISTRY_CA", value_name = "FILE", help_heading = HEADING)]
    registry_ca: Option<PathBuf>,
    /// Talk to this registry without TLS; may be repeated
    #[arg(long, env = "DK_PLAIN_HTTP", value_name = "HOST", value_delimiter = ',', help_heading = HEADING)]
    plain_http: Vec<String>,
    /// Read from a mirror first; may be repeated
    #[arg(long, value_name = "HOST=MIRROR", value_parser = mirror, help_heading = HEADING)]
    registry_mirror: Vec<(String, String)>,
    /// Maximum number of concurrent requests to one registry
    #[arg(long, value_name = "N", default_value = "8", help_heading = HEADING)]
    registry_concurrency: std::num::NonZeroUsize,
    /// Maximum requests per second to one registry; 0 is no limit
    #[arg(long, value_name = "N", default_value_t = 0, help_heading = HEADING)]
    registry_rate: u32,
}

impl RegistryArgs {
    /// The client that the flags describe.
    ///
    /// # Errors
    /// The authorities cannot be read, or a login is not complete.
    pub fn client(&self) -> anyhow::Result<Client> {
        self.client_hiding(None)
    }

    /// The same, with one more variable that no credential helper gets.
    pub(super) fn client_hiding(&self, secret: Option<&str>) -> anyhow::Result<Client> {
        let mut settings = Settings {
            plain_http: self.plain_http.clone(),
            concurrency: self.registry_concurrency.get(),
            rate: self.registry_rate,
            ..Settings::default()
        };
        if let Some(file) = &self.registry_ca {
            settings.authorities = bko_runtime::file::read(file)
                .map(bko_base::text::pem)
                .with_context(|| format!("cannot read --registry-ca {file:?}"))?;
        }
        for (host, mirror) in &self.registry_mirror {
            settings.mirrors.entry(host.clone()).or_default().push(mirror.clone());
        }
        let folder = self.docker_config.clone().or_else(|| Some(std::env::home_dir()?.join(".docker")));
        let file = folder.map(|folder| folder.join("config.json"));
        let names = std::env::vars_os().map(|(name, _)| name);
        let hidden = names.filter(|name| HIDDEN.iter().any(|start| name.to_string_lossy().starts_with(start)));
        Ok(Client::new(settings, self.login()?.or_docker(file, hidden.chain(secret.map(Into::into)).collect()))?)
    }

    fn login(&self) -> anyhow::Result<Credentials> {
        let token = std::env::var(TOKEN).unwrap_or_default();
        match (
            self.registry.as_deref(),
            self.registry_user.as_deref().unwrap_or_default(),
            token.trim_end_matches('\n'),
        ) {
            (_, "", "") => Ok(Credentials::default()),
            (_, "", _) => bail!("{TOKEN} is set without a user: set DK_REGISTRY_USER"),
            (_, _, "") => bail!("a registry user is set, but {TOKEN} is not"),
            (None, ..) => bail!("{TOKEN} is set without the registry that it is for: set DK_REGISTRY"),
            (Some(registry), user, token) => {
                Ok(Credentials::basic(Repository::under(registry, "any")?.host(), user, token))
            }
        }
    }
}

fn mirror(text: &str) -> Result<(String, String), String> {
    let (host, mirror) = text.split_once('=').filter(|(host, _)| !host.contains('/')).ok_or("expected HOST=MIRROR")?;
    for registry in [host, mirror] {
        Repository::under(registry, "any").map_err(|error| error.to_string())?;
    }
    Ok((host.to_owned(), mirror.to_owned()))
}

/// A version's `+` is `_` in its tag.
pub(super) fn reference(text: &str) -> Result<Reference, Failure> {
    text.replace('+', "_").parse::<Reference>().map_err(|error| failure(error.into()))
}
