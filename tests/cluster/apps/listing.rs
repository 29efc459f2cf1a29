//! The list of a database's backups is that of a real S3 server, which only the controller reads.

use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, ensure};
use bko_apps::data::ops::addons;
use bko_apps::data::ops::backups::history;
use bko_apps::ops::Context;
use bko_apps_core::api::API_VERSION;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::{self, Config};
use bko_apps_data_core::dump::{self, About, Proof};
use bko_backup::{Addressing, Credentials, Identity, Place, S3Settings, Upload};
use bko_base::names::RESTORING;
use bko_testkit::s3::{BUCKET, CREDENTIALS, Mode, S3};
use bko_testkit::{ADDRESS, Cluster, Test, eventually, test};
use serde_json::{Value, json};

use bko_testkit::apps::platform::Platform;
use bko_testkit::apps::project::{Project, text};

const NAME: &str = "listed";
const SEED: &str = "a seed";
const KEY: &str = "the key of credentials in tests";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(backups_are_listed_from_the_location_also_without_their_database).serial()]
}

async fn backups_are_listed_from_the_location_also_without_their_database(cluster: Arc<Cluster>) -> Result<()> {
    let (project, s3) = tokio::try_join!(Project::create(&cluster, NAME), S3::start(cluster.tools(), ADDRESS))?;
    let (platform, endpoint) = (project.platform, format!("http://{}", s3.address));
    give_the_controller_the_key(platform).await?;
    project.put("Secret", dump::SEED_SECRET, json!({"stringData": {dump::SEED: SEED}})).await?;
    let backup = config::Place { url: format!("s3://{BUCKET}"), endpoint, secret: NAME.into(), ..Default::default() };
    Platform::write_config(&Config { backup, ..platform.config.clone() })?;
    platform.restart(&Platform::account()).await?;
    let outcome = Box::pin(story(&project, &s3)).await;
    Platform::write_config(&platform.config)?;
    platform.restart(&Platform::account()).await?;
    outcome
}

/// With no further right in that namespace, since another test begins without any.
async fn give_the_controller_the_key(platform: &Platform) -> Result<()> {
    let (metadata, rbac) = (json!({"name": NAME, "namespace": "bko-backup"}), "rbac.authorization.k8s.io/v1");
    let keys: Value = CREDENTIALS.into_iter().collect();
    let rule = json!({"apiGroups": [""], "resources": ["secrets"], "resourceNames": [NAME], "verbs": ["get"]});
    let role = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": NAME});
    let account = json!({"kind": "ServiceAccount", "name": "bko-apps", "namespace": "bko-apps"});
    for object in [
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "bko-backup"}}),
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": keys}),
        json!({"apiVersion": rbac, "kind": "Role", "metadata": metadata, "rules": [rule]}),
        json!({"apiVersion": rbac, "kind": "RoleBinding", "metadata": metadata, "roleRef": role, "subjects": [account]}),
    ] {
        platform.put(&object).await?;
    }
    Ok(())
}

fn folder(s3: &S3) -> Result<Place> {
    let [(_, key), (_, secret)] = CREDENTIALS;
    let settings = S3Settings {
        endpoint: Some(format!("http://{}", s3.address)),
        region: None,
        ca_bundle: Vec::new(),
        addressing: Addressing::Path,
        credentials: Credentials::new(key, secret),
    };
    Place::s3(&format!("s3://{BUCKET}"), settings)?.below(&dump::folder("app-listed", SEED.as_bytes(), "db"))
}

/// Leaves the dump of a day under this installation's key, with a record that names no key.
async fn leave(place: &Place, day: u32, key: &str, is_proved: bool) -> Result<()> {
    let (name, proof) = (format!("2026030{day}-020000"), Proof { format: 1, ..Proof::default() });
    let recipient = Identity::from_hex(&dump::secret(key.as_bytes(), "app-listed", SEED.as_bytes()))?.recipient();
    let begun = dump::begun(&name).context("no name")?;
    let mut upload = Upload::begin(place, &format!("{name}.dump.age"), &[recipient], begun).await?;
    upload.write(b"rows").await?;
    upload.finish(About { proof, is_proved, ..About::default() }.to_value()).await.map(drop)
}

async fn story(project: &Project, s3: &S3) -> Result<()> {
    let ctx = &Context::new(project.platform.client.clone(), NAME, drop).map_err(|failure| anyhow!("{failure:?}"))?;
    let phases = async |name: &str| {
        let all =
            history::list(ctx, AddonKind::Postgres.into(), name).await.map_err(|failure| anyhow!("{failure:?}"))?;
        anyhow::Ok(Vec::from_iter(all.into_iter().map(|backup| backup.phase)))
    };
    let status = async || {
        let database = addons::get(ctx, AddonKind::Postgres, "db").await.map_err(|failure| anyhow!("{failure:?}"))?;
        anyhow::Ok(json!(database.status))
    };
    let place = folder(s3)?;
    for (day, key, is_proved) in [(1, KEY, true), (2, KEY, true), (3, KEY, false), (4, "a lost key", true)] {
        leave(&place, day, key, is_proved).await?;
    }
    let deleted = eventually("the controller leads, and lists", async || phases("db").await).await?;
    ensure!(deleted == ["Locked", "Unproved", "Proved", "Proved"], "{deleted:?}");
    let unknown = phases("bd").await.err().context("it has backups")?.to_string();
    ensure!(unknown.contains("the backup location has backups of db"), "{unknown}");

    let spec = json!({"provider": "builtin", "deletionPolicy": "Retain", "backups": {"schedule": "0 0 29 2 *"}});
    // The controller leaves a database with this annotation alone, so that no restore begins below.
    let metadata = json!({"name": "db", "namespace": project.namespace, "annotations": {RESTORING: "true"}});
    let database = json!({"apiVersion": API_VERSION, "kind": "Postgres", "metadata": metadata, "spec": spec});
    project.platform.put(&database).await?;
    let new = status().await?;
    ensure!(new["lastGoodBackup"].is_null() && new["backups"][2]["ofDeleted"] == true, "{new}");
    // A database that is restored under its own name continues those backups.
    project.patch("Postgres", "db", json!({"spec": {"recovery": {"from": "db"}}})).await?;
    ensure!(status().await?["lastGoodBackup"] == "2026-03-02T02:00:00Z", "{}", status().await?);
    place.delete("20260302-020000.dump.age").await?;
    ensure!(phases("db").await? == ["Locked", "Unproved", "Damaged", "Proved"]);
    ensure!(status().await?["lastGoodBackup"] == "2026-03-01T02:00:00Z", "{}", status().await?);

    s3.set(Mode::Forbidden);
    ensure!(phases("db").await?.len() == 4, "the last list is gone");
    let warning = status().await?[history::WARNING].take();
    ensure!(text(&warning).contains("403") && !text(&warning).contains("hush"), "{warning}");
    project.delete("Postgres", "db").await?;
    project.has_no("Postgres").await
}
