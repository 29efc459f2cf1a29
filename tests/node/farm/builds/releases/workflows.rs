//! What a team stores in a release that has `git push`: pushed histories, a rehearsal, a connection, notifications,
//! and backups of the write-ahead log and of volumes. `workflows.sh` has the commands.

use std::future::IntoFuture as _;
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, Result, ensure};
use axum::{Json, Router};
use bko_testkit::gitea::{Gitea, PASSWORD, USER};
use bko_testkit::{ADDRESS, eventually, policies};
use serde_json::{Value, json};

use super::User;

const SCRIPT: &str = "tests/node/farm/builds/releases/workflows.sh";

/// The forge and the receiver of notifications that such a release talks to.
pub(super) struct Workflows<'a> {
    user: &'a User,
    gitea: Gitea,
    webhook: String,
    notifications: Arc<Mutex<Vec<Value>>>,
}

impl<'a> Workflows<'a> {
    /// Starts both servers, and writes the values for the installation.
    pub(super) async fn prepare(user: &'a User) -> Result<Self> {
        for image in ["restic.tar", "rclone.tar"] {
            user.node.import(user.node.archive(image)?.path()).await?;
        }
        let gitea = tokio::task::spawn_blocking(|| Gitea::start_on(ADDRESS.parse()?)).await??;
        let listener = tokio::net::TcpListener::bind((ADDRESS, 0)).await?;
        let webhook = format!("http://{}/", listener.local_addr()?);
        let workflows = Self { user, gitea, webhook, notifications: Arc::default() };
        let received = Arc::clone(&workflows.notifications);
        let receive = move |Json(message): Json<Value>| async move { received.lock().unwrap().push(message) };
        tokio::spawn(axum::serve(listener, Router::new().fallback(receive)).into_future());
        workflows.step(&["prepare", ADDRESS]).await?;
        Ok(workflows)
    }

    pub(super) async fn store(&self) -> Result<()> {
        self.step(&["notify", &self.webhook]).await?;
        tokio::try_join!(self.step(&["first_push"]), self.connect())?;
        let enforcer = policies::enforce(&self.user.node).await?;
        self.step(&["rehearsed_push"]).await?;
        policies::end(enforcer).await?;
        self.step(&["back_up"]).await.map(drop)
    }

    /// Leaves a connected app whose newest commit does not build, so that the notifier has an open fault.
    async fn connect(&self) -> Result<()> {
        let repository = json!({"name": "blog", "private": true, "default_branch": "main"});
        let (status, answer) = self.gitea.api("POST", "user/repos", repository).await?;
        ensure!(status == 201, "{answer}");
        self.step(&["connect", &self.gitea.host(), USER, PASSWORD, self.gitea.token()]).await?;
        self.notified("failing").await.map(drop)
    }

    pub(super) async fn continue_after_upgrade(&self) -> Result<()> {
        self.step(&["backups_restore"]).await?;
        tokio::try_join!(self.step(&["push_after_upgrade"]), self.step(&["fix_connected_app"]))?;
        let messages = self.notified("resolved").await?;
        let is_one_fault = messages.iter().all(|message| message["fault"] == messages[0]["fault"]);
        ensure!(is_one_fault, "the notifier has forgotten its open fault: {messages:?}");
        Ok(())
    }

    pub(super) async fn continue_after_rollback(&self) -> Result<()> {
        self.step(&["back_up_after_rollback"]).await.map(drop)
    }

    /// Waits for a message in this state about the connected app's deploys, and returns all such messages.
    async fn notified(&self, state: &str) -> Result<Vec<Value>> {
        eventually(&format!("a deploy is reported as {state}"), async || {
            let mut messages = self.notifications.lock().unwrap().clone();
            messages.retain(|message| message["kind"] == "deploy" && message["app"] == "blog");
            ensure!(messages.last().context("there is no message")?["state"] == state, "{messages:?}");
            Ok(messages)
        })
        .await
    }

    async fn step(&self, arguments: &[&str]) -> Result<String> {
        self.user.run(&[&[User::script(SCRIPT)?.as_str()], arguments].concat()).await
    }
}
