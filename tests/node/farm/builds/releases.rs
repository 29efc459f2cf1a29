//! `make upgrade`: a release installs all its families, this executable upgrades them under load, and goes back
//! if it is the previous release. `releases.sh` has the commands.

mod data;
mod running_backups;
mod stacks;
mod workflows;

use std::os::unix::fs::symlink;
use std::path::{Path, absolute};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bko_testkit::executable::executable;
use bko_testkit::held::Held;
use bko_testkit::{Node, eventually, process};

use self::data::Data;
use self::running_backups::RunningBackups;
use self::stacks::Stacks;
use self::workflows::Workflows;

const HOME: &str = "/run/bko/upgrade";

/// The images of our own servers. The controller replaces a database's log streamer, and the installer does not wait
/// for that. A process of an app keeps the image that fills its volumes, or the upgrade would restart it.
const IMAGES: &str = "kubectl get deployments,daemonsets -A -l '!shpyrd.io/process' -o 'jsonpath={..image}' \
    | tr ' ' '\\n' | grep bko-install";
/// The pods of users, which no run of the installer may replace. A Job's pod only stands by for a build.
const PODS: &str = "for namespace in buildkit-builds dk-c0 app-hello; do kubectl -n $namespace get pods \
    -l '!job-name' --field-selector status.phase=Running \
    -o 'jsonpath={range .items[*]}{.metadata.uid}{\"\\n\"}{end}'; done";

/// `$BKO_PREVIOUS` is the executable of the release. What it has stored is written to the folder `$BKO_RECORD_TO`.
pub(crate) async fn the_last_release_is_upgraded_under_load_and_rolled_back(node: Arc<Node>) -> Result<()> {
    let user = User::new(node).await?;
    let told = Box::pin(story(&user)).await;
    if told.is_err() {
        let state = "kubectl get pods -A; kubectl get events -A --field-selector type=Warning | tail -n 30";
        eprintln!("{}", user.sh(state).await.unwrap_or_default());
    }
    told
}

async fn story(user: &User) -> Result<()> {
    let registry = user.node.archive("registry.tar")?;
    user.node.import(registry.path()).await?;
    let has_console = user.step(&["has_console"]).await.is_ok();
    let data = if has_console { Some(Data::prepare(user).await?) } else { None };
    let has_workflows = user.step(&["has_workflows"]).await.is_ok();
    let workflows = if has_workflows { Some(Workflows::prepare(user).await?) } else { None };
    let has_stacks = user.step(&["has_stacks"]).await.is_ok();
    let stacks = match &data {
        Some(data) if has_stacks => Some(Stacks::prepare(user, data).await?),
        _ => None,
    };
    let install = ["install", registry.reference()];
    match &data {
        Some(data) => tokio::try_join!(user.step(&install), data.assign_address()).map(drop)?,
        None => user.step(&install).await.map(drop)?,
    }
    let has_families = user.step(&["has_families"]).await.is_ok();
    let pages = Box::pin(use_the_release(user, has_families)).await?;
    if let Some(data) = &data {
        Box::pin(data.store()).await?;
        if let Some(workflows) = &workflows {
            Box::pin(workflows.store()).await?;
            data.log_is_stored().await?;
        }
        if let Some(stacks) = &stacks {
            Box::pin(stacks.store()).await?;
        }
        user.sh("earlier cluster backup").await?;
    }
    if let Some(stacks) = &stacks {
        stacks.save_a_change().await?;
        stacks.plan_the_upgrade().await?;
    }
    if let Ok(folder) = std::env::var("BKO_RECORD_TO") {
        user.step(&["record", &folder]).await?;
        if let Some(data) = &data {
            data.record(&folder).await?;
        }
    }
    let running_backups = if stacks.is_some() { Some(RunningBackups::hold(user).await?) } else { None };
    let first = user.sh(IMAGES).await?;
    let app_before = if has_families { Some(app_state(user, "report_runs").await?) } else { None };

    Box::pin(under_load(&pages, upgrade_under_builds(user))).await?;
    let images = eventually("the servers are upgraded", async || {
        let images = user.sh(IMAGES).await?;
        ensure!(images.lines().all(|image| !first.contains(image)), "these still run:\n{images}");
        // A database's log streamer is deleted before its successor is created.
        ensure!(images.lines().count() >= first.lines().count(), "some are missing from:\n{images}");
        Ok(images)
    })
    .await?;
    if let Some(backups) = &running_backups {
        Box::pin(backups.finish_after_upgrade()).await?;
    }
    if let Some(before) = &app_before {
        eventually("the cron job has the volume", async || user.step(&["report_has_the_volume"]).await).await?;
        let after = app_state(user, "is_followed").await?;
        ensure!(after == *before, "the upgrade has changed the app:\n{before}\n\n{after}");
    }
    let has_edge = user.sh("kubectl get namespace bko-apps-edge").await.is_ok();
    ensure!(has_edge == has_console, "the upgrade has changed the routing mode");
    user.sh("earlier credentials | cmp -s - farm.env && current credentials | cmp -s - farm.env").await?;
    for executable in ["earlier", "current"] {
        user.builds_from_the_cache(executable).await?;
    }
    if let [package, app] = &pages[..] {
        let defaults_before = user.step(&["app_defaults"]).await?;
        tokio::try_join!(user.step(&["publish", "current", "2.0.0"]), user.step(&["second_app"]))?;
        tokio::try_join!(shows(package, "2.0.0"), shows(app, "Hello again.\ngreeting: bonjour"))?;
        let defaults = user.step(&["app_defaults"]).await?;
        ensure!(defaults == defaults_before, "its next release has new defaults: {defaults}");
        // The pods that these replace have gone.
        eventually("no pod is ending", async || {
            user.sh("! kubectl get pods -A | grep -E '^(dk|app)-.*Terminating'").await
        })
        .await?;
    }
    if let Some(data) = &data {
        data.is_whole("current").await?;
        data.backups_open().await?;
    }
    if let Some(workflows) = &workflows {
        Box::pin(workflows.continue_after_upgrade()).await?;
    }
    if let Some(stacks) = &stacks {
        Box::pin(stacks.continue_after_upgrade()).await?;
    }
    // Only the previous release has stacks.
    let (Some(data), Some(workflows), Some(_)) = (&data, &workflows, &stacks) else {
        let refusal = user.sh("! current cluster rollback").await?;
        ensure!(refusal.contains("a rollback goes back only to the previous release"), "{refusal}");
        ensure!(user.sh(IMAGES).await? == images, "the refused rollback has changed the servers");
        return Ok(());
    };
    Box::pin(go_back(user, &pages, data, [&first, &images])).await?;
    workflows.continue_after_rollback().await
}

