//! Backups that the earlier controller starts and the new one records: a database's dump and a volume's snapshot.
//! `running_backups.sh` has the commands.
//!
//! Each Job is held by stopping its agent with SIGSTOP. A lock cannot hold a dump, which gives up on it after a minute.

use anyhow::Result;
use bko_testkit::eventually;

use super::User;

const SCRIPT: &str = "tests/node/farm/builds/releases/running_backups.sh";
const SOURCES: [&str; 2] = ["database", "volume"];

/// Backups whose Jobs are stopped.
pub(super) struct RunningBackups<'a> {
    user: &'a User,
}

impl<'a> RunningBackups<'a> {
    /// Requests the backups from the earlier controller, and stops their Jobs.
    pub(super) async fn hold(user: &'a User) -> Result<Self> {
        let backups = Self { user };
        for source in SOURCES {
            backups.step("hold", source).await?;
        }
        Ok(backups)
    }

    /// Resumes the Jobs under the new controller, which must record each as the only answer to its request.
    pub(super) async fn finish_after_upgrade(&self) -> Result<()> {
        for source in SOURCES {
            eventually("the new controller has the Lease", async || self.step("new_controller_leads", source).await)
                .await?;
            self.step("is_unfinished", source).await?;
            self.step("resume", source).await?;
            eventually("the held backup is verified", async || self.step("is_verified", source).await).await?;
            self.step("had_one_job", source).await?;
        }
        Ok(())
    }

    async fn step(&self, step: &str, source: &str) -> Result<String> {
        let script = User::script(SCRIPT)?;
        self.user.run(&[script.as_str(), step, source]).await
    }
}
