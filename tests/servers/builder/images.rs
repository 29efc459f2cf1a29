//! The images of processes that have their own builds.

use bko_apps_core::job::Report;
use serde_json::{Value, json};

use crate::builder::world::{Built, SHELL, World};

/// An API that is built from the top with a target and an argument, and a front end in a folder of its own.
fn order(world: &World, api: &str, web: &str, commit: &str) -> Value {
    let api_file = format!(
        "FROM scratch AS prod\n{}WORKDIR /srv\nCOPY api/version .\nARG WORDS\nRUN echo $WORDS > words && test $(cat version) != 0\n\
         CMD [\"serve\"]\nFROM scratch AS other\n",
        SHELL.trim_start_matches("FROM scratch\n"),
    );
    let files = [
        ("ops/note", ""),
        ("api/Dockerfile", api_file.as_str()),
        ("api/Dockerfile.dockerignore", "web\n"),
        ("api/version", api),
        ("web/Dockerfile", "FROM scratch\nCOPY version /\nUSER 7\n"),
        ("web/version", web),
    ];
    let mut source = world.archive(&files);
    (source["subPath"], source["blob"]["ref"]) = ("ops".into(), commit.into());
    let env = json!([{"name": "WORDS", "value": "hello"}]);
    let api = json!({"context": "..", "dockerfile": "api/Dockerfile", "target": "prod", "env": env});
    let images = json!([{"processes": ["api"], "build": api}, {"processes": ["web"], "build": {"context": "../web"}}]);
    let mut order = world.order(source, json!({}));
    (order["processes"], order["parallel"]) = (json!({"images": images, "skipsAppImage": true}), 2.into());
    order
}

async fn build(world: &World, order: &Value) -> Built {
    let built = world.finish(&mut world.job(order)).await;
    assert!(built.report.images.len() == 2 && built.report.digest.is_none(), "{}", built.log);
    built
}

/// One of its images, as the build of a single one.
fn single(built: &Built, index: usize) -> Built {
    let digest = Some(built.report.images[index].digest.clone());
    Built { report: Report { digest, ..Report::default() }, log: String::new() }
}

fn kept(before: &Built, after: &Built) -> Vec<bool> {
    before.report.images.iter().zip(&after.report.images).map(|(old, new)| old.digest == new.digest).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn two_images_are_built_at_once_and_the_untouched_one_keeps_its_digest() {
    let world = World::start().await;
    let first = build(&world, &order(&world, "1", "2", "a")).await;
    assert_eq!(world.run_in(&single(&first, 0), "cat version words && id -u").await, "1hello\n1000\n");
    assert_eq!(world.file_after(&single(&first, 1), "", "/version").await, "2");
    assert!(first.log.contains("build | [api] #") && first.log.contains("build | [web] #"), "{}", first.log);
    assert!(first.report.steps.iter().any(|step| step.name.starts_with("web [1/1] COPY")), "{:?}", first.report.steps);

    // The daemon's cache alone gives the same digest, with the layers of the added user.
    let cached = build(&world, &order(&world, "1", "3", "b")).await;
    assert_eq!(kept(&first, &cached), [true, false], "{}", cached.log);

    // With the hash of its inputs, no step of it runs, so it needs no cache.
    let (api, mut next) = (&first.report.images[0], order(&world, "1", "4", "c"));
    let web = &first.report.images[1];
    next["reusable"] = json!({api.inputs.as_str(): api.digest, web.inputs.as_str(): web.digest});
    let reused = build(&world, &next).await;
    assert_eq!(kept(&first, &reused), [true, false]);
    assert!(!reused.log.contains("[api] #") && reused.log.ends_with("; unchanged: api\n"), "{}", reused.log);
    assert_eq!(world.file_after(&single(&reused, 1), "", "/version").await, "4");

    // An image that the registry has lost is built again.
    next["reusable"] = json!({api.inputs.as_str(): format!("sha256:{}", "0".repeat(64))});
    let lost = build(&world, &next).await;
    assert!(!lost.report.images[0].reused && lost.report.images[0].digest == api.digest, "{}", lost.log);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failure_names_its_image() {
    let world = World::start().await;
    let mut order = order(&world, "0", "1", "a");
    let failure = world.finish(&mut world.job(&order)).await.failed("BuildFailed");
    assert!(failure.step.as_ref().is_some_and(|step| step.starts_with("api [prod ")), "{failure:?}");
    order["processes"]["images"][1]["build"]["context"] = "../wbe".into();
    let failure = world.finish(&mut world.job(&order)).await.failed("InvalidSource");
    assert!(failure.cause.starts_with("web: build.context \"../wbe\" is not a folder"), "{failure:?}");
}
