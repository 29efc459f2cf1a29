//! What must not cost a backup: a project that misbehaves, a place that fails, a kill, and retention.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bko_apps_data_core::restic::{self, Kind};
use bko_testkit::s3::{BUCKET, Mode, S3};
use bko_testkit::tcp_proxy::Moment;
use bko_testkit::{ADDRESS, Cluster, eventually};

use super::job;
use super::{NAME, fails, is_restored, tree};
use bko_testkit::apps::restic_job::{Job, RUN_TOKEN, free_port, shell};

/// Gives the volume one new file of 1 MB in place of the last, and returns its tree.
async fn change(job: &Job) -> Result<String> {
    shell(&job.root, "head -c 1000000 /dev/urandom > data/file").await?;
    tree(&job.root.join("data")).await
}

/// The objects below the data's folder, with their tags.
async fn stored(s3: &S3, job: &Job, below: &str) -> Result<BTreeMap<String, String>> {
    let objects = s3.list(&format!("one/{}{below}", job.order.folder)).await?;
    Ok(objects.into_iter().map(|(key, object)| (key, object.etag)).collect())
}

/// A stock rclone command on the data's folder, which is `$here`.
async fn in_place(s3: &S3, job: &Job, script: &str) -> Result<String> {
    let [(_, id), (_, secret)] = s3.credentials;
    let (endpoint, folder) = (s3.endpoint(), &job.order.folder);
    let variables = format!(
        "export RCLONE_S3_PROVIDER=Other RCLONE_S3_ENDPOINT={endpoint} RCLONE_S3_ACCESS_KEY_ID={id} \
         RCLONE_S3_SECRET_ACCESS_KEY={secret} AWS_ACCESS_KEY_ID={id} AWS_SECRET_ACCESS_KEY={secret} \
         RESTIC_PASSWORD={} RESTIC_REPOSITORY=s3:{endpoint}/{BUCKET}/one/{folder}{} here=:s3:{BUCKET}/one/{folder}",
        job.password(),
        restic::repository(&job.key),
    );
    shell(&job.root, &format!("{variables}\n{script}")).await
}

async fn restores(job: &Job, claim: &str, backup: &str, wanted: &str) -> Result<()> {
    let mut copy = job.beside(claim, 0).await?;
    copy.order.name = Some(backup.into());
    copy.restore().await?;
    is_restored(&copy, wanted).await
}

