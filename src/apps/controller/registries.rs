//! Clients for the registries that tenants name, for code outside the controller. They obey the controller's guard.
//!
//! In: the installation's settings. Out: a client for each image. IO: none until a client is used.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bko_apps_core::config::Config;
use bko_forge::Guard;
use bko_registry::{Client, Credentials, Digest, Error, Reference, Settings};
use bko_runtime::http_client::{self, USER_AGENT};

use crate::files::is_of_operator;
use crate::guarded::GuardedClients;
use crate::mirrors;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// Reads images wherever the controller may read them.
pub struct Registries {
    config: Config,
    open: Client,
    guarded: Client,
}

impl Registries {
    /// `guard` decides which addresses are asked, except for the registries that the installation's values name.
    ///
    /// # Errors
    /// The installation's certificate authorities are not valid.
    pub fn new(config: Config, guard: Guard) -> Result<Self> {
        let authorities = config.ca_bundle.trim().as_bytes().to_vec();
        let tls = http_client::tls::config(&authorities)?;
        let builder = move |proxy| {
            http_client::builder(tls.clone(), proxy).user_agent(USER_AGENT).connect_timeout(CONNECT_TIMEOUT)
        };
        let settings = Settings { authorities, plain_http: config.http_registries.clone(), ..Settings::default() };
        let open = Client::new(settings, Credentials::default())?;
        let guarded = open.with_connector(Arc::new(GuardedClients::new(guard, builder)));
        Ok(Self { config, open, guarded })
    }

    /// Uses clients that exist. `guarded` asks every registry that the installation's values do not name.
    pub(crate) fn with_clients(config: Config, open: Client, guarded: Client) -> Self {
        Self { config, open, guarded }
    }

    /// The digest that a deploy of this image would get: that of the first mirror that has it, or else its registry's.
    ///
    /// # Errors
    /// No mirror has it, and this is the answer of its registry.
    pub async fn resolve(&self, image: &Reference, logins: &[Vec<u8>]) -> Result<Digest, Error> {
        for mirror in mirrors::of(&self.config, image) {
            if let Ok(digest) = self.client(&mirror.reference, logins).resolve(&mirror.reference).await {
                return Ok(digest);
            }
        }
        self.client(image, logins).resolve(image).await
    }

    /// The client for an image. It uses the first of the Docker configurations in `logins` that covers the image.
    pub fn client(&self, image: &Reference, logins: &[Vec<u8>]) -> Client {
        let mut credentials = logins.iter().filter_map(|login| Credentials::from_pull_secret(login));
        let credentials = credentials.find(|credentials| credentials.covers(&image.repository));
        let client = if is_of_operator(&self.config, &image.to_string()) { &self.open } else { &self.guarded };
        client.with_credentials(credentials.unwrap_or_default())
    }
}
