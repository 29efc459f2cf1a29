use serde_json::json;

use crate::import::tests::{has, import};

#[test]
fn the_group_with_the_service_is_web_and_each_group_has_its_own_disk_and_size() {
    let text = r#"
        kill_timeout = "1m30s"
        processes = {web = "bin/cable", rails = "bin/rails s -b '[::]'", Jobs = "--queue mail"}
        http_service = {internal_port = 3000, processes = ["rails"], min_machines_running = 0}
        mounts = {source = "app_data", destination = "/data", initial_size = 3, processes = ["rails", "Jobs"]}
        vm = [{memory = 1024}, {size = "performance-2x", processes = ["Jobs"]}]
    "#;
    let (file, notes) = import(&[("fly.toml", text)]);
    let mount = |name| json!([{"name": name, "path": "/data"}]);
    let want = json!({
        "web": {"command": "bin/rails s -b '[::]'", "port": 3000, "memory": "1Gi", "stopTimeout": "90s", "volumes": mount("app-data")},
        "web-2": {"command": "bin/cable", "memory": "1Gi", "stopTimeout": "90s"},
        "jobs": {"args": ["--queue", "mail"], "memory": "4Gi", "stopTimeout": "90s", "volumes": mount("app-data-jobs")},
    });
    assert_eq!(file["processes"], want);
    assert_eq!(file["volumes"], json!({"app-data": {"size": "3Gi"}, "app-data-jobs": {"size": "3Gi"}}));
    has(&notes, &["processes.rails: runs as web", "processes.web: runs as web-2", "vm[1].size: a process may use one"]);
}

#[test]
fn an_old_file_has_milliseconds_and_several_services() {
    let text = r#"
        processes = []
        experimental = {cmd = "start.sh", entrypoint = "sh"}
        [[services]]
        internal_port = 22
        ports = [{port = 22}]
        [[services]]
        internal_port = "8081"
        ports = [{port = "443", handlers = ["tls", "http"]}, {port = 8443, handlers = ["tls"]}]
        tcp_checks = [{interval = "15s"}]
        http_checks = [{path = "/up", interval = 10000, timeout = 2000, grace_period = "1s"}, {path = "/other"}]
    "#;
    let (file, notes) = import(&[("fly.toml", text)]);
    let check = json!({"path": "/up", "interval": "10s", "timeout": "2s"});
    assert_eq!(file["processes"], json!({"web": {"command": ["sh", "start.sh"], "port": 8081, "healthCheck": check}}));
    has(
        &notes,
        &[
            "services[0]: the edge proxy serves HTTP",
            "ports[1]: the edge proxy serves HTTP",
            "http_checks[1]: a process has",
        ],
    );
}

#[test]
fn an_app_without_a_service_gets_no_route_and_no_check() {
    let (file, _) = import(&[("fly.toml", "app = 'bot'\n[env]\nA = 1")]);
    assert_eq!((&file["exposure"], &file["env"]), (&json!("internal"), &json!({"A": "1"})));
    assert_eq!(file["processes"], json!({"web": {"healthCheck": {"disabled": true}}}));
}

#[test]
fn buildpacks_are_named_by_their_ids() {
    let text = "[build]\nbuilder = 'paketobuildpacks/builder:base'\nbuildpacks = ['gcr.io/paketo-buildpacks/go:4']";
    let want = json!({"strategy": "buildpacks", "builder": "paketobuildpacks/builder:base", "buildpacks": ["paketo-buildpacks/go"]});
    assert_eq!(import(&[("fly.toml", text)]).0["build"], want);
}

#[test]
fn a_leading_slash_is_the_folder_of_the_file() {
    let text = "[build]\ndockerfile = '/other/Dockerfile'\nignorefile = '/other/Dockerfile.dockerignore'";
    let (file, notes) = import(&[("fly.toml", text)]);
    assert_eq!(file["build"], json!({"dockerfile": "other/Dockerfile"}));
    has(&notes, &["ignorefile: a file with this name is used"]);
}

#[test]
fn the_release_command_follows_the_entrypoint_of_the_file() {
    let text = "experimental = {entrypoint = ['/env.sh'], cmd = ['serve']}\ndeploy = {release_command = 'migrate up'}";
    assert_eq!(
        import(&[("fly.toml", text)]).0["processes"]["release"],
        json!({"command": ["/env.sh", "migrate", "up"]})
    );
}

#[test]
fn two_amounts_of_memory_that_differ_are_named() {
    let notes = |old: u32| import(&[("fly.toml", &format!("[[vm]]\nmemory = '1gb'\nmemory_mb = {old}"))]).1;
    has(&notes(1024), &["memory_mb: `memory` has the same value"]);
    has(&notes(256), &["memory_mb: `memory` has a different value"]);
}

#[test]
fn a_file_for_flycast_stays_private_and_any_other_is_said_to_become_public() {
    let own = "env = {URL = 'http://shop.flycast'}";
    for (service, env, is_private) in [
        ("http_service = {internal_port = 80, force_https = false}", "", true),
        ("services = [{internal_port = 80, ports = [{port = 80, handlers = ['http']}]}]", "", true),
        ("http_service = {internal_port = 80}", own, true),
        ("http_service = {internal_port = 80, force_https = true}", own, false),
        ("http_service = {internal_port = 80}", "env = {URL = 'http://api.flycast'}", false),
        ("services = [{internal_port = 80, ports = [{port = 443, handlers = ['tls', 'http']}]}]", "", false),
    ] {
        let (file, notes) = import(&[("fly.toml", &format!("app = 'shop'\n{service}\n{env}"))]);
        assert_eq!(file["exposure"] == "internal", is_private, "{service} {env}");
        has(&notes, &[if is_private { "Flycast address, so the app stays private" } else { "`fly ips list`" }]);
    }
}

#[test]
fn http_on_an_unusual_port_comes_before_another_protocol() {
    let text = "services = [{internal_port = 22, ports = [{port = 22}]}, \
                {internal_port = 3000, ports = [{port = 3000, handlers = ['http']}]}]";
    assert_eq!(import(&[("fly.toml", text)]).0["processes"]["web"]["port"], 3000);
}
