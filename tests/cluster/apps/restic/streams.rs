//! Buckets and key-value stores, which reach restic as one stream.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_data_core::restic::Kind;
use bko_testkit::garage::Garage;
use bko_testkit::process::Process;
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Cluster, DEADLINE};

use super::job;
use super::{NAME, by_the_manual, fails};
use bko_testkit::apps::restic_job::{Job, TRUSTED, free_port, shell};

/// As a URL has them.
const KEYS: [&str; 6] = ["plain", "in/a%20%2B%C3%A4", "folder/", "a//b", "%2E%2E%2Fup", "two%0Alines"];

/// Makes the buckets `source` and `copy`, and returns their key as `ID:SECRET`.
async fn buckets(garage: &Garage, folder: &Path) -> Result<String> {
    let script = r#"
        ask() { curl -sSf -H "Authorization: Bearer $(cat TOKEN)" ADMIN/v2/"$@"; }
        node=$(ask GetClusterStatus | jq .nodes[0].id)
        ask UpdateClusterLayout -d "{\"roles\": [{\"id\": $node, \"zone\": \"z\", \"capacity\": 1000000000, \"tags\": []}]}" >&2
        ask ApplyClusterLayout -d '{"version": 1}' >&2
        key=$(ask CreateKey -d '{"name": "app"}')
        for name in source copy; do
            bucket=$(ask CreateBucket -d "{\"globalAlias\": \"$name\"}" | jq .id)
            ask AllowBucketKey -d "$(jq "{bucketId: $bucket, accessKeyId, permissions: {read: true, write: true}}" <<<$key)" >&2
        done
        jq -j '.accessKeyId + ":" + .secretAccessKey' <<<$key"#;
    let token = garage.token_file().display().to_string();
    shell(folder, &script.replace("ADMIN", &garage.admin()).replace("TOKEN", &token)).await
}

pub(super) async fn a_bucket_comes_back_with_its_headers_and_odd_keys(cluster: Arc<Cluster>) -> Result<()> {
    let (s3, garage) = (S3::start(cluster.tools(), ADDRESS).await?, Garage::start()?);
    let mut job = job(&cluster, &s3, Kind::Bucket, "uploads").await?;
    let (root, endpoint) = (job.root.clone(), garage.endpoint());
    (job.access, job.order.address) = (buckets(&garage, &root).await?, format!("{endpoint}/source"));
    let curl = format!(
        "curl -sSf --path-as-is --aws-sigv4 aws:amz:garage:s3 -H x-amz-content-sha256:UNSIGNED-PAYLOAD -u {}",
        job.access
    );
    let headers = "-H content-type:image/png -H cache-control:max-age=9 -H 'x-amz-meta-by: a b'";
    let puts = KEYS.map(|key| format!("{curl} {headers} -X PUT --data-raw '{key}' '{endpoint}/source/{key}'\n"));
    // More than one page of a list, and more than one part of an upload.
    let more = format!(
        "head -c 9000000 /dev/urandom > large; {curl} {headers} -T large {endpoint}/source/large
        {curl} -X PUT --data-raw '' '{endpoint}/source/many/[1-1000]'"
    );
    shell(&root, &(puts.concat() + &more)).await?;
    let objects = async |bucket: &str| {
        let keys = KEYS.iter().chain(&["large", "many/999"]);
        let kept = "grep -Ei '^(content-|cache-|x-amz-meta)' head | sort";
        let gets = keys.map(|key| format!("{curl} -D head '{endpoint}/{bucket}/{key}' | sha256sum; {kept}\n"));
        shell(&root, &String::from_iter(gets)).await
    };

    let first = job.back_up(NAME).await?;
    ensure!(first.contents.count == 1007 && first.unproved.is_none(), "{first:?}");
    let stock = by_the_manual(&job, &s3, "objects.tar").await?;
    let found = shell(&stock, "cd restored; cmp large ../../large; cat plain; ls in; ls .odd | wc -l").await?;
    ensure!(found == "plaina +ä\n4\n", "{found}");
    let second = job.back_up("20260302-020000").await?;
    ensure!(second.added < 20_000, "{second:?}");

    let mut copy = job.beside("copy", 0).await?;
    fails(copy.restore().await, &["data already exists"])?;
    copy.order.address = format!("{endpoint}/copy");
    let put = |key: &str, text: &str| format!("{curl} -X PUT --data-raw {text} {endpoint}/copy/{key}\n");
    shell(&root, &(put(".bko-restoring", "earlier") + &put("left", "over"))).await?;
    fails(copy.restore().await, &["data from an unfinished restore"])?;
    (copy.order.restore, copy.order.empties) = ("earlier".into(), true);
    ensure!(copy.restore().await?.warning.is_none(), "a part of a backup is kept");
    for key in ["left", ".bko-restoring"] {
        ensure!(garage.s3(&job.access, "GET", &format!("copy/{key}"), "").await?.0 == 404, "{key} is not deleted");
    }
    shell(&root, &(put(".bko-restoring", "earlier") + &put("left", "over"))).await?;
    copy.order.empties = false;
    ensure!(copy.restore().await? == second);
    let (wanted, found) = (objects("source").await?, objects("copy").await?);
    ensure!(found == wanted && found.contains("x-amz-meta-by: a b"), "want:\n{wanted}\nfound:\n{found}");
    for key in ["left", ".bko-restoring"] {
        ensure!(garage.s3(&job.access, "GET", &format!("copy/{key}"), "").await?.0 == 404, "{key} is there");
    }

    let _server = copy.trusted("serve").await?;
    ensure!(copy.project(&["cat", "--path=a//b"])?.end().await? == b"a//b");
    fails(copy.project(&["cat", "--path=a/b"])?.end().await, &["has no object \"a/b\""])?;
    job.order.address = format!("{endpoint}/absent");
    fails(job.back_up("20260303-020000").await, &["the bucket responded with 404"])
}

