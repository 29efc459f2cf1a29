//! A cluster is lost, and an empty one is restored from the bucket and the private key alone.
//!
//! It has only dumps and archives, as after an upgrade. So its app is built again, and waits for what has no backup.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::credentials::{self, CredentialKind, Login};
use bko_testkit::browser::Browser;
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, eventually, load_balancer, sign_in};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use serde_json::{Value, json};

use crate::apps::{addons, policies};
use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, items, mentions, ready, text, write};

const APP: &str = "guestbook";
const HOST: &str = "shpyrd.apps.example.com";
const EMAIL: &str = "dana@example.org";
const PASSWORD: &str = "canary-password-8Hq";
const GIT_TOKEN: &str = "canary-git-token";
const OPERATOR: &str = "buildkit-operator";

pub(crate) async fn an_empty_cluster_is_restored_from_the_bucket_and_the_key(node: Arc<Node>) -> Result<()> {
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    let world = &World::new(node).await?;
    let _enforcer = policies::enforce(world).await?;
    let told = Box::pin(story(world, &s3)).await;
    if told.is_err() {
        let nightly = world.sh("", "kubectl -n buildkit-operator logs job/nightly --tail=20 || true").await?;
        eprintln!("{}{}{nightly}", world.state().await, location::state(world).await);
    }
    told
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    world.stage("init with a place for backups", install(world, s3)).await?;
    world.stage("a person, CI credentials, and an app with rows", fill(world)).await?;
    let (rows, id) = (rows(world).await?, world.app(APP).await?["status"]["projectId"].take());
    world.stage("the nightly Job", back_up(world)).await?;
    world.stage("the cluster is lost", lose(world, s3)).await?;
    world.stage("restore", restore(world, s3)).await?;
    world.stage("a person accepts empty storage", accept_empty_storage(world)).await?;
    world.stage("the app comes up", comes_up(world, &rows, 3)).await?;
    ensure!(world.app(APP).await?["status"]["projectId"] == id, "the project has another id");
    let refusal = world.sh(APP, "! bko-install app rollback 1 --keep-config").await?;
    mentions(&refusal, &["the image of v1", "no longer exists"])?;
    world.stage("the old CI credentials build", build(world)).await?;
    world.stage("the person signs in", signs_in(world)).await?;
    world.stage("one project is lost and restored", one_project(world, s3, &rows)).await
}

/// The short form. It reads the real source store and the bundled database, and changes nothing.
pub(crate) async fn an_archive_holds_the_projects(world: &World) -> Result<()> {
    let script = "age-keygen -o short.txt 2>/dev/null
        bko-install cluster backup --to short.tar.zst.age --recipient $(age-keygen -y short.txt)
        age --decrypt --identity short.txt short.tar.zst.age | zstd --decompress | tar --list";
    mentions(
        &world.sh("", script).await?,
        &["the images of apps", "apps/data/sources/", "console/data/database.dump"],
    )?;
    let plan = "bko-install cluster restore --file short.tar.zst.age --identity short.txt --project hello \
        --conflict skip --dry-run";
    let plan = world.sh("", plan).await?;
    ensure!(!plan.contains("the project other") && !plan.contains("console's database"), "{plan}");
    ensure!(!plan.contains("pause the controllers"), "{plan}");
    mentions(&plan, &["upload a source of the project hello", "pause deploys and backups of hello"])?;
    let script =
        "bko-install cluster database dump console.dump --json; ! bko-install cluster database load console.dump";
    mentions(&world.sh("", script).await?, &["auditHash", "has people", "--replace"])
}

/// Some verbs take longer than one step is allowed.
async fn patiently(world: &World, script: &str) -> Result<String> {
    let ended = world.shell("", &format!("exec 2>&1\n{script}"))?.output().await?;
    let printed = String::from_utf8_lossy(&ended.stdout).into_owned();
    ensure!(ended.status.success(), "`{script}` has failed:\n{printed}");
    Ok(printed)
}

async fn install(world: &World, s3: &S3) -> Result<()> {
    location::prepare(world, s3).await?;
    let off = "--set backup.log=false --set backup.volumes=false --set backup.images=false";
    addons::install(world, &format!("--values backup.yaml {off}")).await?;
    world.node.add_host(load_balancer::ADDRESS.parse()?, &[HOST])
}

