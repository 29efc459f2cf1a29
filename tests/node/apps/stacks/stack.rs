//! A project that runs a Compose file, and what its people type in its folder.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, items, name, ready, text};

/// The folder of the node's registry that stands for Docker Hub.
pub(super) const FOLDER: &str = "hub";

/// Pushes an archive of `tests/tools/stacks.sh` as this image.
pub(super) async fn push(world: &World, archive: &str, image: &str) -> Result<()> {
    let archive = world.node.archive(&format!("stack-{archive}.tar")).context("tests/tools/stacks.sh makes it")?;
    world.node.push(&archive, &format!("{FOLDER}/{image}")).await.map(drop)
}

#[derive(Clone, Copy)]
pub(super) struct Stack<'a> {
    pub(super) world: &'a World,
    /// That of its folder too.
    pub(super) name: &'static str,
}

impl Stack<'_> {
    pub(super) fn namespace(self) -> String {
        format!("app-{}", self.name)
    }

    pub(super) fn host(self) -> String {
        format!("{}.{DOMAIN}", self.name)
    }

    /// Runs a step. After a failure it prints the settings, the status, and the state and the last lines of each pod.
    pub(super) async fn stage<T>(self, what: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let outcome = self.world.stage(&format!("{}: {what}", self.name), work).await;
        if outcome.is_err() {
            let script = format!(
                "set +e; exec 2>&1; cat {0}/shpyrd.yaml; k='kubectl -n app-{0}'
                $k get apps.shpyrd.io {0} -o jsonpath='{{.status}}'; echo
                $k get pods,deployments,jobs,services,persistentvolumeclaims -o wide
                $k get events --sort-by lastTimestamp | grep -v ' Normal ' | tail -n 25 | cut -c -400
                for pod in $($k get pods -o name); do
                    $k logs $pod --all-containers --prefix --ignore-errors --tail=25 | cut -c -400
                done
                kubectl -n bko-apps logs deployment/bko-apps --tail=500 | grep {0} | tail -n 15; true",
                self.name
            );
            let state = self.world.sh("", &script).await.unwrap_or_else(|error| error.to_string());
            eprintln!("--- after {}: {what}\n{state}", self.name);
        }
        outcome
    }

    /// Runs `bko-install app WORDS`, which must end with this code.
    pub(super) async fn app(self, code: i32, words: &str) -> Result<String> {
        self.world.ends(code, self.name, &format!("timeout 600 bko-install app {words}")).await
    }

    /// Copies an example, and puts the node's registry before its images. MariaDB's is left, as it becomes an add-on.
    pub(super) async fn check_out(self, example: &str) -> Result<()> {
        let script = format!(
            "cp -r examples/stacks/{example} {0}; sed -i '/mariadb/!s,image: ,&{1}/{FOLDER}/,' {0}/compose.yaml",
            self.name,
            self.world.node.registry_address()
        );
        self.world.sh("", &script).await.map(drop)
    }

    /// Converts its Compose file, and creates the project with the consent to root.
    pub(super) async fn init(self) -> Result<()> {
        let printed = self.app(0, &format!("init {}", self.name)).await?;
        eprintln!("{printed}");
        ensure!(printed.contains("a deploy reads neither the Compose file nor .env"), "{printed}");
        self.app(0, &format!("create {}", self.name)).await?;
        self.app(0, "allow-root").await.map(drop)
    }

    /// Deploys an example with no change to what `app init` writes.
    pub(super) async fn deploy(self, example: &str) -> Result<()> {
        self.stage("init and deploy", async {
            self.check_out(example).await?;
            self.init().await?;
            eprintln!("{}", self.app(0, "deploy").await?);
            self.expect_running().await
        })
        .await
    }

    pub(super) async fn expect_running(self) -> Result<()> {
        let app = self.world.app(self.name).await?;
        ensure!(ready(&app)["status"] == "True", "it is not ready: {}", app["status"]);
        Ok(())
    }

    pub(super) async fn is_running(self) -> bool {
        self.expect_running().await.is_ok()
    }

    /// Does nothing if there is no such app.
    pub(super) async fn destroy(self) -> Result<()> {
        if self.world.app(self.name).await.is_ok() {
            self.app(0, &format!("destroy --confirm {} --delete-data", self.name)).await?;
        }
        Ok(())
    }

    /// The running pod of a process.
    pub(super) async fn pod(self, process: &str) -> Result<Value> {
        let pods = self.world.pods(self.name, process).await?;
        pods.into_iter()
            .find(|pod| pod["status"]["phase"] == "Running")
            .with_context(|| format!("{process} has no pod"))
    }

    /// Runs a script in the pod of a process, and returns its output without the last line break.
    pub(super) async fn exec(self, process: &str, script: &str) -> Result<String> {
        let pod = self.pod(process).await?;
        let printed = self.world.node.exec(&self.namespace(), name(&pod), ["sh", "-ec", script]).await?;
        Ok(printed.trim_end().to_owned())
    }

    /// Takes a verified backup of each volume and of each MariaDB.
    pub(super) async fn back_up(self) -> Result<()> {
        let app = self.world.app(self.name).await?;
        for binding in items(&app["spec"]["bindings"]).iter().filter(|binding| binding["kind"] == "MariaDB") {
            self.app(0, &format!("mariadb backup {}", text(&binding["name"]))).await?;
        }
        let volumes = self.world.object(self.name, "volumes").await?;
        for volume in items(&volumes["items"]) {
            self.app(0, &format!("volumes backup {}", name(volume))).await?;
        }
        Ok(())
    }
}
