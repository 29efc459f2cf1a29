//! The life of one server: a push, a rehearsal, a preview, `cluster verify`, backups, its loss, its restore and a
//! loss of power. Its owner has installed k3s, and runs `cluster prepare` and `cluster init`.

mod first_packet;
mod host;
mod shop;
mod upkeep;

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::s3::{BUCKET, S3};
use bko_testkit::{ADDRESS, Node, eventually, k3s};
use serde_json::json;

use self::shop::APP;
use crate::apps::server::owner;
use crate::apps::{filled, verify};
use bko_testkit::apps::forge::Forge;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::location::{self, PREFIX};
use bko_testkit::apps::world::{CLIENTS, World, all, mentions, write};

pub(crate) async fn a_server_is_used_backed_up_lost_and_restored(node: Arc<Node>) -> Result<()> {
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    World::tell(node, async |world| Box::pin(story(world, &s3)).await).await
}

/// The stages run one after another, because the server has two CPUs and runs one build at a time.
async fn story(world: &World, s3: &S3) -> Result<()> {
    let refused = stage(world, "init beside Traefik", host::a_stock_k3s_is_refused(world)).await;
    stage(world, "prepare", host::prepare_adds_what_check_misses(world)).await?;
    let (forge, printed) = stage(world, "init with a backup location", install(world, s3)).await?;
    let signed_up = stage(world, "the owner signs up", owner::the_link_works_once(world, &printed)).await;
    let checked = stage(world, "cluster check", host::check_misses_nothing(world)).await;
    let installed = all([refused, signed_up, checked]);
    stage(world, "git push of an app with a database and a volume", shop::push(world)).await?;
    stage(world, "a rehearsal", shop::rehearse(world)).await?;

    let previewed = stage(world, "a preview of a pull request", shop::preview(world, &forge)).await;
    let disconnected = stage(world, "the preview is removed", shop::disconnect(world)).await;
    let verified = stage(world, "cluster verify", verify_passes(world)).await;
    let cleaned = stage(world, "cluster verify has left nothing", nothing_of_verify_is_left(world, s3)).await;
    let backed_up = stage(world, "backups", back_up(world)).await;
    if backed_up.is_err() {
        return all([installed, previewed, disconnected, verified, cleaned, backed_up]);
    }
    let safe = stage(world, "everything is safe", filled::all_is_safe(world)).await;
    let restored = async {
        world.stage("the server is lost", lose(world)).await?;
        stage(world, "cluster restore", restore(world, s3)).await?;
        Box::pin(upkeep::story(world)).await
    };
    all([installed, previewed, disconnected, verified, cleaned, safe, restored.await])
}

/// Prints the cluster's state right after a failure, since the loss of the server erases it.
async fn stage<T>(world: &World, what: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
    let outcome = world.stage(what, work).await;
    if outcome.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    outcome
}

/// Also returns what `init` has printed.
async fn install<'a>(world: &'a World, s3: &S3) -> Result<(Forge<'a>, String)> {
    let node = &world.node;
    let (clients, base_image) = (node.archive("clients.tar")?, format!("library/{CLIENTS}"));
    let (forge, ..) = tokio::try_join!(
        Forge::start(world),
        location::prepare(world, s3),
        verify::provide_images(world),
        node.push(&clients, &base_image),
    )?;
    // Gitea has a private address, which the manual says to open with these two values.
    let network = format!("{ADDRESS}/32");
    let to_gitea = json!({"to": [{"ipBlock": {"cidr": network}}], "ports": [{"port": forge.port()?}]});
    // A log is replayed by the version that wrote it, and the tools' image of 17 really has 15.
    let postgres = node.archive("postgres.tar")?;
    let values = json!({
        "apps": {
            "credentials": {"allowedNetworks": [network]},
            "addons": {"images": {"postgres": {"15": postgres.reference()}}},
        },
        "networkPolicy": {"extraEgress": [to_gitea]},
    });
    write("server.yaml", values.to_string())?;
    let line =
        world.server_line(&format!("--set apps.routing.domain={DOMAIN} --values backup.yaml --values server.yaml"));
    Ok((forge, world.ends(0, "", &owner::at_a_terminal(&line)).await?))
}

async fn verify_passes(world: &World) -> Result<()> {
    let dns = world.internet.dns.address();
    let script = format!("SSL_CERT_FILE=roots.pem bko-install cluster verify --timeout 5m --dns-server {dns}");
    let report = world.ends(0, "", &script).await?;
    eprintln!("{report}");
    mentions(&report, &["ok    rehearsal", "ok    volume", "ok    removal", " 0 skipped, 0 failed"])
}

async fn nothing_of_verify_is_left(world: &World, s3: &S3) -> Result<()> {
    let stored = Vec::from_iter(s3.list(PREFIX).await?.into_keys().filter(|key| key.contains("verify-")));
    ensure!(stored.is_empty(), "the backup location still has {stored:#?}");
    // The provisioner deletes a volume's folder some time after its claim.
    let script = format!("kubectl get namespaces,pv,jobs,deployments,pods -A --show-labels; ls {}", k3s::STORAGE);
    eventually("its objects and its folders are gone", async || {
        let listed = world.sh("", &script).await?;
        let left = Vec::from_iter(listed.lines().filter(|line| line.contains("verify-")));
        ensure!(left.is_empty(), "these are left: {left:#?}");
        Ok(())
    })
    .await
}

/// The rehearsal has already dumped the database.
async fn back_up(world: &World) -> Result<()> {
    for verb in ["volumes backup files", "pg backups db"] {
        mentions(&world.ends(0, "", &format!("bko-install app --app {APP} {verb}")).await?, &["Proved"])?;
    }
    let script = format!(
        "kubectl -n app-{APP} wait postgres/db --for=condition=Log --timeout=3m
        bko-install cluster backup"
    );
    mentions(&world.ends(0, "", &script).await?, &["the archive contains the image of v"])
}

async fn lose(world: &World) -> Result<()> {
    k3s::reinstall(&world.node).await?;
    let left = world.sh("", &format!("kubectl get namespaces -o name; ls {}", k3s::STORAGE)).await?;
    ensure!(!left.contains("app-") && !left.contains("bko-"), "the new server has:\n{left}");
    Ok(())
}

/// `--take-over` saves the minutes in which a restore makes sure that the old server is silent.
async fn restore(world: &World, s3: &S3) -> Result<()> {
    let (endpoint, dns) = (s3.endpoint(), world.internet.dns.address());
    // A restore waits up to six hours for its apps.
    let script = format!(
        "set -a; . ./s3.env
        timeout 12m bko-install cluster restore --from s3://{BUCKET}/{PREFIX} --s3-endpoint {endpoint} \
            --identity key.txt --dns-server {dns} --take-over --yes 2>&1"
    );
    let printed = world.ends(0, "", &script).await?;
    all([mentions(&printed, &[&format!("is responding at {}", shop::url(APP))]), shop::has_its_data(world).await])
}