/// A script in place of the step `save`, with all that the pod of the project has.
async fn as_project(job: &Job, script: &str) -> Result<String> {
    let (url, password) = (format!("http://127.0.0.1:{}", job.port), job.password());
    let before = format!(
        "export RESTIC_REPOSITORY=rest:{url}/repository/ RESTIC_REST_USERNAME=bko RESTIC_REST_PASSWORD={RUN_TOKEN}
        export RESTIC_PASSWORD={password} RESTIC_CACHE_DIR=cache
        ask() {{ curl -s --path-as-is -u bko:${{token:-{RUN_TOKEN}}} -o answer -w '%{{http_code}} ' {url}/\"$@\" || true; }}
        claim() {{ ask mail/outcome -d '{{\"Ok\": {{\"saved\": {{\"snapshot\": \"'$1'\"}}, \"is_kept\": false}}}}'; }}
        for _ in $(seq 600); do [ \"$(ask mail/task)\" = '200 ' ] && break; sleep 0.1; done"
    );
    shell(&job.root, &format!("{before}\n{script}")).await
}

pub(super) async fn a_project_reaches_one_repository_and_changes_nothing_in_it(cluster: Arc<Cluster>) -> Result<()> {
    let s3 = S3::start(cluster.tools(), ADDRESS).await?;
    let mut job = job(&cluster, &s3, Kind::Volume, "guarded").await?;
    let before = change(&job).await?;
    job.back_up(NAME).await?;
    in_place(&s3, &job, "echo canary | rclone rcat ${here%/*/}/neighbour/config").await?;
    let all = s3.list("one/").await?;
    let ids = stored(&s3, &job, &format!("{}/snapshots/", restic::repository(&job.key))).await?;
    let id = ids.keys().next().and_then(|key| key.rsplit('/').next()).context("no snapshot")?.to_owned();

    job.order.name = Some("20260302-020000".into());
    let server = job.trusted("back-up").await?;
    let tries = format!(
        "token=another-runs-password ask repository/config; ask repository/config
        ask repository/config -d x; ask repository/snapshots/{id} -d x; ask repository/snapshots/{id} -X DELETE
        for up in .. ../.. ../../.. %2e%2e/%2e%2e; do for top in . repository mail; do
            ask $top/$up/token >&2; cat answer >> seen
            ask $top/$up/neighbour/config >&2; cat answer >> seen; ask $top/$up/neighbour/new -d x >&2
        done; done
        grep -c 'canary\\|hush' seen || true; claim {id} >&2"
    );
    let answers = as_project(&job, &tries).await?;
    ensure!(answers == "401 200 403 403 403 0\n", "{answers}");
    fails(server.report().await, &["the reported snapshot was not sent"])?;

    // An index that cannot be read would stop every restore.
    change(&job).await?;
    let server = job.trusted("back-up").await?;
    let spoil = "id=$(restic backup --json -q data | jq -r .snapshot_id); head -c 99 /dev/urandom > index
        ask repository/index/$(sha256sum < index | cut -c-64) --data-binary @index; claim $id";
    as_project(&job, spoil).await?;
    fails(server.report().await, &["none of it was kept"])?;

    // Nothing of it stays, as the list below shows.
    job.order.most_bytes = Some(2_500_000);
    let server = job.trusted("back-up").await?;
    let answers =
        as_project(&job, "for id in a b c; do ask repository/index/$id --data-binary @data/file; done").await?;
    ensure!(answers.starts_with("200 200 ") && !answers.ends_with("200 "), "{answers}");
    fails(server.report().await, &["the pod sent more than"])?;

    (job.order.name, job.order.most_bytes) = (None, None);
    let server = job.trusted("serve").await?;
    let answer = as_project(&job, &format!("ask repository/index/{id} -d x")).await?;
    ensure!(answer != "200 ", "a restore may write");
    drop(server);
    ensure!(s3.list("one/").await?.keys().eq(all.keys()), "{:?}", s3.list("one/").await?.keys());
    restores(&job, "copy", NAME, &before).await
}

pub(super) async fn expired_backups_free_their_room_and_damage_is_found(cluster: Arc<Cluster>) -> Result<()> {
    let s3 = S3::start(cluster.tools(), ADDRESS).await?;
    let mut job = job(&cluster, &s3, Kind::Volume, "aging").await?;
    job.order.retention_hours = Some(0);
    let mut trees = Vec::new();
    for day in 1..=4 {
        trees.push(change(&job).await?);
        let report = job.back_up(&format!("2026030{day}-020000")).await?;
        ensure!(report.expired == [NAME][..day / 4] && report.warning.is_none(), "{report:?}");
    }
    let bytes: u64 = s3.list("one/").await?.values().map(|object| object.bytes).sum();
    ensure!((3_000_000..3_100_000).contains(&bytes), "the place holds {bytes} bytes");
    restores(&job, "second", "20260302-020000", &trees[1]).await?;

    // The storage loses what the next backup builds on.
    in_place(&s3, &job, "rclone delete --min-size 100k $here").await?;
    let report = job.back_up("20260305-020000").await?;
    ensure!(
        report.expired.is_empty() && report.unproved.as_ref().is_some_and(|it| it.contains("repair")),
        "{report:?}"
    );
    in_place(&s3, &job, "restic repair index").await?;
    let report = job.back_up("20260306-020000").await?;
    ensure!(report.unproved.is_none() && report.expired == ["20260302-020000"], "{report:?}");
    restores(&job, "mended", "20260306-020000", &trees[3]).await
}

pub(super) async fn a_place_that_is_down_full_or_cut_loses_nothing(cluster: Arc<Cluster>) -> Result<()> {
    let s3 = S3::start(cluster.tools(), ADDRESS).await?;
    let mut job = job(&cluster, &s3, Kind::Volume, "shaky").await?;
    let before = change(&job).await?;
    job.back_up(NAME).await?;
    let (repository, after) = (stored(&s3, &job, "restic-").await?, change(&job).await?);
    for (day, mode, said) in
        [(2, Mode::Down, "rclone: "), (3, Mode::Full, "XMinioStorageFull"), (4, Mode::Cut, "rclone: ")]
    {
        let trap = s3.trap("PUT", "/data/", Moment::BeforeSend);
        let spoil = async {
            let held = trap.await?;
            s3.set(mode);
            drop(held);
            anyhow::Ok(())
        };
        let name = format!("2026030{day}-020000");
        let (outcome, spoiled) = tokio::join!(job.back_up(&name), spoil);
        spoiled.and(fails(outcome, &[said])).with_context(|| format!("{mode:?}"))?;
        if mode == Mode::Full {
            restores(&job, "while-full", NAME, &before).await?;
        }
        s3.set(Mode::Plain);
        ensure!(stored(&s3, &job, "restic-").await? == repository, "{mode:?} has changed the repository");
    }

    // A short outage costs nothing.
    job.order.place.patience_seconds = 120;
    let outage = async |method: &str, path: &str| {
        let (held, faults) = (s3.trap(method, path, Moment::BeforeSend).await?, s3.faults());
        s3.set(Mode::Down);
        drop(held);
        eventually("it tries again", async || (s3.faults() > faults).then_some(()).context("not yet")).await?;
        // The length of the outage: more than the eight seconds that a request is repeated without patience.
        tokio::time::sleep(Duration::from_secs(15)).await;
        s3.set(Mode::Plain);
        anyhow::Ok(())
    };
    let ((), report) = tokio::try_join!(outage("PUT", "/data/"), job.back_up("20260305-020000"))?;
    ensure!(report.unproved.is_none() && stored(&s3, &job, "staging/").await?.is_empty(), "{report:?}");
    tokio::try_join!(outage("GET", "/data/"), restores(&job, "copy", "20260305-020000", &after)).map(drop)
}

pub(super) async fn the_run_after_a_kill_completes(cluster: Arc<Cluster>) -> Result<()> {
    let s3 = S3::start(cluster.tools(), ADDRESS).await?;
    let mut job = job(&cluster, &s3, Kind::Volume, "killed").await?;
    let repository = restic::repository(&job.key);
    let part = |part: &str| format!("/{repository}/{part}");
    let points = [
        ("PUT", part("config"), Moment::BeforeSend),
        ("PUT", "/data/".into(), Moment::Midway),
        ("PUT", "/snapshots/".into(), Moment::BeforeReply),
        ("PUT", part("data/"), Moment::BeforeReply),
        ("PUT", part("index/"), Moment::BeforeReply),
        ("PUT", part("snapshots/"), Moment::BeforeReply),
        ("PUT", ".age.json".into(), Moment::BeforeSend),
    ];
    let mut first = String::new();
    for (number, (method, path, moment)) in (10..).zip(points) {
        let wanted = change(&job).await?;
        kill_at(&s3, (method, &path, moment), job.back_up(&format!("202604{number}-020000"))).await?;
        job.port = free_port()?;
        if first.is_empty() {
            job.back_up(NAME).await?;
            first = wanted;
        }
    }
    // A prune that is killed leaves its lock, beside which no backup runs.
    let prune = in_place(&s3, &job, "exec restic prune");
    kill_at(&s3, ("PUT", "/locks/", Moment::BeforeReply), prune).await?;
    ensure!(!stored(&s3, &job, &format!("{repository}/locks/")).await?.is_empty(), "no lock is left");

    let wanted = change(&job).await?;
    let report = job.back_up("20260501-020000").await?;
    ensure!(report.unproved.is_none() && stored(&s3, &job, "staging/").await?.is_empty(), "{report:?}");
    restores(&job, "first", NAME, &first).await?;

    let mut copy = job.beside("copy", 0).await?;
    kill_at(&s3, ("GET", "/data/", Moment::BeforeSend), copy.restore()).await?;
    shell(&copy.root, "echo half > data/file; echo of another backup > data/left").await?;
    (copy.port, copy.order.restore) = (free_port()?, "later".into());
    fails(copy.restore().await, &["data from an unfinished restore"])?;
    copy.order.restore = job.order.restore.clone();
    copy.restore().await?;
    is_restored(&copy, &wanted).await?;

    copy.order.empties = true;
    s3.set(Mode::Down);
    ensure!(copy.restore().await?.warning.is_some(), "whole data is emptied");
    is_restored(&copy, &wanted).await?;
    let unfinished = "mkdir -p data/shut/in kept; touch kept/file; ln -s ../kept data/out; chmod 500 data/shut";
    shell(&copy.root, &format!("{unfinished}; printf {} > data/.bko-restoring", copy.order.restore)).await?;
    ensure!(copy.restore().await?.warning.is_none(), "a part of a backup is kept");
    let left = shell(&copy.root, "ls -A data | sed /^lost+found$/d; ls kept").await?;
    ensure!(left.trim() == "file", "{left}");
    Ok(())
}

/// Kills all processes of a run while this request is held.
async fn kill_at<T>(
    s3: &S3,
    (method, path, moment): (&str, &str, Moment),
    run: impl Future<Output = Result<T>>,
) -> Result<()> {
    let trap = s3.trap(method, path, moment);
    let _held = tokio::select! {
        held = trap => held?,
        ended = run => bail!("it has ended before {method} {path}: {:?}", ended.err()),
    };
    Ok(())
}
