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
use bko_farm_dashboard::{Act, Acted, DaemonLogItem, DaemonLogQuery, DiscardProgress, DiscardState, UnusedProjects};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use jiff::Timestamp;
use kube::Api;
use serde::Deserialize;
use serde_json::{Value, json};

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
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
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
            Self::Console(console) => match console.get(&["farm", "projects", key.as_str()]).send::<Value>().await {
                Ok(project) if project.get("discard").is_none() => Err(older_console()),
                Ok(project) => Ok(Some(bko_base::json::from_value(&project)?)),
                Err(failure) if reason(&failure) == Some(Reason::NotFound) => Ok(None),
                Err(failure) => Err(failure),
            },
        }
    }

    /// Requests an act. The console records `because` in its audit trail.
    pub(crate) async fn act(&self, key: &ProjectKey, act: Act, because: &str) -> Result<Acted, Failure> {
        // This also refuses an older console before it does anything.
        let is_orphan = self.project(key).await?.is_none() && act == Act::Remove;
        match self {
            Self::Cluster(client, namespace) if is_orphan => orphan::remove(client, namespace, key).await,
            Self::Cluster(client, namespace) => {
                acts::act(&Api::namespaced(client.clone(), namespace), key.as_str(), act, &Settings::default()).await
            }
            Self::Console(console) => {
                let request = console.post(&["farm", "projects", key.as_str(), "acts"]);
                let acted = request.json(&json!({"act": act, "because": because})).send::<Acted>().await;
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
        let handle = acted.handle.as_deref().ok_or_else(older_console)?;
        let progress: DiscardProgress = match self {
            Self::Cluster(client, namespace) => {
                let api = Api::namespaced(client.clone(), namespace);
                let progress = acts::progress(&api, key.as_str(), handle).await;
                // The discard goes on while the API server is away, so that is only something to wait for.
                progress.unwrap_or_else(|failure| unanswered("the API server", failure))
            }
            Self::Console(console) => {
                match console.get(&["farm", "projects", key.as_str(), "requests", handle]).send().await {
                    Err(failure) if bko_api_client::is_temporary(&failure) => unanswered("the console", failure),
                    progress => progress?,
                }
            }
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
                let unused = console.get(&["farm", "unused"]).query(&[("seconds", span.as_secs())]).send().await;
                unused.map_err(|failure| match reason(&failure) {
                    Some(Reason::NotFound) => failure.hint(UPGRADE),
                    _ => failure,
                })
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
            Self::Console(console) => {
                // An older console would only say that it has no such path.
                self.project(key).await?;
                console.get(&["farm", "projects", key.as_str(), "log.ndjson"]).query(&query).lines().await
            }
        }
    }
}

const UPGRADE: &str = "upgrade the console with `bko-install cluster init`, and try again";

fn older_console() -> Failure {
    failed("the console has an older version that does not support this command").hint(UPGRADE)
}

fn unanswered(server: &str, failure: Failure) -> DiscardProgress {
    let waiting_for = format!("an answer from {server} ({})", failure.into_problem().error);
    DiscardProgress { state: DiscardState::Waiting, waiting_for: Some(waiting_for) }
}