async fn fill(world: &World) -> Result<()> {
    world.sh("", "bko-install cluster token >admin-token; bko-install credentials --format env >farm.env").await?;
    let has_database = async || as_admin(world, "bko-install people list").await;
    eventually("the console has its database", has_database).await?;
    as_admin(world, &format!("echo {PASSWORD} | bko-install people add {EMAIL} --password --role owner")).await?;
    addons::deploy(world, APP).await?;
    for message in ["it's the first", "the second"] {
        addons::sign(world, APP, message).await?;
    }
    world.sh(APP, "bko-install app config set THEME=dark; bko-install app quota set count/cronjobs.batch=17").await?;
    // If the controller saw the App before its config vars, it would make up another value.
    let patch = json!({"spec": {"config": {"THEME": {"generate": true}}}});
    world.sh("", &format!("kubectl -n app-{APP} patch apps.shpyrd.io {APP} --type merge --patch '{patch}'")).await?;
    store_a_credential(world).await
}

fn secrets(world: &World) -> Api<Secret> {
    Api::namespaced(world.node.client(), &format!("app-{APP}"))
}

/// As `app credentials set` does, which would want a server to try it at.
async fn store_a_credential(world: &World) -> Result<()> {
    let uid = world.app(APP).await?["metadata"]["uid"].take();
    let owner = json!({"apiVersion": bko_apps_core::api::API_VERSION, "kind": "App", "name": APP, "uid": uid});
    let mut secret: Secret =
        serde_json::from_value(json!({"metadata": {"name": credentials::SECRET, "ownerReferences": [owner]}}))?;
    let (server, username, token) = ("https://git.example.org".into(), "ci".into(), GIT_TOKEN.into());
    let login = Login { kind: CredentialKind::Git, server, username, token, set_at: None, set_by: None };
    credentials::write(&mut secret, &[login]);
    secrets(world).create(&Default::default(), &secret).await?;
    Ok(())
}

async fn has_its_credential_and_quota(world: &World) -> Result<()> {
    let (secret, app) = (secrets(world).get(credentials::SECRET).await?, world.app(APP).await?);
    ensure!(matches!(&credentials::read(&secret)[..], [one] if one.token == GIT_TOKEN), "the credential is another");
    let owners = json!(secret.metadata.owner_references);
    ensure!(owners[0]["uid"] == app["metadata"]["uid"], "the credential would outlive its app: {owners}");
    let quota = world.get(&format!("/api/v1/namespaces/app-{APP}/resourcequotas/bko")).await?;
    ensure!(quota["spec"]["hard"]["count/cronjobs.batch"] == "17", "{quota}");
    Ok(())
}

async fn as_admin(world: &World, script: &str) -> Result<String> {
    let variables = format!("SHPYRD_URL=https://{HOST} SHPYRD_TOKEN=$(cat admin-token) SHPYRD_CA_FILE=roots.pem");
    world.sh("", &format!("unset KUBECONFIG; export {variables}\n{script}")).await
}

async fn rows(world: &World) -> Result<String> {
    let rows =
        world.sh(APP, "bko-install app pg psql db -- -Atc 'SELECT * FROM entries ORDER BY id' 2>/dev/null").await?;
    ensure!(rows.lines().count() == 2, "want two rows:\n{rows}");
    Ok(rows)
}

/// With the Job's own rights, and behind the network policies.
async fn back_up(world: &World) -> Result<()> {
    patiently(world, &format!("cd {APP}; bko-install app pg backup db")).await?;
    world.sh("", &format!("kubectl -n {OPERATOR} create job nightly --from=cronjob/bko-backup")).await?;
    let has_ended = async || {
        let status = world.get(&format!("/apis/batch/v1/namespaces/{OPERATOR}/jobs/nightly")).await?["status"].take();
        ensure!(status["succeeded"] == 1 || status["failed"].is_number(), "{status}");
        Ok(status)
    };
    let status = eventually("the Job has ended", has_ended).await?;
    let log = world.sh("", &format!("kubectl -n {OPERATOR} logs job/nightly")).await?;
    let lacks = ["not contain the data of the database", "the build history", "is missing from the source store"];
    ensure!(status["failed"].is_null() && !lacks.iter().any(|what| log.contains(what)), "{log}");
    mentions(
        &log,
        &[
            "the archive contains the data of the database db",
            "the images of apps",
            "the Redis cache",
            "the bucket files",
        ],
    )
}

