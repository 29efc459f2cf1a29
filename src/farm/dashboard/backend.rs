//! What the endpoints ask of a farm, whether it runs in a cluster or on one host.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bko_api::{LogKeeper, Outcome, Problem, Reason};
use bko_base::dns;
use bko_farm_core::provisioner::project::{Detail, Summary};
use bko_farm_history_core::question::Question;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::daemon_log::{DaemonLog, DaemonLogQuery};
use crate::discards::{DiscardProgress, UnusedProjects};
use crate::host::ThisHost;

/// The state that [`crate::endpoints`] and [`crate::host::endpoints`] want in their calls.
pub struct State(pub Arc<dyn Backend>);

/// A farm. Only [`Self::act`] may wake a daemon or keep one warm.
#[async_trait]
pub trait Backend: Send + Sync {
    /// All projects as they are now, in the order of [`bko_farm_core::clones::order`].
    ///
    /// A live page asks every few seconds for each viewer, so the answer should come from memory.
    async fn projects(&self) -> Outcome<Vec<Summary>>;

    /// One project as it is now. The key is a DNS name.
    async fn project(&self, key: &str) -> Outcome<Option<Detail>>;

    /// The keys of the daemons that wait for their turn to start, the next one first.
    async fn queue(&self) -> Outcome<Vec<String>>;

    /// The answer of the history's store.
    ///
    /// A history that is off, away or set aside is `Unavailable`. Pages show that error and its hint to people.
    async fn ask(&self, question: &Question) -> Outcome<serde_json::Value>;

    /// What an administrator can do to a project here.
    fn acts(&self, project: &Summary) -> Vec<Act>;

    /// Whether an act may be tried. By default, only one of [`Self::acts`] may.
    fn accepts(&self, project: &Summary, act: Act) -> bool {
        self.acts(project).contains(&act)
    }

    /// Does one of [`Self::acts`], and says in a sentence what became of it. It cuts no build, but is `Refused`.
    /// The answer has a handle if the act continues and [`Self::progress`] can report on it.
    async fn act(&self, project: &Summary, act: Act) -> Outcome<Acted>;

    /// How far the deletion with this handle has come, in a cluster.
    async fn progress(&self, _key: &str, _handle: &str) -> Outcome<DiscardProgress> {
        Err(only_in_a_cluster())
    }

    /// The projects of a cluster that have not been used for this long.
    async fn unused(&self, _span: Duration) -> Outcome<UnusedProjects> {
        Err(only_in_a_cluster())
    }

    /// The log of a project's daemon.
    async fn daemon_log(&self, _project: &Summary, _query: DaemonLogQuery) -> Outcome<DaemonLog> {
        Err(Problem::new(Reason::NotFound, "this farm keeps no logs of its daemons"))
    }

    /// The family that keeps copies of the logs of its own builds, if one is installed.
    fn log_keeper(&self) -> Option<Arc<dyn LogKeeper>> {
        None
    }

    /// Shell lines after which `bko-install build` reaches this farm. They hold no secret.
    fn client_lines(&self) -> Vec<String>;

    /// The machine of a farm that runs on one host.
    async fn host(&self) -> Outcome<ThisHost> {
        Err(Problem::new(Reason::NotFound, "this farm runs in a cluster"))
    }
}

fn only_in_a_cluster() -> Problem {
    Problem::new(Reason::NotFound, "this farm runs on one host").hint("run `bko-install prune` on that host")
}

/// What has become of an act.
#[derive(Debug)]
pub struct Acted {
    /// A sentence for people.
    pub message: String,
    /// Names a deletion that goes on.
    pub handle: Option<String>,
}

impl State {
    pub(crate) async fn ask<T: DeserializeOwned>(&self, question: Question) -> Outcome<T> {
        bko_base::json::from_value(&self.0.ask(&question).await?).map_err(|_| {
            Problem::new(Reason::Unavailable, "cannot read the response of the build history")
                .hint("the history server may run another release; wait until the upgrade has finished")
        })
    }

    /// The inner error is why there is no history, which a page can do without. The outer one is the asker's fault.
    pub(crate) async fn try_ask<T: DeserializeOwned>(&self, question: Question) -> Outcome<Outcome<T>> {
        match self.ask(question).await {
            Err(problem) if problem.reason == Reason::Invalid => Err(problem),
            answer => Ok(answer),
        }
    }

    pub(crate) async fn project(&self, key: &str) -> Outcome<Detail> {
        let hint = "the project may have been removed; the list of projects shows the keys";
        if !dns::is_name(key) {
            return Err(Problem::new(Reason::Invalid, "key: expected a name of a-z, 0-9, - and .").hint(hint));
        }
        let missing = || Problem::new(Reason::NotFound, format!("the farm has no project {key:?}")).hint(hint);
        self.0.project(key).await?.ok_or_else(missing)
    }
}

/// What an administrator does to a project of the farm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "FarmAct")]
pub enum Act {
    /// Starts its daemon, and counts it as used now.
    Prewarm,
    /// Sends its daemon to zero, unless it builds. The cache is kept.
    Stop,
    /// Empties its cache, and deletes its snapshots and its cold cache. No build is cut.
    Prune,
    /// Deletes the project with its cache, unless it builds.
    Remove,
}
