//! `bko-install app-agent metrics`: flags and files become the server. IO: files, a socket, signals.
#![expect(clippy::disallowed_methods, reason = "shell: a server reads its files")]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use bko_base::clock::Clock;
use bko_engine::cli::connect::connect_as;
use bko_engine::cli::exit::{Code, Failure, finish};
use bko_engine::cli::log::LogArgs;
use bko_engine::cli::platform::Run;
use bko_engine::cli::{Global, block_on};
use bko_runtime::admin::{self, Readiness};
use bko_runtime::flags::read_key;
use bko_runtime::http::{Bounds, Timeouts};
use bko_runtime::http_client::{self, Proxy, tls};
use bko_runtime::internal::InternalToken;
use bko_runtime::listen::ListenAddress;
use bko_runtime::shutdown::{self, Shutdown};
use clap::Args;
use futures::FutureExt as _;
use futures::future::OptionFuture;
use http::Method;
use tokio::sync::Semaphore;

use crate::prometheus::Prometheus;
use crate::routes::{Server, TURNS, routes};

const TEND_INTERVAL: Duration = Duration::from_secs(3);

/// Serves the metrics of apps
#[derive(Debug, Args)]
pub struct ServerArgs {
    /// URL of Prometheus
    #[arg(long, value_name = "URL")]
    prometheus: url::Url,
    /// Folder with its credentials: token, or username and password
    #[arg(long, value_name = "DIR")]
    credentials: Option<PathBuf>,
    /// Authorities in PEM that are believed of it beside the public ones
    #[arg(long, value_name = "PEM", env = "BKO_PROMETHEUS_CA_BUNDLE", hide_env_values = true)]
    ca_bundle: Option<String>,
    /// File with the key from which the tokens of projects derive
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// File with the token that opens everything else
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
    /// For the bundled Prometheus: the namespaces of the servers that it scrapes
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    namespaces: Vec<String>,
    /// For the bundled Prometheus: its folder of rules, after a change of which it is reloaded
    #[arg(long, value_name = "DIR")]
    rules: Option<PathBuf>,
    /// Address of everything
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(9091))]
    listen: ListenAddress,
    #[command(flatten)]
    log: LogArgs,
}

impl Run for ServerArgs {
    fn run(self, global: &Global) -> ExitCode {
        self.log.start(global);
        finish(block_on(async {
            let (prometheus, key, token) = self.read().map_err(|error| Failure::new(Code::Usage, error))?;
            let (client, namespaces) = (connect_as("bko-apps-metrics", global).await?, self.namespaces.clone());
            let server =
                Server { client, prometheus, key, namespaces, clock: Clock::default(), turns: Semaphore::new(TURNS) };
            Ok(self.serve(Arc::new(server), token).await?)
        }))
    }
}

impl ServerArgs {
    fn read(&self) -> anyhow::Result<(Prometheus, Vec<u8>, InternalToken)> {
        let text = bko_runtime::file::read(&self.token_file).and_then(bko_base::text::of_file);
        let token = text.with_context(|| format!("--token-file {}", self.token_file.display()))?;
        let tls = tls::config(self.ca_bundle.as_deref().unwrap_or_default().as_bytes()).context("--ca-bundle")?;
        let http = http_client::builder(tls, Proxy::FromEnvironment).build()?;
        let prometheus = Prometheus { http, url: self.prometheus.clone(), credentials: self.credentials.clone() };
        Ok((prometheus, read_key(&self.key_file)?, token.parse()?))
    }

    async fn serve(&self, server: Arc<Server>, token: InternalToken) -> anyhow::Result<()> {
        let (shutdown, readiness) = (Shutdown::default(), Readiness::default());
        readiness.set("prometheus", self.rules.is_none());
        let listener = self.listen.bind().with_context(|| format!("listen on {}", self.listen))?;
        let routes = routes(server.clone(), token).merge(admin::routes(Arc::default(), readiness.clone()));
        let bounds = Bounds::new("metrics", Timeouts::new(Duration::from_secs(30)), 512);
        let tending = OptionFuture::from(self.rules.as_ref().map(|rules| tend(&server.prometheus, rules, &readiness)));
        let signals = shutdown::on_signal(shutdown.clone(), readiness.clone(), Duration::ZERO);
        let serving = bko_runtime::http::run(listener, routes, bounds, None, shutdown.closing.clone());
        let work = futures::future::join(serving, shutdown.leaving.run_until_cancelled(tending));
        tokio::try_join!(signals, work.map(Ok)).map(drop).context("listen for signals")
    }
}

/// Is ready when the bundled Prometheus is, and reloads it when its rules have changed.
async fn tend(prometheus: &Prometheus, rules: &Path, readiness: &Readiness) {
    let mut loaded = None;
    loop {
        let is_ready = prometheus.call(Method::GET, "/-/ready", &[]).await.is_ok();
        readiness.set("prometheus", is_ready);
        let paths = std::fs::read_dir(rules).into_iter().flatten().flatten().map(|entry| entry.path());
        let files = BTreeMap::from_iter(paths.filter_map(|path| Some((path.clone(), std::fs::read(path).ok()?))));
        if is_ready && loaded.as_ref() != Some(&files) {
            match prometheus.call(Method::POST, "/-/reload", &[]).await {
                Ok(_) => loaded = Some(files),
                Err(error) => tracing::warn!(error = format!("{error:#}"), "cannot load the rules"),
            }
        }
        tokio::time::sleep(TEND_INTERVAL).await;
    }
}
