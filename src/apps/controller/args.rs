//! `bko-install server --roles apps-controller`: flags and files become a running server.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use bko_apps_core::api::MANAGER;
use bko_apps_core::config::RoutingMode;
use bko_apps_notify::Notifier;
use bko_engine::cli::exit::{Code, Failure, finish};
use bko_engine::cli::log::LogArgs;
use bko_engine::cli::platform::Run;
use bko_engine::cli::server::start;
use bko_engine::cli::{Global, block_on};
use bko_runtime::descriptors;
use bko_runtime::flags::{ControllerArgs, read_config, read_key};
use clap::Args;
use prometheus_client::registry::Registry;

use crate::environment::Environment as _;
use crate::files::Files;
use crate::metrics::Metrics;
use crate::server::run;
use crate::{notifications, parting};

/// The role that builds, releases and rolls out apps.
pub const ROLE: &str = "apps-controller";

/// Run the controller of apps
#[derive(Debug, Args)]
pub struct ServerArgs {
    /// Roles of this process
    #[arg(long, required = true, value_delimiter = ',', value_parser = [ROLE])]
    roles: Vec<String>,
    /// Configuration in JSON, as `cluster init` renders it
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Key from which credentials and hashes are derived; at least 16 bytes
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// The platform's CA certificate in PEM; reloaded every few seconds
    #[arg(long, value_name = "FILE")]
    ca_file: PathBuf,
    /// Docker configuration for the external registry; reloaded every few seconds
    #[arg(long, value_name = "FILE")]
    registry_credentials: Option<PathBuf>,
    /// Monitor the nodes' disks, and stop an app that fills one
    #[arg(long)]
    measure_disks: bool,
    /// Report problems to the receivers of `cluster notify`
    #[arg(long)]
    notify: bool,
    /// Delete the evicted pods of apps every five minutes
    #[arg(long)]
    delete_evicted_pods: bool,
    #[command(flatten)]
    controller: ControllerArgs,
    #[command(flatten)]
    log: LogArgs,
}

impl Run for ServerArgs {
    fn run(self, global: &Global) -> ExitCode {
        self.log.start(global);
        finish(block_on(async {
            let (mut registry, notifier) = (Registry::default(), Notifier::default());
            let files = self.files(&mut registry).map_err(|error| Failure::new(Code::Usage, error))?;
            let (server, listener) = start(&self.controller, MANAGER, global).await?;
            // Without HTTP/2, each project's watch takes a connection.
            descriptors::raise();
            let metrics = Metrics::register(&mut registry);
            let has_edge = files.settings().config.routing.mode == RoutingMode::Edge;
            let has_backups = !files.settings().config.backup.url.is_empty();
            let work = async {
                let files = Arc::new(files);
                let notify = async {
                    if self.notify {
                        Box::pin(notifications::run(&notifier, &server, files.clone())).await;
                    }
                };
                tokio::select! {
                    _ = futures::future::join(run(&server, files.clone(), metrics), notify) => {}
                    () = crate::evicted_pods::run(&server, has_backups), if self.delete_evicted_pods => {}
                }
                if has_edge {
                    parting::run(&server).await;
                }
                notifier.finish().await;
            };
            Ok(server.serve(listener, registry, work).await?)
        }))
    }
}

impl ServerArgs {
    fn files(&self, registry: &mut Registry) -> anyhow::Result<Files> {
        let config = read_config(&self.config, |text| text.parse().map_err(anyhow::Error::msg))?;
        let (key, certificates) = (read_key(&self.key_file)?, bko_apps_certificates::Metrics::register(registry));
        let addons = bko_apps_data_controller::Metrics::register(registry);
        let credentials = self.registry_credentials.clone();
        Files::open(config, key, self.ca_file.clone(), credentials, certificates, addons)
            .map(|files| files.measuring_disks(self.measure_disks))
    }
}
