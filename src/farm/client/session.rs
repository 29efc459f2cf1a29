//! One build from its route to its release.

mod lease;

use std::path::PathBuf;
use std::pin::pin;
use std::sync::{Mutex, Once};
use std::time::Duration;

use bko_farm_core::key::Project;
use bko_runtime::os::{Stop, Stops};
use futures::future::try_join_all;
use tokio::time::{Instant, sleep, timeout};

use super::api::{Api, ApiError, RouteRequest, Routed};
use super::builder::{self, Builder, Command, Commands, Job, Node};
use super::certificates::{Certificates, Private};
use super::clock::now;
use super::dial::{self, DialError, Endpoint};
use super::error::BuildError;
use super::execute::{self, Ended};
use super::gateway::GatewayOverride;
use super::leaks::Lookout;
use super::output::{self, Progress};
use super::progress::{Notice, ProgressPrinter};
use super::retry::{Next, RetryState, reason};
use super::token::Shown;
use super::tunnel::Tunnel;
use super::{leftovers, results, tls};
use crate::environment::Surroundings;
pub use lease::Lease;

/// How long a release may take. It gets less time after a signal.
const RELEASE: Duration = Duration::from_secs(30);
const HASTY_RELEASE: Duration = Duration::from_secs(8);
/// The default timeout of one release call.
const RELEASE_CALL: Duration = Duration::from_secs(10);
/// How often to poll whether a daemon is warm.
const WARMING: Duration = Duration::from_secs(5);
/// A route that takes longer waits for its daemon.
const COLD: Duration = Duration::from_secs(2);
/// How long a daemon may take to fetch the repository of a remote bake file.
const REMOTE_DEFINITION_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// Pause after a call that we cut off.
const SOON: Duration = Duration::from_secs(1);

/// What to build, where, and with which builder.
#[derive(Debug)]
pub struct Build {
    /// The routing API.
    pub api: Api,
    /// One for each architecture.
    pub requests: Vec<RouteRequest>,
    /// The builder's job.
    pub job: Job,
    /// The job's secrets, which must not appear in its output.
    pub lookout: Lookout,
    /// The client's certificate.
    pub certificates: Certificates,
    /// The folder for temporary files of the build.
    pub private: Private,
    /// Which builder.
    pub builder: Builder,
    /// Overrides for the daemon address in a routing answer.
    pub gateway: GatewayOverride,
    /// The proxy that daemons are reached through.
    pub tunnel: Option<Tunnel>,
    /// How long a daemon may take to wake.
    pub route_wait: Duration,
    /// The timeout of one call of the routing API; `route_wait` by default.
    pub api_timeout: Option<Duration>,
    /// Whether to ask for a build only once its daemon is ready.
    pub wait_warm: bool,
    /// How often a build whose daemon goes away is repeated.
    pub retries: u32,
    /// Where to write the image's digest.
    pub digest_file: Option<PathBuf>,
    /// The part of our environment that builders inherit.
    pub surroundings: Surroundings,
    /// Where buildx keeps its builders, if that is known.
    pub builders: Option<PathBuf>,
}

enum Attempt {
    Ended { code: u8, stopped: Option<Stop> },
    Again(Notice, String),
}

/// Routes, builds and releases; returns the exit code.
///
/// # Errors
/// When nothing was built, and no signal is the reason.
pub async fn run(mut build: Build, narrator: &ProgressPrinter) -> Result<u8, BuildError> {
    let mut stops = Stops::listen().map_err(BuildError::Signals)?;
    results::forget(&mut build).map_err(|(path, source)| BuildError::Old { path, source })?;
    let metadata = results::keep_metadata(&mut build);
    leftovers::remove(&build, narrator).await;
    let mut repeated = 0;
    loop {
        let routes = Mutex::new(Vec::new());
        let result = build.attempt(&routes, repeated, &mut stops, narrator).await;
        let routes = routes.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner);
        let stopped = matches!(result, Ok(Attempt::Ended { stopped: Some(_), .. }));
        let again = build.release(&routes, stopped, &mut stops, narrator).await;
        match (result?, again) {
            (Attempt::Ended { code, stopped: None }, None) => {
                if code == 0 {
                    results::write(&mut build, metadata)?;
                }
                return Ok(code);
            }
            (Attempt::Ended { stopped: Some(stop), .. }, _) | (_, Some(stop)) => {
                narrator.say(stop.word());
                return Ok(stop.code());
            }
            (Attempt::Again(reason, why), None) => {
                narrator.notice(reason, &format!("{why}; requesting a daemon again"));
                narrator.forget_pages();
                repeated += 1;
            }
        }
    }
}

