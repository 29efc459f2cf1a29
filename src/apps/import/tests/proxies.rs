//! A route is published only if all its parts, and those of its proxy, are known to be open.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{has, import_service};
use crate::import::from_files;

const SOCKET: &str = "/var/run/docker.sock:/var/run/docker.sock";
const ROUTER: &str = "traefik.http.routers.a";

/// Checks the service `app`, in a stack and by itself. An empty `doubt` stands for a public app.
#[track_caller]
fn judges(app: &Value, proxy: &Value, others: &[(&str, &str)], doubt: &str) {
    let mut services = json!({"app": {"image": "app"}});
    bko_base::json::merge(&mut services["app"], app.clone());
    if !proxy.is_null() {
        services["proxy"] = proxy.clone();
    }
    let text = json!({"services": services}).to_string();
    let files = [&[("compose.yaml", text.as_str())], others].concat();
    let owned = BTreeMap::from_iter(files.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())));
    let summary = from_files("shop", &owned).unwrap().summary;
    let is_public = summary.hosts.iter().any(|host| summary.images[&host.process] == "app");
    let said = summary.unsupported.join("\n");
    assert!(is_public == doubt.is_empty() && said.contains(doubt), "want {doubt:?} of {text}:\n{said}");
    let (file, notes) = import_service("app", &files);
    assert_eq!(file["exposure"].is_null(), doubt.is_empty(), "{text}:\n{notes}");
}

/// `R` stands for the labels of the router.
fn labelled(labels: &str) -> Value {
    let usual = ["traefik.enable=true", "R.rule=Host(`a.example`)"].into_iter();
    let all = usual.chain(labels.split(';').filter(|label| !label.is_empty())).map(|label| {
        let label = label.replace("R.", &format!("{ROUTER}.")).replace("M.", "traefik.http.middlewares.");
        label.split_once('=').map(|(name, value)| (name.to_owned(), json!(value))).unwrap()
    });
    json!({"labels": Value::from_iter(all)})
}

fn traefik(ports: &[&str], arguments: &str) -> Value {
    let usual = "--providers.docker --entryPoints.web.address=:80 --entrypoints.staff.address=:8443";
    json!({"image": "traefik:3", "ports": ports, "command": format!("{usual} {arguments}"), "volumes": [SOCKET]})
}

#[test]
fn each_label_of_traefik_must_be_known_to_be_open() {
    for (labels, doubt) in [
        ("", ""),
        ("R.rule=(Host(`a`) || Host(`${B}`)) && PathPrefix(`/`);R.entrypoints=staff,web;R.tls.certresolver=le", ""),
        ("R.middlewares=all@docker;M.all.chain.middlewares=zip;M.zip.compress=true", ""),
        ("traefik.http.routers.b.rule=Host(`a.example`) && Path(`/ws`)", ""),
        ("R.rule=Host(`a`) && PathRegexp(`^/hooks`)", "the rule of the router a"),
        ("R.rule=Host(`a`) && Header(`X-Key`, `s3cr3t`)", "the rule of the router a"),
        ("R.rule=Host(`a`) && Method(`GET`)", "the rule of the router a"),
        ("R.rule=!Host(`a`)", "the rule of the router a"),
        ("R.rule=${RULE}", "the rule of the router a"),
        ("R.tls.options=mtls@file", "tls.options"),
        ("R.entrypoints=staff", "entry"),
        ("R.middlewares=secure-headers@file", "the middleware secure-headers@file"),
        ("R.middlewares=gzip;M.gzip.plugin.geoblock.allow=de", "the middleware gzip"),
        ("R.middlewares=below;M.below.addprefix.prefix=/public", "the middleware below"),
        ("R.middlewares=loop;M.loop.chain.middlewares=loop", "the middleware loop"),
        ("R.middlewares=tls;M.tls.redirectscheme.scheme=https", "only redirects"),
        ("R.service=api@internal", "names no service"),
        ("traefik.http.routers.b.rule=Path(`/admin`);traefik.http.routers.b.middlewares=login", "login"),
        ("traefik.enable=${ON}", "traefik.enable"),
        ("traefik.future.option=1", "its label traefik.future.option"),
    ] {
        let doubt = |entry: &'static str| if doubt == "entry" { entry } else { doubt };
        let proxy = traefik(&["80:80"], "--providers.docker.exposedByDefault=false");
        judges(&labelled(labels), &proxy, &[], doubt("does not publish port 8443"));
        judges(&labelled(labels), &Value::Null, &[], doubt("the entry point staff"));
    }
}

