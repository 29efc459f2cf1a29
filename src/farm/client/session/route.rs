//! Asks the routing API for the daemons of a build, and checks that they accept the client.

use std::pin::pin;
use std::sync::{Mutex, Once};
use std::time::Duration;

use bko_farm_core::key::Project;
use futures::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};

use super::{Build, route_keys};
use crate::api::{ApiError, RouteOptions, RouteRequest, Routed};
use crate::builder::Node;
use crate::certificates::Certificates;
use crate::clock::now;
use crate::dial::{self, Endpoint};
use crate::error::BuildError;
use crate::progress::{Notice, ProgressPrinter};
use crate::retry::{Next, RetryState, reason};
use crate::tls;
use crate::token::Shown;

/// How often to poll whether a daemon is warm.
const WARMING: Duration = Duration::from_secs(5);
/// A route that takes longer waits for its daemon.
const COLD: Duration = Duration::from_secs(2);
/// How long a build that has timed out waits to learn whether a reset is the reason.
const RESET_LOOKUP: Duration = Duration::from_secs(1);
/// Pause after a call that we cut off.
const SOON: Duration = Duration::from_secs(1);

/// Whether the builds of a route can export to the cold cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exports {
    IfGranted,
    Never,
}

impl Build {
    /// Routes every architecture, and checks that the daemons accept our connection. A route that is in `routes`
    /// already is renewed.
    pub(super) async fn prepare(
        &self,
        routes: &Mutex<Vec<Routed>>,
        repeated: u32,
        exports: Exports,
        narrator: &ProgressPrinter,
    ) -> Result<Vec<Node>, BuildError> {
        let all = self.requests.iter().enumerate().map(|(index, request)| async move {
            let options = RouteOptions { renews: held_build(routes, index), skip_export: exports == Exports::Never };
            let routed = Routed { index, ..self.route(request, &options, narrator).await? };
            // Record the route now, so that it is released even if another architecture fails.
            bko_runtime::lock(routes).push(routed.clone());
            let own = self.certificate_of(&routed, &route_keys::name(repeated, index))?;
            let tls = tls::daemon_trust(own.as_ref().unwrap_or(&self.certificates)).map_err(BuildError::Tls)?;
            let endpoint = Endpoint::parse(&routed.endpoint).ok_or(BuildError::Endpoint(routed.endpoint))?;
            let mut endpoint = self.gateway.place(endpoint);
            if let Some(tunnel) = &self.tunnel {
                endpoint = tunnel.open(endpoint).await.map_err(BuildError::Tunnel)?;
            }
            if endpoint.address.is_none() {
                // Builders have resolvers of their own.
                endpoint.address = bko_runtime::http_client::localhost_address(&endpoint.host).await;
            }
            let what = format!("connecting to {}", endpoint.host);
            narrator
                .wait(Notice::Connecting, &what, dial::probe(&endpoint, &tls))
                .await
                .map_err(|source| BuildError::Dial { key: routed.key.clone(), source })?;
            let cache = routed.cache.filter(|_| self.believes_caches(narrator));
            Ok(Node { arch: request.arch.clone(), endpoint, cache, own })
        });
        try_join_all(all).await
    }

    /// The certificate that a route brings. It wins over the shared one, which that daemon refuses.
    fn certificate_of(&self, routed: &Routed, name: &str) -> Result<Option<Certificates>, BuildError> {
        match routed.client_cert.clone().zip(routed.client_key.clone()) {
            Some(pair) => {
                self.certificates.with_pair(pair, name, &self.private).map(Some).map_err(BuildError::KeepCertificate)
            }
            None if self.certificates.cert.is_empty() => Err(BuildError::NoCertificate(routed.key.clone())),
            None => Ok(None),
        }
    }

    /// Whether to trust the bucket in the answer. An attacker who could change it would read the
    /// cache and poison builds.
    fn believes_caches(&self, narrator: &ProgressPrinter) -> bool {
        let protected = self.api.base.is_protected();
        if !protected {
            let base = &self.api.base;
            narrator.warn(&format!(
                "the cold cache that {base} offers is not used: connect to the API over https to use it"
            ));
        }
        protected
    }

    async fn route(
        &self,
        request: &RouteRequest,
        options: &RouteOptions,
        narrator: &ProgressPrinter,
    ) -> Result<Routed, BuildError> {
        let begun = now();
        if self.wait_warm && options.renews.is_empty() {
            self.warm(request, begun, narrator).await?;
        }
        let mut asked = pin!(self.ask(request, begun, narrator, async || Some(self.api.route(request, options).await)));
        let routed = tokio::select! {
            biased;
            routed = &mut asked => routed,
            () = self.name_page_meanwhile(request, narrator), if !self.wait_warm => asked.await,
        };
        if matches!(routed, Err(BuildError::NotInTime { source: None, .. })) {
            self.report_reset(request, narrator).await;
        }
        let routed = routed?;
        check_key(request, &routed, self.api.token.vouches(), narrator);
        routed.dashboard_url.iter().for_each(|page| narrator.add_page(page));
        Ok(routed)
    }

