//! Backups and restores are killed at twelve points. Nothing older is lost, and the next run completes.
//!
//! The relay before the location holds the request that marks a point, so each kill hits the same work in every run.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::s3::S3;
use bko_testkit::tcp_proxy::Moment::{self, BeforeReply, BeforeSend, Midway};
use bko_testkit::{ADDRESS, Node, eventually, in_time};

use crate::apps::filled::{self, APP, NAMESPACE, Older, VOLUME, app};
use crate::apps::policies;
use crate::apps::running::Running;
use crate::apps::writes::{self, Row};
use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, all, mentions, ready, text};

/// The method of a request to the location, a part of its URL, and how far it has come.
type Point = (&'static str, &'static str, Moment);
/// Patterns for how the names of a namespace, its pods and their containers begin.
type Victim = (&'static str, &'static str, &'static str);

const BACKUPS: &str = "bko-backup";
/// Every container but the one that holds the pod together, which has no name.
const ANY: &str = ".";
/// The object of a base or of an archive, and not its record.
const TAR: &str = ".tar.zst.age?";
/// Those of restic with the contents of files.
const PACKS: &str = "/data/";

pub(crate) async fn a_killed_run_loses_nothing_older(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    let told = Box::pin(story(world, &s3)).await;
    if told.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    told
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    // A save of changes would spring the traps that wait for an archive or a base.
    let (older, writer) = Older::make(world, s3, 18, "--set backup.changes=false").await?;
    let story = &Story { world, s3, older };
    let database = async {
        let backups = story.backups_of_the_database().await;
        let instant = filled::instant_amid(&writer).await?;
        let rows = writer.stop().await?;
        let restore = world.stage("a restore of the database", story.restore_of_the_database(&rows)).await;
        let whole = async {
            ensure!(filled::spans_until(world, instant).await? == 1, "{}", app(world, 0, "pg info db").await?);
            Ok(())
        };
        all([backups, restore, world.stage("the log has no gap", whole).await])
    };
    let volume = async {
        let backups = story.backups_of_the_volume().await;
        all([backups, world.stage("a restore of the volume", story.restore_of_the_volume()).await])
    };
    let (database, volume) = tokio::join!(Box::pin(database), Box::pin(volume));
    let archive = world.stage("cluster backup", story.archive()).await;
    all([database, volume, archive, world.stage("cluster restore", story.restore_of_the_project()).await])
}

struct Story<'a> {
    world: &'a World,
    s3: &'a S3,
    older: Older,
}

