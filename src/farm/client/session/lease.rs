//! Daemons that are held for another program, as a builder in a buildx configuration of its own.
//!
//! In: a planned build, whose job is not run. Out: the variables that select the builder. IO: the routing API and
//! `buildx create`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Mutex;

use bko_runtime::lock;
use futures::future::join_all;

use super::Build;
use super::release::{HASTY_RELEASE, RELEASE};
use super::route::Exports;
use super::route_keys::RouteKeys;
use crate::api::Routed;
use crate::builder::{self, Builder, Node, Unsupported};
use crate::dial::DialError;
use crate::error::BuildError;
use crate::execute;
use crate::progress::{Notice, ProgressPrinter};

/// The routes of a command. Any call may be cancelled: [`Lease::release`] still knows every route.
#[derive(Debug)]
pub struct Lease {
    build: Build,
    config: PathBuf,
    routes: Mutex<Vec<Routed>>,
    /// How often daemons were requested. Each request writes its certificates under new names.
    requests: u32,
    keys: RouteKeys,
}

impl Lease {
    /// The builder's name. It never changes, because a running command holds it in its environment.
    pub const BUILDER: &'static str = "bko-exec";

    /// A lease without routes. `config` is the folder in which buildx keeps the builder.
    pub fn new(mut build: Build, config: PathBuf) -> Self {
        build.surroundings = build.surroundings.with_buildx_config(config.clone());
        Self { build, config, routes: Mutex::default(), requests: 0, keys: RouteKeys::default() }
    }

    /// The variables with which Docker, buildx and Compose choose the builder.
    pub fn variables(&self) -> [(&'static str, OsString); 3] {
        [
            ("BUILDX_CONFIG", self.config.clone().into_os_string()),
            ("BUILDX_BUILDER", Self::BUILDER.into()),
            // With 0, or without the plugin, `docker build` would use the engine's legacy builder.
            ("DOCKER_BUILDKIT", "1".into()),
        ]
    }

    /// Routes each architecture, and creates the builder. A daemon that is just going away is requested once more.
    ///
    /// # Errors
    /// No daemon is available, or buildx cannot create the builder.
    pub async fn open(&mut self, narrator: &ProgressPrinter) -> Result<(), BuildError> {
        let nodes = match self.replace_routes(narrator).await {
            Err(BuildError::Dial { source: source @ DialError::Away { .. }, .. }) => {
                narrator.notice(Notice::DaemonUnreachable, &format!("{source}; requesting a daemon again"));
                narrator.forget_pages();
                self.replace_routes(narrator).await?
            }
            routed => routed?,
        };
        if nodes.iter().any(|node| node.cache.is_some()) {
            narrator.say("these builds use the daemon's cache only; `build` and `bake` also use the cold cache in S3");
        }
        Ok(())
    }

    /// Replaces the routes with new ones, since the farm expires a route and the certificate that came with it.
    /// Running builds keep their connections.
    ///
    /// # Errors
    /// As for [`Lease::open`]. The earlier routes are then kept.
    pub async fn renew(&mut self) -> Result<(), BuildError> {
        // The terminal is the command's by now.
        self.replace_routes(&ProgressPrinter::new(true)).await.map(drop)
    }

    /// Releases all routes. `hasty` shortens the wait for a routing API that does not answer.
    pub async fn release(&self, hasty: bool, narrator: &ProgressPrinter) {
        let routes = lock(&self.routes).clone();
        self.release_some(&routes, hasty, narrator).await;
    }

    async fn replace_routes(&mut self, narrator: &ProgressPrinter) -> Result<Vec<Node>, BuildError> {
        let earlier = lock(&self.routes).len();
        self.requests += 1;
        let created = self.create_builder(narrator).await;
        if let Ok(nodes) = &created {
            self.keys.advance(self.requests, nodes.len(), &self.build.private);
        }
        let mut old = lock(&self.routes).clone();
        let new = old.split_off(earlier);
        let (kept, unused) = if created.is_ok() { (new, old) } else { (old, new) };
        self.release_some(&unused, true, narrator).await;
        *lock(&self.routes) = kept;
        created
    }

    /// Creates the builder, or points the existing one at the new routes.
    async fn create_builder(&self, narrator: &ProgressPrinter) -> Result<Vec<Node>, BuildError> {
        let build = &self.build;
        let Builder::Buildx(program) = &build.builder else { return Err(Unsupported::Load.into()) };
        let nodes = build.prepare(&self.routes, self.requests, Exports::Never, narrator).await?;
        for create in builder::create_loading(program, Self::BUILDER, &nodes, &build.certificates.paths) {
            execute::quietly(&create, &build.surroundings).await.map_err(BuildError::Execute)?;
        }
        Ok(nodes)
    }

    async fn release_some(&self, routes: &[Routed], hasty: bool, narrator: &ProgressPrinter) {
        let budget = if hasty || self.build.api.base.socket().is_some() { HASTY_RELEASE } else { RELEASE };
        let errors = join_all(routes.iter().map(|routed| self.build.release_one(routed, budget, narrator))).await;
        for error in errors.into_iter().flatten() {
            narrator.warn(&format!(
                "could not report the end of the build ({error}); the server releases the build automatically later"
            ));
        }
    }
}
