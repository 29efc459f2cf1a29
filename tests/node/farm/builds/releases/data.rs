//! What a team stores in a release that has the console: people, add-ons and backups. `data.sh` has the commands.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use bko_testkit::browser::{Browser, Page};
use bko_testkit::s3::{BUCKET, CREDENTIALS, S3};
use bko_testkit::{ADDRESS, eventually, https, load_balancer, sign_in};

use super::User;

const SCRIPT: &str = "tests/node/farm/builds/releases/data.sh";
const CONSOLE: &str = "shpyrd.apps.example.test";
const APP: &str = "hello.apps.example.test";
const EMAIL: &str = "ada@example.org";
pub(super) const PASSWORD: &str = "recorded-password-7Tq";

/// The surroundings of such a release.
pub(super) struct Data<'a> {
    user: &'a User,
    s3: S3,
}

impl<'a> Data<'a> {
    /// Starts the backup location, and writes the values for the installation.
    pub(super) async fn prepare(user: &'a User) -> Result<Self> {
        let node = &user.node;
        let data = Self { user, s3: S3::start(node.tools(), ADDRESS).await? };
        let (postgres, traefik) = (node.archive("postgres.tar")?, node.archive("traefik.tar")?);
        let valkey = node.archive("valkey.tar")?;
        tokio::try_join!(node.import(postgres.path()), node.import(traefik.path()), node.import(valkey.path()))?;
        node.add_host(load_balancer::ADDRESS.parse()?, &[CONSOLE, APP])?;
        let ([(_, key), (_, secret)], endpoint) = (CREDENTIALS, format!("http://{}", data.s3.address));
        data.step(&["prepare", BUCKET, &endpoint, key, secret, valkey.reference(), postgres.reference()]).await?;
        Ok(data)
    }

    /// Plays the cloud, which gives the edge its address.
    pub(super) async fn assign_address(&self) -> Result<()> {
        load_balancer::assign(self.user.node.client(), "bko-apps-edge", "bko-edge", load_balancer::ADDRESS).await
    }

    pub(super) async fn store(&self) -> Result<()> {
        tokio::try_join!(self.people(), self.step(&["addons"]))?;
        eventually("the history has a build", async || self.step(&["history"]).await).await.map(drop)
    }

    async fn people(&self) -> Result<()> {
        eventually("the console answers", async || self.step(&["console"]).await).await?;
        self.step(&["owner", EMAIL, PASSWORD]).await?;
        self.log_in(EMAIL, "person").await?;
        self.step(&["team"]).await.map(drop)
    }

    /// Runs `bko-install login`, which saves the sign-in in this folder.
    pub(super) async fn log_in(&self, email: &str, folder: &str) -> Result<()> {
        let (browser, _) = self.enter_password(email).await?;
        let login = self.user.command(&[&User::script(SCRIPT)?, "login", folder])?;
        let (has_succeeded, printed) = sign_in::login(login.into(), &browser, "approve").await?;
        ensure!(has_succeeded, "{printed}");
        Ok(())
    }

    pub(super) async fn enter_password(&self, email: &str) -> Result<(Browser, Page)> {
        let balancer = SocketAddr::new(load_balancer::ADDRESS.parse()?, 0);
        let browser = Browser::new(https::client(&self.user.sh("cat ca.pem").await?, balancer)?.build()?);
        let page = sign_in::by_password(&browser, &format!("https://{CONSOLE}/auth/signin"), email, PASSWORD).await?;
        Ok((browser, page.is(200)?))
    }

    /// Waits until the location has the write-ahead log of all earlier commits.
    pub(super) async fn log_is_stored(&self) -> Result<()> {
        // The first new file may have been on its way already.
        for _ in 0..2 {
            let before = self.s3.list("one/logs/").await?;
            self.user.sh("earlier app -a notes pg psql db -- -c 'UPDATE notes SET word = word'").await?;
            let has_grown = async || {
                let files = self.s3.list("one/logs/").await?;
                ensure!(files.keys().any(|name| !before.contains_key(name)), "the log has no new file");
                Ok(())
            };
            eventually("the log is stored", has_grown).await?;
        }
        Ok(())
    }

    pub(super) async fn record(&self, folder: &str) -> Result<()> {
        let (bucket, user) = (format!("http://{}/{BUCKET}", self.s3.address), CREDENTIALS.map(|(_, it)| it).join(":"));
        self.step(&["record", folder, &bucket, &user]).await.map(drop)
    }

    /// With the servers and the commands of `executable`. An add-on whose image has changed starts again.
    pub(super) async fn is_whole(&self, executable: &str) -> Result<()> {
        eventually("people and add-ons are there", async || self.step(&["is_whole", executable]).await).await?;
        self.enter_password(EMAIL).await?;
        let page = async || self.step(&["page", APP]).await;
        eventually("the app answers behind the edge", page).await.map(drop)
    }

    pub(super) async fn backups_open(&self) -> Result<()> {
        self.step(&["backups_open"]).await.map(drop)
    }

    async fn step(&self, arguments: &[&str]) -> Result<String> {
        self.user.run(&[&[User::script(SCRIPT)?.as_str()], arguments].concat()).await
    }
}
