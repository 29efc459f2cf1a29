//! A team's repository with a Compose file is deployed as it is, changed, previewed, and restored.

mod notes;
pub(crate) mod short;
pub(crate) mod static_sites;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::gitea::USER;
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node};
use futures::future::try_join_all;
use serde_json::{Value, json};

use crate::apps::previews::patiently;
use crate::apps::stacks::stack::Stack;
use crate::apps::{console, policies};
use bko_testkit::apps::forge::Forge;
use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, all, items, mentions, ready, text, write};

const APP: &str = "notes";
/// The branch of the pull request, and the folder of its clone.
const PROPOSAL: &str = "proposal";

/// What the front end's script writes into the page: in the fixture, after the change, and in the pull request.
const FIRST_HEADING: &str = "The first heading";
const CHANGED_HEADING: &str = "The changed heading";
const PROPOSED_HEADING: &str = "The proposed heading";

/// An archive of the tools, and the name by which a Dockerfile takes it from Docker Hub.
type Base = (&'static str, &'static str);
const NGINX: Base = ("stack-nginx.tar", "library/nginx:stable");
const NODE: Base = ("stack-node.tar", "library/node:20-slim");

/// A fixture in the folder `repositories`. All have the pages and the API that [`notes`] uses.
struct Repository {
    folder: &'static str,
    bases: &'static [Base],
    /// The file of the front end that has the heading.
    script: &'static str,
    /// The processes that keep running, in the order of their names. The front end is `web`.
    processes: [&'static str; 3],
}

pub(crate) async fn vite_and_django_behind_traefik(node: Arc<Node>) -> Result<()> {
    let repository = Repository {
        folder: "django",
        bases: &[NODE, NGINX, ("django.tar", "library/django:5")],
        script: "frontend/src/main.js",
        processes: ["api", "web", "worker"],
    };
    tell(node, &repository).await
}

pub(crate) async fn php_fpm_behind_nginx(node: Arc<Node>) -> Result<()> {
    let repository = Repository {
        folder: "php",
        bases: &[NGINX, ("stack-php.tar", "library/php:8-fpm")],
        script: "public/main.js",
        processes: ["app", "web", "worker"],
    };
    tell(node, &repository).await
}

async fn tell(node: Arc<Node>, repository: &Repository) -> Result<()> {
    let s3 = &S3::start(node.tools(), ADDRESS).await?;
    World::tell(node, async |world| {
        let _enforcer = policies::enforce(world).await?;
        let (forge, (), ()) = tokio::try_join!(
            Forge::start(world),
            world.stage("base images", push_bases(world, repository.bases)),
            world.stage("init with a backup location", install(world, s3)),
        )?;
        let team = Team { app: Stack { world, name: APP }, repository, forge, s3 };
        Box::pin(team.story()).await
    })
    .await
}

async fn push_bases(world: &World, bases: &[Base]) -> Result<()> {
    let pushes = bases.iter().map(|(archive, name)| async move {
        let archive = world.node.archive(archive).context("`make test-full PART=apps` makes the base images")?;
        world.node.push(&archive, name).await
    });
    try_join_all(pushes).await.map(drop)
}

async fn install(world: &World, s3: &S3) -> Result<()> {
    let images = json!({"postgres": {"18": world.node.archive("postgres18.tar")?.reference()}});
    let apps = json!({
        "addons": {"images": images},
        "buckets": {"enabled": false},
        "credentials": {"allowedNetworks": [format!("{ADDRESS}/32")]},
    });
    write("team.yaml", json!({"apps": apps}).to_string())?;
    tokio::try_join!(location::install(world, s3, "--values team.yaml"), world.import("postgres18.tar")).map(drop)
}

/// The path of a fixture, quoted for a shell.
fn fixture(path: &str) -> Result<String> {
    Ok(format!("{:?}", std::path::absolute(format!("tests/node/apps/repositories/{path}"))?))
}

struct Team<'a> {
    app: Stack<'a>,
    repository: &'a Repository,
    forge: Forge<'a>,
    s3: &'a S3,
}

