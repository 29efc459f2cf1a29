//! Backups of the state folder, and archives in a real bucket and in the hands of stock programs.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_backup::{Addressing, Archive, ArchiveWriter, Credentials, Identity, Keep, Place, S3Settings, Upload};
use bko_farm::host::layout::Layout;
use bko_testkit::host::{Farm, Who};
use bko_testkit::process;
use bko_testkit::s3::{BUCKET, CREDENTIALS, Mode, S3};
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use crate::farm::Machine;

const REPO: &str = "github.com/acme/shop";
const NAME: &str = "a.tar.zst.age";

async fn sh(folder: &Path, script: &str) -> Result<String> {
    let mut command = Command::new("bash");
    command.current_dir(folder).args(["-eo", "pipefail", "-c", script]);
    process::output(command).await
}

/// Bytes that no compression shortens.
fn noise(size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    fastrand::Rng::with_seed(1).fill(&mut bytes);
    bytes
}

pub(crate) async fn stock_age_and_tar_open_an_archive(_: Arc<Machine>) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let (folder, long, stream) = (folder.path(), format!("{}/x.json", "d".repeat(150)), vec![5; (8 << 20) + 7]);
    let recipient = sh(folder, "age-keygen -o key; age-keygen -y key").await?.parse()?;
    let (place, derived) = (Place::folder(folder), Identity::derive(&[1; 32]));
    let mut writer = ArchiveWriter::begin(&place, NAME, &[recipient, derived.recipient()], Timestamp::now()).await?;
    writer.add(&long, 1, b"{}").await?;
    let digest = writer.add_stream("dump", 1, stream.as_slice()).await?;
    let record = writer.finish(Value::Null, Value::Null).await?;
    fs::write(folder.join("derived"), derived.expose())?;
    for key in ["key", "derived"] {
        let script = format!("age -d -i {key} {NAME} | tar --zstd -x; cat dump.parts/* | sha256sum; sha256sum {NAME}");
        let sums = sh(folder, &script).await?;
        ensure!(sums.contains(&digest.sha256) && sums.contains(&record.digest.sha256), "{sums}");
    }
    ensure!(fs::read(folder.join(long))? == b"{}");
    ensure!(fs::read_to_string(folder.join("index.json"))?.contains(&digest.sha256));
    ensure!(Archive::verify(&place, NAME, &Identity::read(&folder.join("key"))?).await?.entries.len() == 2);
    Ok(())
}

pub(crate) async fn a_bucket_keeps_what_was_read_back_and_refusals_name_their_cure(
    machine: Arc<Machine>,
) -> Result<()> {
    let (s3, [(_, id), (_, secret)]) = (S3::start(&machine.tools, "127.0.0.1").await?, CREDENTIALS);
    let at = |bucket: &str, id: &str, secret: &str| {
        let (endpoint, credentials) = (Some(format!("http://{}", s3.address)), Credentials::new(id, secret));
        let settings =
            S3Settings { endpoint, region: None, ca_bundle: Vec::new(), addressing: Addressing::Auto, credentials };
        Place::s3(&format!("s3://{bucket}/a b+c"), settings)
    };
    let (root, key, bytes) = (at(BUCKET, id, secret)?, [Identity::derive(&[1; 32])], noise((16 << 20) + 9));
    let (place, later) = (root.below("archives")?, Timestamp::now() + SignedDuration::from_hours(25));
    let mut killed = Upload::begin_encrypted(&place, "killed.age", Timestamp::now()).await?;
    killed.write(&bytes).await?;
    drop(killed);
    let mut writer = ArchiveWriter::begin(&place, NAME, &[key[0].recipient()], later).await?;
    writer.add("noise", 1, &bytes).await?;
    writer.finish(Value::Null, Value::Null).await?;
    ensure!(Archive::open(&place, NAME, &key).await?.bytes("noise")? == bytes);
    let states: Vec<_> = place.backups().await?.iter().map(|backup| backup.state.word()).collect();
    ensure!(states == ["good", "unfinished"] && root.places().await? == ["archives"], "{states:?}");
    ensure!(place.prune(&Keep::NEWEST, later).await? == ["killed.age"] && place.list().await?.len() == 2);

    let mut cut = Upload::begin_encrypted(&place, "cut.age", later).await?;
    cut.write(b"some").await?;
    s3.set(Mode::Forbidden);
    let refused = format!("{:#}", cut.finish(Value::Null).await.unwrap_err());
    ensure!(refused.contains("403") && !refused.contains("X-Amz"), "{refused}");
    s3.set(Mode::Plain);
    ensure!(place.backups().await?.iter().filter_map(|backup| backup.record()).count() == 1);
    for (place, cure) in [
        (place, "never overwritten"),
        (at("nowhere", id, secret)?, "create the bucket"),
        (at(BUCKET, "nobody", secret)?, "AWS_ACCESS_KEY_ID"),
        (at(BUCKET, id, "wrong")?, "AWS_SECRET_ACCESS_KEY"),
    ] {
        let refused = format!("{:#}", place.put(NAME, b"x").await.unwrap_err());
        ensure!(refused.contains(cure), "{refused}");
    }
    Ok(())
}