/// A persistent server on a folder, and the command that asks it.
async fn server(job: &Job, cluster: &Cluster) -> Result<(Process, u16, String)> {
    let (mut command, port) = (Command::new(cluster.tools().file("valkey-server")), free_port()?);
    command.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--requirepass", &job.access]);
    command.args(["--appendonly", "yes", "--save", "", "--repl-diskless-sync-delay", "0", "--dir"]);
    command.arg(job.root.join("data"));
    let server = Process::spawn(format!("valkey-{port}"), command)?;
    let ask = format!("REDISCLI_AUTH={} valkey-cli -h 127.0.0.1 -p {port}", job.access);
    let (root, ping) = (job.root.clone(), format!("{ask} ping"));
    server.wait_until(DEADLINE, async move || shell(&root, &ping).await.is_ok_and(|said| said == "PONG\n")).await?;
    Ok((server, port, ask))
}

pub(super) async fn a_store_comes_back_from_a_folder(cluster: Arc<Cluster>) -> Result<()> {
    let s3 = S3::start(cluster.tools(), ADDRESS).await?;
    let mut job = job(&cluster, &s3, Kind::Redis, "queue").await?;
    shell(&job.root, &format!("install -d -o {TRUSTED} place; touch place/BKO-BACKUP")).await?;
    (job.order.place.url, job.access) = (job.root.join("place").display().to_string(), "hush-of-valkey".into());
    let (source, port, first) = server(&job, &cluster).await?;
    job.order.address = format!("127.0.0.1:{port}");
    shell(&job.root, &format!("{first} rpush jobs a b; {first} set lease x ex 9000; {first} -n 3 set other y")).await?;
    let report = job.back_up(NAME).await?;
    ensure!(report.contents.count == 3 && report.unproved.is_none(), "{report:?}");
    let stock = by_the_manual(&job, &s3, "> dump.rdb").await?;
    ensure!(std::fs::metadata(stock.join("dump.rdb"))?.len() == report.contents.bytes);

    let copy = job.beside("copy", TRUSTED).await?;
    ensure!(copy.restore().await? == report);
    let (restored, _, ask) = server(&copy, &cluster).await?;
    let found = shell(&copy.root, &format!("{ask} lrange jobs 0 9; {ask} -n 3 get other; {ask} ttl lease")).await?;
    ensure!(found.strip_prefix("a\nb\ny\n").context(found.clone())?.trim().parse::<u32>()? > 8000);
    restored.kill()?;
    fails(copy.restore().await, &["data already exists"])?;

    // Only the format of Valkey 9 can hold a field that expires.
    shell(&job.root, &format!("{first} hsetex session ex 9000 fields 1 user 7")).await?;
    let report = job.back_up("20260302-020000").await?;
    ensure!(report.contents.count == 4 && report.unproved.is_none(), "{report:?}");

    job.access = "wrong".into();
    fails(job.back_up("20260303-020000").await, &["cannot copy the keys", "AUTH failed"])?;
    source.kill()
}
