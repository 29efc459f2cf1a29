//! `bko-install app-agent drains`: flags become a running forwarder.

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context as _;
use bko_apps_core::project::FORWARDER;
use bko_base::network::Networks;
use bko_engine::cli::exit::{Code, Failure, finish};
use bko_engine::cli::log::LogArgs;
use bko_engine::cli::platform::Run;
use bko_engine::cli::server::start;
use bko_engine::cli::{Global, block_on};
use bko_runtime::descriptors;
use bko_runtime::flags::ControllerArgs;
use bko_runtime::http_client::tls;
use clap::Args;
use futures::future::OptionFuture;
use prometheus_client::registry::Registry;

use crate::drain::Forwarder;
use crate::guard::Guard;
use crate::metrics::Metrics;
use crate::server::run;
use crate::store::{StoreArgs, search};

/// Send the logs of projects to their drains
#[derive(Debug, Args)]
pub struct ForwarderArgs {
    /// Private networks in which receivers may be, with commas
    #[arg(long, value_name = "NETWORKS", default_value = "")]
    allowed_networks: Networks,
    /// Networks of this cluster beside those that its API names, with commas
    #[arg(long, value_name = "NETWORKS", default_value = "")]
    cluster_networks: Networks,
    /// Authorities of receivers in PEM, beside the public ones
    #[arg(long, value_name = "PEM", env = "BKO_DRAINS_CA_BUNDLE", default_value = "", hide_env_values = true)]
    ca_bundle: String,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    controller: ControllerArgs,
    #[command(flatten)]
    log: LogArgs,
}

impl Run for ForwarderArgs {
    fn run(self, global: &Global) -> ExitCode {
        self.log.start(global);
        finish(block_on(async {
            let tls = tls::config(self.ca_bundle.as_bytes()).context("--ca-bundle");
            let tls = tls.map_err(|error| Failure::new(Code::Usage, error))?;
            let store = self.store.open(&tls).map_err(|error| Failure::new(Code::Usage, error))?;
            let (server, listener) = start(&self.controller, FORWARDER, global).await?;
            // Each drain has a connection for each pod.
            descriptors::raise();
            let mut registry = Registry::default();
            let guard = Guard::new(self.allowed_networks, self.cluster_networks).into();
            let metrics = Metrics::register(&mut registry);
            let searches = match store.clone() {
                Some(store) => {
                    let address = self.store.search_addr;
                    let listener = address.bind().with_context(|| format!("listen on {address}"))?;
                    Some(search::serve(listener, server.client.clone(), store, server.shutdown.closing.clone()))
                }
                None => None,
            };
            let forwarder =
                Forwarder { server: server.clone(), guard, tls: Arc::new(tls), metrics, absence: None, store };
            let work = async {
                tokio::join!(run(forwarder), OptionFuture::from(searches));
            };
            Ok(server.serve(listener, registry, work).await?)
        }))
    }
}
