//! The whole backup location of a release is restored. `tests/released/README.md` tells how it was recorded.

use std::sync::Arc;

use anyhow::Result;
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node};

use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, mentions, write};

pub(crate) async fn the_location_of_d646bee_is_restored_whole(node: Arc<Node>) -> Result<()> {
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    World::tell(node, async |world| Box::pin(story(world, &s3)).await).await
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    let folder = std::path::absolute("tests/released/d646bee")?;
    s3.upload(world.node.tools(), &folder.join("backups"), location::PREFIX).await?;
    write("key.txt", std::fs::read(folder.join("key.txt"))?)?;
    write("s3.env", s3.credentials.map(|(name, value)| format!("{name}={value}\n")).concat())?;
    tokio::try_join!(world.import("restic.tar"), world.import("rclone.tar"))?;
    // The log is replayed by the version that has written it, and the tools' image of 17 really has 15.
    let postgres = world.node.archive("postgres.tar")?.reference().to_owned();
    let flags = format!(
        "--image {} --values values.yaml --set backup.endpoint={} --set delivery.enabled=false \
         --set prometheus.enabled=false --set apps.drains.enabled=false --set apps.buckets.enabled=false \
         --set apps.addons.images.postgres.15={postgres}",
        world.node.own_image().await?,
        s3.endpoint()
    );
    // An app whose image is missing would be built again, and get a later release.
    let printed = location::restore(world, s3, &flags).await?;
    mentions(
        &printed,
        &["\napp hello: v1 is responding at", "\napp notes: v2 is responding at", "\napp blog: v1 is responding at"],
    )?;

    // The restore waits for the data of a Redis that no app is bound to, but not for its server.
    let script = "kubectl -n app-notes wait redis/cache --for=condition=Ready --timeout=2m
        kubectl -n app-notes exec deployment/notes-web -- cat message.txt /files/note.txt
        bko-install app --app notes pg psql db -- -Atc \"SELECT string_agg(word, ' ' ORDER BY id) FROM notes\"
        bko-install app --app notes redis cli cache -- get counter";
    mentions(&world.sh("", script).await?, &["The second push.\na stored file\nfirst second\n41"])
}
