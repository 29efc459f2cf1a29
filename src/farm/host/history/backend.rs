//! What the dashboard asks of a farm on one host.
#![expect(clippy::disallowed_methods, reason = "shell: reads certificates, and notes when it began")]

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bko_api::{Outcome, Problem, Reason};
use bko_base::{VERSION, shell};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::provisioner::Provisioner as _;
use bko_farm_core::provisioner::project::{Detail, Phase, Selection, Summary};
use bko_farm_core::queue;
use bko_farm_dashboard::host::{HostCertificate, ThisHost};
use bko_farm_dashboard::{Act, Acted, Backend, DaemonLog, DaemonLogQuery};
use bko_farm_history::collector::Collector;
use bko_farm_history_core::question::Question;
use futures::StreamExt as _;
use http::{Method, StatusCode};
use jiff::Timestamp;
use serde_json::Value;

use super::daemon_log::last_lines;
use crate::chain;
use crate::client::{self, AskError};
use crate::control::Info;
use crate::farm::Farm;
use crate::shared::HostState;
use bko_farm_companion::upkeep;

/// How long a visitor waits for an act, and how long the act may take in all.
const WAIT: Duration = Duration::from_secs(10);
const ACT: Duration = Duration::from_secs(900);

pub(super) struct ThisFarm {
    core: Arc<HostState>,
    farm: Arc<Farm>,
    collector: Arc<Collector>,
    info: Info,
    started: Timestamp,
}

impl ThisFarm {
    pub(super) fn new(core: Arc<HostState>, farm: Arc<Farm>, collector: Arc<Collector>, info: Info) -> Self {
        Self { core, farm, collector, info, started: Timestamp::now() }
    }

    /// Makes the call that the verb of the same name makes, so both have the same guards. None while it goes on.
    async fn control(&self, method: Method, path: String) -> Outcome<Option<Value>> {
        let socket = self.core.common.layout.control();
        let call = tokio::spawn(async move { client::ask::<Value>(&socket, method, &path, ACT).await });
        let Ok(answer) = tokio::time::timeout(WAIT, call).await else { return Ok(None) };
        answer.map_err(|error| Problem::new(Reason::Failed, error))?.map(Some).map_err(|error| match error {
            AskError::Refused(StatusCode::NOT_FOUND, why) => Problem::new(Reason::NotFound, why),
            AskError::Refused(StatusCode::CONFLICT, _) => {
                Problem::new(Reason::Refused, "the project has running builds")
                    .hint("wait until the builds have finished")
            }
            error => Problem::new(Reason::Unavailable, chain(&error)),
        })
    }
}

#[async_trait]
impl Backend for ThisFarm {
    async fn projects(&self) -> Outcome<Vec<Summary>> {
        let all = Selection { repo: None, phase: None, after: None, limit: usize::MAX, visible: &|_, _| true };
        Ok(self.farm.projects(&all).projects)
    }

    async fn project(&self, key: &str) -> Outcome<Option<Detail>> {
        let found = key.parse().ok().and_then(|key| self.farm.project(&key));
        // Profiles are those of pods. Here a daemon has the rights of whoever runs `up`.
        Ok(found.map(|detail| Detail { security_profile: String::new(), ..detail }))
    }

    async fn queue(&self) -> Outcome<Vec<String>> {
        Ok(queue::keys(self.core.index.all().iter().map(|record| &record.project)))
    }

    async fn ask(&self, question: &Question) -> Outcome<Value> {
        self.collector.ask(question.clone()).await
    }

    fn acts(&self, project: &Summary) -> Vec<Act> {
        // A copy that stops is deleted with its cache.
        let is_copy = project.fork || project.clone_of.is_some();
        let runs = !matches!(project.phase, Phase::Idle | Phase::Pending);
        let acts = [(Act::Prewarm, !is_copy), (Act::Stop, !is_copy && runs), (Act::Prune, true), (Act::Remove, true)];
        acts.into_iter().filter_map(|(act, is_offered)| is_offered.then_some(act)).collect()
    }

    async fn act(&self, project: &Summary, act: Act) -> Outcome<Acted> {
        let key: ProjectKey = project.key.parse().map_err(|error| Problem::new(Reason::Invalid, error))?;
        let told = match act {
            Act::Prewarm => {
                self.farm.touch(&key).await.map_err(|error| Problem::new(Reason::Unavailable, error))?;
                "The daemon is starting, and stays up for one idle period."
            }
            Act::Stop => match self.control(Method::POST, format!("/projects/{key}/stop")).await? {
                Some(answer) if answer["ended"] == true => "The daemon is stopped. The cache is kept.",
                _ => "The daemon scales to zero as soon as its builds have finished. The cache is kept.",
            },
            Act::Prune => match self.control(Method::POST, format!("/projects/{key}/prune?reset=true")).await? {
                Some(_) => "The cache was emptied, except for data that builds are using.",
                None => "The cache is being emptied. This continues in the background.",
            },
            Act::Remove => match self.control(Method::DELETE, format!("/projects/{key}")).await? {
                Some(_) => "The builder and its cache were removed.",
                None => "The builder and its cache are being removed. This continues in the background.",
            },
        };
        Ok(Acted { message: told.to_owned(), handle: None })
    }

    async fn daemon_log(&self, project: &Summary, query: DaemonLogQuery) -> Outcome<DaemonLog> {
        if query.follow || query.after.is_some() {
            return Err(Problem::new(Reason::Invalid, "follow and after are only for a farm in a cluster")
                .hint("run `bko-install logs KEY --follow` on this host"));
        }
        let layout = &self.core.common.layout;
        let files = [layout.older_log(&project.key), layout.log(&project.key)];
        let read = tokio::task::spawn_blocking(move || last_lines(&files, query.tail)).await;
        let read = read.map_err(|error| Problem::new(Reason::Failed, error))?;
        let items = read.map_err(|error| Problem::new(Reason::Failed, format!("cannot read the log: {error}")))?;
        Ok(futures::stream::iter(items).boxed())
    }

    fn client_lines(&self) -> Vec<String> {
        let folder = shell::quote(&self.info.state.display().to_string()).to_string();
        Vec::from_iter((!self.info.usual).then(|| format!("export BKO_STATE_DIR={folder}")))
    }

    async fn host(&self) -> Outcome<ThisHost> {
        let (info, volume) = (self.info.clone(), upkeep::volume(&self.info.state).ok());
        let ends = self.core.certificates.ends().into_iter();
        Ok(ThisHost {
            version: VERSION.to_owned(),
            started: self.started,
            state: info.state.display().to_string(),
            disk_bytes_used: volume.map(|volume| volume.bytes_used),
            disk_bytes_total: volume.map(|volume| volume.bytes_total),
            api: info.api.clone().unwrap_or_else(|| info.base()),
            gateway_port: info.port,
            buildkit: info.buildkit,
            storage: info.storage,
            domain: info.domain,
            certificates: ends.map(|(name, expires)| HostCertificate { name: name.to_owned(), expires }).collect(),
        })
    }
}
