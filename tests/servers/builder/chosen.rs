//! Buildpacks that an app chooses, under the real lifecycle. They stand in for Heroku's, and only say that they ran.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use crate::builder::world::{Built, World};

const NODE: (&str, &str) = ("package.json", "{}");
const PYTHON: (&str, &str) = ("requirements.txt", "");
const RUBY: (&str, &str) = ("Gemfile", "");
const RUBY_GROUP: &str = "[[order]]\n[[order.group]]\nid = 'heroku/nodejs'\nversion = '1.10.0'\noptional = true\n\
                          [[order.group]]\nid = 'heroku/ruby'\nversion = '4.0.0'\n";

/// A builder whose own order has the toy, and then Ruby after an optional Node.js.
async fn builder(world: &World) -> String {
    for (name, version, file) in [
        ("nodejs", "1.9.0", NODE.0),
        ("nodejs", "1.10.0", NODE.0),
        ("python", "2.0.0", PYTHON.0),
        ("ruby", "4.0.0", RUBY.0),
        ("procfile", "3.0.0", "Procfile"),
    ] {
        let folder = format!("own/cnb/buildpacks/heroku_{name}/{version}");
        let descriptor = format!("[buildpack]\nid = 'heroku/{name}'\nversion = '{version}'\n[[targets]]\nos = 'linux'");
        world.write(&format!("{folder}/buildpack.toml"), &format!("api = '0.10'\n{descriptor}\n"));
        let build = format!(
            "cd \"$CNB_PLATFORM_DIR/env\"; echo \"{name} has\" $(cat FIRST SECOND NPM_TOKEN 2>/dev/null)\n\
             printf '[[processes]]\\ntype = \"web\"\\ncommand = [\"echo\", \"{name}\"]\\n' >\"$CNB_LAYERS_DIR/launch.toml\""
        );
        let plan = match name {
            "nodejs" => "provides = [{name = 'heroku/nodejs'}]\nrequires = [{name = 'heroku/nodejs'}]",
            "ruby" => "requires = [{name = 'heroku/nodejs'}]",
            _ => "",
        };
        let detect =
            format!("[ -f {file} ] || exit 100\n[ ! -f package.json ] || echo \"{plan}\" >\"$CNB_BUILD_PLAN_PATH\"");
        for (program, script) in [("detect", detect), ("build", build)] {
            let path = format!("{folder}/bin/{program}");
            world.write(&path, &format!("#!/bin/sh\n{script}\n"));
            std::fs::set_permissions(world.path(&path), std::fs::Permissions::from_mode(0o755)).unwrap();
        }
    }
    crate::builder::buildpacks::builder_with(world, "heroku", RUBY_GROUP).await
}

/// What the image says has made it.
fn ran(world: &World, built: &Built) -> Vec<String> {
    let config = world.inspect(built, "--config");
    let label = config["config"]["Labels"]["io.buildpacks.build.metadata"].as_str().unwrap();
    let metadata: Value = serde_json::from_str(label).unwrap();
    let pinned = |one: &Value| format!("{}@{}", one["id"].as_str().unwrap(), one["version"].as_str().unwrap());
    metadata["buildpacks"].as_array().unwrap().iter().map(pinned).collect()
}

