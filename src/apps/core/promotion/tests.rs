use serde_json::{Value, json};

use super::*;
use crate::api::RunAs;
use crate::config::Config;
use crate::image::{describe, with_procfile};

fn app(spec: Value) -> App {
    let metadata = json!({"name": "shop", "namespace": "app-shop", "uid": "1"});
    bko_base::json::from_value(&json!({"metadata": metadata, "spec": spec})).unwrap()
}

fn described(config: &Value) -> Image {
    describe("registry.example/shop@sha256:1".into(), &json!({"config": config}), Vec::new())
}

/// What staging runs of such an image, Procfile and settings.
fn staged(config: &Value, procfile: Value, settings: &Value) -> ReleaseSpec {
    let image = with_procfile(described(config), &bko_base::json::from_value(&procfile).unwrap());
    let settings = bko_base::json::from_value(settings).unwrap();
    let processes = validate::resolve(&settings, &image, &Config::default()).unwrap();
    ReleaseSpec { app: "staging".into(), number: 7, image, processes, ..ReleaseSpec::default() }
}

fn promote(release: &ReleaseSpec, settings: &Value, app: &mut App) -> Result<(), Problem> {
    let promotion = Promotion::new(release, app);
    app.spec.image = Some(promotion.image.clone());
    promotion.write(release, &bko_base::json::from_value(settings).unwrap(), app)
}

/// The processes that the controller would release.
fn released(app: &App, config: &Value) -> Value {
    assert_eq!(validate::spec(&app.spec, &Config::default()), Ok(()));
    json!(validate::resolve(&app.spec.processes, &completed(app, described(config)), &Config::default()).unwrap())
}