#[test]
fn the_ports_and_settings_of_traefik_must_be_known_to_be_open() {
    let app = labelled("R.entrypoints=web");
    for (port, arguments, doubt) in [
        ("80:80", "--log.level DEBUG --api.insecure=true", ""),
        ("127.0.0.1:80:80", "", "does not publish port 80"),
        ("8443:8443", "", "does not publish port 80"),
        ("80:80", "--entrypoints.web.address=127.0.0.1:80", "only on a private address"),
        ("80:80", "--entrypoints.web.http.middlewares=login@file", "the middleware login@file"),
        ("80:80", "--entrypoints.web.http.tls.options=mtls", "http.tls.options"),
        ("80:80", "--entrypoints.web.http.redirections.entrypoint.to=staff", "only redirects"),
        ("80:80", "--providers.docker.constraints=Label(`a`,`b`)", "providers.docker.constraints"),
        ("80:80", "--providers.file.directory=/rules", "providers.file.directory"),
        ("80:80", "--configFile=/settings.yml", "the file /settings.yml"),
    ] {
        judges(&app, &traefik(&[port], arguments), &[], doubt);
    }
    let unmarked = json!({"labels": [format!("{ROUTER}.rule=Host(`a`)")]});
    judges(&unmarked, &traefik(&["80:80"], ""), &[], "");
    judges(&unmarked, &traefik(&["80:80"], "--providers.docker.exposedbydefault=false"), &[], "traefik.enable");
    judges(&unmarked, &traefik(&["80:80"], "--entrypoints.staff.asdefault"), &[], "port 8443");
    judges(&unmarked, &Value::Null, &[], "traefik.enable");

    let with = |keys: Value| {
        let mut proxy = traefik(&["80:80"], "");
        bko_base::json::merge(&mut proxy, keys);
        proxy
    };
    judges(&app, &with(json!({"networks": ["front"]})), &[], "shares no network");
    judges(&app, &with(json!({"image": "ours/gateway"})), &[], "which visitors proxy admits");
    let variables = json!({"TRAEFIK_PROVIDERS_DOCKER_EXPOSEDBYDEFAULT": "false"});
    judges(&unmarked, &with(json!({"command": [], "environment": variables})), &[], "traefik.enable");
    let mounting = with(json!({"volumes": [SOCKET, "./traefik.yml:/etc/traefik/traefik.yml:ro"]}));
    judges(&app, &mounting, &[], "the file /etc/traefik/traefik.yml");
    for (port, doubt) in [(80, ""), (81, "port 81")] {
        let file = format!("providers: {{docker: {{}}}}\nentryPoints: {{web: {{address: ':{port}'}}}}");
        judges(&app, &mounting, &[("traefik.yml", &file)], doubt);
    }
    let rule = "traefik.http.routers.b.rule=Host(`a.example`) && Path(`/admin`)";
    judges(&app, &with(json!({"labels": [rule, "traefik.http.routers.b.service=noop@internal"]})), &[], "the router b");
}