impl Team<'_> {
    /// Once the app is deployed, a stage that fails hides only those that need it.
    async fn story(&self) -> Result<()> {
        let app = self.app;
        app.stage("init, the consent to root, and deploy", self.deploy()).await?;
        let complete = app.stage("every service runs, or is an add-on", self.has_every_service(app)).await;
        let shown = app.stage("the front end answers over HTTPS", notes::shows(app, FIRST_HEADING)).await;
        let added = app.stage("an upload passes the API and the worker", notes::add(app, "kept", &[])).await;
        let changed = app.stage("a change in the front end restarts only that", self.change_front_end()).await;
        let connected = app.stage("the repository is connected, and nothing restarts", self.connect()).await;
        let (previewed, saved) =
            tokio::join!(Box::pin(self.preview()), Box::pin(app.stage("its data is backed up", app.back_up())));
        let restored = Box::pin(self.lose_and_restore()).await;
        if saved.is_err() || restored.is_err() {
            eprintln!("{}", location::state(app.world).await);
        }
        all([complete, shown, added, changed, connected, previewed, saved, restored])
    }

    async fn deploy(&self) -> Result<()> {
        self.app.world.sh("", &format!("cp -r {} {APP}", fixture(self.repository.folder)?)).await?;
        self.forge.publish(APP).await?;
        self.app.init().await?;
        self.forge.push(APP, "Add shpyrd.yaml").await?;
        eprintln!("{}", self.app.app(0, "deploy").await?);
        self.app.expect_running().await
    }

    /// Neither a proxy nor a database runs as a process.
    async fn has_every_service(&self, app: Stack<'_>) -> Result<()> {
        let running = Vec::from_iter(app.instances().await?.into_keys());
        ensure!(running == self.repository.processes, "{running:?} run, want {:?}", self.repository.processes);
        let bindings = app.world.app(app.name).await?["spec"]["bindings"].take();
        let mut kinds = Vec::from_iter(items(&bindings).iter().map(|binding| text(&binding["kind"])));
        kinds.sort_unstable();
        ensure!(kinds == ["Postgres", "Redis"], "its add-ons are {bindings}");
        Ok(())
    }

    /// Commits and pushes another heading, and returns the commit.
    async fn push_heading(&self, folder: &str, heading: &str) -> Result<String> {
        let edit = format!("sed -i 's/The [a-z]* heading/{heading}/' {}", self.repository.script);
        self.app.world.sh(folder, &edit).await?;
        self.forge.push(folder, "Change the heading").await
    }

    async fn change_front_end(&self) -> Result<()> {
        let before = self.app.instances().await?;
        self.push_heading(APP, CHANGED_HEADING).await?;
        eprintln!("{}", self.app.app(0, "deploy").await?);
        self.app.has_restarted(&before, &["web"]).await?;
        notes::shows(self.app, CHANGED_HEADING).await
    }

    /// This builds the live commit again, now fetched from the forge.
    async fn connect(&self) -> Result<()> {
        let (world, before) = (self.app.world, self.app.instances().await?);
        console::answers(world).await?;
        let script = format!("{}; bko-install app previews on --access public", self.forge.connect(APP, ""));
        eprintln!("{}", world.sh(APP, &script).await?);
        let commit = world.sh(APP, "git rev-parse HEAD").await?;
        self.forge.status(APP, commit.trim(), &format!("bko/{APP}"), "success").await?;
        self.app.has_restarted(&before, &[]).await
    }

    async fn preview(&self) -> Result<()> {
        let world = self.app.world;
        // Without previews, the wait for one would only use up its time.
        ensure!(world.app(APP).await?["spec"]["review"]["enabled"] == true, "previews are off");

        self.forge.branch(USER, APP, PROPOSAL, PROPOSAL).await?;
        let commit = self.push_heading(PROPOSAL, PROPOSED_HEADING).await?;
        let number = self.forge.propose(USER, APP, PROPOSAL).await?;
        let name = format!("{APP}-pr-{number}");
        let preview = Stack { world, name: &name };
        let used = preview.stage("a pull request gets a preview of all of it", async {
            has_settled(preview).await?;
            self.has_every_service(preview).await?;
            notes::shows(preview, PROPOSED_HEADING).await?;
            notes::add(preview, "previewed", &[]).await?;
            self.forge.comment(APP, number, &[&preview.host(), &commit[..7], "is ready"]).await.map(drop)
        });
        let used = used.await;
        if used.is_err() {
            eprintln!("{}", self.app.app(0, "previews").await?);
        }
        // Otherwise the restored platform would build the preview again.
        self.app.app(0, "previews off").await?;
        used
    }

    async fn lose_and_restore(&self) -> Result<()> {
        let (app, world) = (self.app, self.app.world);
        let before = self.live().await?;
        eprintln!("{}", world.stage("the archive", world.ends(0, "", "bko-install cluster backup")).await?);
        world.stage("the server is lost", location::lose(world, self.s3)).await?;
        let printed = app.stage("one command", location::restore(world, self.s3, "")).await;
        let reported = printed.and_then(|printed| {
            eprintln!("{printed}");
            mentions(&printed, &[&format!("app {APP}: v{} is responding at https://", before["release"])])
        });
        if !app.is_running().await {
            return all([reported, app.expect_running().await]);
        }
        let same = async {
            let after = self.live().await?;
            ensure!(after == before, "it has {after:#}, want {before:#}");
            notes::shows(app, CHANGED_HEADING).await
        };
        all([
            reported,
            app.stage("the same images run, with no build", same).await,
            app.stage("its rows and uploads are back, and it takes more", notes::add(app, "later", &["kept"])).await,
        ])
    }

    /// The live release, the newest build, and the image of each process.
    async fn live(&self) -> Result<Value> {
        let status = self.app.world.app(APP).await?["status"].take();
        let mut live = json!({"release": status["liveRelease"], "build": status["latestBuild"]});
        for process in self.repository.processes {
            live[process] = self.app.pod(process).await?["spec"]["containers"][0]["image"].take();
        }
        Ok(live)
    }
}

/// Waits until the app is ready, and fails as soon as the app does.
async fn has_settled(app: Stack<'_>) -> Result<()> {
    patiently("the app is ready, or has failed", async || {
        let object = app.world.app(app.name).await?;
        ensure!(ready(&object)["status"] == "True" || object["status"]["phase"] == "Failed", "{}", object["status"]);
        Ok(())
    })
    .await?;
    app.expect_running().await
}
