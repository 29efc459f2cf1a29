//! Promotion and rollback: read the tree → choose a digest → gates → render → write.
//!
//! IO: the tree, Git, the registry, the forge, clusters. A lost race repeats every step but the choice.

mod branch;
mod choose;
mod cluster;
mod gates;
mod migrations;
mod pull_request;
mod request;
mod retain;

use std::collections::BTreeSet;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use bko_delivery_core::api::PackageDeployment;
use bko_delivery_core::policy::{Cell, Environment, Policy};
use bko_delivery_core::promotion::Promotion;
use bko_delivery_core::tree::render::{self, Rendered};
use bko_delivery_core::tree::{Change, Files, Pin, Place};
use bko_forge::git::{self, Git, Pushed};
use bko_forge::{PullRequest, files};
use bko_runtime::lock;
use jiff::Timestamp;
use serde::Serialize;

use super::cluster::Clusters;
use super::tree::Tree;
use super::{Failure, Notice, Notify, failed, refused, usage};
use choose::Choice;
pub use request::{Named, Origin, Request, Target};

/// The field manager of what is written to a cluster.
pub const MANAGER: &str = "bko-promote";
/// Every lost race is won by somebody, so this many promotions can compete.
const ATTEMPTS: u32 = 100;
/// Lost races in a row in which the branch did not move.
const IDLE_ATTEMPTS: u32 = 10;

/// Pins a digest in an environment, if its gates allow it. `git` is the clone in the request's folder.
pub async fn promote(
    request: &Request<'_>,
    git: &Git,
    registry: &bko_registry::Client,
    clusters: &dyn Clusters,
    notify: Notify<'_>,
) -> Result<Report, Failure> {
    let (registry, (default_branch, said)) = (registry.origin(), Default::default());
    Session { request, git, registry, clusters, notify, default_branch, said }.until_written().await
}

/// What stays the same over all attempts.
struct Session<'a> {
    request: &'a Request<'a>,
    git: &'a Git,
    registry: bko_registry::Client,
    clusters: &'a dyn Clusters,
    notify: Notify<'a>,
    /// The remote's, where it stands in for `main`.
    default_branch: OnceLock<String>,
    said: Mutex<BTreeSet<Notice>>,
}

/// A place as one attempt finds it.
struct Site {
    environment: Environment,
    cell: Cell,
    place: Place,
    files: Files,
    /// The object in the cluster; read only for `--apply`.
    live: Option<PackageDeployment>,
    pin: Option<Pin>,
    /// The package's namespace.
    namespace: Option<String>,
}

/// A promotion that has passed its gates.
struct Plan<'a> {
    promotion: &'a Promotion,
    rendered: Rendered,
    findings: Vec<String>,
}

enum Attempt {
    Written(Box<Written>),
    /// Somebody else wrote first; with what the server said.
    Lost(String),
}

/// What was written, or in a dry run would be.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Written {
    /// Whether anything differs.
    pub changed: bool,
    /// The commit that was pushed.
    pub commit: Option<String>,
    /// The request that proposes it.
    pub pull_request: Option<PullRequest>,
    /// The change, as a unified diff.
    pub diff: String,
}

/// The outcome of a promotion.
#[derive(Serialize)]
pub struct Report {
    /// What was pinned where.
    #[serde(flatten)]
    pub promotion: Promotion,
    /// What that has changed.
    #[serde(flatten)]
    pub written: Box<Written>,
    /// The branch that the clusters follow.
    #[serde(skip)]
    pub branch: String,
}

