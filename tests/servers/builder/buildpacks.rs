//! The real lifecycle and launcher, in a builder with one toy buildpack.

use std::path::Path;
use std::process::Command;

use bko_apps_core::api::Strategy;
use bko_testkit::service::finish;
use serde_json::{Value, json};

use crate::builder::world::{SHELL, World};
use bko_testkit::daemon::tools;

/// The start of a Dockerfile for both images. Like Heroku's, they have bash, dash as `/bin/sh`, and no language.
fn base(world: &World) -> String {
    world.write("own/system/etc/passwd", "root:x:0:0::/root:/bin/bash\nheroku:x:1000:1000::/home/heroku:/bin/bash\n");
    world.write("own/system/etc/group", "root:x:0:\nheroku:x:1000:\n");
    let copy = "for file in /bin/bash /bin/dash $(ldd /bin/bash /bin/dash | grep -o '[[:space:]]/[^ ]*'); do \
                install -D $file .$file; done";
    finish(Command::new("sh").args(["-ec", copy]).current_dir(world.path("own/system"))).unwrap();
    format!("{SHELL}COPY system /\nRUN ln -sf dash /bin/sh && mkdir -m 1777 /tmp\n")
}

pub(crate) async fn builder(world: &World) -> String {
    builder_with(world, "heroku", "").await
}

/// `run_user` is the `USER` of the run image, and `groups` follow the toy's in the builder's order.
pub(crate) async fn builder_with(world: &World, run_user: &str, groups: &str) -> String {
    let base = base(world);
    let run = world.publish("run", &format!("{base}USER {run_user}\n")).await;
    let toy = Path::new(env!("CARGO_MANIFEST_DIR")).join("servers/builder/toy");
    let files = [tools().join("lifecycle"), tools().join("launcher"), toy];
    std::fs::create_dir_all(world.path("own/cnb/lifecycle")).unwrap();
    std::fs::create_dir_all(world.path("own/cnb/buildpacks/test_toy")).unwrap();
    for (file, place) in files.iter().zip(["lifecycle", "lifecycle", "buildpacks/test_toy/1.0.0"]) {
        finish(Command::new("cp").arg("-r").arg(file).arg(world.path("own/cnb").join(place))).unwrap();
    }
    for phase in ["detector", "builder"] {
        std::os::unix::fs::symlink("lifecycle", world.path("own/cnb/lifecycle").join(phase)).unwrap();
    }
    world.write(
        "own/cnb/order.toml",
        &format!("[[order]]\n[[order.group]]\nid = 'test/toy'\nversion = '1.0.0'\n{groups}"),
    );
    world.write("own/cnb/run.toml", &format!("[[images]]\nimage = '{run}'\n"));
    world.write("own/os-release", "ID=toyos\nVERSION_ID=\"1.5\"\n");
    let rest = "COPY os-release /etc/\nCOPY cnb /cnb\nENV CNB_USER_ID=1000 CNB_GROUP_ID=1000\nUSER heroku\n";
    world.publish("heroku/builder", &format!("{base}{rest}")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn buildpacks_make_an_image_of_their_launch_layers_and_keep_their_cache() {
    let world = World::start().await;
    world.write("secrets/TOKEN", "canary-token");
    let env = json!([{"name": "GREETING", "value": "hello"}]);
    // Other makers run an app as another user than the one that builds it.
    let builder = builder_with(&world, "1002:1000", "").await;
    let settings = json!({"builder": builder, "secrets": ["TOKEN"], "env": env});

    let mut source = world.archive(&[
        ("app.toy", "one"),
        ("Procfile", "not for the toy"),
        (".dockerignore", "Procfile\nnotes"),
        ("notes", ""),
        (".profile.d/path.sh", ""),
    ]);
    source["blob"]["ref"] = "0a1b".into();
    let cold = world.build(source, settings.clone()).await.succeeded();
    assert_eq!(cold.report.strategy, Some(Strategy::Buildpacks));
    assert_eq!(cold.log.matches("toy: user 1000, token of 12 bytes").count(), 1, "{}", cold.log);
    let look = "web; /cnb/process/worker; id -u; stat -c %u . compiled; ls /layers/test_toy; \
                [ ! -e /platform ] && [ ! -e notes ] && [ -e Procfile ]";
    assert_eq!(world.run_in(&cold, look).await, "hello web ONE\nhello worker ONE\n1002\n1000\n1000\nruntime\n");
    assert!(cold.log.contains("toy: commit 0a1b for linux on toyos 1.5\n"), "{}", cold.log);
    assert!(cold.log.contains("warning: line 1 of the Procfile"), "{}", cold.log);
    assert!(cold.log.contains("warning: .profile.d: this file is not read"), "{}", cold.log);
    let config = world.inspect(&cold, "--config");
    assert_eq!(config["config"]["Entrypoint"], json!(["/cnb/process/worker"]));
    let label = config["config"]["Labels"]["io.buildpacks.build.metadata"].as_str().unwrap();
    assert_eq!(serde_json::from_str::<Value>(label).unwrap()["buildpack-default-process-type"], "worker");
    let analyzed = format!("arch = \"{}\"", config["architecture"].as_str().unwrap());
    assert!(cold.log.contains(&analyzed), "{}", cold.log);
    let processes = bko_apps_core::image::describe(world.image(&cold), &config, Vec::new()).processes;
    assert_eq!(processes["worker"], ["/cnb/process/worker"]);

    // With a clock in the Procfile the toy declares no process type.
    let mut source = world.archive(&[("app.toy", "two"), ("own/Procfile", "clock: toy 'a b' && echo $PWD")]);
    source["appPath"] = "own".into();
    let warm = world.build(source, settings.clone()).await.succeeded();
    assert!(warm.log.contains("toy: runtime is reused"), "{}", warm.log);
    assert_eq!(world.run_in(&warm, &warm.report.procfile["clock"]).await, "hello a b TWO\n/workspace\n");

    world.build(world.archive(&[]), settings).await.failed("NothingToBuild");
}
