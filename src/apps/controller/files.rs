//! The real [`Environment`]: settings from files, and the clients that are made of them.
//!
//! IO: reads the authority and the external credentials.
#![expect(clippy::disallowed_methods, reason = "shell: mounted Secrets change while the server runs")]

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bko_apps_core::api::{Commit, Git, Image};
use bko_apps_core::config::{Config, REGISTRY, RoutingMode};
use bko_apps_core::connection::{Check, Notice, Repository};
use bko_apps_core::preview::Request;
use bko_apps_core::reconcile::{ImageQuery, Settings, Unavailable};
use bko_dns::Resolver;
use bko_forge::Guard;
use bko_registry::{Credentials, Reference};
use bko_runtime::http_client::{self, Proxy, USER_AGENT};
use bko_runtime::lock;
use bko_runtime::server::Server;
use bko_workload::image_config::RunConfig;
use futures::future::BoxFuture;

use crate::environment::{DnsAnswer, Environment, Lookup};
use crate::guarded::GuardedClients;
use crate::registries::Registries;
use crate::{forge, git, images, mirrors, pull_requests, traefik};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);

struct Loaded {
    settings: Arc<Settings>,
    registries: bko_registry::Client,
    /// A client for registries that refuses private addresses.
    guarded_registries: bko_registry::Client,
    git: GuardedClients,
    source_store: reqwest::Client,
    /// Those of Git servers and forges, in PEM.
    authorities: Vec<u8>,
}

impl Loaded {
    fn registries_for(&self, reference: &str) -> &bko_registry::Client {
        if is_of_operator(&self.settings.config, reference) { &self.registries } else { &self.guarded_registries }
    }

    /// Describes an image as the first of its mirrors that has it does, or else as its own registry does.
    async fn look_up(
        &self,
        reference: &str,
        user: Option<&str>,
        credentials: &[String],
        nodes: &[String],
    ) -> Result<(Image, serde_json::Value), Unavailable> {
        let named: Reference = reference.parse().map_err(|error| Unavailable::Missing(format!("{error}")))?;
        for mirror in mirrors::of(&self.settings.config, &named) {
            let pinned = if mirror.serves_nodes { &mirror.reference.repository } else { &named.repository };
            match images::look_up(&self.registries, &mirror.reference, pinned, user, credentials, nodes).await {
                Ok(found) => return Ok(found),
                Err(why) => tracing::debug!(image = %mirror.reference, ?why, "a mirror does not serve the image"),
            }
        }
        images::look_up(self.registries_for(reference), &named, &named.repository, user, credentials, nodes).await
    }
}

/// Whether the installation's own values name the registry of this image. Such a registry may be private, and so may
/// its token service and its storage.
pub(crate) fn is_of_operator(config: &Config, reference: &str) -> bool {
    let host = |image: &str| Some(image.parse::<Reference>().ok()?.repository.host().to_owned());
    let prefixes =
        [REGISTRY, &config.external_registry].into_iter().chain(config.http_registries.iter().map(String::as_str));
    let prefixes = prefixes.chain(config.mirrors.values().flatten().map(String::as_str));
    let images = prefixes.map(|prefix| format!("{prefix}/any")).chain([config.image.clone(), config.builder.clone()]);
    let images = images.chain(config.private_images.iter().cloned());
    let wanted = host(reference);
    wanted.is_some() && images.map(|image| host(&image)).any(|named| named == wanted)
}

struct EdgeClients {
    dns: Resolver,
    traefik: reqwest::Client,
}

impl EdgeClients {
    fn new(config: &Config) -> anyhow::Result<Self> {
        let servers: Result<Vec<_>, _> = config.edge.resolvers.iter().map(|text| bko_dns::server(text)).collect();
        let dns = servers.and_then(|servers| Resolver::new(&servers)).context("edge.resolvers")?;
        Ok(Self { dns, traefik: traefik::client()? })
    }
}

/// The files that may change, and what they said last.
pub(crate) struct Files {
    authority: PathBuf,
    credentials: Option<PathBuf>,
    loaded: Mutex<Arc<Loaded>>,
    /// Absent in another routing mode.
    edge: Option<EdgeClients>,
    certificates: bko_apps_certificates::Metrics,
    addons: bko_apps_data_controller::Metrics,
    forge_cache: Arc<bko_forge::Cache>,
    measures_disks: bool,
}

impl Files {
    pub(crate) fn open(
        config: Config,
        key: Vec<u8>,
        authority: PathBuf,
        credentials: Option<PathBuf>,
        certificates: bko_apps_certificates::Metrics,
        addons: bko_apps_data_controller::Metrics,
    ) -> anyhow::Result<Self> {
        let edge = (config.routing.mode == RoutingMode::Edge).then(|| EdgeClients::new(&config)).transpose()?;
        let settings = read(Settings { config, key, ..Settings::default() }, &authority, credentials.as_deref())?;
        let loaded = Mutex::new(load(settings)?);
        Ok(Self {
            authority,
            credentials,
            loaded,
            edge,
            certificates,
            addons,
            forge_cache: Arc::default(),
            measures_disks: false,
        })
    }

