//! Ports on loopback, ports that are not for pages, and what a note says about a route.

use serde_json::{Value, json};

use super::{has, lines, request, with};
use crate::import::{Request, Summary, folder};

fn stack(services: &str, others: &[(&str, &str)]) -> (Value, String, Summary) {
    let text = format!("services: {{{services}}}");
    let files = [&[("compose.yaml", text.as_str())], others].concat();
    let list =
        |at: &str| files.iter().filter_map(|file| folder::relative(at, file.0)).map(str::to_owned).collect::<Vec<_>>();
    let imported = with(&Request { list: Some(&list), ..request() }, &files).unwrap();
    (bko_base::document::parse_value(&imported.text).unwrap(), lines(&imported), imported.summary.unwrap())
}

const LOCAL: &str =
    "backend: {image: api, ports: ['127.0.0.1:3001:80']}, frontend: {image: ui, ports: ['127.0.0.1:3000:3100']}";

#[test]
fn a_route_that_is_published_is_not_called_unpublished() {
    let run = |rule: &str| {
        let labels = |name: &str, rule: &str| json!({"traefik.enable": "true", format!("traefik.http.routers.{name}.rule"): rule});
        let (ui, api) = (labels("ui", "Host(`a.example`)"), labels("api", &format!("Host(`a.example`) && ({rule})")));
        stack(&format!("ui: {{image: ui, labels: {ui}}}, api: {{image: api, labels: {api}}}"), &[])
    };
    for rule in ["Path(`/p`) || PathPrefix(`/p/`)", "Path(`/p/q`) || PathPrefix(`/p`)"] {
        let (file, notes, summary) = run(rule);
        assert!(summary.whole && file["processes"]["api"]["paths"] == json!([{"path": "/p"}]), "{notes}");
    }
    has(&run("Path(`/q`) || PathPrefix(`/p`)").1, &["this route is not published, but another one to api is"]);
}

#[test]
fn an_app_on_loopback_stays_private_with_its_front_end_as_web() {
    let (file, notes, summary) = stack(LOCAL, &[]);
    let web = &file["processes"]["web"];
    assert_eq!(json!([file["exposure"], web["image"], web["port"]]), json!(["internal", "ui", 3100]));
    assert!(summary.hosts.is_empty() && !summary.whole, "{notes}");
    has(&notes, &["change that to `external`", "`sites: {backend: {port: 80}}`"]);

    let files = "web: {image: a, ports: ['127.0.0.1:80:80'], volumes: ['/srv/a:/app/staticfiles']}";
    has(&stack(files, &[]).2.unsupported.concat(), &["a proxy on the host seems to serve these files"]);

    let front = "front: {image: nginx, ports: ['127.0.0.1:81:80'], volumes: ['./a.conf:/etc/nginx/conf.d/a.conf']}";
    let settings = [("a.conf", "server { location / { proxy_pass http://api:80; } }")];
    let (file, notes, summary) = stack(&format!("api: {{build: ., ports: ['127.0.0.1:82:80']}}, {front}"), &settings);
    assert!(file["processes"]["web"]["image"] == "nginx" && summary.hosts.is_empty() && summary.whole, "{notes}");
}

#[test]
fn the_paths_of_a_proxy_on_the_host_are_kept_unless_it_guards_them() {
    let nginx = |more: &str| {
        let api = format!("location /api/ {{ {more} proxy_pass http://api/; }}");
        let site = format!("server {{ listen 80; {api} location / {{ proxy_pass http://localhost:3000; }} }}");
        ("deploy/shop.conf", format!("upstream api {{ server 127.0.0.1:3001; }} {site}"))
    };
    let caddy = |more: &str| {
        let api = format!("handle_path /api/* {{\n{more}\nreverse_proxy :3001\n}}");
        ("Caddyfile", format!("a.example {{\n{api}\nreverse_proxy localhost:3000\n}}"))
    };
    for ((name, text), is_kept) in
        [(nginx(""), true), (caddy(""), true), (nginx("auth_basic a;"), false), (caddy("basic_auth {\n}"), false)]
    {
        let (file, notes, summary) = stack(LOCAL, &[(name, &text)]);
        let want = if is_kept { json!([{"path": "/api", "port": 80, "strip": true}]) } else { Value::Null };
        assert_eq!((&file["processes"]["backend"]["paths"], summary.whole), (&want, is_kept), "{notes}");
        assert!(summary.hosts.is_empty());
    }
}