#[track_caller]
fn mentions(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "want {part:?} in:\n{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_the_buildpacks_of_the_settings_run_in_their_order_or_are_refused() {
    let world = World::start().await;
    let builder = builder(&world).await;
    let naming = |buildpacks: &[&str]| json!({"builder": builder, "buildpacks": buildpacks});

    let other = ("project.toml", "[[build.buildpacks]]\nid = 'test/toy'");
    let source = world.archive(&[NODE, PYTHON, ("Procfile", "web: serve"), ("app.toy", ""), other]);
    let mut settings = naming(&["https://github.com/heroku/heroku-buildpack-python.git#v1", "heroku/nodejs"]);
    settings["env"] = json!([{"name": "BP_GO_TARGETS", "value": "./cmd"}]);
    let built = world.build(source, settings).await.succeeded();
    assert_eq!(ran(&world, &built), ["heroku/python@2.0.0", "heroku/nodejs@1.10.0", "heroku/procfile@3.0.0"]);
    assert_eq!(world.run_in(&built, "web").await, "procfile\n");
    mentions(&built.log, &["warning: settings for the buildpacks of another builder: BP_GO_TARGETS", "replaces the"]);

    let unknown = world.build(world.archive(&[NODE]), naming(&["heroku/nodejs", "heroku-community/apt"])).await;
    let has = "not include \"heroku-community/apt\"; it includes heroku/nodejs, heroku/ruby, test/toy, heroku/procfile, heroku/python\n";
    mentions(&unknown.failed("InvalidSpec").cause, &["build.buildpacks: ", has]);

    let of_shpyrd = world.build(world.archive(&[NODE]), naming(&["nginx"])).await;
    mentions(&of_shpyrd.failed("NothingToBuild").cause, &["no buildpack recognises"]);
    mentions(&of_shpyrd.log, &["warning: build.buildpacks is ignored, because the builder does not include \"nginx\""]);

    let unfit = world.build(world.archive(&[NODE]), naming(&["nodejs", "python"])).await;
    mentions(&unfit.failed("NothingToBuild").cause, &["build.buildpacks"]);
    mentions(&unfit.log, &["fail: heroku/python@2.0.0"]);

    let dockerfile = ("Dockerfile", "FROM scratch\nCOPY busybox /\nUSER 1000\n");
    let built = world.build(world.archive(&[dockerfile]), naming(&["heroku/nodejs"])).await.succeeded();
    mentions(&built.log, &["warning: build.buildpacks has no effect"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_a_project_toml_of_either_schema_chooses_buildpacks() {
    let world = World::start().await;
    let settings = json!({"builder": builder(&world).await, "env": [{"name": "SECOND", "value": "-set"}]});

    let new = "[_]\nschema-version = '0.2'\n[[io.buildpacks.group]]\nid = 'heroku/python'\n\
        [[io.buildpacks.pre.group]]\nid = 'heroku/nodejs'\nversion = '1.9.0'\n\
        [io.buildpacks.build]\nenv = [{name = 'FIRST', value = 'file'}, {name = 'SECOND', value = '-file'},\
        {name = 'NPM_TOKEN', value = 'canary-horse-battery'}]";
    let mut source = world.archive(&[NODE, PYTHON, ("own/project.toml", new)]);
    source["appPath"] = "own".into();
    let built = world.build(source, settings.clone()).await.succeeded();
    assert_eq!(ran(&world, &built), ["heroku/nodejs@1.9.0", "heroku/python@2.0.0"]);
    mentions(&built.log, &["python has file-set***\n"]);

    let old = "[build]\nbuilder = 'other/builder:1'\nexclude = ['spec']\nenvs = []\n[[build.buildpacks]]\nid = 'heroku/nodejs'";
    let built = world.build(world.archive(&[NODE, PYTHON, ("project.toml", old)]), settings.clone()).await.succeeded();
    assert_eq!(ran(&world, &built), ["heroku/nodejs@1.10.0"]);
    mentions(
        &built.log,
        &["this file is written for the builder other/builder:1", "include and exclude have no effect"],
    );
    mentions(&built.log, &["warning: project.toml: these keys have no effect: build.envs;"]);

    // The builder's own order is tried, and its toy does not detect this source.
    let foreign = ("project.toml", "[[io.buildpacks.group]]\nid = 'paketo-buildpacks/nodejs'");
    let built = world.build(world.archive(&[NODE, foreign]), settings).await;
    mentions(&built.failed("NothingToBuild").cause, &["no buildpack recognises"]);
    mentions(
        &built.log,
        &["warning: project.toml: the buildpacks in this file are ignored", "it includes heroku/nodejs, heroku/ruby"],
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=soak"]
async fn in_soak_a_chosen_buildpack_runs_after_those_that_it_requires() {
    let world = World::start().await;
    let builder = builder(&world).await;
    for chosen in [json!(["heroku/ruby"]), json!(["heroku/ruby", "heroku/nodejs"])] {
        let settings = json!({"builder": builder, "buildpacks": chosen});
        let built = world.build(world.archive(&[RUBY, NODE]), settings).await.succeeded();
        assert_eq!(ran(&world, &built), ["heroku/nodejs@1.10.0", "heroku/ruby@4.0.0"], "{chosen}");
    }
}