#[test]
fn the_port_is_that_of_the_open_router() {
    let labels = "R.entrypoints=staff;R.service=a;traefik.http.services.a.loadbalancer.server.port=9000;\
                  traefik.http.routers.b.service=b;traefik.http.services.b.loadbalancer.server.port=3000";
    let mut app = labelled(labels);
    app["image"] = json!("app");
    let text = json!({"services": {"app": app, "proxy": traefik(&["80:80"], "")}}).to_string();
    assert_eq!(super::import(&[("compose.yaml", &text)]).0["processes"]["web"]["port"], 3000);
}

#[test]
fn each_label_of_caddy_must_be_known_to_be_open() {
    let proxy = |port: &str| json!({"image": "lucaslorentz/caddy-docker-proxy", "ports": [port], "volumes": [SOCKET]});
    for (name, value, port, doubt) in [
        ("caddy.encode", "gzip", "443:443", ""),
        ("caddy.reverse_proxy.header_up", "Host {host}", "443:443", ""),
        ("caddy.encode", "gzip", "10.0.0.1:443:443", "does not publish port 443"),
        ("caddy", "a.example:8443", "443:443", "does not publish port 8443"),
        ("caddy", "https://wiki.internal, 192.168.1.2", "443:443", "of a local network"),
        ("caddy", "wiki.internal, wiki.example", "443:443", ""),
        ("caddy", "a.example/public/*", "443:443", "only for some paths"),
        ("caddy.reverse_proxy", "/public/* {{upstreams 80}}", "443:443", "only for some paths"),
        ("caddy.1_respond", "/admin 404", "443:443", "directive respond"),
        ("caddy.bind", "127.0.0.1", "443:443", "directive bind"),
        ("caddy.tls.client_auth.mode", "require", "443:443", "directive tls"),
    ] {
        let mut labels = json!({"caddy": "a.example", "caddy.reverse_proxy": "{{upstreams 80}}"});
        labels[name] = json!(value);
        judges(&json!({"labels": labels}), &proxy(port), &[], doubt);
    }
}

#[test]
fn each_setting_of_nginx_proxy_must_be_known_to_be_open() {
    for (variable, port, mount, doubt) in [
        ("VIRTUAL_PATH=/", "80:80", "certs:/etc/nginx/certs", ""),
        ("VIRTUAL_PATH=/hooks/", "80:80", "certs:/etc/nginx/certs", "VIRTUAL_PATH"),
        ("VIRTUAL_DEST=/public", "80:80", "certs:/etc/nginx/certs", "VIRTUAL_DEST"),
        ("NETWORK_ACCESS=${ACCESS}", "80:80", "certs:/etc/nginx/certs", "NETWORK_ACCESS"),
        ("A=1", "127.0.0.1:80:80", "certs:/etc/nginx/certs", "does not publish port 80"),
        ("A=1", "80:80", "./logins:/etc/nginx/htpasswd", "/etc/nginx/htpasswd"),
        ("A=1", "80:80", "./hosts:/etc/nginx/vhost.d", "/etc/nginx/vhost.d"),
        ("A=1", "80:80", "./ca.crt:/etc/nginx/certs/ca.crt", "ca.crt"),
    ] {
        let proxy = json!({"image": "nginxproxy/nginx-proxy", "ports": [port], "volumes": [SOCKET, mount]});
        judges(&json!({"environment": ["VIRTUAL_HOST=a.example", variable]}), &proxy, &[], doubt);
    }
    judges(&json!({"environment": ["VIRTUAL_HOST=a"], "env_file": "gone.env"}), &Value::Null, &[], "missing env_file");
}

#[test]
fn the_route_of_a_template_keeps_the_login_of_its_labels() {
    for (label, doubt) in [
        ("traefik.http.middlewares.a.compress=true", ""),
        ("traefik.http.middlewares.a.basicauth.users=s3cr3t", "the middleware a"),
        ("coolify.traefik.middlewares=login@file", "the middleware login@file"),
        ("caddy_0.basicauth.ann=s3cr3t", "directive basicauth"),
    ] {
        judges(&json!({"environment": ["SERVICE_URL_APP_80"], "labels": [label]}), &Value::Null, &[], doubt);
    }
}