    pub(crate) fn measuring_disks(self, measures_disks: bool) -> Self {
        Self { measures_disks, ..self }
    }

    fn edge(&self) -> Result<&EdgeClients, Unavailable> {
        self.edge.as_ref().ok_or_else(|| away("this installation has no edge"))
    }

    pub(crate) async fn forge(&self, repository: &Repository) -> Result<bko_forge::Repository, Unavailable> {
        let loaded = self.loaded();
        let opened = forge::open(repository, &loaded.settings.config, &loaded.authorities).await?;
        Ok(opened.with_cache(self.forge_cache.clone()))
    }

    fn loaded(&self) -> Arc<Loaded> {
        lock(&self.loaded).clone()
    }
}

impl Environment for Files {
    fn settings(&self) -> Arc<Settings> {
        self.loaded().settings.clone()
    }

    fn reload(&self) -> anyhow::Result<bool> {
        let old = self.settings();
        let new = read(Settings::clone(&old), &self.authority, self.credentials.as_deref())?;
        if new.authority == old.authority && new.external_credentials == old.external_credentials {
            return Ok(false);
        }
        *lock(&self.loaded) = load(new)?;
        Ok(true)
    }

    fn image<'a>(&'a self, reference: &'a str, credentials: &'a [String], nodes: &'a [String]) -> Lookup<'a, Image> {
        Box::pin(async move {
            let found = self.loaded().look_up(reference, None, credentials, nodes).await;
            found.map(|(image, _)| image)
        })
    }

    fn queried_image<'a>(&'a self, query: &'a ImageQuery, nodes: &'a [String]) -> Lookup<'a, Image> {
        Box::pin(async move {
            let (loaded, ImageQuery { reference, user, credentials }) = (self.loaded(), query);
            let found = loaded.look_up(reference, user.as_deref(), credentials, nodes).await;
            found.map(|(image, _)| image)
        })
    }

    fn digest<'a>(&'a self, query: &'a ImageQuery) -> Lookup<'a, String> {
        Box::pin(async move {
            let loaded = self.loaded();
            let (config, open) = (loaded.settings.config.clone(), loaded.registries.clone());
            let registries = Registries::with_clients(config, open, loaded.guarded_registries.clone());
            images::digest(&registries, query).await
        })
    }

    fn label<'a>(&'a self, reference: &'a str, credentials: &'a [String], name: &'a str) -> Lookup<'a, Option<String>> {
        Box::pin(async move {
            let found = self.loaded().look_up(reference, None, credentials, &[]).await;
            found.map(|(_, config)| RunConfig::of(&config).label(name).map(str::to_owned))
        })
    }

    fn head<'a>(&'a self, git: &'a Git, username: Option<&'a str>, token: Option<&'a str>) -> Lookup<'a, String> {
        Box::pin(async move { git::head(&self.loaded().git, git, username, token).await })
    }

    fn changed<'a>(
        &'a self,
        repository: &'a Repository,
        from: &'a str,
        to: &'a str,
    ) -> Lookup<'a, Option<Vec<String>>> {
        Box::pin(async move {
            let compared = self.forge(repository).await?.compare(from, to).await;
            compared.map(|comparison| comparison?.paths).map_err(forge::unavailable)
        })
    }

    fn checks<'a>(&'a self, repository: &'a Repository, commit: &'a str) -> Lookup<'a, Vec<Check>> {
        Box::pin(async move { forge::checks(&self.forge(repository).await?, commit).await })
    }

    fn set_status<'a>(&'a self, repository: &'a Repository, notice: &'a Notice) -> Lookup<'a, ()> {
        Box::pin(async move { forge::set_status(&self.forge(repository).await?, notice).await })
    }

    fn open_requests<'a>(&'a self, repository: &'a Repository, known: &'a [u32]) -> Lookup<'a, Vec<Request>> {
        Box::pin(async move { pull_requests::open(&self.forge(repository).await?, known).await })
    }

    fn changed_by<'a>(&'a self, repository: &'a Repository, number: u32) -> Lookup<'a, Option<Vec<String>>> {
        Box::pin(
            async move { self.forge(repository).await?.changed_by(number.into()).await.map_err(forge::unavailable) },
        )
    }

    fn comment<'a>(&'a self, repository: &'a Repository, number: u32, key: &'a str, text: &'a str) -> Lookup<'a, ()> {
        Box::pin(async move {
            self.forge(repository).await?.comment(number.into(), key, text).await.map_err(forge::unavailable)
        })
    }

    fn store_commit<'a>(&'a self, repository: &'a Repository, commit: &'a str, id: &'a str) -> Lookup<'a, String> {
        Box::pin(async move {
            let (forge, loaded) = (self.forge(repository).await?, self.loaded());
            pull_requests::store_commit(&forge, commit, &loaded.source_store, id, &loaded.settings.key).await
        })
    }

    fn describe_commit<'a>(&'a self, repository: &'a Repository, commit: &'a str) -> Lookup<'a, Commit> {
        Box::pin(async move {
            let found = self.forge(repository).await?.commit(commit).await.map_err(forge::unavailable)?;
            Ok(Commit::new(commit, &found.subject, &found.author))
        })
    }

    fn resolve<'a>(&'a self, name: &'a str) -> Lookup<'a, DnsAnswer> {
        Box::pin(async move { self.edge()?.dns.resolve(name).await.map_err(away) })
    }

    fn texts<'a>(&'a self, name: &'a str) -> Lookup<'a, Vec<String>> {
        Box::pin(async move { self.edge()?.dns.texts(name).await.map_err(away) })
    }

    fn requests(&self, pod: IpAddr) -> Lookup<'_, BTreeMap<String, u64>> {
        Box::pin(async move { traefik::requests(&self.edge()?.traefik, pod).await })
    }

    fn checked(&self, pod: IpAddr) -> Lookup<'_, BTreeSet<String>> {
        Box::pin(async move { traefik::checked(&self.edge()?.traefik, pod).await })
    }

    fn certificates<'a>(&'a self, server: &'a Server) -> BoxFuture<'a, ()> {
        let (settings, metrics) = (self.settings(), self.certificates.clone());
        Box::pin(async move { bko_apps_certificates::run(server, &settings.config, metrics).await })
    }

    fn disks<'a>(&'a self, server: &'a Server) -> BoxFuture<'a, ()> {
        Box::pin(crate::disks::run(server, self.measures_disks))
    }

    fn addons<'a>(&'a self, server: &'a Server) -> BoxFuture<'a, ()> {
        Box::pin(bko_apps_data_controller::run(server, self.settings(), self.addons.clone()))
    }
}

