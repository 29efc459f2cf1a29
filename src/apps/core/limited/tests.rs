use bko_base::json::from_value;
use serde_json::{Value, json};

use super::*;

/// The keys that a deployer is refused.
fn refused(before: &Value, after: &Value) -> String {
    let (before, after): (AppSpec, AppSpec) = (from_value(before).unwrap(), from_value(after).unwrap());
    assert!(check(Rights::Deployer, &after, &after, []).is_ok(), "repeating {after:?}");
    assert!(check(Rights::Developer, &before, &after, []).is_ok());
    check(Rights::Deployer, &before, &after, []).err().map(|problem| problem.names.join(" ")).unwrap_or_default()
}

fn web(settings: Value) -> Value {
    json!({"processes": {"web": settings}})
}

#[test]
fn a_protection_can_be_tightened_and_not_weakened() {
    let rehearsal = |settings: Value| json!({"rehearsal": settings});
    let volume = |key: &str, is_on: bool| json!({"volumes": {"data": {"size": "1Gi", key: is_on}}});
    let mounted = |is_read_only: bool| web(json!({"volumes": [{"name": "a", "path": "/a", "readOnly": is_read_only}]}));
    let site = |access: &str| web(json!({"sites": {"admin": {"access": access}}}));
    for (strict, weak, key) in [
        (rehearsal(json!({"enabled": true})), json!({}), "rehearsal.enabled"),
        (json!({}), rehearsal(json!({"allowDrops": true})), "rehearsal.allowDrops"),
        (json!({}), rehearsal(json!({"maxDeletedRows": 1})), "rehearsal.maxDeletedRows"),
        (json!({}), rehearsal(json!({"maxChangedValues": 1})), "rehearsal.maxChangedValues"),
        (json!({}), rehearsal(json!({"maxLock": "3s"})), "rehearsal.maxLock"),
        (rehearsal(json!({"timeout": "1m"})), json!({}), "rehearsal.timeout"),
        (json!({}), json!({"rollout": {"backup": false}}), "rollout.backup"),
        (json!({}), json!({"rollout": {"onFailure": "hold"}}), "rollout.onFailure"),
        (json!({}), json!({"rollout": {"watch": "1s"}}), "rollout.watch"),
        (json!({"rollout": {"watch": "2m"}}), json!({}), "rollout.watch"),
        (json!({}), web(json!({"healthCheck": {"disabled": true}})), "processes.web.healthCheck"),
        (json!({}), volume("backups", false), "volumes.data.backups"),
        (volume("stopForBackup", true), json!({}), "volumes.data.stopForBackup"),
        (json!({"exposure": "internal"}), json!({}), "exposure"),
        (json!({"access": "authenticated"}), json!({"access": "identified"}), "access"),
        (site("authenticated"), site("public"), "sites.admin.access"),
        (json!({}), json!({"allow": ["blog"]}), "allow"),
        (json!({"edge": {"hsts": true}}), json!({}), "edge.hsts"),
        (json!({"globals": {"disabled": true}}), json!({"globals": {"exclude": ["A"]}}), "globals"),
        (json!({"globals": {"exclude": ["A"]}}), json!({}), "globals"),
        (json!({}), json!({"build": {"root": true}}), "build.root"),
        (json!({"build": {"root": false}}), json!({}), "build.root"),
        (json!({}), json!({"maintenance": true}), "maintenance"),
        (web(json!({})), web(json!({"user": "0:0"})), "processes.web.user"),
        (web(json!({"build": {}})), web(json!({"build": {"root": true}})), "processes.web.build.root"),
        (json!({}), web(json!({"replicas": 0})), "processes.web.replicas"),
        (json!({}), web(json!({"sleep": {}})), "processes.web.sleep"),
        (mounted(true), mounted(false), "processes.web.volumes"),
        (web(json!({})), web(json!({"paths": [{"path": "/db", "port": 81}]})), "processes.web.paths"),
        (web(json!({})), web(json!({"publicPorts": [{"port": 5000}]})), "processes.web.publicPorts"),
        (web(json!({})), web(json!({"sites": {"db": {"port": 81}}})), "processes.web.sites.db"),
    ] {
        assert_eq!([refused(&strict, &weak), refused(&weak, &strict)], [key, ""], "{strict} and {weak}");
    }
}

#[test]
fn some_settings_cannot_change_in_either_direction() {
    for (settings, key) in [
        (json!({"domains": ["shop.example"]}), "domains"),
        (json!({"tls": [{"host": "shop.example"}]}), "tls"),
        (json!({"rehearsal": {"command": ["true"]}}), "rehearsal.command"),
        (json!({"review": {"dataFrom": "shop"}}), "review"),
    ] {
        assert_eq!([refused(&json!({}), &settings), refused(&settings, &json!({}))], [key, key]);
    }
    let git = |url: &str| json!({"source": {"git": {"url": url, "credentialsSecret": "token"}}});
    assert_eq!(refused(&git("https://a.example/a"), &git("https://b.example/a")), "git.credentialsSecret");
}