/// `first` and `images` are those of the servers before and after the upgrade.
async fn go_back(user: &User, pages: &[String], data: &Data<'_>, [first, images]: [&str; 2]) -> Result<()> {
    // The app's second release has a field that the schema of the previous release cannot hold.
    let refusal = user.sh("! current cluster rollback --timeout 5m").await?;
    ensure!(refusal.contains("Release app-hello/hello-v2: .spec.podDefaults is no longer a field"), "{refusal}");
    ensure!(user.sh(IMAGES).await? == images, "the refused rollback has changed the servers");
    Box::pin(under_load(pages, user.sh("current cluster rollback --timeout 5m --confirm-prune"))).await?;
    eventually("the servers are rolled back", async || {
        let found = user.sh(IMAGES).await?;
        ensure!(found == first, "expected these images:\n{first}\nfound:\n{found}");
        Ok(())
    })
    .await?;
    user.builds_from_the_cache("earlier").await?;
    data.is_whole("earlier").await?;
    if let [package, app] = pages {
        // The earlier servers work with what the later ones have written.
        tokio::try_join!(user.step(&["earlier_package"]), user.sh("earlier app rollback --app hello"))?;
        tokio::try_join!(shows(package, "1.0.0"), shows(app, "Hello from a release."))?;
    }
    Ok(())
}

/// Builds, and runs a package and an app where the release has them. Returns the URLs of these two.
async fn use_the_release(user: &User, has_families: bool) -> Result<Vec<String>> {
    // On a busy node the first daemon may be too late for a route.
    eventually("a first build", async || user.step(&["shop", "earlier", "push"]).await).await?;
    if !has_families {
        return Ok(Vec::new());
    }
    tokio::try_join!(user.step(&["first_package"]), user.step(&["first_app"]))?;
    let package = format!("http://{}:8080/", user.step(&["address", "dk-c0", "site"]).await?);
    let app = format!("http://{}/", user.step(&["address", "app-hello", "hello-web"]).await?);
    tokio::try_join!(shows(&package, "1.0.0"), shows(&app, "Hello from a release."))?;
    Ok(vec![package, app])
}