    /// Says if a reset is under way. The server holds a route during one, so a short wait ends without its answer.
    async fn report_reset(&self, request: &RouteRequest, narrator: &ProgressPrinter) {
        let RouteRequest { repo, name, target, arch, untrusted } = request;
        let Ok(project) = Project::new(repo, name, target, arch, *untrusted) else { return };
        let path = format!("/projects/{}", project.key());
        let shown = timeout(RESET_LOOKUP, self.api.get::<serde_json::Value>(&path)).await;
        if matches!(shown, Ok(Ok(detail)) if detail["discard"]["reason"] == "Requested") {
            narrator.warn(
                "the project's cache is being reset, which waits for its running builds: build again when they have \
                 finished",
            );
        }
    }

    /// Names the project's page. With an identity the server chooses the project, so then it names the overview.
    async fn name_page_meanwhile(&self, request: &RouteRequest, narrator: &ProgressPrinter) {
        sleep(COLD).await;
        let Some(dashboard) = self.api.dashboard().await else { return };
        let RouteRequest { repo, name, target, arch, untrusted } = request;
        let page = match (Project::new(repo, name, target, arch, *untrusted), self.api.token.shown()) {
            (Ok(project), Shown::Nothing | Shown::Token) => format!("projects/{}", project.key()),
            _ => String::new(),
        };
        narrator.notice(Notice::Dashboard, &format!("watch its daemon start at {dashboard}/{page}"));
    }

    /// Waits until the daemon is ready. Returns at once if it cannot be prewarmed, as for forks:
    /// the route call then reports any problem.
    async fn warm(&self, request: &RouteRequest, begun: Instant, narrator: &ProgressPrinter) -> Result<(), BuildError> {
        let told = Once::new();
        let prewarm = async || match self.api.prewarm(request).await {
            Ok(warmth) if !warmth.ready => {
                if let Some(page) = warmth.dashboard_url {
                    told.call_once(|| narrator.notice(Notice::Dashboard, &format!("watch its daemon start at {page}")));
                }
                None
            }
            Ok(_) => Some(Ok(())),
            Err(ApiError::Refused { status, .. }) if status.is_client_error() && status.as_u16() != 429 => Some(Ok(())),
            Err(error) => Some(Err(error)),
        };
        self.ask(request, begun, narrator, prewarm).await
    }

    /// Retries a call while that may help and time is left. A call returns `None` for "not yet".
    async fn ask<T>(
        &self,
        request: &RouteRequest,
        begun: Instant,
        narrator: &ProgressPrinter,
        mut call: impl AsyncFnMut() -> Option<Result<T, ApiError>>,
    ) -> Result<T, BuildError> {
        let what = describe(request);
        let mut retry = RetryState::new(self.route_wait);
        let mut waiting_for = format!("waiting for a daemon for {what}");
        let mut last = None;
        loop {
            let left = self.route_wait.saturating_sub(begun.elapsed());
            let within = self.api_timeout.map_or(left, |most| most.min(left));
            let error = match narrator.wait(Notice::Progress, &waiting_for, timeout(within, call())).await {
                Ok(Some(Ok(answer))) => return Ok(answer),
                Ok(Some(Err(error))) => error,
                // Our timeout ended the call. The server still wakes the daemon.
                Err(_) if within < left => {
                    narrator.wait(Notice::Progress, &waiting_for, sleep(SOON)).await;
                    continue;
                }
                Ok(None) if left > WARMING => {
                    narrator.wait(Notice::Progress, &waiting_for, sleep(WARMING)).await;
                    continue;
                }
                Ok(None) | Err(_) => {
                    return Err(BuildError::NotInTime { what, waited: begun.elapsed(), source: last });
                }
            };
            match retry.after(&error, begun.elapsed()) {
                Next::Again(pause) => {
                    waiting_for = format!("waiting for a daemon for {what}: {}", reason(&error));
                    last = Some(error);
                    narrator.wait(Notice::Progress, &waiting_for, sleep(pause)).await;
                }
                Next::GiveUp => return Err(BuildError::Refused { what, source: error }),
                Next::TimeIsUp => {
                    return Err(BuildError::NotInTime { what, waited: begun.elapsed(), source: Some(error) });
                }
            }
        }
    }
}

/// The id of the latest build that was routed for a request, or an empty string.
fn held_build(routes: &Mutex<Vec<Routed>>, index: usize) -> String {
    let routes = bko_runtime::lock(routes);
    routes.iter().rfind(|routed| routed.index == index).map(|routed| routed.build_id.clone()).unwrap_or_default()
}

fn describe(request: &RouteRequest) -> String {
    let RouteRequest { repo, name, target, arch, .. } = request;
    let parts = [repo, name, target, arch];
    parts.into_iter().filter(|part| !part.is_empty()).cloned().collect::<Vec<_>>().join(" ")
}

/// Client and server must agree where a build goes, or its cache is not where
/// `bko-install key` says.
fn check_key(request: &RouteRequest, routed: &Routed, vouched: bool, narrator: &ProgressPrinter) {
    let RouteRequest { repo, name, target, arch, untrusted } = request;
    let Ok(project) = Project::new(repo, name, target, arch, *untrusted) else { return };
    let key = project.key().to_string();
    // With an identity the server decides about repository and trust; clones
    // and forks end in the project's key.
    if !vouched && !routed.key.ends_with(project.canonical_key().as_str()) {
        narrator.warn(&format!("the server routes to {}, but this version computes {key}", routed.key));
    }
}