fn away(why: impl ToString) -> Unavailable {
    Unavailable::Away(why.to_string())
}

fn read(settings: Settings, authority: &Path, credentials: Option<&Path>) -> anyhow::Result<Settings> {
    let authority = bko_runtime::file::read(authority)
        .and_then(bko_base::text::of_file)
        .with_context(|| format!("--ca-file {}", authority.display()))?;
    let read = |path: &Path| {
        let flag = || format!("--registry-credentials {}", path.display());
        let text = bko_runtime::file::read(path).and_then(bko_base::text::of_file).with_context(flag)?;
        ensure!(
            Credentials::from_pull_secret(text.as_bytes()).is_some(),
            "{}: expected a Docker configuration",
            flag()
        );
        Ok(text)
    };
    Ok(Settings { authority, external_credentials: credentials.map(read).transpose()?, ..settings })
}

fn load(settings: Settings) -> anyhow::Result<Arc<Loaded>> {
    let authorities = format!("{}\n{}", settings.authority, settings.config.ca_bundle).trim().as_bytes().to_vec();
    let guard = Guard::new(&settings.config.credential_networks, &settings.config.closed_networks);
    let guard = guard.context("apps.credentials.allowedNetworks or apps.closedNetworks")?;
    let git = git::clients(&authorities, guard.clone()).context("--ca-file or caBundle")?;
    let tls = http_client::tls::config(&authorities)?;
    let builder =
        move |proxy| http_client::builder(tls.clone(), proxy).user_agent(USER_AGENT).connect_timeout(CONNECT_TIMEOUT);
    let source_store = builder(Proxy::FromEnvironment).build()?;
    // A failed pass is repeated, so the client need not insist.
    let (plain_http, attempts) = (settings.config.http_registries.clone(), 2);
    let reach = bko_registry::Settings { authorities: authorities.clone(), plain_http, attempts, ..Default::default() };
    let registries = bko_registry::Client::new(reach, Credentials::default())?;
    let guarded_registries = registries.with_connector(Arc::new(GuardedClients::new(guard, builder)));
    let settings = Arc::new(settings);
    Ok(Arc::new(Loaded { settings, registries, guarded_registries, git, source_store, authorities }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_registry_that_the_values_name_is_the_operators() {
        let config = Config {
            external_registry: "harbor.corp/apps".into(),
            http_registries: vec!["10.0.0.5:5000".into()],
            image: "images.corp/bko-install:1".into(),
            ..Config::default()
        };
        for host in [REGISTRY, "harbor.corp", "10.0.0.5:5000", "images.corp"] {
            assert!(is_of_operator(&config, &format!("{host}/team/shop:1")), "{host}");
        }
        for host in ["registry.bko-apps.svc:8081", "harbor.corp.example", "10.0.0.5", "a.example/harbor.corp", ""] {
            assert!(!is_of_operator(&config, &format!("{host}/team/shop:1")), "{host}");
        }
    }
}
