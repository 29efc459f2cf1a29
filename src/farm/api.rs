//! The farm in the console's API: the backend of its endpoints. IO: the API server, and the role `insight`.
#![expect(clippy::disallowed_methods, reason = "shell: projects are told as of now")]

mod insight;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use async_trait::async_trait;
use bko_api::{Host, LogKeeper, LogKeeperSlot, Outcome, Part, Problem, Reason, Running};
use bko_base::dns;
use bko_engine::cli::exit::Failure;
use bko_farm_core::api::BuildProject;
use bko_farm_core::config::FarmConfig;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::provisioner::project::{Detail, Summary};
use bko_farm_core::queue;
use bko_farm_core::settings::Settings;
use bko_farm_dashboard::{
    Act, Acted, Backend, DaemonLog, DaemonLogQuery, DiscardProgress, PAGES, State, UnusedProjects, endpoints,
};
use bko_farm_history_core::question::Question;
use bko_runtime::watches::{self, Cache, Signal};
use futures::StreamExt as _;
use jiff::Timestamp;
use kube::Api;
use serde_json::{Value, json};

use crate::ops::projects::{self, Source};
use crate::ops::{acts, daemon_log, unused};
use insight::Insight;

/// The farm's part of the API. Its settings are `namespace`, that of the daemons; `config`, the values of the server
/// that say how long a daemon stays and which caches are exempt; and `insight`, where that role is installed.
pub const API: Part = Part { family: "farm", endpoints, pages: std::slice::from_ref(&PAGES), start };

const TIMEOUT: Duration = Duration::from_secs(30);

struct Cluster {
    client: kube::Client,
    settings: Settings,
    projects: Cache<BuildProject>,
    /// Until the cache is filled the API server is asked, whose refusal says why.
    is_filled: AtomicBool,
    insight: Option<Insight>,
    log_keeper: LogKeeperSlot,
}

fn start(host: Host<'_>) -> anyhow::Result<Running> {
    let namespace = host.settings["namespace"].as_str().filter(|name| dns::is_label(name));
    let namespace = namespace.context("parts.farm.namespace: expected the namespace of the daemons")?.to_owned();
    let config = host.settings.get("config").cloned().unwrap_or_else(|| json!({}));
    let config = FarmConfig::installed(&config.to_string()).context("parts.farm.config")?;
    let place: Option<_> = bko_base::json::from_value(&host.settings["insight"]).context("parts.farm.insight")?;
    let client = host.server.client.clone();
    let cluster = Arc::new(Cluster {
        insight: place.map(|place| Insight::new(client.clone(), place)).transpose()?,
        client,
        settings: Settings { namespace, ..Settings::from(&config) },
        projects: Cache::new(watches::Source::of::<BuildProject>()),
        is_filled: AtomicBool::new(false),
        log_keeper: host.log_keeper,
    });
    Ok(Running { work: Box::pin(cluster.clone().watch()), ..Running::new(State(cluster)) })
}

impl Cluster {
    async fn watch(self: Arc<Self>) {
        let mut signals = self.projects.watch(&self.client, Some(&self.settings.namespace));
        while let Some(signal) = signals.next().await {
            // Without the right to watch, the cache would age.
            self.is_filled.store(signal == Signal::Filled, Ordering::Relaxed);
        }
    }

    fn api(&self) -> Api<BuildProject> {
        Api::namespaced(self.client.clone(), &self.settings.namespace)
    }

    fn cache(&self) -> Option<&Cache<BuildProject>> {
        self.is_filled.load(Ordering::Relaxed).then_some(&self.projects)
    }
}

#[async_trait]
impl Backend for Cluster {
    async fn projects(&self) -> Outcome<Vec<Summary>> {
        let Some(cache) = self.cache() else {
            return answered(Source::Cluster(self.client.clone(), self.settings.namespace.clone()).list()).await;
        };
        Ok(projects::summaries(cache.all().iter().map(|one| &**one), &self.settings))
    }

    async fn project(&self, key: &str) -> Outcome<Option<Detail>> {
        let namespace = &self.settings.namespace;
        let Some(one) = self.cache().and_then(|cache| cache.get(namespace, key)) else {
            return answered(projects::one(&self.client, namespace, key)).await;
        };
        Ok(Some(projects::detail(&one, &self.settings)))
    }

    async fn queue(&self) -> Outcome<Vec<String>> {
        Ok(queue::keys(self.projects.all().iter().map(|project| &**project)))
    }

    async fn ask(&self, question: &Question) -> Outcome<Value> {
        self.insight.as_ref().ok_or_else(insight::off)?.ask(question).await
    }

    fn acts(&self, project: &Summary) -> Vec<Act> {
        acts::offered(project)
    }

    fn accepts(&self, project: &Summary, act: Act) -> bool {
        // The others are judged by the live project, and repeating one is harmless.
        act != Act::Prewarm || self.acts(project).contains(&act)
    }

    async fn act(&self, project: &Summary, act: Act) -> Outcome<Acted> {
        answered(acts::act(&self.api(), &project.key, act, &self.settings)).await
    }

    async fn progress(&self, key: &str, handle: &str) -> Outcome<DiscardProgress> {
        answered(acts::progress(&self.api(), key, handle)).await
    }

    async fn unused(&self, span: Duration) -> Outcome<UnusedProjects> {
        // Caches are deleted by this answer, so it does not come from the watch's cache.
        let all = answered(projects::list_objects(&self.client, &self.settings.namespace)).await?;
        Ok(unused::select(&Vec::from_iter(&all), span, &self.settings, Timestamp::now()))
    }

    async fn daemon_log(&self, project: &Summary, query: DaemonLogQuery) -> Outcome<DaemonLog> {
        let key: ProjectKey = project.key.parse().map_err(|error| Problem::new(Reason::Invalid, error))?;
        answered(daemon_log::open(&self.client, &self.settings.namespace, &key, query)).await
    }

    fn log_keeper(&self) -> Option<Arc<dyn LogKeeper>> {
        self.log_keeper.get().cloned()
    }

    fn client_lines(&self) -> Vec<String> {
        ["(umask 077 && bko-install credentials --format env >farm.env)", ". ./farm.env"].map(str::to_owned).into()
    }
}

/// A refusal and an unknown project concern the caller. Any other failure is for want of the cluster, of the farm or of
/// the console's own rights, which no caller can fix.
async fn answered<T>(request: impl Future<Output = Result<T, Failure>>) -> Outcome<T> {
    let unavailable = |why: String| Problem::new(Reason::Unavailable, why);
    let answer = tokio::time::timeout(TIMEOUT, request).await;
    let answer = answer.map_err(|_| unavailable("the API server is not responding".into()))?;
    answer.map_err(|failure| match failure.into_problem() {
        problem if matches!(problem.reason, Reason::Refused | Reason::NotFound) => problem,
        problem => unavailable(problem.error),
    })
}
