//! The backups of volumes, buckets and key-value stores, by real Jobs into a real S3 server, with policies enforced.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::apps::ledger;
use bko_testkit::s3::S3;
use bko_testkit::tcp_proxy::Moment;
use bko_testkit::{ADDRESS, Node, csi, eventually, in_time};
use serde_json::json;

use crate::apps::policies;
use bko_testkit::apps::location;
use bko_testkit::apps::world::{CLIENTS, HOME, World, all, condition, mentions, ready, text, write};

const FILES: &str = "cd /data; mkdir -p a/b empty; echo first >a/b/note; head -c 300000 /dev/urandom >a/blob
    echo x >\"a name\"; chmod 600 a/b/note; chmod 751 a/blob; chmod 700 empty; ln -s a/b/note link; ln a/blob hard";
/// Names, kinds, modes, owners, links and checksums.
const SHOW: &str = "cd /data; find . -mindepth 1 -exec stat -c \"%N %F %a %u:%g %h\" {} + | sort
    find . -type f -exec sha256sum {} + | sort";

pub(crate) async fn files_objects_and_keys_come_back(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    world.stage("init with a place for backups", location::install(world, &s3, "")).await?;
    let [shop, cache, rooted] = ["shop", "cache", "rooted"].map(|name| App { world, name });
    let (files, others, owners) = tokio::join!(
        async {
            shop.stage("a volume", a_volume_comes_back(shop)).await?;
            all([
                shop.stage("one file", one_file_is_fetched(shop)).await,
                shop.stage("SQLite", a_database_in_use_comes_back(shop, "65534:65534")).await,
                shop.stage("missing data", the_app_waits_for_missing_data(shop)).await,
            ])
        },
        async {
            cache.stage("create", cache.run(&format!("create {}", cache.name))).await?;
            all([
                cache.stage("a store", a_store_comes_back(cache)).await,
                cache.stage("a bucket", a_bucket_comes_back(cache)).await,
            ])
        },
        async {
            rooted.stage("a volume of root", owners_come_back(rooted)).await?;
            rooted.stage("SQLite", a_database_in_use_comes_back(rooted, "70:71")).await
        },
    );
    let told = all([files, others, owners]);
    if told.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    told?;
    nothing_is_left(world).await
}

pub(crate) async fn a_disk_with_snapshots_is_read_from_one(node: Arc<Node>) -> Result<()> {
    csi::start(&node).await?;
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    world.stage("init with a place for backups", location::install(world, &s3, "")).await?;
    let shop = App { world, name: "shop" };
    let told = shop.stage("a snapshot", a_snapshot_comes_back(shop, &s3)).await;
    if told.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    told?;
    nothing_is_left(world).await?;
    eventually("the storage has only the two volumes", async || {
        let files = world.sh(csi::FOLDER, "ls").await?;
        ensure!(files.lines().count() == 2 && !files.contains("snapshot"), "{files}");
        Ok(())
    })
    .await
}

async fn nothing_is_left(world: &World) -> Result<()> {
    eventually("no pod runs between backups, and no key is left", async || {
        let left = world.sh("", "kubectl get jobs,pods,secrets,networkpolicies -A -l shpyrd.io/data -o name").await?;
        left.is_empty().then_some(()).context(left)
    })
    .await
}

#[derive(Clone, Copy)]
struct App<'a> {
    world: &'a World,
    name: &'static str,
}

impl App<'_> {
    async fn stage<T>(self, what: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        self.world.stage(&format!("{}: {what}", self.name), work).await
    }

    async fn ends(self, code: i32, words: &str) -> Result<String> {
        self.world.ends(code, "", &format!("mkdir -p {0}; cd {0}; bko-install app --app {0} {words}", self.name)).await
    }

    async fn run(self, words: &str) -> Result<String> {
        self.ends(0, words).await
    }

    /// Runs a script in its instance.
    async fn inside(self, script: &str) -> Result<String> {
        let (name, pods) = (self.name, async || {
            let pods = self.world.pods(self.name, "web").await?;
            let [pod] = &pods[..] else { anyhow::bail!("{} instances run", pods.len()) };
            Ok(text(&pod["metadata"]["name"]).to_owned())
        });
        let pod = eventually("one instance runs", pods).await?;
        self.world.sh("", &format!("kubectl -n app-{name} exec {pod} -- sh -ec '{script}'")).await
    }

    /// Where the node has the files of a volume.
    async fn folder(self, volume: &str) -> Result<PathBuf> {
        let claim = format!("/api/v1/namespaces/app-{}/persistentvolumeclaims/vol-{volume}", self.name);
        let claim = self.world.get(&claim).await?;
        let disk = self.world.get(&format!("/api/v1/persistentvolumes/{}", text(&claim["spec"]["volumeName"]))).await?;
        let folder = ["local", "hostPath"].into_iter().find_map(|kind| disk["spec"][kind]["path"].as_str());
        Ok(folder.context("the volume is no folder of the node")?.into())
    }

    /// Deploys it with this volume. The deploy must end with `code`.
    async fn deploy(self, code: i32, volume: &str, is_root: bool) -> Result<String> {
        let web = json!({
            "command": "exec httpd -f -p $PORT -h /tmp", "stopTimeout": "1s", "healthCheck": {"shutdownDelay": "0s"},
            "resources": {"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "256Mi"}},
            "volumes": [{"name": volume, "path": "/data"}],
        });
        let file = json!({"name": self.name, "build": {"root": is_root}, "processes": {"web": web}});
        write(&format!("{}/shpyrd.yaml", self.name), file.to_string())?;
        self.ends(code, &format!("deploy --image {}/{CLIENTS}", self.world.node.registry_address())).await
    }

    /// Makes the volume `data`, and runs a script on it.
    async fn begin(self, is_root: bool, flags: &str, script: &str) -> Result<()> {
        self.run(&format!("create {}", self.name)).await?;
        if is_root {
            self.run("allow-root").await?;
        }
        self.run(&format!("volumes create data --size 1Gi {flags}")).await?;
        self.deploy(0, "data", is_root).await?;
        self.inside(script).await.map(drop)
    }

    /// Backs `data` up, spoils it, and moves the app to a restored copy.
    async fn comes_back(self, is_root: bool) -> Result<String> {
        let before = self.inside(SHOW).await?;
        self.run("volumes backup data").await?;
        ensure!(self.inside(SHOW).await? == before, "the backup has changed the volume");
        self.inside("cd /data; rm -r a; echo later >new").await?;
        self.run("volumes restore data --as copy").await?;
        self.deploy(0, "copy", is_root).await?;
        let after = self.inside(SHOW).await?;
        ensure!(after == before, "it had\n{before}\nand has\n{after}");
        Ok(after)
    }
}

