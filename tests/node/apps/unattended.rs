//! One server without an operator, on its bad days. Each story gets a k3s node with the profile `server`, a backup
//! location, a receiver of notifications, and an app that takes requests and writes rows.

pub(crate) mod deploys;
pub(crate) mod faults;
pub(crate) mod full_disk;
pub(crate) mod full_tmp;
pub(crate) mod full_volume;
pub(crate) mod pg_upgrade;
pub(crate) mod pull_requests;
pub(crate) mod wiped_disks;
pub(crate) mod witness;

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use bko_testkit::receivers::{Https, Mode};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, ROOT};
use serde_json::{Value, json};

use bko_testkit::apps::location;
use bko_testkit::apps::world::{CLIENTS, World, write};

/// An installed server, and the services outside of it.
pub(crate) struct Server {
    /// The backup location, which stops when it is dropped.
    _s3: S3,
    /// The receiver `ops`, whose records are the notifications.
    pub(crate) hook: Https,
}

impl Server {
    /// Prepares the node, installs the platform with these additional values, and deploys the witness.
    ///
    /// Builds find `busybox:1.37` and [`CLIENTS`]. A database needs `--version 15` for its log to be replayed, because
    /// the tools' image of 17 really has 15.
    pub(crate) async fn install(world: &World, values: Value) -> Result<Self> {
        let node = &world.node;
        let s3 = S3::start(node.tools(), ADDRESS).await?;
        world.stage("prepare", world.prepare_server()).await?;
        let (clients, base_image) = (node.archive("clients.tar")?, format!("library/{CLIENTS}"));
        tokio::try_join!(location::prepare(world, &s3), world.import("restic.tar"), node.push(&clients, &base_image))?;

        let postgres = node.archive("postgres.tar")?;
        let images = json!({"apps": {"addons": {"images": {"postgres": {"15": postgres.reference()}}}}});
        write("images.yaml", images.to_string())?;
        write("story.yaml", values.to_string())?;
        // Warnings of old versions would come as the calendar advances.
        let flags = "--set notify.ageWarnings=false --values backup.yaml --values images.yaml --values story.yaml";
        world.stage("init", world.install_server(flags)).await?;

        let hook = Https::start(Mode::Take).await?;
        let add = format!("bko-install cluster notify add ops --webhook --ca-file {ROOT}/pki/ca.crt");
        world.sh("", &format!("echo {}/ops | {add}", hook.url)).await?;
        world.stage("the witness is deployed", witness::deploy(world)).await?;
        Ok(Self { _s3: s3, hook })
    }
}

/// Runs a story, and prints the state of the data and the disk if it fails.
pub(crate) async fn run(node: Arc<Node>, story: impl AsyncFnOnce(&World) -> Result<()>) -> Result<()> {
    World::tell(node, async |world| {
        let outcome = Box::pin(story(world)).await;
        if outcome.is_err() {
            let usage = world.sh("", "set +e; bko-install cluster usage; bko-install cluster notify list; true").await;
            eprintln!("{}\n{}", location::state(world).await, usage.unwrap_or_default());
        }
        outcome
    })
    .await
}

/// Repeats a check until it passes, for waits that are longer than `eventually` allows.
pub(crate) async fn within<T>(minutes: u64, what: &str, mut check: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + Duration::from_secs(minutes * 60);
    loop {
        match check().await {
            Ok(seen) => return Ok(seen),
            Err(error) if Instant::now() > deadline => {
                return Err(error.context(format!("not within {minutes} minutes: {what}")));
            }
            Err(_) => tokio::time::sleep(Duration::from_secs(3)).await,
        }
    }
}
