//! `git push` through the edge, by somebody who has nothing but Git and a token.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::service::program;
use bko_testkit::{Node, eventually};
use serde_json::json;
use tokio_util::sync::DropGuard;

use crate::apps::access::DOCKERFILE;
use crate::apps::console::{self, URL, as_admin, log_in, token};
use crate::apps::edge::Project;
use bko_testkit::apps::world::{HOME, World, all, mentions, write};

const PUSHER: &str = "paula";

pub(crate) async fn every_git_deploys(node: Arc<Node>) -> Result<()> {
    World::tell(node, async |world| {
        world.install_small("").await?;
        console::answers(world).await?;
        let token = token(&log_in(world, PUSHER, "").await?).await?;
        let newest = program("git-newest").get_program().to_string_lossy().into_owned();
        let told = tokio::join!(
            Box::pin(Pusher { app: Project { world, name: "debian" }, git: "git", token: &token }.story()),
            Box::pin(Pusher { app: Project { world, name: "newest" }, git: &newest, token: &token }.story()),
        );
        all(<[_; 2]>::from(told))
    })
    .await
}

/// The first push alone, with the system's Git, and a promotion of its image. Drops `pulling` when the node has both.
pub(crate) async fn a_new_app_answers(world: &World, pulling: Arc<DropGuard>) -> Result<()> {
    let token = token(&log_in(world, PUSHER, "").await?).await?;
    let app = Project { world, name: "pushed" };
    app.stage("git push of a new app", Pusher { app, git: "git", token: &token }.first_push()).await?;
    let copy = Project { world, name: "promoted" };
    copy.stage("a promotion brings the built image", async {
        world.sh("", "bko-install app create promoted; bko-install app promote --from pushed -a promoted").await?;
        shows(copy, "the first page").await
    })
    .await?;
    drop(pulling);
    let destroy = "for app in pushed promoted; do bko-install app destroy -a $app --confirm $app --delete-data; done";
    as_admin(world, destroy).await.map(drop)
}

/// Pushes a folder with only this `index.html` to a new app.
pub(crate) async fn deploy_a_page(app: Project<'_>, page: &str) -> Result<()> {
    let token = token(&log_in(app.world, PUSHER, "").await?).await?;
    let pusher = Pusher { app, git: "git", token: &token };
    pusher.create().await?;
    write(&format!("{}/index.html", app.name), page)?;
    let printed =
        pusher.sh(0, "git init --quiet; git add .; git commit --quiet -m Begin; git push $REMOTE main").await?;
    mentions(&printed, &[&format!("remote: Release v1 is live: {}", app.url(""))])?;
    pusher.serves(1, page).await
}

async fn shows(app: Project<'_>, page: &str) -> Result<()> {
    let client = app.world.internet.visitor()?.build()?;
    let look = async || mentions(&client.get(app.url("/")).send().await?.text().await?, &[page]);
    eventually("the page", look).await
}

#[derive(Clone, Copy)]
struct Pusher<'a> {
    app: Project<'a>,
    git: &'a str,
    token: &'a str,
}

impl Pusher<'_> {
    async fn story(self) -> Result<()> {
        let version = self.sh(0, "git version").await;
        self.app.stage(&format!("a new app, with {}", version?.trim()), self.first_push()).await?;
        all([
            self.app.stage("a failed build refuses the push", self.a_failed_build_is_refused()).await,
            self.app.stage("another branch", self.another_branch_is_refused()).await,
            self.app.stage("a force push from a shallow clone", self.a_shallow_clone_deploys()).await,
        ])
    }

    /// Runs a script in the app's folder, in which `git` is this one and `$REMOTE` has the token.
    async fn sh(self, code: i32, script: &str) -> Result<String> {
        let (world, name) = (self.app.world, self.app.name);
        let remote = format!("{}/git/{name}.git", URL.replace("//", &format!("//{PUSHER}:{}@", self.token)));
        write(&format!("{name}.remote"), remote)?;
        let script = format!(
            "unset KUBECONFIG; export GIT_SSL_CAINFO={HOME}/roots.pem; REMOTE=$(cat {HOME}/{name}.remote)
            git() {{ command {} \"$@\"; }}
            mkdir -p {name}; cd {name}
            {script}",
            self.git
        );
        let printed = world.ends(code, "", &script).await?;
        ensure!(!printed.contains(self.token), "the token is printed");
        Ok(printed)
    }

    /// The live release is of the commit at `HEAD`, and its page comes over HTTPS.
    async fn serves(self, release: u32, page: &str) -> Result<()> {
        let (world, name) = (self.app.world, self.app.name);
        let status = world.app(name).await?["status"].take();
        ensure!(status["liveRelease"] == release && status["latestRelease"] == release, "{status}");
        let spec = world.object(name, &format!("releases/{name}-v{release}")).await?["spec"].take();
        let head = self.sh(0, "git rev-parse HEAD").await?;
        ensure!(spec["revision"] == head.trim() && spec["actor"] == format!("{PUSHER}@example.org"), "{spec}");
        shows(self.app, page).await
    }

    async fn create(self) -> Result<()> {
        let name = self.app.name;
        let create =
            format!("bko-install app create {name}; bko-install members set {PUSHER}@example.org developer -a {name}");
        as_admin(self.app.world, &create).await.map(drop)
    }

    async fn first_push(self) -> Result<()> {
        let name = self.app.name;
        self.create().await?;
        let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "64Mi"}});
        let file = json!({"processes": {"web": {"resources": resources}}, "rollout": {"watch": "0s"}});
        write(&format!("{name}/shpyrd.yaml"), file.to_string())?;
        write(&format!("{name}/Dockerfile"), DOCKERFILE)?;
        write(&format!("{name}/index.html"), "the first page\n")?;
        // Above a megabyte, Git sends a probe first and then the pack in chunks. Debian 12's may damage those over
        // HTTP/2, so it gets the setting that the manual gives.
        let script = "head -c 1500000 /dev/urandom >large
            git init --quiet; git add .; git commit --quiet -m Begin
            case $(git version) in *' 2.39.'*) git config http.version HTTP/1.1 ;; esac
            git push $REMOTE main";
        let live = format!("remote: Release v1 is live: {}", self.app.url(""));
        mentions(&self.sh(0, script).await?, &["COPY index.html", &live, "main -> main"])?;
        let release = &self.app.world.object(name, "releases").await?["items"][0];
        ensure!(release["spec"]["subject"] == "Begin", "{release}");
        self.serves(1, "the first page").await
    }

    async fn a_failed_build_is_refused(self) -> Result<()> {
        let script = r#"echo 'RUN echo "it "broke; exit 3' >>Dockerfile; git commit --quiet -am Break
            git push $REMOTE main"#;
        let printed = self.sh(1, script).await;
        self.sh(0, "git reset --quiet --hard HEAD~").await?;
        mentions(&printed?, &["it broke", "BuildFailed", "[remote rejected]"])?;
        self.serves(1, "the first page").await
    }

    async fn another_branch_is_refused(self) -> Result<()> {
        mentions(&self.sh(1, "git push $REMOTE main:topic").await?, &["[remote rejected]", "only main and master"])?;
        self.serves(1, "the first page").await
    }

    /// The clone lacks the live commit.
    async fn a_shallow_clone_deploys(self) -> Result<()> {
        let script = "echo 'the second page' >index.html; git commit --quiet -am Change
            git clone --quiet --depth 1 file://$PWD $PWD-shallow; git -C $PWD-shallow push --force $REMOTE main";
        mentions(&self.sh(0, script).await?, &["remote: Release v2 is live"])?;
        self.serves(2, "the second page").await
    }
}