async fn lose(world: &World, s3: &S3) -> Result<()> {
    let class = json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "local-2"},
        "provisioner": "bko.test/local",
    });
    write("class.json", class.to_string())?;
    location::lose(world, s3).await?;
    world.sh("", "kubectl delete storageclass local; kubectl create -f class.json").await.map(drop)
}

async fn restore(world: &World, s3: &S3) -> Result<()> {
    let printed = location::restore_ends(4, world, s3, "--map-storage-class local=local-2").await?;
    mentions(&printed, &[&format!("app {APP} is not restored"), "accept-empty"])?;
    mentions(&printed, &["everybody is signed out", EMAIL, "`bko-install token rotate`"])?;
    mentions(&world.sh(APP, "bko-install app pg backups db").await?, &["Proved"])?;
    let claim = world.get("/api/v1/namespaces/app-guestbook/persistentvolumeclaims/postgres-db").await?;
    ensure!(claim["spec"]["storageClassName"] == "local-2", "{claim}");
    Ok(())
}

async fn accept_empty_storage(world: &World) -> Result<()> {
    ensure!(world.pods(APP, "web").await?.is_empty(), "the app runs without its data");
    let script = "bko-install app redis accept-empty cache --confirm cache
        bko-install app bucket accept-empty files --confirm files";
    world.sh(APP, script).await.map(drop)
}

/// As the release `live`, after all earlier ones.
async fn comes_up(world: &World, want: &str, live: u32) -> Result<()> {
    // Its build begins with an empty cache.
    let wait = format!("kubectl -n app-{APP} wait --for=condition=Ready --timeout=8m apps.shpyrd.io/{APP}");
    patiently(world, &wait).await?;
    let app = world.app(APP).await?;
    ensure!(app["status"]["liveRelease"] == live && ready(&app)["reason"] == "Running", "{}", app["status"]);
    ensure!(rows(world).await? == want, "the rows differ from:\n{want}");
    mentions(&addons::page(world, APP).await?, &["row: the second", "counter: 0"])?;
    mentions(
        &world.sh(APP, "bko-install app releases; bko-install app config list").await?,
        &["v1", "v2", "v3", "THEME"],
    )?;
    let environment = async |number: u32| {
        let path = format!("/api/v1/namespaces/app-{APP}/secrets/{APP}-v{number}-env");
        anyhow::Ok::<Value>(world.get(&path).await?["data"].take())
    };
    ensure!(environment(live).await? == environment(2).await?, "v{live} has another environment than v2");
    has_its_credential_and_quota(world).await
}

async fn build(world: &World) -> Result<()> {
    let gateway = world.address(OPERATOR, "buildkit-operator-gateway").await?;
    let script = format!(
        "unset KUBECONFIG; . ./farm.env
        bko-install build examples/hello --gateway-ip {gateway} --repo github.com/acme/tool --builder buildctl --progress plain"
    );
    patiently(world, &script).await.map(drop)
}

async fn signs_in(world: &World) -> Result<()> {
    let verified = eventually("the old admin token works", async || as_admin(world, "bko-install audit").await).await?;
    mentions(&verified, &[EMAIL])?;
    as_admin(world, "bko-install audit --verify").await?;
    let browser = Browser::new(world.internet.visitor()?.build()?);
    sign_in::by_password(&browser, &format!("https://{HOST}/auth/signin"), EMAIL, PASSWORD).await?.is(200)?;
    let me = browser.open(&format!("https://{HOST}/api/me")).await?.is(200)?;
    mentions(&me.body, &[EMAIL])
}

/// From a file, and after its dumps have gone from the bucket too. Its image is still there, so no release is made.
async fn one_project(world: &World, s3: &S3, rows: &str) -> Result<()> {
    let dumps = s3.objects.join("one/databases");
    let script = format!(
        "(cd {APP}; bko-install app pg backup db); bko-install cluster backup --to now.tar.zst.age
        kubectl delete namespace app-{APP}; rm -r {dumps:?}
        bko-install cluster restore --file now.tar.zst.age --identity key.txt --project {APP} --conflict skip \
            --accept-empty --yes"
    );
    patiently(world, &script).await?;
    comes_up(world, rows, 3).await?;
    let database = world.object(APP, "postgres/db").await?;
    let restored = items(&database["status"]["conditions"]).iter().find(|it| it["type"] == "Restored");
    mentions(text(&restored.context("it was not restored")?["message"]), &["restored from the backup"])
}
