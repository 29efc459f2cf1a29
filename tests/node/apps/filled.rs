//! `examples/guestbook` with data of every kind, and with a backup of each.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::eventually;
use bko_testkit::s3::{Object, S3};
use futures::future::join_all;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::apps::addons;
use crate::apps::writes::{self, Row, Writer};
use bko_testkit::apps::location;
use bko_testkit::apps::location::PREFIX;
use bko_testkit::apps::world::{World, all, condition, items, mentions, name, text, write};

pub(crate) const APP: &str = "guestbook";
pub(crate) const NAMESPACE: &str = "app-guestbook";
pub(crate) const VOLUME: &str = "uploads";
/// The disk of each database.
pub(crate) const DISK_MIB: u64 = 512;

/// Begins a script that has `object KEY FLAG…`.
const OBJECT: &str = r#"set -eu
    object() {
        key=$1; shift
        curl --fail -sS --aws-sigv4 "aws:amz:$BUCKET_REGION:s3" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
            --user "$BUCKET_ACCESS_KEY_ID:$BUCKET_SECRET_ACCESS_KEY" "$@" "$BUCKET_ENDPOINT_URL/$BUCKET_BUCKET$key"
    }"#;

/// Runs `bko-install app WORDS`, which must end with this code.
pub(crate) async fn app(world: &World, code: i32, words: &str) -> Result<String> {
    world.ends(code, "", &format!("bko-install app --app {APP} {words}")).await
}

async fn in_web(world: &World, script: &str) -> Result<String> {
    let pods = world.pods(APP, "web").await?;
    let script = format!("{OBJECT}\n{script}");
    world.node.exec(NAMESPACE, name(pods.first().context("web has no pod")?), ["sh", "-c", &script]).await
}

/// Installs with every kind of backup, and with the versions that the tools' images of PostgreSQL really have.
pub(crate) async fn install(world: &World, s3: &S3, flags: &str) -> Result<()> {
    let [old, new] = ["postgres.tar", "postgres18.tar"].map(|name| world.node.archive(name));
    let images = json!({"15": old?.reference(), "18": new?.reference()});
    write("versions.yaml", json!({"apps": {"addons": {"images": {"postgres": images}}}}).to_string())?;
    location::install(world, s3, &format!("--values versions.yaml {flags}")).await
}

/// Makes a database of this major version, and waits until point-in-time recovery is available.
pub(crate) async fn database(world: &World, database: &str, version: u8) -> Result<()> {
    if version == 18 {
        world.import("postgres18.tar").await?;
    }
    // The node's disks are a tmpfs, so all that is on one counts against the memory of the pod that wrote it.
    app(world, 0, &format!("pg create {database} --version {version} --size shared-xl --storage {DISK_MIB}Mi")).await?;
    let found = writes::sql(world, APP, database, "SHOW server_version").await?;
    ensure!(found.starts_with(&format!("{version}.")), "the server is {found}");
    streams(world, database).await
}

/// Waits until its log is being stored, and follows a proved base.
pub(crate) async fn streams(world: &World, database: &str) -> Result<()> {
    eventually(&format!("the log of {database} is stored"), async || {
        let object = world.object(APP, &format!("postgres/{database}")).await?;
        ensure!(condition(&object, "Log")["status"] == "True", "{}", object["status"]);
        Ok(())
    })
    .await
}

/// Builds and deploys it with a volume, and with `db` in this major version. Then it fills all of them.
pub(crate) async fn deploy(world: &World, version: u8) -> Result<()> {
    addons::check_out(world, APP).await?;
    let mount = format!(
        "sed -i '/^  web:/a\\    volumes: [{{name: {VOLUME}, path: /data}}]' shpyrd.yaml
        git commit --quiet --all --message 'Mount a volume'; bko-install app volumes create {VOLUME} --size 1Gi"
    );
    world.sh(APP, &mount).await?;
    database(world, "db", version).await?;
    world.ends(0, APP, "bko-install app deploy").await?;
    addons::sign(world, APP, "the first").await?;
    let script = "cd /data; mkdir -p 'photos/März 2026' empty private
        head -c 3000000 /dev/urandom >'photos/März 2026/one.jpg'; for n in $(seq 50); do echo $n >photos/$n.txt; done
        echo hush >private/key; chmod 600 private/key; chmod 700 private; echo true >run.sh; chmod 751 run.sh
        ln -s 'photos/März 2026' newest; ln -s nowhere broken; ln photos/1.txt twin; : >nothing
        head -c 9000000 /dev/urandom | object /films/one.mp4 -X PUT -H 'Content-Type: video/mp4' --data-binary @-
        object /nothing -X PUT -H 'Content-Type: text/plain' --data-binary ''";
    in_web(world, script).await.map(drop)
}

