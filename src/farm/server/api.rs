//! The routing API as a role: plain for the cluster, over TLS for the gateway.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bko_farm_core::settings::Settings;
use bko_runtime::http::Bounds;
use bko_runtime::shutdown::Shutdown;
use bko_runtime::tls::{Certificate, Files};
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio_util::task::TaskTracker;

use super::{ServerArgs, ServerError, listen};
use crate::controller::provisioner::Farm;
use crate::gateway::directory::Backend;
use crate::gateway::source::{Relayed, SourceKey};
use crate::route::{self, Router};

/// The routing API, its addresses bound.
pub(super) struct Api {
    pub(super) config: route::Config,
    pub(super) source_key: SourceKey,
    dashboard: Option<String>,
    plain: TcpListener,
    tls: Option<(TcpListener, Arc<Certificate>)>,
}

impl Api {
    pub(super) fn bind(config: route::Config, args: &ServerArgs) -> Result<Self, ServerError> {
        let plain = listen(args.api_listen, "--api-listen")?;
        let tls = match (args.api_tls_listen, &args.api_tls_cert, &args.api_tls_key) {
            (Some(address), Some(certificate), Some(key)) => {
                let files = Files { certificate: certificate.clone(), key: key.clone() };
                let certificate = Certificate::read(files).map_err(ServerError::Tls)?;
                Some((listen(address, "--api-tls-listen")?, certificate))
            }
            _ => None,
        };
        let shared = args.internal_token.as_ref().and_then(SourceKey::of);
        let source_key = shared.map_or_else(SourceKey::random, Ok).map_err(ServerError::Randomness)?;
        let dashboard =
            args.dashboard_url.as_ref().map(|url| url.trim_end_matches('/').to_owned()).filter(|url| !url.is_empty());
        Ok(Self { config, source_key, dashboard, plain, tls })
    }

    /// Where a gateway in this very process reaches it over TLS.
    pub(super) fn backend(&self) -> Option<Backend> {
        let (listener, _) = self.tls.as_ref()?;
        let listening = listener.local_addr().ok()?;
        let ip = if listening.ip().is_unspecified() { Ipv4Addr::LOCALHOST.into() } else { listening.ip() };
        Some(Backend { ready: vec![SocketAddr::new(ip, listening.port())], terminating: vec![] })
    }

    pub(super) fn serve(
        self,
        farm: Arc<Farm>,
        settings: &Settings,
        registry: &mut Registry,
        tasks: &TaskTracker,
        shutdown: &Shutdown,
    ) {
        let bounds = Bounds::api(self.config.route_wait, self.config.max_conns);
        self.config.auth.register_metrics(registry);
        tasks.spawn(self.config.auth.clone().keep_fresh(shutdown.closing.clone()));
        let router = Router::new(self.config, farm, route::Metrics::register(registry), self.dashboard);
        let closing = shutdown.closing.clone();
        router.use_bucket(settings, settings.registry_ca.as_bytes(), tasks, &closing);
        if let Some((listener, certificate)) = self.tls {
            match certificate.acceptor() {
                Ok(acceptor) => {
                    let listener = Relayed { listener, key: self.source_key };
                    tasks.spawn(route::run(listener, router.clone(), bounds.clone(), Some(acceptor), closing.clone()));
                    tokio::spawn(certificate.follow(closing.clone()));
                }
                Err(error) => tracing::error!(%error, "cannot serve the routing API over TLS"),
            }
        }
        tasks.spawn(route::run(self.plain, router, bounds, None, closing));
    }
}