impl Story<'_> {
    /// Does the work, and kills the victim when that has come to the point.
    async fn kill<T>(&self, point: Point, victim: Victim, work: impl Future<Output = Result<T>>) -> Result<()> {
        let held = self.s3.trap(point.0, point.1, point.2);
        let kill = async {
            let _held = in_time(&format!("a request {point:?}"), held).await??;
            self.kill_now(victim).await
        };
        tokio::try_join!(kill, work)?;
        self.older.is_kept(self.s3).await
    }

    /// The runtime knows what runs before the pod's status does.
    async fn kill_now(&self, (namespace, prefix, container): Victim) -> Result<()> {
        let labels = [("pod.namespace", namespace), ("pod.name", prefix), ("container.name", container)];
        let filter = labels.map(|(label, start)| format!("labels.\"io.kubernetes.{label}\"~=^{start}")).join(",");
        let script = format!(
            "for id in $({ctr} containers list --quiet '{filter}'); do
                if {ctr} tasks kill --signal SIGKILL $id; then echo killed; fi
            done",
            ctr = location::ctr()
        );
        mentions(&self.world.sh("", &script).await?, &["killed"]).context(filter)
    }

    async fn backups_of_the_database(&self) -> Result<()> {
        let (world, nothing) = (self.world, async || anyhow::Ok(()));
        let shipper = self.kill(("PUT", "/v1-", Midway), (BACKUPS, "log-", "ship"), nothing());
        let shipper = world.stage("the log's upload", shipper).await;
        let receiver = self.kill(("PUT", "/v1-", BeforeReply), (BACKUPS, "log-", "receive"), nothing());
        let receiver = world.stage("pg_receivewal", receiver).await;
        let backup = |code| app(world, code, "pg backup db");
        let dump = self.kill(("PUT", ".dump.age.json", BeforeSend), (BACKUPS, "dump-", ANY), backup(1));
        let dump = world.stage("a dump before its record", dump).await;
        let base = async {
            self.kill(("PUT", TAR, Midway), (BACKUPS, "base-", ANY), backup(0)).await?;
            ensure!(filled::bases_rest(world).await? == "Failed", "the killed base has not failed");
            backup(0).await?;
            ensure!(filled::bases_rest(world).await? == "Proved", "the next base is not proved");
            filled::streams(world, "db").await
        };
        all([shipper, receiver, dump, world.stage("the upload of a base", base).await])
    }

    async fn restore_of_the_database(&self, rows: &[Row]) -> Result<()> {
        let (world, instant) = (self.world, self.older.instant);
        let restore = format!("pg restore db --as copy --to {instant}");
        self.kill(("GET", TAR, BeforeReply), (BACKUPS, "dump-", ANY), app(world, 1, &restore)).await?;
        // The failure would be shown for five minutes.
        let uid = world.object(APP, "postgres/copy").await?["metadata"]["uid"].take();
        let again = format!(
            "kubectl -n {BACKUPS} delete jobs -l shpyrd.io/database={}
            kubectl -n {NAMESPACE} annotate postgres copy example.org/again=now",
            text(&uid)
        );
        world.sh("", &again).await?;
        self.is_filled("postgres/copy").await?;
        filled::is_as_at(world, "copy", instant, rows).await?;
        app(world, 0, "pg delete copy --delete-data --confirm copy").await.map(drop)
    }

    async fn is_filled(&self, path: &str) -> Result<()> {
        eventually(&format!("{path} is filled"), async || {
            let object = self.world.object(APP, path).await?;
            ensure!(ready(&object)["status"] == "True", "{}", object["status"]);
            Ok(())
        })
        .await
    }

    async fn backups_of_the_volume(&self) -> Result<()> {
        let (world, backup, mut told) = (self.world, format!("volumes backup {VOLUME}"), Vec::new());
        for (what, point, victim) in [
            ("a volume's reader", ("PUT", PACKS, BeforeSend), (NAMESPACE, "data-", ANY)),
            ("the upload of a volume", ("PUT", PACKS, Midway), (BACKUPS, "data-", ANY)),
            ("a volume before its record", ("PUT", ".password.age.json", BeforeSend), (BACKUPS, "data-", ANY)),
        ] {
            filled::grow(world).await?;
            told.push(world.stage(what, self.kill(point, victim, app(world, 1, &backup))).await);
        }
        // The next controller takes over what this one has begun.
        filled::grow(world).await?;
        let held = self.s3.trap("PUT", PACKS, BeforeSend);
        let controller = async {
            let held = in_time("an upload", held).await??;
            self.kill_now(("bko-apps$", "bko-apps-", ANY)).await.map(|()| held.resume())
        };
        let both = async { tokio::try_join!(controller, app(world, 0, &backup)).map(drop) };
        told.push(world.stage("the controller", both).await);
        all(told)
    }

    async fn restore_of_the_volume(&self) -> Result<()> {
        let world = self.world;
        let restore = format!("volumes restore {VOLUME} --as copy --backup {}", self.older.backup);
        self.kill(("GET", PACKS, BeforeReply), (BACKUPS, "data-", ANY), app(world, 1, &restore)).await?;
        self.is_filled("volumes/copy").await?;
        filled::same(&filled::files(world, "copy").await?, &self.older.files)
    }

    async fn archive(&self) -> Result<()> {
        filled::back_up(self.world, 0).await?;
        filled::bases_rest(self.world).await?;
        let held = self.s3.trap("PUT", TAR, Midway);
        let mut run = Running::start(self.world, "", "bko-install cluster backup")?;
        let held = in_time("the archive's upload", held).await??;
        run.child.kill().await?;
        drop(held);
        self.world.ends(0, "", "bko-install cluster backup").await?;
        self.older.is_kept(self.s3).await
    }

    /// From the backups that followed all the kills.
    async fn restore_of_the_project(&self) -> Result<()> {
        let world = self.world;
        let (contents, ids) = (filled::contents(world).await?, writes::ids(world, APP, "db").await?);
        world.ends(0, "", &format!("kubectl delete namespace {NAMESPACE}")).await?;
        let restore = format!("bko-install cluster restore --identity key.txt --project {APP} --conflict skip --yes");
        let held = self.s3.trap("GET", PACKS, BeforeSend);
        let mut run = Running::start(world, "", &restore)?;
        let held = in_time("data is being restored", held).await??;
        run.child.kill().await.context("the restore has ended before its data")?;
        held.resume();
        mentions(&world.ends(0, "", &restore).await?, &[&format!("app {APP}: v1 is responding at")])?;
        ensure!(writes::ids(world, APP, "db").await? == ids, "db has other rows");
        filled::same(&filled::contents(world).await?, &contents)?;
        self.older.is_kept(self.s3).await
    }
}
