//! `bko-install app-agent registry`: flags and files become the listeners, the supervisor and the collector.
//!
//! In: [`RegistryArgs`]. Out: an exit code. IO: files, sockets, signals.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bko_apps_core::project::keyed;
use bko_engine::cli::exit::{Code, Failure, finish};
use bko_engine::cli::log::LogArgs;
use bko_engine::cli::platform::Run;
use bko_engine::cli::{Global, block_on};
use bko_runtime::admin::{self, Readiness};
use bko_runtime::flags::read_key;
use bko_runtime::http::{self, Bounds, Timeouts};
use bko_runtime::listen::ListenAddress;
use bko_runtime::shutdown::{self, Shutdown};
use bko_runtime::tls::{Certificate, Files};
use clap::Args;
use futures::future::OptionFuture;
use tokio::sync::Mutex;

use crate::collect::{self, Collector};
use crate::distribution::{Distribution, Settings};
use crate::token::Issuer;
use crate::{copies, metrics, orders, relay, sources, transfer};

/// Serves the images and sources of apps
#[derive(Debug, Args)]
pub struct RegistryArgs {
    /// Folder of images and sources
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Folder for Distribution's configuration
    #[arg(long, value_name = "DIR")]
    scratch: PathBuf,
    /// File with the key from which passwords derive
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// Folder with cert.pem and key.pem, or tls.crt and tls.key
    #[arg(long, value_name = "DIR")]
    certificates: PathBuf,
    /// Distribution's executable; without it only sources are served
    #[arg(long, value_name = "PROGRAM", requires = "realm")]
    distribution: Option<PathBuf>,
    /// URL at which clients reach /token of this server
    #[arg(long, value_name = "URL", requires = "distribution")]
    realm: Option<url::Url>,
    /// File in JSON with the images of other registries to relay, and their logins
    #[arg(long, value_name = "FILE")]
    relay: Option<PathBuf>,
    /// One of those images that --builder-listen serves too, for the builds of forks; repeat it for several
    #[arg(long, value_name = "IMAGE", requires = "relay")]
    relay_builder: Vec<String>,
    /// Address that serves --relay-builder
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(5002))]
    builder_listen: ListenAddress,
    /// Time between collections; 0s for none
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = humantime::parse_duration)]
    collect_every: Duration,
    /// Delete the images and sources of old releases when the disk fills
    #[arg(long)]
    trim_releases: bool,
    /// Address of /token, /sources and /collect
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(5001))]
    listen: ListenAddress,
    /// Port of Distribution, on the host of --listen
    #[arg(long, value_name = "PORT", default_value_t = 5000)]
    registry_port: u16,
    /// Address of /metrics, /healthz and /readyz
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(8081))]
    metrics_addr: ListenAddress,
    #[command(flatten)]
    log: LogArgs,
}

impl Run for RegistryArgs {
    fn run(self, global: &Global) -> ExitCode {
        self.log.start(global);
        finish(block_on(async {
            let usage = |error| Failure::new(Code::Usage, error);
            let (key, tls) = (read_key(&self.key_file).map_err(usage)?.into(), self.tls().map_err(usage)?);
            Ok(self.serve(key, tls, global).await?)
        }))
    }
}

impl RegistryArgs {
    fn tls(&self) -> anyhow::Result<Files> {
        let folder = &self.certificates;
        let files = |(certificate, key)| Files { certificate: folder.join(certificate), key: folder.join(key) };
        let pairs = [("cert.pem", "key.pem"), ("tls.crt", "tls.key")].map(files);
        let found = pairs.into_iter().find(|files| files.certificate.exists() && files.key.exists());
        found.with_context(|| {
            format!("--certificates {}: expected cert.pem and key.pem, or tls.crt and tls.key", folder.display())
        })
    }

    fn settings(&self, key: &[u8], tls: Files) -> anyhow::Result<Option<Settings>> {
        let Some((program, realm)) = self.distribution.clone().zip(self.realm.as_ref()) else { return Ok(None) };
        ensure!(realm.scheme() == "https", "--realm {realm}: expected an https URL, since passwords are sent there");
        let address = match self.listen {
            ListenAddress::Any(_) => ListenAddress::Any(self.registry_port),
            ListenAddress::One(own) => ListenAddress::One(SocketAddr::new(own.ip(), self.registry_port)),
        };
        let (data, scratch, secret) = (self.data.clone(), self.scratch.clone(), keyed(key, "uploads"));
        Ok(Some(Settings { program, data, scratch, address, realm: realm.to_string(), tls, secret }))
    }

    async fn serve(&self, key: Arc<[u8]>, tls: Files, global: &Global) -> anyhow::Result<()> {
        let (shutdown, readiness) = (Shutdown::default(), Readiness::default());
        let certificate = Certificate::read(tls.clone())?;
        let bind = |address: ListenAddress| address.bind().with_context(|| format!("listen on {address}"));
        let (listener, probes) = (bind(self.listen)?, bind(self.metrics_addr)?);

        let (collections, requests) = collect::routes(key.clone());
        let mut routes = sources::routes(&self.data, key.clone())?.merge(collections);
        routes = routes.merge(orders::routes(key.clone(), global.clone(), shutdown.closing.clone()));
        if let Some(file) = &self.relay {
            let relay = |only| relay::routes(file, only).with_context(|| format!("--relay {}", file.display()));
            routes = routes.merge(relay(None)?);
            if !self.relay_builder.is_empty() {
                let (listener, tls) = (bind(self.builder_listen)?, Some(certificate.acceptor()?));
                tokio::spawn(http::run(
                    listener,
                    relay(Some(self.relay_builder.as_slice()))?,
                    bounds(),
                    tls,
                    shutdown.closing.clone(),
                ));
            }
        }
        let (mut distribution, sweeping) = (None, Arc::new(Mutex::new(())));
        if let Some(settings) = self.settings(&key, tls)? {
            routes = routes.merge(copies::routes(&self.data, key.clone()));
            routes = routes.merge(transfer::routes(&self.data, key.clone(), sweeping.clone()));
            let issuer = Issuer::new(key)?;
            distribution = Some(Distribution::new(settings, &issuer.certificate, readiness.clone())?);
            routes = routes.merge(issuer.routes());
        }
        let distribution = distribution.as_ref();

        let closing = &shutdown.closing;
        let https = tokio::spawn(http::run(listener, routes, bounds(), Some(certificate.acceptor()?), closing.clone()));
        tokio::spawn(certificate.follow(closing.clone()));
        let metrics = Arc::new(metrics::of(&self.data));
        tokio::spawn(admin::serve(probes, metrics, readiness.clone(), axum::Router::new(), closing.clone()));
        let collector = Collector { data: &self.data, distribution, sweeping: &sweeping, global };
        let work = async {
            let supervisor = OptionFuture::from(distribution.map(Distribution::supervise));
            tokio::join!(
                supervisor,
                collector.run(self.collect_every, requests),
                collector.watch_disk(self.trim_releases)
            )
        };
        let ended = tokio::select! {
            biased;
            ended = shutdown::on_signal(shutdown.clone(), readiness, Duration::ZERO) => ended,
            _ = work => Ok(()),
        };
        closing.cancel();
        let _ = tokio::join!(https, OptionFuture::from(distribution.map(Distribution::stop)));
        ended.context("listen for signals")
    }
}

/// An upload or a collection is one long call, and a download counts as idle time.
fn bounds() -> Bounds {
    let timeouts = Timeouts { idle: Duration::from_secs(15 * 60), ..Timeouts::new(Duration::from_secs(3600)) };
    Bounds::new("registry", timeouts, 512)
}