#[test]
fn data_stays_where_the_app_finds_it() {
    let data = json!({"name": "data", "path": "/data"});
    for mounts in [
        json!([]),
        json!([{"name": "other", "path": "/data"}]),
        json!([{"name": "data", "path": "/old"}]),
        json!([{"name": "data", "path": "/data", "subPath": "empty"}]),
        json!([data, {"name": "other", "path": "/data/uploads"}]),
    ] {
        assert_eq!(
            refused(&web(json!({"volumes": [data]})), &web(json!({"volumes": mounts}))),
            "processes.web.volumes"
        );
    }
    let renamed = json!({"processes": {"other": {"volumes": [data]}}});
    assert_eq!(refused(&web(json!({"volumes": [data]})), &renamed), "processes.web.volumes");

    let bound = |name: &str, prefix: &str| json!({"bindings": [{"kind": "Postgres", "name": name, "prefix": prefix}]});
    let before = json!({"bindings": [{"kind": "Postgres", "name": "db"}]});
    let found = [json!({}), bound("db2", "DATABASE"), bound("db", "OLD"), bound("db", "database")];
    assert_eq!(found.map(|after| refused(&before, &after)), ["bindings", "bindings", "bindings", ""]);
    for (value, key) in [("sqlite://", "processes.web.env.DATABASE_URL"), ("${DATABASE_URL}?pool=5", "")] {
        let mut after = web(json!({"env": {"DATABASE_URL": value}}));
        after["bindings"] = before["bindings"].clone();
        assert_eq!(refused(&before, &after), key);
    }
}

#[test]
fn the_mounts_of_a_failed_first_deploy_can_be_corrected() {
    let mounted =
        |path: &str| -> AppSpec { from_value(&web(json!({"volumes": [{"name": "data", "path": path}]}))).unwrap() };
    let may_move = |app: &App| check(Rights::Deployer, &established(app), &mounted("/data"), []).is_ok();
    let mut app = App::new("shop", mounted("/wrong"));
    assert!(!may_move(&app));
    app.annotations_mut().insert(LIMITED_DEPLOY.into(), "true".into());
    assert!(may_move(&app));
    app.status.get_or_insert_default().live_release = Some(1);
    assert!(!may_move(&app));
}

#[test]
fn a_process_that_serves_stays() {
    let api = |settings: Value| json!({"processes": {"api": settings}});
    let paths = json!([{"path": "/api"}]);
    assert_eq!(refused(&api(json!({"paths": paths})), &json!({})), "processes.api");
    assert_eq!(refused(&api(json!({"paths": paths})), &api(json!({"paths": paths, "once": true}))), "processes.api");
    assert_eq!(refused(&web(json!({"image": "nginx"})), &json!({})), "processes.web");
    assert_eq!(refused(&api(json!({"command": ["work"]})), &json!({})), "");
}

#[test]
fn ordinary_settings_are_free() {
    let after = json!({
        "image": "shop:2", "build": {"target": "web"}, "env": [{"name": "A", "value": "b"}],
        "bindings": [{"kind": "Redis", "name": "cache"}], "volumes": {"data": {"size": "1Gi"}},
        "edge": {"compress": true}, "rollout": {"deadline": "20m"},
        "processes": {
            "web": {"size": "large", "healthCheck": {"path": "/up"}, "volumes": [{"name": "data", "path": "/data"}]},
            "worker": {"command": ["work"], "autoscale": {"min": 1, "max": 3}},
            "report": {"command": ["report"], "schedule": "@daily"},
            "console": {"replicas": 0},
        },
    });
    assert_eq!(refused(&web(json!({"replicas": 3})), &after), "");
}

#[test]
fn only_an_admin_ends_the_backups_of_a_volume_that_exists() {
    let (on, volume) = (AppSpec::default(), Volume::new("data", Default::default()));
    let off: AppSpec = from_value(&json!({"volumes": {"data": {"size": "1Gi", "backups": false}}})).unwrap();
    assert_eq!(check(Rights::Developer, &on, &off, [&volume]).unwrap_err().names, ["volumes.data.backups"]);
    assert!(check(Rights::Admin, &on, &off, [&volume]).is_ok());
    assert!(check(Rights::Developer, &off, &off, [&volume]).is_ok());
    assert!(check(Rights::Developer, &on, &off, []).is_ok());
}

#[test]
fn a_rollback_returns_code_that_has_been_live_and_keeps_the_data() {
    let content = |processes: Value| ReleaseSpec { processes: from_value(&processes).unwrap(), ..Default::default() };
    let mounted = json!({"volumes": [{"name": "data", "path": "/data"}]});
    let (app, live) = (App::default(), content(json!({"web": mounted})));
    let mut to = Release::new("shop-v1", content(json!({"web": mounted, "task": {"replicas": 0}})));
    assert!(check_rollback(&app, &live, &to, false).unwrap_err().error.contains("never been live"));
    to.status = from_value(&json!({"liveAt": "2020-01-01T00:00:00Z"})).unwrap();
    assert!(check_rollback(&app, &live, &to, false).is_ok());
    assert!(check_rollback(&app, &live, &to, true).is_err());
    to.spec = content(json!({"worker": {}}));
    assert_eq!(check_rollback(&app, &live, &to, false).unwrap_err().names, ["processes.web.volumes", "processes.web"]);
}
