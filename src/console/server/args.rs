//! `bko-install server --roles console`: flags become a running server. IO: reads the files that they name.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use bko_api::Part;
use bko_engine::cli::connect::connect_as;
use bko_engine::cli::exit::{Code, Failure, finish};
use bko_engine::cli::log::LogArgs;
use bko_engine::cli::{Global, block_on};
use bko_runtime::descriptors;
use bko_runtime::flags::{read_config, read_key};
use bko_runtime::listen::ListenAddress;
use bko_runtime::server::Server;
use clap::Args;
use prometheus_client::registry::Registry;

use crate::server::{self, Config, MANAGER};
use crate::settings::Settings;

/// The role that serves the API and answers the edge's questions.
pub const ROLE: &str = "console";

/// The flags of that role.
#[derive(Debug, Args)]
pub struct Flags {
    /// Roles of this process
    #[arg(long, required = true, value_delimiter = ',', value_parser = [ROLE])]
    roles: Vec<String>,
    /// The console's settings, as JSON
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// The key from which the signing keys are derived
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// A file with the URL of the control-plane database. Without it, only the admin token can sign in
    #[arg(long, value_name = "FILE")]
    database_url_file: Option<PathBuf>,
    /// Address at which the edge checks the visitors of apps
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(8080))]
    listen: ListenAddress,
    /// Address of the API and of the pages that sign people in
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(8082))]
    api_listen: ListenAddress,
    /// Address of /metrics, /healthz and /readyz
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(8081))]
    metrics_addr: ListenAddress,
    /// How long the console accepts connections after SIGTERM. Open requests then take up to 28 seconds more
    #[arg(long, value_name = "SECONDS", default_value_t = 5, value_parser = clap::value_parser!(u64).range(..=300))]
    shutdown_delay_seconds: u64,
    #[command(flatten)]
    log: LogArgs,
}

impl Flags {
    /// Runs the console of these parts to the exit code of the process.
    pub fn serve(self, parts: &[Part], global: &Global) -> ExitCode {
        self.log.start(global);
        finish(block_on(async {
            self.check_addresses()?;
            let config = self.read().map_err(|error| Failure::new(Code::Usage, error))?;
            let shutdown_delay = Duration::from_secs(self.shutdown_delay_seconds);
            let server = Server { shutdown_delay, ..Server::new(connect_as(MANAGER, global).await?, None) };
            let bind = |address: ListenAddress| address.bind().with_context(|| format!("listen on {address}"));
            let (edge, visitors, admin) = (bind(self.listen)?, bind(self.api_listen)?, bind(self.metrics_addr)?);
            // Each held request and each stream has a connection.
            descriptors::raise();
            let mut registry = Registry::default();
            let started = server::start(&server, config, parts, &mut registry)?;
            Ok(server.serve(admin, registry, started.serve(&server, edge, visitors)).await?)
        }))
    }

    fn check_addresses(&self) -> Result<(), Failure> {
        let (edge, api) = (("--listen", self.listen), ("--api-listen", self.api_listen));
        let admin = ("--metrics-addr", self.metrics_addr);
        for ((flag, address), (other_flag, other)) in [(edge, admin), (edge, api), (api, admin)] {
            if address.clashes(other) {
                let failure = Failure::new(Code::Usage, anyhow!("{flag} and {other_flag} are both {address}"));
                return Err(failure.hint("give each a port of its own"));
            }
        }
        Ok(())
    }

    fn read(&self) -> anyhow::Result<Config> {
        let (settings, key) = (read_config(&self.config, Settings::parse)?, read_key(&self.key_file)?);
        Ok(Config { settings, key, database_url_file: self.database_url_file.clone() })
    }
}
