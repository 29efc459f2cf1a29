//! `bko-install server --roles packages,migrations`: flags and files become the server's [`Setup`].
#![expect(clippy::disallowed_methods, reason = "shell: the token of lineage comes from the environment")]

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context as _;
use bko_base::names::dns_label;
use bko_delivery_core::api::MANAGER;
use bko_delivery_core::config::Config;
use bko_delivery_core::rights;
use bko_engine::cli::exit::{Code, Failure, finish};
use bko_engine::cli::log::LogArgs;
use bko_engine::cli::platform::Run;
use bko_engine::cli::server::start;
use bko_engine::cli::{Global, block_on};
use bko_runtime::flags::{ControllerArgs, read_config, read_key};
use clap::Args;

use crate::monitor::lineage::Lineage;
use crate::server::{self, Role, Setup};

/// The role that runs packages.
pub const PACKAGES: &str = "packages";
/// The role that applies migrations.
pub const MIGRATIONS: &str = "migrations";

/// Run the controllers of delivery
#[derive(Debug, Args)]
pub struct ServerArgs {
    /// Roles of this process
    #[arg(long, required = true, value_delimiter = ',', value_parser = [PACKAGES, MIGRATIONS])]
    roles: Vec<String>,
    /// Namespace of the server's Lease and pull secrets
    #[arg(long, default_value = rights::NAMESPACE, value_parser = dns_label)]
    namespace: String,
    /// Configuration in YAML or JSON, as `cluster init` renders it
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Key of the hash in the names of store Secrets; at least 16 bytes
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    #[command(flatten)]
    controller: ControllerArgs,
    /// Base URL of an OpenLineage server, unless the configuration sets one; $OPENLINEAGE_API_KEY is its token
    #[arg(long, value_name = "URL", env = "OPENLINEAGE_URL", hide_env_values = true)]
    lineage_url: Option<String>,
    #[command(flatten)]
    log: LogArgs,
}

impl Run for ServerArgs {
    fn run(self, global: &Global) -> ExitCode {
        self.log.start(global);
        finish(block_on(async {
            let setup = self.setup().map_err(|error| Failure::new(Code::Usage, error))?;
            let (shell, listener) = start(&self.controller, MANAGER, global).await?;
            Ok(server::serve(setup, shell, listener).await?)
        }))
    }
}

impl ServerArgs {
    fn setup(&self) -> anyhow::Result<Setup> {
        let config = match &self.config {
            Some(path) => read_config(path, |text| Ok(text.parse()?))?,
            None => Config::default(),
        };
        let key = read_key(&self.key_file)?;
        let lineage = self.lineage(&config).transpose().context("configure lineage")?;
        let roles = [(PACKAGES, Role::Packages), (MIGRATIONS, Role::Migrations)].into_iter();
        let roles =
            roles.filter(|(name, _)| self.roles.iter().any(|given| given == name)).map(|(_, role)| role).collect();
        Ok(Setup { roles, config, namespace: self.namespace.clone(), key, lineage })
    }

    fn lineage(&self, config: &Config) -> Option<anyhow::Result<Lineage>> {
        let url = [&config.lineage.url].into_iter().chain(&self.lineage_url).find(|url| !url.is_empty())?;
        // No flag takes the token, because arguments are public.
        let api_key = std::env::var("OPENLINEAGE_API_KEY").ok();
        Some(Lineage::start(url, api_key.as_deref(), config.registries.ca_bundle.as_bytes()))
    }
}
