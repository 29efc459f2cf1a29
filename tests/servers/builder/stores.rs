//! What a buildpack keeps in its `store.toml`. The test is the controller: it puts an image's label into the Secret.

use bko_apps_core::stores::{self, KEY, LABEL, LARGEST, LAST_BUILDER};
use serde_json::{Value, json};

use crate::builder::buildpacks::builder;
use crate::builder::servers::STORE_TOKEN;
use crate::builder::world::{Built, World};

/// A world, and the settings for as many names of one builder. Each name has a cache of its own, which begins empty.
async fn start<const N: usize>(tags: [&str; N]) -> (World, [Value; N]) {
    let world = World::start().await;
    world.write("secrets/TOKEN", "canary-token");
    let image = builder(&world).await;
    let env = json!([{"name": "GREETING", "value": "hello"}]);
    let named = |tag| json!({"builder": image.replace('@', &format!(":{tag}@")), "secrets": ["TOKEN"], "env": env});
    (world, tags.map(named))
}

async fn build(world: &World, settings: &Value, files: &[(&str, &str)]) -> Built {
    world.build(world.archive(&[&[("app.toy", "")], files].concat()), settings.clone()).await
}

/// The stores that an image returns, and the key that its app has.
async fn outcome(world: &World, built: Built) -> (String, String) {
    let built = built.succeeded();
    let config = world.inspect(&built, "--config");
    assert!(!config.to_string().contains("canary"), "{config}");
    let stores = stores::open(STORE_TOKEN, config["config"]["Labels"][LABEL].as_str().unwrap()).unwrap();
    (String::from_utf8(stores).unwrap(), world.run_in(&built, "cat key").await.trim().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_a_key_outlives_the_cache_and_the_builder() {
    let (world, [first, other]) = start(["first", "other"]).await;
    let (stores, key) = outcome(&world, build(&world, &first, &[("keeps", "")]).await).await;
    assert!(key.starts_with("canary-") && stores.contains(&key), "{stores}");
    world.write(&format!("buildpacks/{KEY}"), &stores);
    let built = build(&world, &other, &[("keeps", ""), ("tells", "")]).await;
    assert!(built.log.contains("toy: the key is ***") && !built.log.contains("is reused"), "{}", built.log);
    assert_eq!(outcome(&world, built).await, (stores, key));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=soak"]
async fn in_soak_a_key_that_only_a_cache_has_is_found_and_the_projects_own_comes_first() {
    let (world, [old, named, default]) = start(["old", "named", "default"]).await;
    let keeps = [("keeps", "")];
    // Nothing is put into the Secret, as with 58f59f6.
    let cached = outcome(&world, build(&world, &old, &keeps).await).await;
    assert_eq!(outcome(&world, build(&world, &old, &keeps).await).await, cached);

    let mut order = world.order(world.archive(&[("app.toy", ""), ("keeps", "")]), default);
    order["defaultBuilder"] = old["builder"].clone();
    assert_eq!(outcome(&world, world.finish(&mut world.job(&order)).await).await, cached);

    assert_ne!(outcome(&world, build(&world, &named, &keeps).await).await, cached);
    world.write(&format!("buildpacks/{LAST_BUILDER}"), old["builder"].as_str().unwrap());
    assert_eq!(outcome(&world, build(&world, &named, &keeps).await).await, cached);

    // The store of a buildpack that does not run stays, up to the limit.
    let idle = format!("[metadata]\nnotes = \"{}\"\n", "x".repeat(LARGEST - 200));
    let own = json!({"idle": idle, "test_toy": "[metadata]\nkey = \"canary-of-the-project\"\n"}).to_string();
    world.write(&format!("buildpacks/{KEY}"), &own);
    assert_eq!(outcome(&world, build(&world, &old, &keeps).await).await, (own, "canary-of-the-project".into()));
    let more = format!("more = \"{}\"\n", "y".repeat(200));
    let cause = build(&world, &old, &[("keeps", &more)]).await.failed("BuildFailed").cause;
    assert!(cause.contains("store.toml files, mostly idle, and the limit is 32768"), "{cause}");
}