#[test]
fn a_new_app_starts_each_process_as_the_other_does() {
    let packs = json!({"processes": [{"type": "shop", "default": true}, {"type": "task"}]}).to_string();
    let procfile = || json!({"web": "serve -p $PORT", "worker": "a && b", "release": "migrate", "console": "irb"});
    let own = json!({
        "web": {"command": ["httpd", "$PORT"], "port": 81, "healthCheck": {"path": "/up"}, "size": "small"},
        "report": {"command": ["/bin/sh", "-c", "report > /tmp/x"], "schedule": "@daily", "timeZone": "Asia/Tokyo"},
    });
    for (config, procfile, settings) in [
        (json!({}), procfile(), json!({})),
        (json!({"Entrypoint": ["/entry"], "ExposedPorts": {"3000/tcp": {}}}), procfile(), json!({})),
        (json!({"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["npm", "start"]}), json!({}), json!({})),
        (json!({"Cmd": ["/serve"]}), json!({}), own),
        (
            json!({"Cmd": ["/bin/sh", "-c", "work"]}),
            json!({}),
            json!({"worker": {"command": ["/bin/sh", "-c", "work"]}}),
        ),
        (
            json!({"Healthcheck": {"Test": ["CMD", "/ok"]}}),
            json!({}),
            json!({"web": {"healthCheck": {"interval": "3s"}}}),
        ),
        (json!({"Labels": {"io.buildpacks.build.metadata": packs}}), json!({}), json!({})),
    ] {
        let (release, mut app) = (staged(&config, procfile, &settings), app(json!({})));
        promote(&release, &settings, &mut app).unwrap();
        assert_eq!(released(&app, &config), json!(release.processes), "{config} {settings}");
    }
}

#[test]
fn arguments_become_part_of_the_command_and_meet_the_entrypoint_as_before() {
    let config = json!({"Entrypoint": ["/server"]});
    let settings = json!({"web": {"args": ["-v"]}, "worker": {"command": ["/bin/sh", "-c"], "args": ["work"]}});
    let mut app = app(json!({}));
    promote(&staged(&config, json!({}), &settings), &settings, &mut app).unwrap();
    let all = released(&app, &config);
    assert_eq!(all["web"]["command"], json!(["/server", "-v"]));
    assert_eq!(all["worker"]["command"], json!(["/bin/sh", "-c", "work", "sh"]));
}

#[test]
fn the_app_keeps_its_numbers_sizes_volumes_and_own_types() {
    let settings = json!({
        "web": {"size": "tiny", "replicas": 1, "healthCheck": {"path": "/new", "host": "staging.example"}},
        "mail": {"size": "tiny"},
        "report": {"schedule": "@daily"},
    });
    let release = staged(&json!({}), json!({"web": "serve", "mail": "mail", "report": "report"}), &settings);
    let volumes = json!([{"name": "data", "path": "/data"}]);
    let check = |path: &str| json!({"path": path, "host": "shop.example"});
    let mut app = app(json!({"env": [{"name": "A", "value": "1"}], "processes": {
        "web": {"command": ["old"], "size": "small", "replicas": 3, "volumes": volumes, "healthCheck": check("/old")},
        "report": {"replicas": 2},
        "billing": {"command": ["bill"]},
        "gone": {"replicas": 2},
    }}));
    promote(&release, &settings, &mut app).unwrap();
    let mut spec = json!(app.spec);
    assert_eq!(spec["env"][0]["name"], "A");
    let want = json!({
        "web": {"port": 8080, "size": "small", "replicas": 3, "volumes": volumes, "healthCheck": check("/new")},
        "mail": {"size": "tiny"},
        "report": {"schedule": "@daily"},
        "billing": {"command": ["bill"]},
    });
    assert_eq!(spec["processes"].take(), want);
    assert_eq!(released(&app, &json!({}))["web"]["command"], json!(["serve"]));
}

#[test]
fn only_an_image_of_a_project_gets_another_name() {
    let app = app(json!({}));
    let name = |reference: String| {
        let image = Image { reference, ..Image::default() };
        Promotion::new(&ReleaseSpec { image, ..ReleaseSpec::default() }, &app).image
    };
    let of = |id: &str| format!("{REGISTRY}/{}@sha256:ab", project::repository_path(id));
    assert_eq!(name(of("other")), of(&project::id(&app)));
    for open in [format!("{REGISTRY}/farm/team/base@sha256:ab"), of("other").replace(REGISTRY, "registry.example")] {
        assert_eq!(name(open.clone()), open);
    }
}

#[test]
fn it_counts_until_something_else_is_deployed() {
    let release = staged(&json!({}), json!({"web": "serve"}), &json!({}));
    let release = ReleaseSpec { revision: Some("abc".into()), run_as: Some(RunAs::default()), ..release };
    let mut app = app(json!({}));
    promote(&release, &json!({}), &mut app).unwrap();
    assert_eq!((revision(&app).as_deref(), root(&app)), (Some("abc"), Some(true)));
    app.spec.image = Some("registry.example/other:1".into());
    assert_eq!((revision(&app), root(&app)), (None, None));
    assert_eq!(completed(&app, described(&json!({}))), described(&json!({})));
    assert_eq!(Promotion::last(&app).map(|last| (last.from, last.release)), Some(("staging".into(), 7)));
}

#[test]
#[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
fn an_image_whose_source_closes_its_app_goes_to_no_open_one() {
    for (key, value) in [("access", "authenticated"), ("exposure", "internal")] {
        let mut release = staged(&json!({}), json!({}), &json!({}));
        release.image.declared = bko_base::json::from_value(&json!({"file": "shpyrd.yaml", key: value})).unwrap();
        let said = promote(&release, &json!({}), &mut app(json!({}))).unwrap_err().error;
        assert!(said.contains(&format!("sets \"{key}: {value}\", but shop is ")), "{said}");
        let mut closed = app(json!({key: value}));
        promote(&release, &json!({}), &mut closed).unwrap();
        assert_eq!(completed(&closed, described(&json!({}))).declared, release.image.declared);
    }
}
