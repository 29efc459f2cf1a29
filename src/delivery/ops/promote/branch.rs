//! Finds and fetches the branch that the clusters follow. IO: Git.

use bko_forge::git;

use super::Session;

/// What is taken without `--branch`, if it exists.
const MAIN: &str = "main";
/// How to mend a branch that does not exist.
pub(super) const HINT: &str = "set --branch to the branch that the clusters follow";

impl Session<'_> {
    /// Its name. It is settled by the first [`tip`](Self::tip).
    pub(super) fn branch(&self) -> &str {
        self.request.branch.or(self.default_branch.get().map(String::as_str)).unwrap_or(MAIN)
    }

    /// The commit that it has now.
    pub(super) async fn tip(&self) -> Result<String, git::Error> {
        match self.commit_of(self.branch()).await {
            Err(error) if error.is_missing_branch() && self.request.branch.is_none() => {
                let name = self.git.default_branch().await?.ok_or(error)?;
                self.commit_of(self.default_branch.get_or_init(|| name)).await
            }
            other => other,
        }
    }

    /// A run that writes through Git holds the clone's lock already.
    async fn commit_of(&self, branch: &str) -> Result<String, git::Error> {
        if self.request.target.uses_git() { self.git.fetch(branch).await } else { self.git.latest(branch).await }
    }
}
