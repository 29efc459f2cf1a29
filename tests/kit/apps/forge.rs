//! A real Gitea whose webhooks reach the console through the edge, and what people do there.

use std::net::SocketAddr;
use std::path::Path;

use crate::gitea::{Gitea, PASSWORD, USER};
use crate::{ADDRESS, eventually};
use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use crate::apps::internet::DOMAIN;
use crate::apps::world::{HOME, World, items, text, write};

/// Who may read the repositories, and not write to them.
pub const STRANGER: &str = "stranger";

pub struct Forge<'a> {
    world: &'a World,
    gitea: Gitea,
    /// It has only the scopes that the manual asks for.
    pub token: String,
}

impl<'a> Forge<'a> {
    /// Also installs a small platform with these further flags. It polls once a day, so only webhooks tell it of changes.
    pub async fn beside_a_platform(world: &'a World, flags: &str) -> Result<Self> {
        let apps = json!({
            "credentials": {"allowedNetworks": [format!("{ADDRESS}/32")]}, "builds": {"gitPollSeconds": 86_400},
        });
        write("forge.yaml", json!({"apps": apps}).to_string())?;
        let flags = format!("--values forge.yaml {flags}");
        let (forge, ()) = tokio::try_join!(Self::start(world), world.install_small(&flags))?;
        Ok(forge)
    }

    /// Starts Gitea at the node's address.
    pub async fn start(world: &'a World) -> Result<Self> {
        let ip = ADDRESS.parse()?;
        let start = move || Gitea::start_calling(ip, &format!("shpyrd.{DOMAIN}"), &Path::new(HOME).join("roots.pem"));
        let gitea = tokio::task::spawn_blocking(start).await??;
        let mut forge = Self { world, gitea, token: String::new() };
        let wish = json!({"name": "platform", "scopes": ["write:repository", "write:issue"]});
        forge.token = text(&forge.call("POST", &format!("users/{USER}/tokens"), wish).await?["sha1"]).to_owned();
        Ok(forge)
    }

    async fn call(&self, method: &str, path: &str, body: Value) -> Result<Value> {
        let (status, answer) = self.gitea.api(method, path, body).await?;
        ensure!((200..300).contains(&status), "{method} {path} gives {status}: {answer}");
        Ok(answer)
    }

    /// What Gitea has below a repository's path, such as `shop/hooks`.
    pub async fn get(&self, path: &str) -> Result<Value> {
        self.call("GET", &format!("repos/{USER}/{path}"), Value::Null).await
    }

    pub fn port(&self) -> Result<u16> {
        Ok(self.gitea.host().parse::<SocketAddr>()?.port())
    }

    pub fn log(&self) -> String {
        self.gitea.log()
    }

    /// With the password in it.
    fn remote(&self, owner: &str, repository: &str) -> String {
        format!("http://{owner}:{PASSWORD}@{}/{owner}/{repository}.git", self.gitea.host())
    }

    /// Pushes the files of a folder to a new private repository of its name.
    pub async fn publish(&self, repository: &str) -> Result<()> {
        self.call("POST", "user/repos", json!({"name": repository, "private": true, "default_branch": "main"})).await?;
        let script = format!("git init --quiet; git remote add origin {}", self.remote(USER, repository));
        self.world.sh(repository, &script).await?;
        self.push(repository, "Begin").await?;
        let is_noticed = async || self.get(&format!("{repository}/pulls")).await.map(drop);
        eventually("Gitea knows that the repository is not empty", is_noticed).await
    }

    /// The line that connects an app to a repository.
    pub fn connect(&self, repository: &str, flags: &str) -> String {
        let url = format!("{}/{USER}/{repository}.git", self.gitea.url());
        format!("echo {} | bko-install app connect {url} --forge gitea {flags}", self.token)
    }

    /// Clones a repository into a folder, and begins a branch there.
    pub async fn branch(&self, owner: &str, repository: &str, folder: &str, branch: &str) -> Result<()> {
        let script = format!(
            "git clone --quiet {} {folder}; git -C {folder} switch --quiet -c \"$BRANCH\"",
            self.remote(owner, repository)
        );
        let ended = self.world.shell("", &script)?.env("BRANCH", branch).output().await?;
        ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
        Ok(())
    }

    /// Makes [`STRANGER`], and that user's fork of a repository.
    pub async fn fork(&self, repository: &str) -> Result<()> {
        let email = format!("{STRANGER}@example.org");
        let user = json!({"username": STRANGER, "email": email, "password": PASSWORD, "must_change_password": false});
        self.call("POST", "admin/users", user).await?;
        let path = format!("repos/{USER}/{repository}");
        self.call("PUT", &format!("{path}/collaborators/{STRANGER}"), json!({"permission": "read"})).await?;
        self.call("POST", &format!("{path}/forks?sudo={STRANGER}"), json!({})).await.map(drop)
    }

    /// Commits all of a folder, and pushes its branch. Returns the commit.
    pub async fn push(&self, folder: &str, subject: &str) -> Result<String> {
        let script = format!("git add .; git commit --quiet -m '{subject}'; git push --quiet origin HEAD 2>&1");
        self.world.sh(folder, &script).await?;
        Ok(self.world.sh(folder, "git rev-parse HEAD").await?.trim().to_owned())
    }

    /// Opens a pull request for a branch of the author's repository, with the branch's name as its title.
    pub async fn propose(&self, author: &str, repository: &str, branch: &str) -> Result<u64> {
        let head = if author == USER { branch.to_owned() } else { format!("{author}:{branch}") };
        let (path, wish) = (
            format!("repos/{USER}/{repository}/pulls?sudo={author}"),
            json!({"base": "main", "head": head, "title": branch}),
        );
        // Gitea takes note of a push in the background.
        let request =
            eventually("the pull request is opened", async || self.call("POST", &path, wish.clone()).await).await?;
        request["number"].as_u64().context("no number")
    }

    /// Returns the commit that `main` is then at.
    pub async fn merge(&self, repository: &str, number: u64) -> Result<String> {
        let path = format!("repos/{USER}/{repository}/pulls/{number}/merge");
        eventually("the merge", async || self.call("POST", &path, json!({"Do": "merge"})).await).await?;
        Ok(text(&self.get(&format!("{repository}/pulls/{number}")).await?["merge_commit_sha"]).to_owned())
    }

    /// Waits until a commit's newest status of this name has a state, and returns it.
    pub async fn status(&self, repository: &str, commit: &str, name: &str, state: &str) -> Result<Value> {
        eventually(&format!("the status {name} is {state}"), async || {
            let combined = self.get(&format!("{repository}/commits/{commit}/status")).await?;
            let statuses = &combined["statuses"];
            let found = items(statuses).iter().find(|it| it["context"] == name && it["status"] == state);
            found.cloned().with_context(|| statuses.to_string())
        })
        .await
    }

    /// Waits until a pull request has one comment and no other, with all these words. Returns it.
    pub async fn comment(&self, repository: &str, number: u64, words: &[&str]) -> Result<Value> {
        eventually(&format!("the one comment says {words:?}"), async || {
            let mut comments = self.get(&format!("{repository}/issues/{number}/comments")).await?;
            let says_all = words.iter().all(|word| text(&comments[0]["body"]).contains(word));
            ensure!(
                items(&comments).len() == 1 && says_all,
                "{}",
                Value::from_iter(items(&comments).iter().map(|it| it["body"].clone()))
            );
            Ok(comments[0].take())
        })
        .await
    }
}
