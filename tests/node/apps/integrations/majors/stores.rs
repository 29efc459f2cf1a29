//! Each version of Valkey and Redis serves, and its keys move to the next one.

use anyhow::{Result, ensure};

use super::{MANUAL, app};
use bko_testkit::apps::world::{World, all, mentions};

const SMALL: &str = "--persistent --size shared-m";

pub(super) async fn story(world: &World) -> Result<()> {
    let valkey = async {
        world.stage("Valkey 8: into 9", valkey_is_updated(world)).await?;
        world.stage("Valkey 9: fields that expire", a_deleted_one_comes_back(world)).await
    };
    all([valkey.await, world.stage("Redis 7: into 8", redis_is_restored(world)).await])
}

async fn ask(world: &World, store: &str, command: &str) -> Result<String> {
    app(world, 0, &format!("redis cli {store} -- {command}")).await
}

/// The store has the first key, and says this of its version.
async fn holds(world: &World, store: &str, version: &str) -> Result<()> {
    mentions(&ask(world, store, "info server").await?, &[version])?;
    mentions(&ask(world, store, "get word").await?, &["kept"])
}

async fn begin(world: &World, store: &str, flags: &str, version: &str) -> Result<()> {
    app(world, 0, &format!("redis create {store} {SMALL} {flags}")).await?;
    ask(world, store, "set word kept").await?;
    holds(world, store, version).await
}

async fn delete(world: &World, store: &str) -> Result<()> {
    app(world, 0, &format!("redis delete {store} --delete-data --confirm {store}")).await.map(drop)
}

async fn valkey_is_updated(world: &World) -> Result<()> {
    begin(world, "cache", "", "valkey_version:8.").await?;
    let update = "redis update cache --version 9";
    mentions(&std::fs::read_to_string(MANUAL)?, &[&format!("`app {update}`")])?;
    app(world, 0, "redis backup cache").await?;
    app(world, 0, update).await?;
    holds(world, "cache", "valkey_version:9.").await
}

/// Its version went with it, and the default one cannot read its backup.
async fn a_deleted_one_comes_back(world: &World) -> Result<()> {
    ask(world, "cache", "hsetex session ex 9000 fields 1 user 7").await?;
    mentions(&app(world, 0, "redis backup cache").await?, &["Proved"])?;
    delete(world, "cache").await?;
    mentions(&app(world, 1, "redis restore cache --as again").await?, &["redis update again --version"])?;
    app(world, 0, "redis update again --version 9").await?;
    holds(world, "again", "valkey_version:9.").await?;
    let left = ask(world, "again", "httl session fields 1 user").await?;
    ensure!(left.trim().parse::<u32>().is_ok_and(|seconds| seconds > 8000), "the field expires in {left}");
    delete(world, "again").await
}

async fn redis_is_restored(world: &World) -> Result<()> {
    begin(world, "old", "--engine redis", "redis_version:7.").await?;
    app(world, 0, "redis backup old").await?;
    delete(world, "old").await?;
    app(world, 0, "redis restore old --as new --engine redis --version 8").await?;
    holds(world, "new", "redis_version:8.").await?;
    mentions(&app(world, 0, "redis backup new").await?, &["Proved"])
}