#[test]
fn a_port_for_media_is_no_host() {
    let media = "media: {image: media, ports: ['127.0.0.1:7000:7000', '7001:7001', '7002:7002/udp']}";
    let (_, _, summary) = stack(&format!("{LOCAL}, {media}"), &[]);
    assert_eq!((summary.hosts.len(), summary.ports.len()), (0, 2));
    let (_, _, summary) = stack("media: {image: livekit/livekit-server, ports: ['7880:7880', '7881:7881']}", &[]);
    assert_eq!((summary.hosts.len(), summary.ports.len()), (1, 1));
}

#[test]
fn monitoring_is_private_or_comes_with_a_warning() {
    let services = "web: {build: ., ports: ['80:80']}, logs: {image: grafana/loki, ports: ['3100:3100']}, \
                    charts: {image: grafana/grafana, ports: ['3000:3000']}";
    let (_, notes, summary) = stack(services, &[]);
    assert_eq!(Vec::from_iter(summary.hosts.iter().map(|host| host.process.as_str())), ["web", "charts"]);
    has(&notes, &["services.charts: this monitoring tool is public"]);
}

#[test]
fn a_kept_caddy_serves_any_host_over_plain_http() {
    let run = |text: &str| {
        let proxy = "proxy: {image: caddy, ports: ['80:80', '443:443'], volumes: ['./Caddyfile:/etc/caddy/Caddyfile']}";
        stack(proxy, &[("Caddyfile", text)])
    };
    let want = "{\n\tservers {\n\t\ttrusted_proxies static private_ranges\n\t}\n}\n:80 {\nfile_server\n}\n";
    for text in [
        "{\nemail a@a.example\n}\nb.example {\nredir https://a.example{uri}\n}\na.example {\ntls {\nkey_type rsa2048\n}\nfile_server\n}",
        "http://a.example {\nfile_server\n}",
        "{$DOMAIN}\nfile_server",
    ] {
        let (file, notes, summary) = run(text);
        let copy = file["processes"]["web"]["files"][0]["content"].as_str().unwrap_or_default().replace("\n\n", "\n");
        assert_eq!((copy.as_str(), summary.whole), (want, true), "{notes}");
    }
    for text in [
        "a.example {\nfile_server\n}\nb.example {\nrespond 200\n}",
        "http://a.example {\nfile_server\n}\nhttp://b.example {\nrespond 200\n}",
        "a.example {\ntls {\nclient_auth {\nmode require\n}\n}\nfile_server\n}",
        "a.example {\n@staff host b.example\nrespond @staff 403\nfile_server\n}",
        "a.example:8443 {\nfile_server\n}",
    ] {
        let (file, _, summary) = run(text);
        assert!(!summary.whole && !file.to_string().contains("trusted_proxies"), "{text}");
    }
    let beside = ":5555 {\nrespond 200\n}\n";
    let (file, ..) = run(&format!("a.example {{\nfile_server\n}}\n{beside}"));
    let copy = file["processes"]["web"]["files"][0]["content"].as_str().unwrap_or_default().replace("\n\n", "\n");
    assert_eq!(copy, format!("{want}{beside}"));
    let (file, ..) = run(&format!("shop.lan {{\nfile_server\n}}\n{beside}"));
    assert!(!file.to_string().contains("trusted_proxies"));
    let (_, notes, summary) = run("shop.localhost:80 {\nfile_server\n}");
    assert!(summary.hosts.is_empty() && !summary.whole, "{notes}");

    let proxy = "proxy: {image: caddy, ports: ['80:80'], volumes: ['./own:/etc/caddy/Caddyfile', './code:/srv']}";
    let files = [("own", "shop.localhost:80 {\nfile_server\n}"), ("code/Caddyfile", ":80 {\nfile_server\n}")];
    has(&stack(proxy, &files).1, &["only host names of a local network"]);
}