#[test]
fn each_directive_of_a_configured_proxy_must_be_known_to_be_open() {
    const PASS: &str = "location / { proxy_pass http://web:8000; proxy_set_header Host $host; }";
    let nginx = |more: &str| ("nginx", "/etc/nginx/conf.d/a.conf", format!("server {{ # a; b\n{PASS} {more} }}"));
    let caddy = |text: &str| ("caddy", "/etc/caddy/Caddyfile", text.to_owned());
    for ((image, target, text), doubt) in [
        (nginx("listen 443 ssl; } server { listen 80; return 301 https://$host;"), ""),
        (nginx("listen 8080;"), "does not publish port 8080"),
        (nginx("listen 127.0.0.1:443;"), "only on a private address"),
        (nginx("if ($http_x_key != s3cr3t) { return 302 /; }"), "the directive if"),
        (nginx("include /etc/nginx/staff.inc;"), "the directive include"),
        (nginx("location /admin { root /nowhere; }"), "answers itself"),
        (nginx("location /a { proxy_pass http://web:8000; limit_except GET { } }"), "limit_except"),
        (nginx("location /a { proxy_pass http://web:8000/public/; }"), "as they are"),
        (caddy("{\n email a@example.org\n}\na.example {\n encode gzip\n reverse_proxy web:8000\n}"), ""),
        (caddy("a.example\nreverse_proxy web:8000"), ""),
        (caddy("a.example/admin* {\n respond 403\n}\na.example {\n reverse_proxy web:8000\n}"), "some paths"),
        (caddy(":8080 {\n reverse_proxy web:8000\n}"), "does not publish port 8080"),
        (caddy("a.example {\n rewrite * /public{uri}\n reverse_proxy web:8000\n}"), "directive rewrite"),
        (caddy("a.example {\n error /admin* 403\n reverse_proxy web:8000\n}"), "directive error"),
    ] {
        let proxy = json!({"image": image, "ports": ["443:443", "127.0.0.1:8080:8080"], "volumes": [format!("./site:{target}")]});
        let compose = json!({"services": {"web": {"build": "."}, "front": proxy}}).to_string();
        let (file, notes) = import_service("web", &[("compose.yaml", &compose), ("site", &text)]);
        assert_eq!(file["exposure"].is_null(), doubt.is_empty(), "{text}\n{notes}");
        has(&notes, &[doubt]);
    }
}

#[test]
fn a_proxy_that_admits_by_address_is_not_published() {
    let compose = "services: {front: {image: nginx, ports: ['80:80'], volumes: ['./a.conf:/etc/nginx/conf.d/a.conf']}}";
    for (rules, is_public) in [("allow 10.0.0.0/8; deny all;", false), ("allow 127.0.0.1; deny all;", true)] {
        let site = format!("server {{ location /status {{ {rules} }} }}");
        let files = BTreeMap::from([("compose.yaml".to_owned(), compose.to_owned()), ("a.conf".to_owned(), site)]);
        let summary = from_files("shop", &files).unwrap().summary;
        assert_eq!((summary.hosts.len(), summary.ports.len(), summary.whole), (is_public.into(), 0, is_public));
    }
}

#[test]
fn a_proxy_whose_settings_are_missing_is_not_published() {
    for (mount, is_public) in [
        ("/srv/wiki/nginx.conf:/etc/nginx/nginx.conf", false),
        ("./gone:/etc/nginx/conf.d", false),
        ("./gone:/etc/nginx/ssl", true),
    ] {
        let compose = format!("services: {{front: {{image: nginx, ports: ['80:80'], volumes: ['{mount}']}}}}");
        let summary = from_files("shop", &BTreeMap::from([("compose.yaml".to_owned(), compose)])).unwrap().summary;
        assert_eq!((summary.hosts.len(), summary.ports.len()), (is_public.into(), 0), "{mount}");
    }
}
