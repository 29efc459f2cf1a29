//! A project that runs a Compose file, and what its people type in its folder.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::DEADLINE;
use serde_json::Value;

use crate::apps::edge::traefik;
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
pub(crate) struct Stack<'a> {
    pub(crate) world: &'a World,
    /// That of its folder too.
    pub(crate) name: &'a str,
}

impl Stack<'_> {
    pub(super) fn namespace(self) -> String {
        format!("app-{}", self.name)
    }

    pub(crate) fn host(self) -> String {
        format!("{}.{DOMAIN}", self.name)
    }

    pub(crate) fn url(self, path: &str) -> String {
        format!("https://{}{path}", self.host())
    }

    /// Waits until each pod of the edge serves its host.
    pub(crate) async fn is_served(self) -> Result<()> {
        traefik::answers(self.world, &self.world.internet.pebble.root, &self.host(), 200).await
    }

    /// Asks for a path through the edge, with a verified certificate.
    pub(crate) async fn get(self, path: &str) -> Result<reqwest::Response> {
        Ok(self.world.internet.visitor()?.timeout(DEADLINE).build()?.get(self.url(path)).send().await?)
    }

    /// The body of a path that answers 200.
    pub(crate) async fn page(self, path: &str) -> Result<String> {
        let answer = self.get(path).await?;
        ensure!(answer.status() == 200, "{path} answers {}: {}", answer.status(), answer.text().await?);
        Ok(answer.text().await?)
    }

    /// Runs a step. After a failure it prints the settings, the status, the newest build, the routes, and the state and
    /// the last lines of each pod.
    pub(crate) async fn stage<T>(self, what: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let outcome = self.world.stage(&format!("{}: {what}", self.name), work).await;
        if outcome.is_err() {
            let script = format!(
                "set +e; exec 2>&1; cat {0}/shpyrd.yaml; k='kubectl -n app-{0}'
                $k get apps.shpyrd.io {0} -o jsonpath='{{.status}}'; echo
                build=$($k get apps.shpyrd.io {0} -o jsonpath='{{.status.latestBuild}}')
                [ -z \"$build\" ] || timeout 20 bko-install app logs --build $build --app {0} | tail -n 80 | cut -c -400
                kubectl -n bko-apps-edge get ingresses -l shpyrd.io/app={0} -o jsonpath='{{.items[*].spec.rules}}'; echo
                $k get builds,releases,pods,deployments,jobs,services,persistentvolumeclaims -o wide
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
    pub(crate) async fn app(self, code: i32, words: &str) -> Result<String> {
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
    pub(crate) async fn init(self) -> Result<()> {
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

    pub(crate) async fn expect_running(self) -> Result<()> {
        let app = self.world.app(self.name).await?;
        ensure!(ready(&app)["status"] == "True", "it is not ready: {}", app["status"]);
        Ok(())
    }

    pub(crate) async fn is_running(self) -> bool {
        self.expect_running().await.is_ok()
    }

    /// Does nothing if there is no such app.
    pub(crate) async fn destroy(self) -> Result<()> {
        if self.world.app(self.name).await.is_ok() {
            self.app(0, &format!("destroy --confirm {} --delete-data", self.name)).await?;
        }
        Ok(())
    }

    /// The running pod of a process.
    pub(crate) async fn pod(self, process: &str) -> Result<Value> {
        let pods = self.world.pods(self.name, process).await?;
        pods.into_iter()
            .find(|pod| pod["status"]["phase"] == "Running")
            .with_context(|| format!("{process} has no pod"))
    }

    /// For each process that keeps running, its pods with their images and their numbers of restarts.
    pub(crate) async fn instances(self) -> Result<BTreeMap<String, Vec<String>>> {
        let path = format!("/api/v1/namespaces/{}/pods?labelSelector=shpyrd.io/process", self.namespace());
        let (pods, mut instances) = (self.world.get(&path).await?, BTreeMap::<_, Vec<_>>::new());
        for pod in items(&pods["items"]) {
            let metadata = &pod["metadata"];
            if metadata["ownerReferences"][0]["kind"] == "ReplicaSet" && metadata["deletionTimestamp"].is_null() {
                let image = text(&pod["spec"]["containers"][0]["image"]);
                let restarts = &pod["status"]["containerStatuses"][0]["restartCount"];
                let process = text(&metadata["labels"]["shpyrd.io/process"]).to_owned();
                instances.entry(process).or_default().push(format!("{} of {image}, {restarts} restarts", name(pod)));
            }
        }
        Ok(instances)
    }

    /// Exactly these processes have other instances than `before`.
    pub(crate) async fn has_restarted(self, before: &BTreeMap<String, Vec<String>>, processes: &[&str]) -> Result<()> {
        let after = self.instances().await?;
        let restarted =
            Vec::from_iter(after.keys().map(String::as_str).filter(|name| before.get(*name) != after.get(*name)));
        let is_as_wanted = before.keys().eq(after.keys()) && restarted == processes;
        ensure!(is_as_wanted, "want only {processes:?} restarted, but {before:#?} became {after:#?}");
        Ok(())
    }

    /// Runs a script in the pod of a process, and returns its output without the last line break.
    pub(super) async fn exec(self, process: &str, script: &str) -> Result<String> {
        let pod = self.pod(process).await?;
        let printed = self.world.node.exec(&self.namespace(), name(&pod), ["sh", "-ec", script]).await?;
        Ok(printed.trim_end().to_owned())
    }

    /// Takes a verified backup of each volume, and of each add-on that keeps data.
    pub(crate) async fn back_up(self) -> Result<()> {
        for (plural, verb) in [("mariadbs", "mariadb"), ("postgres", "pg"), ("redis", "redis"), ("volumes", "volumes")]
        {
            let list = self.world.object(self.name, plural).await?;
            for object in items(&list["items"]).iter().filter(|it| verb != "redis" || it["spec"]["persistent"] == true)
            {
                self.app(0, &format!("{verb} backup {}", name(object))).await?;
            }
        }
        Ok(())
    }
}