impl Build {
    async fn attempt(
        &self,
        routes: &Mutex<Vec<Routed>>,
        repeated: u32,
        stops: &mut Stops,
        narrator: &ProgressPrinter,
    ) -> Result<Attempt, BuildError> {
        let prepared = tokio::select! {
            biased;
            stop = stops.next() => return Ok(Attempt::Ended { code: stop.code(), stopped: Some(stop) }),
            prepared = self.prepare(routes, repeated, narrator) => prepared,
        };
        let nodes = match prepared {
            Ok(nodes) => nodes,
            Err(BuildError::Dial { source: source @ DialError::Away { .. }, .. })
                if repeated == 0 || repeated < self.retries =>
            {
                return Ok(Attempt::Again(Notice::DaemonUnreachable, source.to_string()));
            }
            Err(error) => return Err(error),
        };
        let commands = self.builder.commands(&self.job, &nodes, &self.certificates.paths, &self.nonce())?;
        let only_ours = nodes.iter().any(|node| node.cache.is_some()) && !self.job.names_s3();
        let surroundings = if only_ours { self.surroundings.without_metadata() } else { self.surroundings.clone() };
        let ended = self.work(&commands, &nodes, &surroundings, stops, !narrator.terminal()).await;
        if let Some(remove) = &commands.remove
            && let Err(error) = execute::quietly(remove, &self.surroundings).await
        {
            narrator.warn(&error.to_string());
        }
        let ended = ended?;
        ended.lookout.warnings(&narrator.pages()).iter().for_each(|warning| narrator.warn(warning));
        if ended.code != 0 && ended.stopped.is_none() {
            let progress = self.judge(ended.progress, &nodes).await?;
            if output::repeats(&progress, repeated, self.retries) {
                return Ok(Attempt::Again(Notice::Progress, "lost the connection to the daemon".to_owned()));
            }
            if let Some(trouble) = progress.trouble {
                narrator.notice(Notice::Hint, &trouble.advice());
            }
        }
        Ok(Attempt::Ended { code: ended.code, stopped: ended.stopped })
    }

    fn nonce(&self) -> String {
        self.private.path("").display().to_string()
    }

    /// The command that builds, once the builder exists. A remote bake file can only now be asked for its platforms.
    async fn build_command(&self, commands: &Commands, nodes: &[Node]) -> Result<Command, BuildError> {
        let (program, mut bake) = match (&self.builder, &self.job) {
            (Builder::Buildx(program), Job::Bake(bake)) if bake.is_remote() && bake.takes_platforms_from(nodes) => {
                (program, bake.clone())
            }
            _ => return Ok(commands.build.clone()),
        };
        let (paths, nonce) = (&self.certificates.paths, self.nonce());
        let print = bake.print_definition(program, Some(&builder::name(nodes, paths, &nonce)));
        let printed = execute::printed_within(REMOTE_DEFINITION_TIMEOUT, &print, &self.surroundings).await;
        bake.keep_platforms(&printed.map_err(BuildError::Execute)?, nodes);
        Ok(self.builder.commands(&Job::Bake(bake), nodes, paths, &nonce)?.build)
    }

    async fn work(
        &self,
        commands: &Commands,
        nodes: &[Node],
        surroundings: &Surroundings,
        stops: &mut Stops,
        watched: bool,
    ) -> Result<Ended, BuildError> {
        let create = async {
            for create in &commands.create {
                execute::quietly(create, &self.surroundings).await.map_err(BuildError::Execute)?;
            }
            self.build_command(commands, nodes).await
        };
        let build = tokio::select! {
            biased;
            stop = stops.next() => {
                return Ok(Ended { code: stop.code(), stopped: Some(stop), progress: None, lookout: Lookout::default() });
            }
            created = create => created?,
        };
        let lookout = watched.then(|| self.lookout.clone());
        execute::attached(&build, surroundings, lookout, stops).await.map_err(BuildError::Execute)
    }