/// What the app is made of, once this step succeeds.
async fn app_state(user: &User, step: &str) -> Result<String> {
    eventually(step, async || user.step(&[step]).await).await?;
    user.step(&["app_state"]).await
}

/// A plain `cluster init`, under one build that lasts and short ones that follow each other.
async fn upgrade_under_builds(user: &User) -> Result<()> {
    let (held, upgraded) = (Held::new(), AtomicBool::new(false));
    let line = held.step();
    let long = ["build", "earlier", "shop", &line];
    let short = async {
        while !upgraded.load(Ordering::Relaxed) {
            user.step(&["build", "earlier", "short", "echo short"]).await?;
            tokio::time::sleep(Duration::from_secs(3)).await;
        }
        anyhow::Ok(())
    };
    let upgrade = async {
        held.reached().await;
        let before = user.sh(PODS).await?;
        user.sh("current cluster init --timeout 5m").await?;
        upgraded.store(true, Ordering::Relaxed);
        let after = user.sh(PODS).await?;
        ensure!(before.lines().all(|pod| after.contains(pod)), "a pod was replaced:\n{before}\n{after}");
        held.release().await;
        anyhow::Ok(())
    };
    tokio::try_join!(user.step(&long), short, upgrade).map(drop)
}

/// Does the work while the pages are asked for. No request may fail.
async fn under_load<T>(pages: &[String], work: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        done = work => done,
        Err(failed) = load(pages) => Err(failed),
    }
}

/// Returns only with an error.
async fn load(pages: &[String]) -> Result<()> {
    loop {
        for page in pages {
            process::get(page).await.with_context(|| format!("a request to {page} has failed"))?;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn shows(page: &str, words: &str) -> Result<()> {
    eventually(&format!("{page} shows {words:?}"), async || {
        let text = process::get(page).await?;
        ensure!(text.contains(words), "{text}");
        Ok(())
    })
    .await
}

/// Has a kubeconfig, and both executables.
struct User {
    node: Arc<Node>,
    begun: Instant,
}

impl User {
    async fn new(node: Arc<Node>) -> Result<Self> {
        let earlier = std::env::var_os("BKO_PREVIOUS").context("BKO_PREVIOUS is not set")?;
        let bin = Path::new(HOME).join("bin");
        std::fs::create_dir_all(&bin)?;
        symlink(absolute(earlier)?, bin.join("earlier"))?;
        symlink(absolute(executable()?)?, bin.join("current"))?;
        let user = Self { node, begun: Instant::now() };
        let earlier = async {
            user.sh("earlier image --output earlier.tar").await?;
            user.node.import(&Path::new(HOME).join("earlier.tar")).await
        };
        let busybox = user.node.archive("busybox.tar")?;
        tokio::try_join!(earlier, user.node.own_image(), user.node.push(&busybox, "library/busybox:1.37"))?;
        Ok(user)
    }

    fn script(path: &str) -> Result<String> {
        Ok(absolute(path)?.display().to_string())
    }

    fn command(&self, arguments: &[&str]) -> Result<Command> {
        let mut command = Command::new("bash");
        command.args(arguments).current_dir(HOME).env_clear().env("HOME", HOME);
        command.env("PATH", format!("{HOME}/bin:{}", std::env::var("PATH")?)).env("KUBECONFIG", self.node.kubeconfig());
        command.env("HUB", self.node.registry_address()).env("CHECKOUT", std::env::current_dir()?);
        command.env("DK_PLAIN_HTTP", self.node.registry_address());
        Ok(command)
    }

    async fn run(&self, arguments: &[&str]) -> Result<String> {
        let printed = process::combined_output(self.command(arguments)?).await;
        eprintln!("[{:>4} s] {:.80}", self.begun.elapsed().as_secs(), arguments[1..].join(" "));
        printed
    }

    async fn sh(&self, script: &str) -> Result<String> {
        self.run(&["-ec", script]).await
    }

    async fn step(&self, arguments: &[&str]) -> Result<String> {
        let script = Self::script("tests/node/farm/builds/releases.sh")?;
        self.run(&[&[script.as_str()], arguments].concat()).await
    }

    async fn builds_from_the_cache(&self, executable: &str) -> Result<()> {
        let printed = self.step(&["shop", executable]).await?;
        ensure!(bko_testkit::host::cached(&printed), "the cache is gone:\n{printed}");
        Ok(())
    }
}