pub(crate) async fn a_bucket_with_versions_is_named_until_they_expire(machine: Arc<Machine>) -> Result<()> {
    let (s3, [(_, id), (_, secret)]) = (S3::start(&machine.tools, "127.0.0.1").await?, CREDENTIALS);
    s3.set(Mode::Lifecycle);
    let configure = async |what: &str, text: &str| {
        let script = format!(
            "md5=$(printf %s '{text}' | openssl md5 -binary | base64)
            curl --fail-with-body --silent --request PUT --aws-sigv4 aws:amz:us-east-1:s3 --user {id}:{secret} \
                --header \"content-md5: $md5\" --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
                --header 'content-type: text/xml' --data '{text}' 'http://{}/{BUCKET}?{what}='",
            s3.address
        );
        sh(Path::new("/"), &script).await
    };
    let (endpoint, credentials) = (Some(format!("http://{}", s3.address)), Credentials::new(id, secret));
    let settings =
        S3Settings { endpoint, region: None, ca_bundle: Vec::new(), addressing: Addressing::Auto, credentials };
    let place = Place::s3(&format!("s3://{BUCKET}/prod"), settings)?;
    let back_up = async |name: &str| {
        let mut upload = Upload::begin_encrypted(&place, name, Timestamp::now()).await?;
        upload.write(b"some").await?;
        upload.finish(Value::Null).await?;
        place.prune(&Keep::NEWEST, Timestamp::now()).await?;
        ensure!(place.backups().await?.iter().map(|backup| backup.name.as_str()).eq([name]));
        anyhow::Ok(place.versions_warning().await.map(|warning| warning.to_string()))
    };
    ensure!(back_up("a.age").await?.is_none());
    configure("versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>").await?;
    let warning = back_up("b.age").await?.context("nothing is said of the versions")?;
    ensure!(warning.contains("no lifecycle rule expires them"), "{warning}");
    let rule = "<Rule><ID>old</ID><Status>Enabled</Status><Filter><Prefix></Prefix></Filter>\
                <NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration></Rule>";
    configure("lifecycle", &format!("<LifecycleConfiguration>{rule}</LifecycleConfiguration>")).await?;
    ensure!(back_up("c.age").await?.is_none());
    // A name whose latest version is a deletion is free again.
    ensure!(back_up("b.age").await?.is_none());
    Ok(())
}

async fn cluster(farm: &Farm, folder: &Path, words: &str) -> Result<String> {
    let mut command = farm.elsewhere("cluster");
    command.current_dir(folder).args(words.split(' ')).arg("--state-dir").arg(&farm.state);
    process::combined_output(command).await
}

async fn refusal(farm: &Farm, folder: &Path, words: &str) -> Result<String> {
    Ok(format!("{:#}", cluster(farm, folder, words).await.err().context("it was not refused")?))
}

pub(crate) async fn old_credentials_build_after_a_restore_into_an_empty_folder(machine: Arc<Machine>) -> Result<()> {
    let (folder, key) = (tempfile::tempdir()?, Identity::derive(&[1; 32]));
    let (folder, recipient) = (folder.path(), key.recipient());
    fs::write(folder.join("key"), key.expose())?;
    let mut old = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let routed = old.route(REPO)?;
    old.build(&routed.endpoint, "backup").await?;
    let builds =
        "import sqlite3, sys; print(*sqlite3.connect(sys.argv[1]).execute('SELECT count(*) FROM builds').fetchone())";
    let has_build = |farm: &Farm| {
        let output =
            Command::new("python3").args(["-c", builds]).arg(farm.state.join("history/history.db")).output()?;
        anyhow::Ok(output.stdout == b"1\n")
    };
    old.until("the history has the build", |farm| has_build(farm)).await?;
    let said = cluster(&old, folder, &format!("backup --to running.age --recipient {recipient}")).await?;
    ensure!(said.contains("caches and their snapshots"), "{said}");
    let restore = "restore --file running.age --identity key --yes";
    ensure!(refusal(&old, folder, &format!("{restore} --conflict replace")).await?.contains("stop `up`"));
    old.complete(&routed)?;
    old.stop().await?;
    cluster(&old, folder, &format!("backup --to stopped.age --recipient {recipient}")).await?;

    let mut new = Farm::new(&machine.tools, Who::Root, &[])?;
    fs::write(Layout::new(new.state.clone())?.restoring(), "cut off")?;
    fs::write(new.state.join("token"), "half")?;
    ensure!(format!("{:#}", new.start().await.unwrap_err()).contains("a restore into the folder did not finish"));
    cluster(&new, folder, restore).await?;
    ensure!(has_build(&new)? && !new.state.join("caches").join(&routed.key).exists());
    new.start().await?;
    ensure!(new.project(&routed.key).is_ok() && !new.is_registered(&routed)?);
    let (token, body) =
        (fs::read_to_string(old.state.join("token"))?, format!(r#"{{"repo":"{REPO}","arch":"amd64"}}"#));
    let (status, answer) = new.request_as(token.trim(), "POST", "/route", &body)?;
    ensure!(status == 200, "{answer}");
    let answer: Value = serde_json::from_str(&answer)?;
    // Clients keep the CA that they have.
    ensure!(fs::read(old.state.join("certs/client/ca.pem"))? == fs::read(new.state.join("certs/client/ca.pem"))?);
    new.build(answer["endpoint"].as_str().context("no endpoint")?, "backup").await?;
    ensure!(new.post("/complete", &serde_json::json!({"key": answer["key"], "buildId": answer["buildId"]}))?.0 == 204);
    new.stop().await?;

    let restore = "restore --file stopped.age --identity key --yes";
    fs::write(new.state.join("token"), "newer")?;
    ensure!(refusal(&new, folder, restore).await?.contains("already contains the state of a farm"));
    let said = cluster(&new, folder, &format!("{restore} --conflict replace")).await?;
    ensure!(said.contains("if you have replaced the token since then, remove the file `token`"), "{said}");
    ensure!(fs::read_to_string(new.state.join("token"))? == token);
    ensure!(sh(&new.state, "cat replaced-*/token").await? == "newer");
    Ok(())
}
