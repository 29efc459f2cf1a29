//! One image for two architectures. The second daemon only says that it is for arm64, and runs this machine's programs.

use std::sync::LazyLock;

use bko_apps_core::job::Report;
use serde_json::json;

use crate::builder::buildpacks::builder;
use crate::builder::world::{Built, SHELL, World};
use bko_testkit::daemon::{Daemon, daemon, start};

static ARM64: LazyLock<Daemon> =
    LazyLock::new(|| start(daemon().authority.clone(), "[worker.oci]\nplatforms = ['linux/arm64']\n"));

/// The images of an index, each with its architecture.
fn images(world: &World, built: &Built) -> Vec<(String, Built)> {
    let index = world.inspect(built, "--no-tags");
    let entries = index["manifests"].as_array().unwrap().iter().map(|entry| {
        let report = Report { digest: entry["digest"].as_str().map(Into::into), ..Report::default() };
        (entry["platform"]["architecture"].as_str().unwrap().to_owned(), Built { report, log: String::new() })
    });
    entries.collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=soak"]
async fn in_soak_an_index_has_each_architecture_that_the_dockerfile_makes_and_no_other() {
    let world = World::start().await;
    let base = world.publish("one-architecture", SHELL).await;
    world.servers.state().arm64 = Some(ARM64.address);
    let both = json!({"arch": ["amd64", "arm64"]});
    let build = async |text: &str| world.build(world.archive(&[("Dockerfile", text)]), both.clone()).await;

    let built = build(&format!("{SHELL}ARG TARGETARCH\nRUN echo $TARGETARCH > /for\n")).await.succeeded();
    assert_eq!(built.report.total_steps, 6, "{}", built.log);
    let made = images(&world, &built);
    assert_eq!(Vec::from_iter(made.iter().map(|(arch, _)| arch.as_str())), ["amd64", "arm64"]);
    for (arch, image) in &made {
        assert_eq!(world.run_in(image, "cat /for; id -u").await, format!("{arch}\n1000\n"));
    }

    for from in [format!("FROM {base}"), format!("FROM --platform=linux/amd64 {base}")] {
        let built = build(&format!("{from}\nUSER 7\n")).await.succeeded();
        assert!(built.log.contains("warning: the build for arm64 produced an image for amd64"), "{}", built.log);
        assert_eq!(Vec::from_iter(images(&world, &built).into_iter().map(|(arch, _)| arch)), ["amd64"]);
    }

    let failed = build(&format!("{SHELL}ARG TARGETARCH\nRUN [ $TARGETARCH = amd64 ]\nUSER 7\n")).await;
    let failure = failed.failed("BuildFailed");
    assert!(failure.cause.starts_with("for arm64, which `build.arch: [amd64]` excludes: "), "{}", failure.cause);
    assert!(failure.step.unwrap().starts_with("arm64 ["), "{}", failed.log);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=soak"]
async fn in_soak_buildpacks_give_both_architectures_the_key_that_they_draw() {
    let world = World::start().await;
    world.servers.state().arm64 = Some(ARM64.address);
    world.write("secrets/TOKEN", "canary-token");
    let (builder, env) = (builder(&world).await, json!([{"name": "GREETING", "value": "hello"}]));
    let settings = json!({"arch": ["amd64", "arm64"], "builder": builder, "secrets": ["TOKEN"], "env": env});
    let built = world.build(world.archive(&[("app.toy", ""), ("keeps", "")]), settings).await.succeeded();
    let mut keys = Vec::new();
    for (arch, image) in images(&world, &built) {
        assert!(built.log.contains(&format!("arch = \"{arch}\"")), "{}", built.log);
        keys.push(world.run_in(&image, "cat key").await);
    }
    assert!(keys.len() == 2 && keys[0].starts_with("canary-") && keys[0] == keys[1], "{keys:?}");
}