#[test]
fn minio_is_found_by_a_name_without_underscores() {
    let services = "web: {build: ., ports: ['80:80'], environment: {S3Store__PublicUrl: 'http://localhost:9010'}}, \
                    s3: {image: minio/minio, ports: ['9010:9000'], environment: {MINIO_ROOT_PASSWORD: '${PASSWORD}'}}";
    let (file, notes, _) = stack(services, &[(".env", "PASSWORD=s3cr3t-s3cr3t")]);
    assert_eq!(file["processes"]["s3"]["sites"]["s3"]["port"], 9000, "{notes}");
    let (file, notes, summary) = stack(services, &[]);
    assert!(summary.hosts.len() == 2 && file["config"]["PASSWORD"]["required"] == true, "{file}\n{notes}");
}

#[test]
fn an_api_without_a_path_gets_one() {
    let services = "api: {build: api, ports: ['8080:8080']}, \
                    ui: {build: {context: ui, args: {VITE_API_URL: 'http://localhost:8080'}}, ports: ['3000:80']}";
    let (file, notes, _) = stack(services, &[]);
    assert_eq!(file["processes"]["web"]["build"]["env"]["VITE_API_URL"], "/_api", "{notes}");
    assert_eq!(file["processes"]["api"]["paths"], json!([{"path": "/_api", "strip": true, "port": 8080}]));
}

#[test]
fn no_process_waits_for_one_that_is_dropped() {
    let (file, notes, _) = stack("app: {image: '${IMAGE:?}:1'}, web: {image: ui, depends_on: [app]}", &[]);
    assert!(file["processes"]["web"]["after"].is_null(), "{file}");
    has(&notes, &["the process that it waits for was skipped"]);
}

#[test]
fn a_port_without_a_host_number_does_not_bypass_a_proxy() {
    let open = ":80 {\nreverse_proxy books:6100\n}";
    let by_address = ":80 {\n@staff remote_ip 198.51.100.0/24\nreverse_proxy @staff books:6100\n}";
    let by_login = ":80 {\nbasic_auth {\nann hash\n}\nreverse_proxy books\n}";
    let is_public = |port: &str, outer: &str, settings: &str| {
        let services = format!(
            "books: {{image: a/books, ports: [{port}]}}, \
             gate: {{image: caddy, ports: ['{outer}:80'], volumes: ['./Caddyfile:/etc/caddy/Caddyfile']}}"
        );
        let summary = stack(&services, &[("Caddyfile", settings)]).2;
        summary.hosts.iter().any(|host| summary.images[&host.process] == "a/books")
    };
    for (outer, settings) in [("80", by_address), ("80", by_login), ("127.0.0.1:80", open)] {
        for port in ["6100", "{target: 6100}", "'0.0.0.0::6100'"] {
            assert!(!is_public(port, outer, settings), "{port} behind {outer} with {settings}");
        }
        assert!(is_public("'6100:6100'", outer, settings), "{outer} with {settings}");
    }
    assert!(is_public("6100", "80", open));
    let labels = "labels: [traefik.enable=true, traefik.http.routers.a.middlewares=login@file]";
    assert!(stack(&format!("books: {{image: a/books, ports: [6100], {labels}}}"), &[]).2.hosts.is_empty());
    assert_eq!(stack("books: {image: a/books, ports: [6100]}", &[]).2.hosts.len(), 1);
}