async fn a_volume_comes_back(app: App<'_>) -> Result<()> {
    app.begin(false, "", FILES).await?;
    mentions(&app.comes_back(false).await?, &["regular file 600 65534:", "symbolic link"])?;
    let is_proved = "wait volumes.shpyrd.io/copy --for=jsonpath='{.status.lastGoodBackup}' --timeout=300s";
    app.world.ends(0, "", &format!("kubectl -n app-shop {is_proved}")).await?;
    // The cluster has had no archive yet.
    let pieces = [r#""name":"copy","state":"Proved""#, r#""name":"data","state":"Proved""#];
    mentions(&app.ends(1, "backups --json").await?, &pieces)?;
    mentions(&app.run("volumes backups data").await?, &["Proved"])
}

async fn a_snapshot_comes_back(app: App<'_>, s3: &S3) -> Result<()> {
    // A snapshot has what is on the disk, and not what waits in the node's memory.
    app.begin(false, &format!("--storage-class {}", csi::CLASS), &format!("{FILES}; sync")).await?;
    let (world, upload) = (app.world, s3.trap("PUT", "/staging/", Moment::BeforeSend));
    let reads_a_copy = async {
        let held = in_time("the upload of its files", upload).await??;
        let sources = "get pvc -o jsonpath='{.items[*].spec.dataSource.kind}'";
        mentions(&world.sh("", &format!("kubectl -n app-shop {sources}")).await?, &["VolumeSnapshot"])?;
        let readers = world.sh("", "kubectl -n app-shop get pods -l shpyrd.io/data -o yaml").await?;
        ensure!(readers.contains("ephemeral:") && !readers.contains("claimName: vol-data"), "{readers}");
        held.resume();
        Ok(())
    };
    tokio::try_join!(reads_a_copy, app.comes_back(false))?;
    let is_proved = "wait volumes.shpyrd.io/copy --for=jsonpath='{.status.lastGoodBackup}' --timeout=300s";
    world.ends(0, "", &format!("kubectl -n app-shop {is_proved}")).await.map(drop)
}

async fn owners_come_back(app: App<'_>) -> Result<()> {
    app.begin(true, "", &format!("{FILES}; chown -R 70:71 a/b; chmod 700 a/b; chown -h 5:6 link")).await?;
    mentions(&app.comes_back(true).await?, &["regular file 600 70:71", "5:6"])
}

/// The app's image has no SQLite, so the writer runs on the node, which shares files and locks with the pods.
async fn a_database_in_use_comes_back(app: App<'_>, owner: &str) -> Result<()> {
    let world = app.world;
    let file = app.folder("data").await?.join("ledger");
    ledger::run("create", &file, &["wal", "20000"]).await?;
    world.sh("", &format!("chown {owner} {file:?}; chmod 600 {file:?}")).await?;
    let writer = ledger::Writer::start(&file, &[]).await?;
    let committed = ledger::commits(&file).await?;
    app.run("volumes backup data").await?;
    writer.stop().await?;

    app.run("volumes restore data --as ledger --to '1 second ago'").await?;
    let restored = app.folder("ledger").await?.join("ledger");
    mentions(&world.sh("", &format!("stat -c '%a %u:%g' {restored:?}")).await?, &[&format!("600 {owner}")])?;
    app.run("volumes fetch data ledger fetched.db").await?;
    for copy in [restored, Path::new(HOME).join(app.name).join("fetched.db")] {
        ensure!(ledger::check(&copy).await? >= committed, "{copy:?} lacks commits");
    }
    let is_proved = "wait volumes.shpyrd.io/ledger --for=jsonpath='{.status.lastGoodBackup}' --timeout=300s";
    world.ends(0, "", &format!("kubectl -n app-{} {is_proved}", app.name)).await.map(drop)
}

async fn one_file_is_fetched(app: App<'_>) -> Result<()> {
    let (world, kubectl) = (app.world, "kubectl -n app-shop");
    app.run("volumes fetch data a/b/note note.txt").await?;
    ensure!(world.sh(app.name, "cat note.txt").await?.trim() == "first");
    mentions(&app.ends(1, "volumes fetch data a/absent absent.txt").await?, &["a/absent"])?;
    world.sh(app.name, "test ! -e absent.txt").await?;
    world.sh("", &format!("{kubectl} annotate volumes.shpyrd.io data --overwrite shpyrd.io/fetch=held")).await?;
    let is_open = "--for=jsonpath='{.status.conditions[?(@.type==\"Fetch\")].reason}'=Open --timeout=300s";
    world.ends(0, "", &format!("{kubectl} wait volumes.shpyrd.io/data {is_open}")).await?;
    let pods = world.get("/api/v1/namespaces/bko-backup/pods?labelSelector=shpyrd.io/purpose%3Dfetch").await?;
    let mut running =
        pods["items"].as_array().into_iter().flatten().filter(|it| it["metadata"]["deletionTimestamp"].is_null());
    let server = text(&running.next().context("no pod serves it")?["status"]["podIP"]);
    let said =
        app.inside(&format!("curl -s -o /dev/null -m 3 -w %{{http_code}} http://{server}:8000/ || true")).await?;
    ensure!(said.trim() == "000", "an instance of the app reaches the server, which answers {said}");
    let own = world.sh("", &format!("{kubectl} get pods,secrets -l shpyrd.io/data -o yaml")).await?;
    ensure!(own.contains("BKO_RESTIC") && !own.contains("AWS_"), "the project has the bucket's key");
    world.sh("", &format!("{kubectl} annotate volumes.shpyrd.io data shpyrd.io/fetch-")).await.map(drop)
}

async fn the_app_waits_for_missing_data(app: App<'_>) -> Result<()> {
    let (world, spec) = (app.world, json!({"size": "1Gi", "recovery": {"from": "lost"}}));
    let volume =
        json!({"apiVersion": "shpyrd.io/v1alpha1", "kind": "Volume", "metadata": {"name": "lost"}, "spec": spec});
    write("lost.json", volume.to_string())?;
    let has_failed = "wait volumes.shpyrd.io/lost --for=jsonpath='{.status.phase}'=Failed --timeout=300s";
    world.ends(0, "", &format!("kubectl -n app-shop create -f lost.json; kubectl -n app-shop {has_failed}")).await?;
    let lost = world.object(app.name, "volumes/lost").await?;
    ensure!(ready(&lost)["reason"] == "NoBackup", "{}", condition(&lost, "Restored"));
    mentions(&app.deploy(1, "lost", false).await?, &["is waiting for volume lost", "accept-empty lost"])?;
    mentions(&app.inside("cat /data/link").await?, &["first"])?;
    app.run("volumes accept-empty lost --confirm lost").await?;
    eventually("the release goes on", async || {
        let status = world.app(app.name).await?["status"].take();
        ensure!(status["liveRelease"] == 3, "{status}");
        Ok(())
    })
    .await
}

async fn a_store_comes_back(app: App<'_>) -> Result<()> {
    // A nightly backup during the story would become the newest one.
    app.run("redis create queue --persistent --size tiny --no-backups").await?;
    app.run("redis cli queue -- set word first").await?;
    app.run("redis backup queue").await?;
    app.run("redis cli queue -- set word later").await?;
    app.run("redis restore queue --as copy").await?;
    mentions(&app.run("redis cli copy -- get word").await?, &["first"])
}

async fn a_bucket_comes_back(app: App<'_>) -> Result<()> {
    let curl = async |bucket: &str, words: &str| {
        let read = |key: &str| {
            format!(
                "$(kubectl -n app-cache get secret {bucket}-object-storage -o jsonpath={{.data.{key}}} | base64 -d)"
            )
        };
        let [id, secret, name] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "BUCKET"].map(read);
        let garage = app.world.address("bko-apps", "garage").await?;
        let sign =
            format!("--aws-sigv4 aws:amz:garage:s3 --user {id}:{secret} -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'");
        app.world.sh("", &format!("curl --fail-with-body -sS {sign} {words} http://{garage}:3900/{name}/a/note")).await
    };
    app.run("bucket create files --no-backups").await?;
    curl("files", "-X PUT -H 'content-type: text/markdown' --data-binary first").await?;
    app.run("bucket backup files").await?;
    curl("files", "-X DELETE").await?;
    app.run("bucket fetch files a/note note.txt").await?;
    ensure!(app.world.sh(app.name, "cat note.txt").await?.trim() == "first");
    app.run("bucket restore files --as files2").await?;
    mentions(&curl("files2", "-i").await?, &["text/markdown", "first"])
}
