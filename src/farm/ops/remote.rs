//! A farm in a cluster, as the verbs for a project reach it. IO: the console or the API server.
//!
//! The console runs the same operations that a kubeconfig runs here, so both ways have the same rules.
#![expect(clippy::disallowed_methods, reason = "shell: last uses are judged as of now")]

use std::time::Duration;

use bko_api_client::{Client, reason};
use bko_base::error::{Failure, Reason, failed, usage};
use bko_farm_core::api::BuildProject;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::lifecycle;
use bko_farm_core::provisioner::project::Phase;
use bko_farm_core::settings::Settings;
use bko_farm_dashboard::{
    ACT_ON_FARM_PROJECT, Act, ActRequest, Acted, DaemonLogItem, DaemonLogQuery, DiscardProgress, DiscardState,
    FarmProjectDetail, GET_FARM_PROJECT, GET_FARM_REQUEST, LIST_UNUSED_FARM_PROJECTS, STREAM_FARM_DAEMON_LOG,
    UnusedProjects, UnusedQuery,
};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use jiff::Timestamp;
use kube::Api;

use super::objects::{in_time, older_farm};
use super::{acts, daemon_log, expiry, orphan, pins, projects, unused};

/// The way to a farm in a cluster.
pub(crate) enum Remote {
    /// The console that the user is signed in to.
    Console(Box<Client>),
    /// The API server, and the namespace of the daemons.
    Cluster(kube::Client, String),
}

/// What the verbs need to know of a project.
pub(crate) struct ProjectState {
    pub(crate) phase: Phase,
    pub(crate) builds_in_flight: usize,
    last_used: Option<Timestamp>,
}

impl ProjectState {
    /// Whether no build is running, and none was routed within `span`.
    pub(crate) fn is_unused(&self, span: Duration) -> bool {
        self.builds_in_flight == 0 && self.last_used.is_none_or(|used| lifecycle::age(used, Timestamp::now()) >= span)
    }
}

impl Remote {
    /// `None` if there is no such project.
    pub(crate) async fn project(&self, key: &ProjectKey) -> Result<Option<ProjectState>, Failure> {
        match self {
            Self::Cluster(client, namespace) => {
                let found = in_time(projects::one(client, namespace, key.as_str())).await??;
                Ok(found.map(|detail| ProjectState {
                    phase: detail.summary.phase,
                    builds_in_flight: detail.summary.in_flight.count,
                    last_used: detail.summary.last_used,
                }))
            }
            Self::Console(console) => match console.call(GET_FARM_PROJECT, &[key.as_str()]).send().await {
                Ok(FarmProjectDetail { project, .. }) => Ok(Some(ProjectState {
                    phase: project.phase.parse().unwrap_or_default(),
                    builds_in_flight: project.builds_in_flight,
                    last_used: project.last_used,
                })),
                Err(failure) if reason(&failure) == Some(Reason::NotFound) => Ok(None),
                Err(failure) => Err(failure),
            },
        }
    }

    /// Requests an act. The console records `because` in its audit trail.
    pub(crate) async fn act(&self, key: &ProjectKey, act: Act, because: &str) -> Result<Acted, Failure> {
        let is_orphan = self.project(key).await?.is_none() && act == Act::Remove;
        match self {
            Self::Cluster(client, namespace) if is_orphan => orphan::remove(client, namespace, key).await,
            Self::Cluster(client, namespace) => {
                acts::act(&Api::namespaced(client.clone(), namespace), key.as_str(), act, &Settings::default()).await
            }
            Self::Console(console) => {
                let request = console.call(ACT_ON_FARM_PROJECT, &[key.as_str()]);
                let done = request.json(&ActRequest { act, because: because.into() }).send().await;
                let acted = done.map(|done| Acted { message: done.message, handle: done.handle });
                acted.map_err(|failure| match reason(&failure) {
                    Some(Reason::NotFound) if is_orphan => failure
                        .hint("check the key; a cache that has lost its project can be removed with --kubeconfig"),
                    _ => failure,
                })
            }
        }
    }

    /// Gives a project to the next verified repository of its name. Returns whether it was pinned.
    pub(crate) async fn accept(&self, key: &ProjectKey) -> Result<bool, Failure> {
        match self {
            Self::Cluster(client, namespace) => {
                pins::remove(&Api::namespaced(client.clone(), namespace), key.as_str()).await
            }
            // The ids are annotations, and the console may write only a project's status.
            Self::Console(_) => Err(usage("the console cannot change which repository owns a project")
                .hint("choose a kubeconfig with --namespace, --context or --kubeconfig")),
        }
    }

    /// What a requested discard is waiting for, or `None` once it has finished.
    pub(crate) async fn waiting_for(&self, key: &ProjectKey, acted: &Acted) -> Result<Option<String>, Failure> {
        let handle =
            acted.handle.as_deref().ok_or_else(|| failed("the deletion has no handle by which to follow it"))?;
        let progress: DiscardProgress = match self {
            Self::Cluster(client, namespace) => {
                let api = Api::namespaced(client.clone(), namespace);
                let progress = acts::progress(&api, key.as_str(), handle).await;
                // The discard goes on while the API server is away, so that is only something to wait for.
                progress.unwrap_or_else(|failure| unanswered("the API server", failure))
            }
            Self::Console(console) => match console.call(GET_FARM_REQUEST, &[key.as_str(), handle]).send().await {
                Err(failure) if bko_api_client::is_temporary(&failure) => unanswered("the console", failure),
                progress => progress?,
            },
        };
        match progress.state {
            DiscardState::Waiting => Ok(Some(progress.waiting_for.unwrap_or_default())),
            DiscardState::Finished => Ok(None),
            DiscardState::Dropped => Err(older_farm()),
        }
    }

    /// The projects that were not used for `span`. The farm's exemptions are read in `operator_namespace`.
    pub(crate) async fn unused(&self, span: Duration, operator_namespace: &str) -> Result<UnusedProjects, Failure> {
        match self {
            Self::Cluster(client, namespace) => {
                let config = in_time(expiry::config(client, operator_namespace)).await?.map_err(|failure| {
                    failure.hint(
                        "that configuration says which caches are exempt: pass the operator's namespace with \
                         --operator-namespace, or name the projects by their keys",
                    )
                })?;
                let projects: Vec<BuildProject> = in_time(projects::list_objects(client, namespace)).await??;
                Ok(unused::select(&Vec::from_iter(&projects), span, &Settings::from(&config), Timestamp::now()))
            }
            Self::Console(console) => {
                console
                    .call(LIST_UNUSED_FARM_PROJECTS, &[])
                    .query(&UnusedQuery { seconds: span.as_secs() })
                    .send()
                    .await
            }
        }
    }

    /// The log of a project's daemon.
    pub(crate) async fn daemon_log(
        &self,
        key: &ProjectKey,
        query: DaemonLogQuery,
    ) -> Result<BoxStream<'static, Result<DaemonLogItem, Failure>>, Failure> {
        match self {
            Self::Cluster(client, namespace) => {
                Ok(daemon_log::open(client, namespace, key, query).await?.map(Ok).boxed())
            }
            Self::Console(console) => console.call(STREAM_FARM_DAEMON_LOG, &[key.as_str()]).query(&query).lines().await,
        }
    }
}

fn unanswered(server: &str, failure: Failure) -> DiscardProgress {
    let waiting_for = format!("an answer from {server} ({})", failure.into_problem().error);
    DiscardProgress { state: DiscardState::Waiting, waiting_for: Some(waiting_for) }
}
