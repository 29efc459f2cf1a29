//! The real lifecycle and launcher, in a builder with one toy buildpack.

use std::path::Path;
use std::process::Command;

use bko_apps_core::api::Strategy;
use bko_testkit::service::finish;
use serde_json::{Value, json};

use crate::daemon::tools;
use crate::world::{SHELL, World};

pub(crate) async fn builder(world: &World) -> String {
    let run = world.publish("run", &format!("{SHELL}USER 1002:1000\n")).await;
    let toy = Path::new(env!("CARGO_MANIFEST_DIR")).join("builder/toy");
    let files = [tools().join("lifecycle"), tools().join("launcher"), toy];
    std::fs::create_dir_all(world.path("own/cnb/lifecycle")).unwrap();
    std::fs::create_dir_all(world.path("own/cnb/buildpacks/test_toy")).unwrap();
    for (file, place) in files.iter().zip(["lifecycle", "lifecycle", "buildpacks/test_toy/1.0.0"]) {
        finish(Command::new("cp").arg("-r").arg(file).arg(world.path("own/cnb").join(place))).unwrap();
    }
    for phase in ["detector", "builder"] {
        std::os::unix::fs::symlink("lifecycle", world.path("own/cnb/lifecycle").join(phase)).unwrap();
    }
    world.write("own/cnb/order.toml", "[[order]]\n[[order.group]]\nid = 'test/toy'\nversion = '1.0.0'\n");
    world.write("own/cnb/run.toml", &format!("[[images]]\nimage = '{run}'\n"));
    world.write("own/os-release", "ID=toyos\nVERSION_ID=\"1.5\"\n");
    let rest = "RUN mkdir -m 1777 /tmp\nCOPY os-release /etc/\nCOPY cnb /cnb\nENV CNB_USER_ID=1001 CNB_GROUP_ID=1000\nUSER 1001:1000\n";
    world.publish("builder", &format!("{SHELL}{rest}")).await
}

#[tokio::test(flavor = "multi_thread")]
async fn buildpacks_make_an_image_of_their_launch_layers_and_keep_their_cache() {
    let world = World::start().await;
    world.write("secrets/TOKEN", "canary-token");
    let env = json!([{"name": "GREETING", "value": "hello"}]);
    let settings = json!({"builder": builder(&world).await, "secrets": ["TOKEN"], "env": env});

    let mut source = world.archive(&[
        ("app.toy", "one"),
        ("Procfile", "not for the toy"),
        (".dockerignore", "Procfile\nnotes"),
        ("notes", ""),
    ]);
    source["blob"]["ref"] = "0a1b".into();
    let cold = world.build(source, settings.clone()).await.succeeded();
    assert_eq!(cold.report.strategy, Some(Strategy::Buildpacks));
    assert_eq!(cold.log.matches("toy: user 1001, token of 12 bytes").count(), 1, "{}", cold.log);
    let look = "web; /cnb/process/worker; id -u; stat -c %u . compiled; ls /layers/test_toy; \
                [ ! -e /platform ] && [ ! -e notes ] && [ -e Procfile ]";
    assert_eq!(world.run_in(&cold, look).await, "hello web ONE\nhello worker ONE\n1002\n1001\n1001\nruntime\n");
    assert!(cold.log.contains("toy: commit 0a1b for linux on toyos 1.5\n"), "{}", cold.log);
    assert!(cold.log.contains("warning: line 1 of the Procfile"), "{}", cold.log);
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