    /// Finds out how far a failed build got. Output to a terminal is not captured, so then the
    /// steps count as begun and the daemon is probed.
    async fn judge(&self, progress: Option<Progress>, nodes: &[Node]) -> Result<Progress, BuildError> {
        let mute = matches!(self.job.progress(), Some("quiet" | "none" | "rawjson"));
        match progress {
            Some(progress) if !mute => Ok(progress),
            _ if self.retries == 0 => Ok(Progress { began: true, ..Progress::default() }),
            _ => {
                let mut progress = Progress { began: true, ..Progress::default() };
                for node in nodes {
                    let tls =
                        tls::daemon_trust(node.own.as_ref().unwrap_or(&self.certificates)).map_err(BuildError::Tls)?;
                    progress.lost |= matches!(dial::probe(&node.endpoint, &tls).await, Err(DialError::Away { .. }));
                }
                Ok(progress)
            }
        }
    }

    /// Routes every architecture, and checks that the daemons accept our connection.
    async fn prepare(
        &self,
        routes: &Mutex<Vec<Routed>>,
        repeated: u32,
        narrator: &ProgressPrinter,
    ) -> Result<Vec<Node>, BuildError> {
        let all = self.requests.iter().enumerate().map(|(index, request)| async move {
            let routed = self.route(request, narrator).await?;
            // Record the route now, so that it is released even if another architecture fails.
            bko_runtime::lock(routes).push(routed.clone());
            let own = self.certificate_of(&routed, &format!("route-{repeated}-{index}"))?;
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

    async fn route(&self, request: &RouteRequest, narrator: &ProgressPrinter) -> Result<Routed, BuildError> {
        let begun = now();
        if self.wait_warm {
            self.warm(request, begun, narrator).await?;
        }
        let mut asked = pin!(self.ask(request, begun, narrator, async || Some(self.api.route(request).await)));
        let routed = tokio::select! {
            biased;
            routed = &mut asked => routed,
            () = self.name_page_meanwhile(request, narrator), if !self.wait_warm => asked.await,
        }?;
        check_key(request, &routed, self.api.token.vouches(), narrator);
        routed.dashboard_url.iter().for_each(|page| narrator.add_page(page));
        Ok(routed)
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

    /// Releases what was routed; a signal meanwhile ends the wait.
    async fn release(
        &self,
        routes: &[Routed],
        hasty: bool,
        stops: &mut Stops,
        narrator: &ProgressPrinter,
    ) -> Option<Stop> {
        // A dead local socket means that `up` has ended. A restart takes seconds, so a short wait is enough.
        let budget = if hasty || self.api.base.socket().is_some() { HASTY_RELEASE } else { RELEASE };
        let all = routes.iter().map(|routed| self.release_one(routed, budget, narrator));
        let all = futures::future::join_all(all);
        let results = tokio::select! {
            results = all => results,
            stop = stops.next() => {
                narrator.warn("could not report the end of the build; the server releases the build automatically later");
                return Some(stop);
            }
        };
        for error in results.into_iter().flatten() {
            narrator.warn(&format!(
                "could not report the end of the build ({error}); the server releases the build automatically later"
            ));
        }
        None
    }

    async fn release_one(&self, routed: &Routed, budget: Duration, narrator: &ProgressPrinter) -> Option<String> {
        let begun = now();
        let mut retry = RetryState::new(budget);
        loop {
            let most = self.api_timeout.unwrap_or(RELEASE_CALL);
            let left = budget.saturating_sub(begun.elapsed()).min(most);
            let error = match timeout(left, self.api.complete(routed)).await {
                Ok(Ok(())) => return None,
                Ok(Err(error)) => error,
                Err(_) => return Some("timed out".into()),
            };
            match retry.after(&error, begun.elapsed()) {
                Next::Again(pause) => {
                    let what = format!(
                        "retrying to report the end of the build, for up to {} s: {}",
                        budget.as_secs(),
                        reason(&error)
                    );
                    narrator.wait(Notice::Progress, &what, sleep(pause)).await;
                }
                Next::GiveUp | Next::TimeIsUp => return Some(reason(&error)),
            }
        }
    }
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
