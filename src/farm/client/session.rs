//! One build from its route to its release.

mod lease;
mod release;
mod route;
mod route_keys;

use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use bko_runtime::os::{Stop, Stops};

use super::api::{Api, RouteRequest, Routed};
use super::builder::{self, Builder, Command, Commands, Job, Node};
use super::certificates::{Certificates, Private};
use super::dial::{self, DialError};
use super::error::BuildError;
use super::execute::{self, Ended};
use super::gateway::GatewayOverride;
use super::leaks::Lookout;
use super::output::{self, Progress};
use super::progress::{Notice, ProgressPrinter};
use super::tunnel::Tunnel;
use super::{leftovers, results, tls};
use crate::environment::Surroundings;
pub use lease::Lease;

/// How long a daemon may take to fetch the repository of a remote bake file.
const REMOTE_DEFINITION_TIMEOUT: Duration = Duration::from_secs(30 * 60);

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
            prepared = self.prepare(routes, repeated, route::Exports::IfGranted, narrator) => prepared,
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
}
