//! Keeps one open pull request for a package in a cell. IO: Git, the forge.

use bko_delivery_core::promotion::Promotion;
use bko_forge::git::Pushed;
use bko_forge::{Description, Error, Forge, PullRequest};

use super::{Attempt, Plan, Session, git_failure, now};
use crate::ops::{Failure, reason, refused};

impl Session<'_> {
    pub(super) async fn propose(&self, forge: &Forge, base: &str, plan: &Plan<'_>) -> Result<Attempt, Failure> {
        let promotion = plan.promotion;
        let attempt = match self.find(forge, promotion).await? {
            Some(request) => self.refresh(forge, base, plan, request).await?,
            None => self.open(forge, base, plan).await?,
        };
        if let Attempt::Written(written) = &attempt
            && let Some(request) = &written.pull_request
            && let Err(error) = forge.label(request, &promotion.labels()).await
        {
            // Requests are found by their branch, so nothing here depends on a label.
            let failure = failure(error);
            let hint = failure.hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default();
            self.warn(format!("{} is open, but cannot be labelled: {}{hint}", request.url, reason(&failure)));
        }
        Ok(attempt)
    }

    async fn find(&self, forge: &Forge, promotion: &Promotion) -> Result<Option<PullRequest>, Failure> {
        forge.find(&promotion.branch_prefix(), self.branch()).await.map_err(failure)
    }

    async fn open(&self, forge: &Forge, base: &str, plan: &Plan<'_>) -> Result<Attempt, Failure> {
        let (branch, commit) = (plan.promotion.branch(now()), self.commit(base, plan)?);
        if let Pushed::Lost(said) = self.git.push(&commit, &branch, None).await.map_err(git_failure)? {
            return Ok(Attempt::Lost(said));
        }
        let opened = forge.open(&branch, self.branch(), &description(plan)).await;
        // No forge opens a request only if there is none. So look again: the oldest stays.
        let request = match (opened, self.find(forge, plan.promotion).await?) {
            (Ok(ours), Some(first)) if first.number < ours.number => {
                forge.close(&ours).await.map_err(failure)?;
                if first.branch != branch {
                    self.discard(&branch).await;
                }
                return second(plan.promotion, &first);
            }
            (Ok(ours), _) => ours,
            (Err(_), Some(found)) if found.branch == branch => found,
            (Err(error), _) => {
                self.discard(&branch).await;
                return Err(failure(error));
            }
        };
        Ok(proposed(plan, request, commit, true))
    }

    async fn refresh(
        &self,
        forge: &Forge,
        base: &str,
        plan: &Plan<'_>,
        request: PullRequest,
    ) -> Result<Attempt, Failure> {
        let (mut head, description) = (self.head(base, &request).await?, description(plan));
        let commits = self.git.ahead(base, &head)?;
        if let Some(foreign) = commits.iter().find(|commit| !plan.promotion.is_like(&commit.subject)) {
            let error = format!(
                "{} has a commit by {} that would be lost if the pull request were updated: {}",
                request.url, foreign.author, foreign.subject
            );
            return Err(refused(error).hint("merge or close that pull request first"));
        }
        // Anybody who can push a branch can give a commit our subject. What else it changes must not get our name.
        let is_stale =
            !self.is_current(base, &head, plan)? || self.git.touched(base, &head)? > plan.rendered.changes.len();
        if is_stale {
            let commit = self.commit(base, plan)?;
            if let Pushed::Lost(said) =
                self.git.push(&commit, &request.branch, Some(&head)).await.map_err(git_failure)?
            {
                return self.lost_refresh(base, plan, &request, said).await;
            }
            if let Some(last) = commits.first() {
                self.warn(format!("this replaces {:?} by {} in {}", last.subject, last.author, request.url));
            }
            head = commit;
        }
        let changed = is_stale || !request.title.ends_with(&description.title);
        if changed {
            forge.refresh(&request, &description).await.map_err(failure)?;
        }
        Ok(proposed(plan, request, head, changed))
    }

    /// Fetches a request's commit, with enough history to tell its own commits from those of the base.
    async fn head(&self, base: &str, request: &PullRequest) -> Result<String, Failure> {
        let head = self.git.fetch(&request.branch).await?;
        self.git.deepen([base, &head], [self.branch(), &request.branch]).await?;
        Ok(head)
    }

    async fn lost_refresh(
        &self,
        base: &str,
        plan: &Plan<'_>,
        request: &PullRequest,
        said: String,
    ) -> Result<Attempt, Failure> {
        let head = self.head(base, request).await?;
        match self.git.ahead(base, &head)?.first() {
            Some(first) if !self.is_current(base, &head, plan)? => {
                Err(was_first(&first.author, &first.subject, request))
            }
            _ => Ok(Attempt::Lost(said)),
        }
    }

    /// Whether the branch has the planned files and merges without a conflict. A needless push would dismiss approvals.
    fn is_current(&self, base: &str, head: &str, plan: &Plan<'_>) -> Result<bool, Failure> {
        for change in &plan.rendered.changes {
            if self.git.read(head, &change.path)?.as_ref() != Some(&change.after) {
                return Ok(false);
            }
        }
        Ok(self.git.changes(&format!("{head}..{base}"), &plan.promotion.place.folder(), 1)?.is_empty())
    }

    async fn discard(&self, branch: &str) {
        if let Err(error) = self.git.delete(branch).await {
            self.warn(format!("cannot delete the branch {branch}: {error}"));
        }
    }
}

fn second(promotion: &Promotion, first: &PullRequest) -> Result<Attempt, Failure> {
    match first.title == promotion.title() {
        true => Ok(Attempt::Lost(format!("{} was opened first", first.url))),
        false => Err(was_first(&first.author, &first.title, first)),
    }
}

fn was_first(author: &str, what: &str, request: &PullRequest) -> Failure {
    refused(format!("{author} proposed a promotion first: {what:?} in {}", request.url))
        .hint("run the command again to replace that promotion with yours")
}

fn description(plan: &Plan<'_>) -> Description {
    Description { title: plan.promotion.title(), body: plan.promotion.body(&plan.findings) }
}

fn proposed(plan: &Plan<'_>, request: PullRequest, commit: String, changed: bool) -> Attempt {
    let mut written = plan.written();
    (written.pull_request, written.commit, written.changed) = (Some(request), Some(commit), changed);
    Attempt::Written(written)
}

fn failure(error: Error) -> Failure {
    let hint = match &error {
        Error::Refused { hint, .. } => hint.clone(),
        _ => Some("check --forge and --forge-url; for a private CA, set SSL_CERT_FILE".to_owned()),
    };
    Failure { hint, ..error.into() }
}
