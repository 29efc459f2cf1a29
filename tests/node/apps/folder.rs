//! A folder of the server as the backup location: every kind of backup, a disk that is not mounted, and a lost cluster.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_data_core::dump::log::{self, Piece};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, eventually};

use crate::apps::{addons, policies};
use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, all, mentions, write};

/// Pods and commands see the same `/tmp`.
const FOLDER: &str = "/tmp/hostpath_pv/nas";
const APP: &str = "bko-install app --app shop";

pub(crate) async fn a_mounted_folder_holds_every_kind_and_its_absence_is_told(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let _enforcer = policies::enforce(world).await?;
    let told = Box::pin(story(world)).await;
    if told.is_err() {
        let files = world.sh("", &format!("find {FOLDER} -printf '%M %U:%G %P\\n' | sed -n 1,80p")).await?;
        eprintln!("{}\n{files}", location::state(world).await);
    }
    told
}

async fn story(world: &World) -> Result<()> {
    world.stage("init with a folder", install(world)).await?;
    world.stage("every kind is backed up", back_up(world)).await?;
    let unmounted = world.stage("the folder is not mounted", nothing_is_written_without_it(world)).await;
    let nightly = world.stage("the nightly Job and root share it", archives(world)).await;
    all([unmounted, nightly, world.stage("a lost cluster", comes_back(world)).await])
}

async fn run(world: &World, script: &str) -> Result<String> {
    world.ends(0, "", &format!("exec 2>&1; {script}")).await
}

async fn install(world: &World) -> Result<()> {
    tokio::try_join!(world.import("restic.tar"), world.import("rclone.tar"))?;
    let make = format!("mkdir -p {FOLDER}; chgrp 65532 {FOLDER}; chmod 2770 {FOLDER}; touch {FOLDER}/BKO-BACKUP");
    let recipient = world.sh("", &format!("{make}; age-keygen -o key.txt 2>/dev/null; age-keygen -y key.txt")).await?;
    write("backup.yaml", format!("backup: {{url: {FOLDER}, recipients: [{}]}}", recipient.trim()))?;
    // The log is replayed by the version that has written it, and the tools' image of 17 really has 15.
    let postgres = world.node.archive("postgres.tar")?.reference().to_owned();
    let flags = "--values backup.yaml --set prometheus.enabled=false --set apps.drains.enabled=false";
    addons::install(world, &format!("{flags} --set apps.addons.images.postgres.15={postgres}")).await
}

async fn back_up(world: &World) -> Result<()> {
    run(world, "bko-install app create shop").await?;
    let database = format!(
        "{APP} pg create db; {APP} pg psql db -- -c \"CREATE TABLE notes AS SELECT 'first' AS word\"
        {APP} pg backup db; kubectl -n app-shop wait postgres/db --for=condition=Log --timeout=5m
        {APP} pg backups db"
    );
    let store = format!(
        "{APP} redis create kv --persistent; {APP} redis cli kv -- set word kept; {APP} redis backup kv
        {APP} redis backups kv"
    );
    let (database, store) = tokio::join!(run(world, &database), run(world, &store));
    all([database, store].map(|listed| mentions(&listed?, &["Proved"])))?;
    mentions(&run(world, &format!("ls {FOLDER}")).await?, &["databases", "logs", "volumes"])
}

/// As under a mount point, the folder is still there, and may be written.
async fn nothing_is_written_without_it(world: &World) -> Result<()> {
    let script = format!(
        "exec 2>&1; set +e; rm {FOLDER}/BKO-BACKUP; before=$(find {FOLDER}/databases -type f)
        bko-install cluster backup; echo \"archive: $?\"
        {APP} pg backup db; echo \"dump: $?\"
        [ \"$before\" = \"$(find {FOLDER}/databases -type f)\" ] && ! ls {FOLDER}/archives/*/*.age* && echo nothing is new
        kubectl -n bko-backup delete pod -l app.kubernetes.io/name=bko-backup-reader
        {} >init.log 2>&1; grep -q 'is not mounted' init.log && echo init says so || tail init.log
        bko-install cluster check >check.log 2>&1; grep -q 'is not mounted' check.log && echo check says so
        touch {FOLDER}/BKO-BACKUP",
        world.init_line("")
    );
    let said = world.ends(0, "", &script).await?;
    ensure!(said.matches(&format!("the folder {FOLDER} is not mounted")).count() >= 2, "{said}");
    mentions(&said, &["archive: 1", "dump: 1", "nothing is new", "init says so", "check says so"])?;
    run(world, "kubectl -n bko-backup wait deployment/bko-backup-reader --for=condition=Available --timeout=2m")
        .await?;
    run(world, &world.init_line("")).await.map(drop)
}

/// Root makes the folders, in which the Job then writes, and whose records it reads.
async fn archives(world: &World) -> Result<()> {
    run(world, "bko-install cluster backup").await?;
    run(world, "kubectl -n buildkit-operator create job nightly --from=cronjob/bko-backup").await?;
    eventually("the Job has written an archive", async || {
        let listed = run(world, "bko-install cluster backups").await?;
        let (saves, archives): (Vec<_>, Vec<_>) =
            listed.lines().filter(|line| line.contains("good")).partition(|line| line.contains("/changes/"));
        (archives.len() == 2 && !saves.is_empty()).then_some(()).context(listed)
    })
    .await
}

/// The last row is in the log only.
async fn comes_back(world: &World) -> Result<()> {
    let insert = format!(
        "{APP} pg psql db -- -c \"INSERT INTO notes VALUES ('second')\"
        {APP} pg psql db -- -Atc 'SELECT pg_current_wal_flush_lsn()'
        kubectl -n app-shop wait postgres/db --for=condition=Log --timeout=5m"
    );
    let said = run(world, &insert).await?;
    let end = said.split_whitespace().find_map(log::position).with_context(|| format!("no position in {said}"))?;
    // The copy fails if a piece is replaced meanwhile.
    eventually("a copy of the folder has the row", async || {
        let names = run(world, &format!("find {FOLDER}/logs -type f -printf '%f\\n'")).await?;
        let stored = names.lines().filter_map(|name| Piece::parse(name, 1)).map(|piece| piece.to).max();
        ensure!(stored >= Some(end), "the log is not stored up to {}:\n{names}", log::lsn(end));
        run(world, &format!("rm -rf {FOLDER}-then; cp -a {FOLDER} {FOLDER}-then")).await
    })
    .await?;
    location::lose(world, &S3::start(world.node.tools(), ADDRESS).await?).await?;
    let again = "kubectl get pv -o name | grep /bko-backup- | xargs kubectl delete";
    run(world, &format!("{again}; rm -r {FOLDER}; mv {FOLDER}-then {FOLDER}")).await?;
    location::restore_by(0, world, &format!("bko-install cluster restore --from {FOLDER}")).await?;
    let read = format!(
        "kubectl -n app-shop wait postgres/db redis/kv --for=condition=Ready --timeout=5m
        {APP} pg psql db -- -Atc \"SELECT string_agg(word, ' ') FROM notes\"; {APP} redis cli kv -- get word"
    );
    mentions(&run(world, &read).await?, &["first second", "kept"])
}