impl Session<'_> {
    async fn until_written(&self) -> Result<Report, Failure> {
        let uses_git = self.request.target.uses_git();
        let _lock = if uses_git { Some(self.git.lock().await?) } else { None };
        let (mut chosen, mut base, mut lost, mut idle) = (None::<Choice>, None, 0, 0);
        loop {
            let commit = if uses_git { Some(self.tip().await.map_err(git_failure)?) } else { None };
            idle = if uses_git && commit == base { idle + 1 } else { 0 };
            base = commit;
            let tree = Tree { folder: self.request.dir, commit: base.as_deref().map(|commit| (self.git, commit)) };
            let policy = tree.policy()?;
            let site = self.site(&tree, &policy, self.request.to, self.request.cell).await?;
            let choice = match chosen.take() {
                Some(choice) if choice.promotion.is_overtaken_by(site.pin.as_ref()) => {
                    return Err(overtaken(&tree, &site));
                }
                Some(choice) => choice,
                None => Box::pin(self.choose(&tree, &policy, &site)).await?,
            };
            match Box::pin(self.attempt(&tree, &policy, &site, &choice)).await? {
                Attempt::Written(written) => {
                    return Ok(Report { promotion: choice.promotion, written, branch: self.branch().to_owned() });
                }
                Attempt::Lost(said) if lost == ATTEMPTS || idle == IDLE_ATTEMPTS => {
                    return Err(failed(format!("gave up after {lost} retries: {said}")));
                }
                Attempt::Lost(_) => {
                    (self.notify)(Notice::Progress("a concurrent change was written first; trying again".into()))
                }
            }
            (chosen, lost) = (Some(choice), lost + 1);
            // The clock's last digits spread the competitors.
            let jitter = u64::from(now().subsec_microsecond().unsigned_abs()) % 1000;
            tokio::time::sleep(Duration::from_millis(jitter << (lost - 1).min(4))).await;
        }
    }

    async fn attempt(
        &self,
        tree: &Tree<'_>,
        policy: &Policy,
        site: &Site,
        choice: &Choice,
    ) -> Result<Attempt, Failure> {
        let (promotion, namespace) = (&choice.promotion, choice.namespace.as_deref());
        if choice.registry != site.environment.registry {
            return Err(refused(format!("the registry of {} has just changed", self.request.to)).hint("try again"));
        }
        let rendered =
            render::render(&site.environment, &site.place, &site.files, namespace, &promotion.pin).map_err(usage)?;
        render::fits(&site.place, &site.files, &rendered.object, &choice.package).map_err(usage)?;
        rendered.warnings.iter().for_each(|warning| self.warn(warning.to_string()));
        let mut findings = self.gates(tree, policy, site, choice).await?;
        findings.extend(self.migrations(site, &choice.package).await);
        let plan = Plan { promotion, rendered, findings };
        if self.request.retain && !self.request.dry_run {
            Box::pin(self.retain(choice)).await?;
        }
        if self.applies() {
            return self.apply(site, &plan.rendered.object).await;
        }
        self.land(tree, &plan).await
    }

    /// Brings the changed files into the folder, the branch or a pull request.
    async fn land(&self, tree: &Tree<'_>, plan: &Plan<'_>) -> Result<Attempt, Failure> {
        let mut written = plan.written();
        match (tree.commit, self.request.target) {
            _ if self.request.dry_run || !written.changed => {}
            (None, _) => self.write(&plan.rendered.changes)?,
            (Some((_, base)), Target::PullRequest(forge)) => return self.propose(forge, base, plan).await,
            (Some((_, base)), _) => {
                let commit = self.commit(base, plan)?;
                if let Pushed::Lost(said) = self.git.push(&commit, self.branch(), None).await.map_err(git_failure)? {
                    return Ok(Attempt::Lost(said));
                }
                if let Err(error) = self.git.follow(self.branch(), &commit) {
                    self.warn(format!("the promotion is pushed, but your local branch does not have it: {error}"));
                }
                written.commit = Some(commit);
            }
        }
        Ok(Attempt::Written(written))
    }

    fn write(&self, changes: &[Change]) -> Result<(), files::Error> {
        changes.iter().try_for_each(|change| files::write(self.request.dir, &change.path, &change.after))
    }

    fn commit(&self, base: &str, plan: &Plan<'_>) -> Result<String, Failure> {
        self.git.ensure_clean(&plan.promotion.place.folder()).map_err(git_failure)?;
        let changed: Vec<_> = plan.rendered.changes.iter().map(|change| (&*change.path, &*change.after)).collect();
        Ok(self.git.commit(base, &changed, &plan.promotion.message())?)
    }

    fn applies(&self) -> bool {
        matches!(self.request.target, Target::Cluster)
    }

    fn warn(&self, text: String) {
        self.notify_once(Notice::Warning(text));
    }

    /// Says it once, however many attempts there are.
    fn notify_once(&self, notice: Notice) {
        if lock(&self.said).insert(notice.clone()) {
            (self.notify)(notice);
        }
    }
}

impl Plan<'_> {
    fn written(&self) -> Box<Written> {
        Written::of(self.rendered.changes.iter().map(Change::diff).collect())
    }
}

impl Written {
    fn of(diff: String) -> Box<Self> {
        Box::new(Self { changed: !diff.is_empty(), diff, ..Self::default() })
    }
}

fn overtaken(tree: &Tree<'_>, site: &Site) -> Failure {
    let last = tree.commit.and_then(|(git, commit)| git.changes(commit, &site.place.values(), 1).ok()?.pop());
    let who = last.map_or("another promotion".to_owned(), |last| format!("{} (commit {:.12})", last.author, last.id));
    let pin = site.pin.as_ref().map_or("nothing".to_owned(), Pin::to_string);
    refused(format!("{who} changed the package first: {} in {} is now {pin}", site.place.package, site.place))
        .hint("run the command again to replace that promotion with yours")
}

fn git_failure(error: git::Error) -> Failure {
    match error {
        git::Error::Dirty(_) => refused(error).hint("commit or stash your changes, or use another clone with --dir"),
        git::Error::Protected(..) => refused(error).hint("use --pr, and allow pushes to the branches promote/**"),
        _ if error.is_missing_branch() => Failure::from(error).hint(branch::HINT),
        _ => error.into(),
    }
}

#[expect(clippy::disallowed_methods, reason = "ages, and the names of branches")]
fn now() -> Timestamp {
    Timestamp::now()
}