/// Adds a file and an object that no backup has.
pub(crate) async fn grow(world: &World) -> Result<()> {
    let new = Timestamp::now().as_millisecond();
    let script = format!("head -c 500000 /dev/urandom | tee /data/{new} | object /{new} -X PUT --data-binary @-");
    in_web(world, &script).await.map(drop)
}

/// The verbs that back up `db`, the volume, the bucket and Valkey must each end with this code.
pub(crate) async fn back_up(world: &World, code: i32) -> Result<()> {
    let volume = format!("volumes backup {VOLUME}");
    let verbs = ["pg backup db", &volume, "bucket backup files", "redis backup cache"];
    all(join_all(verbs.map(|words| app(world, code, words))).await.into_iter().map(|told| told.map(drop)))
}

/// Waits until the one verb says so of the whole installation.
pub(crate) async fn all_is_safe(world: &World) -> Result<()> {
    let ask = async || mentions(&world.sh("", "bko-install app backups --all").await?, &["Everything is safe."]);
    eventually("everything is safe", ask).await
}

/// Each name on a volume's disk with its mode, owner, links and checksum.
pub(crate) async fn files(world: &World, volume: &str) -> Result<String> {
    let disks = world.get("/api/v1/persistentvolumes").await?;
    let name = format!("vol-{volume}");
    let is_it = |disk: &&Value| {
        let claim = &disk["spec"]["claimRef"];
        claim["namespace"] == NAMESPACE && text(&claim["name"]) == name && disk["status"]["phase"] == "Bound"
    };
    let disk = items(&disks["items"]).iter().find(is_it).with_context(|| format!("{volume} has no disk"))?;
    let script = "find . -mindepth 1 -printf '%p %y %m %U:%G %n %l\\n' | sort
        find . -type f -exec sha256sum {} + | sort";
    let folder = ["local", "hostPath"].into_iter().find_map(|kind| disk["spec"][kind]["path"].as_str());
    let found = world.sh(folder.context("the disk is no folder")?, script).await?;
    ensure!(found.lines().count() > 100, "{volume} has only:\n{found}");
    Ok(found)
}

/// The files, each object with its type and checksum, and Valkey's counter.
pub(crate) async fn contents(world: &World) -> Result<String> {
    addons::page(world, APP).await?;
    let script = r#"for name in $(object '?list-type=2' | grep -o '<Key>[^<]*' | cut -c 6-); do
            echo $name $(object /$name -o /dev/null -w '%{content_type}') $(object /$name | sha256sum)
        done
        echo counter $(REDISCLI_AUTH=$REDIS_PASSWORD valkey-cli -e -h $REDIS_HOST -p $REDIS_PORT get entries)"#;
    let others = in_web(world, script).await?;
    ensure!(others.contains("films/one.mp4 video/mp4 ") && others.ends_with("counter 1\n"), "{others}");
    Ok(files(world, VOLUME).await? + &others)
}

pub(crate) fn same(found: &str, want: &str) -> Result<()> {
    let only = |one: &str, other: &str| {
        Vec::from_iter(one.lines().filter(|line| !other.lines().any(|it| it == *line)).take(20).map(str::to_owned))
    };
    ensure!(found == want, "there are {:#?}\nwant {:#?}", only(found, want), only(want, found));
    Ok(())
}

/// How many spans `db` can return to, once the last of them reaches this instant. A gap lies between two.
pub(crate) async fn spans_until(world: &World, instant: Timestamp) -> Result<usize> {
    eventually(&format!("db can return to {instant}"), async || {
        app(world, 0, "pg backups db").await?;
        let info = world.sh("", &format!("bko-install app --app {APP} pg info db --json 2>/dev/null")).await?;
        let info: Value = serde_json::from_str(&info)?;
        let spans = items(&info["status"]["restorable"]);
        let end: Timestamp = text(&spans.last().context("it has no span")?["to"]).parse()?;
        ensure!(end >= instant, "{spans:?}");
        Ok(spans.len())
    })
    .await
}

