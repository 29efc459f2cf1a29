//! The commands of a release, run by the real launcher in an image whose runtime lies only in a layer.

use std::collections::BTreeMap;

use bko_apps_core::api::{Image, Process};
use bko_apps_core::config::Config;
use bko_apps_core::{image, launcher, validate};
use bko_base::shell::command_line;
use serde_json::{Value, json};

use crate::builder::buildpacks::builder;
use crate::builder::world::{Built, World};

struct App {
    world: World,
    built: Built,
    image: Image,
    processes: BTreeMap<String, Process>,
}

impl App {
    /// `processes` are the App's settings of that name.
    async fn build(procfile: &str, processes: Value) -> Self {
        let world = World::start().await;
        world.write("secrets/TOKEN", "canary-token");
        let env = json!([{"name": "GREETING", "value": "hello"}]);
        let settings = json!({"builder": builder(&world).await, "secrets": ["TOKEN"], "env": env});
        let source = world.archive(&[
            ("app.toy", "one"),
            ("Procfile", procfile),
            ("start", "toy-server"),
            ("stop.sh", include_str!("stop.sh")),
        ]);
        let built = world.build(source, settings).await.succeeded();
        let image = image::describe(world.image(&built), &world.inspect(&built, "--config"), Vec::new());
        let image = image::with_procfile(image, &built.report.procfile);
        let processes = serde_json::from_value(processes).unwrap();
        let processes = validate::resolve(&processes, &image, &Config::default()).unwrap();
        Self { world, built, image, processes }
    }

    async fn assert_drains(&self, name: &str) {
        let command = command_line(&self.processes[name].command);
        let steps = format!("RUN exec sh stop.sh {command} >/tmp/said");
        let events = self.world.file_after(&self.built, &steps, "/tmp/said").await;
        assert_eq!(events, "up\ngot SIGTERM\ndrained\n", "{name}: {command}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_an_app_of_buildpacks_drains_and_its_commands_find_the_runtime() {
    let settings = json!({"list": {"command": ["toy", "list"], "healthCheck": {"command": ["toy", "check"]}}});
    let app = App::build("runner: npm start\n", settings).await;
    app.assert_drains("runner").await;

    let list = &app.processes["list"];
    let shell = launcher::launched(&app.image, vec!["toy".into(), "shell".into()]);
    let commands = [&list.command, &list.health_check.as_ref().unwrap().command, &shell];
    let script = commands.map(|words| command_line(words.as_slice())).join("; ");
    let said = app.world.run_in(&app.built, &format!("id -un; command -v toy; {script}")).await;
    assert_eq!(said, "heroku\nhello list ONE\nhello check ONE\nhello shell ONE\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=soak"]
async fn in_soak_every_form_of_command_gets_one_sigterm_and_drains() {
    let procfile = "plain: toy-server\npipe: toy-server | cat\nchain: toy migrate && npm start\n\
                    background: toy-server & wait\nscript: sh start\n";
    let app = App::build(procfile, json!({"list": {"command": ["npm", "start"]}})).await;
    for name in ["start", "plain", "pipe", "chain", "background", "script", "list"] {
        app.assert_drains(name).await;
    }
    // With a clock in the Procfile the toy declares no process type.
    App::build("clock: toy-server\n", json!({})).await.assert_drains("clock").await;
}
