//! What a team stores in a release that has stacks: a MariaDB, a SQLite file, stored logs, a second factor, an own
//! component, a save of changes, an export and a bundle. `stacks.sh` has the commands.

use anyhow::{Result, ensure};
use bko_testkit::eventually;

use super::User;
use super::data::{Data, PASSWORD};

const SCRIPT: &str = "tests/node/farm/builds/releases/stacks.sh";
/// The person with a second factor.
const EMAIL: &str = "lin@example.org";

pub(super) struct Stacks<'a> {
    user: &'a User,
    data: &'a Data<'a>,
}

impl<'a> Stacks<'a> {
    /// Writes the profile and the values for the installation.
    pub(super) async fn prepare(user: &'a User, data: &'a Data<'a>) -> Result<Self> {
        for image in ["mariadb.tar", "victoria-logs.tar"] {
            user.node.import(user.node.archive(image)?.path()).await?;
        }
        let stacks = Self { user, data };
        stacks.step(&["prepare"]).await?;
        Ok(stacks)
    }

    pub(super) async fn store(&self) -> Result<()> {
        tokio::try_join!(self.step(&["stack"]), self.second_factor(), self.step(&["export_and_bundle"]))?;
        eventually("the log store has the line", async || self.step(&["stored_line", "earlier"]).await).await.map(drop)
    }

    async fn second_factor(&self) -> Result<()> {
        self.step(&["add_person", EMAIL, PASSWORD]).await?;
        self.data.log_in(EMAIL, "second-person").await?;
        self.step(&["enrol", PASSWORD]).await.map(drop)
    }

    /// Leaves a save that is newer than the last archive.
    pub(super) async fn save_a_change(&self) -> Result<()> {
        eventually("the change is saved", async || self.step(&["save_a_change"]).await).await.map(drop)
    }

    pub(super) async fn plan_the_upgrade(&self) -> Result<()> {
        self.step(&["plan_names_safe_defaults"]).await.map(drop)
    }

    pub(super) async fn continue_after_upgrade(&self) -> Result<()> {
        eventually("the stack is whole", async || self.step(&["is_whole"]).await).await?;
        self.step(&["backups_restore"]).await?;
        let (browser, form) = self.data.enter_password(EMAIL).await?;
        ensure!(form.url.path() == "/auth/two-factor", "no code is asked for: {form}");
        let page = browser.submit(&form, &[("code", self.step(&["code"]).await?.trim())]).await?.is(200)?;
        ensure!(!page.url.path().starts_with("/auth/"), "the code has not signed in: {page}");
        Ok(())
    }

    async fn step(&self, arguments: &[&str]) -> Result<String> {
        self.user.run(&[&[User::script(SCRIPT)?.as_str()], arguments].concat()).await
    }
}