/// A whole second, with rows just before it and just after it.
pub(crate) async fn instant_amid(writer: &Writer) -> Result<Timestamp> {
    writer.wrote(15).await?;
    let instant = Timestamp::from_second(Timestamp::now().as_second())?;
    writer.wrote(5).await.map(|()| instant)
}

/// The database has each of these rows that was acknowledged by the instant, and none that was sent after it.
pub(crate) async fn is_as_at(world: &World, database: &str, instant: Timestamp, rows: &[Row]) -> Result<()> {
    let ids = writes::ids(world, APP, database).await?;
    let last_by = |time: fn(&Row) -> Timestamp| rows.iter().rfind(|row| time(row) <= instant).map_or(0, |row| row.id);
    let (count, want) = (ids.len() as u64, last_by(|row| row.acknowledged)..=last_by(|row| row.sent));
    ensure!(want.contains(&count) && ids.into_iter().eq(1..=count), "{database} has {count} rows, want {want:?}");
    Ok(())
}

/// What was stored before anything went wrong.
pub(crate) struct Older {
    /// One to which `db` can return.
    pub(crate) instant: Timestamp,
    /// The name of a backup of the volume, and its [`files`].
    pub(crate) backup: String,
    pub(crate) files: String,
    objects: Vec<(String, Object)>,
}

impl Older {
    /// Installs, deploys, and backs everything up. The writer goes on.
    pub(crate) async fn make(world: &World, s3: &S3, version: u8, flags: &str) -> Result<(Self, Writer)> {
        // A run fails after seconds, and does not wait minutes for the location.
        world.stage("init", install(world, s3, &format!("--set backup.patienceSeconds=0 {flags}"))).await?;
        world.stage("an app with data of every kind", deploy(world, version)).await?;
        let writer = Writer::start(world, APP, "db").await?;
        let backups = async {
            let instant = instant_amid(&writer).await?;
            back_up(world, 0).await?;
            world.ends(0, "", "bko-install cluster backup").await?;
            ensure!(spans_until(world, instant).await? == 1, "the log has a gap");
            bases_rest(world).await?;
            let volume = world.object(APP, &format!("volumes/{VOLUME}")).await?;
            let backup = text(&volume["status"]["backups"][0]["name"]).to_owned();
            // Pieces of the log are joined, and restic writes its index anew.
            let lasts = |key: &str| !key.contains("/v1-") && (key.contains(".age") || key.contains("/snapshots/"));
            let mut objects = Vec::from_iter(s3.list(PREFIX).await?);
            objects.retain(|(key, _)| lasts(key) && !key.ends_with(".begun"));
            // Saves of changes expire by their number.
            objects.retain(|(key, _)| !key.contains("/changes/"));
            ensure!(objects.len() > 15, "{objects:#?}");
            Ok(Self { instant, backup, files: files(world, VOLUME).await?, objects })
        };
        let older = world.stage("a backup of each", backups).await?;
        Ok((older, writer))
    }

    /// The location has each of its objects, unchanged.
    pub(crate) async fn is_kept(&self, s3: &S3) -> Result<()> {
        let now = s3.list(PREFIX).await?;
        let lost = Vec::from_iter(self.objects.iter().filter(|(key, object)| now.get(key) != Some(object)));
        ensure!(lost.is_empty(), "these are gone or changed: {lost:#?}");
        Ok(())
    }
}

/// Waits until the base that follows the last dump of `db` has ended, and returns its phase.
pub(crate) async fn bases_rest(world: &World) -> Result<String> {
    eventually("the last base has ended", async || {
        let status = world.object(APP, "postgres/db").await?["status"].take();
        let (dump, base) = (&status["backups"][0], &status["log"]["bases"][0]);
        ensure!(text(&base["name"]) >= text(&dump["name"]) && base["phase"] != "Running", "{status}");
        Ok(text(&base["phase"]).to_owned())
    })
    .await
}
