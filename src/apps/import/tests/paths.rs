//! A proxy that only routes is replaced by hosts and paths, and any other stays a process.

use serde_json::{Value, json};

use super::{has, import, request, with};

const ALL: &str = "ui: {image: ui}, api: {image: api}";
const TRAEFIK: &str = "proxy: {image: traefik, ports: ['80:80', '443:443'], volumes: ['/var/run/docker.sock:/var/run/docker.sock'], \
    command: [--providers.docker, '--entrypoints.http.address=:80', '--entrypoints.https.address=:443']}";

fn is_whole(files: &[(&str, &str)]) -> bool {
    with(&request(), files).unwrap().summary.unwrap().whole
}

/// `R`, `S` and `M` stand for the groups of routers, services and middlewares.
fn labelled(name: &str, labels: &str) -> String {
    let groups = [("R.", "routers"), ("S.", "services"), ("M.", "middlewares")];
    let label = |label: &str| {
        groups.iter().find_map(|(short, group)| Some(format!("traefik.http.{group}.{}", label.strip_prefix(short)?)))
    };
    let labels = Vec::from_iter(labels.split(';').map(|one| label(one.trim()).unwrap()));
    format!("{name}: {}", json!({"image": name, "labels": labels}))
}

fn behind_traefik(ui: &str, api: &str) -> String {
    let ui = labelled("ui", &format!("S.ui.loadbalancer.server.port=3000;{ui}"));
    format!("services: {{{TRAEFIK}, {}, {ui}}}", labelled("api", api))
}

fn behind_caddy(caddyfile: &str) -> (Value, String, bool) {
    let proxy = "proxy: {image: caddy, ports: ['80:80', '443:443', '443:443/udp'], environment: {HOST: a.example}, \
                 volumes: ['./Caddyfile:/etc/caddy/Caddyfile', 'certificates:/data']}";
    let compose = format!("services: {{{proxy}, {ALL}}}");
    let files = [("compose.yaml", compose.as_str()), ("Caddyfile", caddyfile)];
    let (file, notes) = import(&files);
    (file, notes, is_whole(&files))
}

#[test]
fn each_router_of_traefik_becomes_a_host_or_a_path() {
    let api = "R.a.rule=Host(`a.example`) && (PathPrefix(`/api/`) || PathPrefix(`/Docs`)); R.a.service=a;
        R.b.rule=Host(`a.example`) && PathPrefix(`/v1`); R.b.service=b; R.b.middlewares=cut,zip;
        R.c.rule=Host(`api.example`); R.c.service=b; M.cut.stripprefix.prefixes=/v1; M.zip.compress=true;
        S.a.loadbalancer.server.port=8000; S.b.loadbalancer.server.port=9000; S.b.loadbalancer.server.scheme=h2c";
    let ui = "R.ui.rule=Host(`a.example`) && !PathPrefix(`/api`); R.ui.entrypoints=https; R.ui.tls=true;
        R.plain.rule=Host(`a.example`); R.plain.entrypoints=http; R.plain.middlewares=defined-elsewhere";
    let text = behind_traefik(ui, api);
    let (file, notes) = import(&[("compose.yaml", &text)]);
    let v1 = json!({"path": "/v1", "strip": true, "port": 9000, "protocol": "h2c"});
    let api = json!({
        "image": "api", "port": 8000, "sites": {"api": {"port": 9000, "protocol": "h2c"}},
        "paths": [{"path": "/api"}, {"path": "/Docs"}, v1],
    });
    let web = json!({"image": "ui", "port": 3000, "hostNames": ["ui"]});
    assert_eq!(file["processes"], json!({"web": web, "api": api}), "{notes}");
    assert!(file["edge"]["compress"] == true && is_whole(&[("compose.yaml", &text)]), "{notes}");
}

#[test]
fn a_path_is_published_only_if_all_of_it_and_its_host_are_open() {
    const HOST: &str = "R.ui.rule=Host(`a.example`)";
    for (ui, api, doubt) in [
        ("R.ui.rule=Host(`b.example`)", "R.a.priority=1", "only for some paths"),
        ("R.ui.rule=Host(`a.example`);R.ui.middlewares=login", "R.a.priority=1", "only for some paths"),
        ("R.ui.rule=Host(`a.example`) && !PathPrefix(`/admin`)", "R.a.priority=1", "only for some paths"),
        ("R.ui.rule=Host(`a.example`);R.ui.priority=900", "R.a.priority=1", "the router ui"),
        (HOST, "R.a.middlewares=m;M.m.basicauth.users=s3cr3t", "the middleware m"),
        (HOST, "R.a.middlewares=m;M.m.stripprefix.prefixes=/api", "strips only a part"),
        (HOST, "R.b.rule=PathPrefix(`/api/v1/staff`);R.b.middlewares=login", "the middleware login"),
        (HOST, "S.a.loadbalancer.server.scheme=https", "only plain HTTP"),
        (HOST, "R.a.rule=Host(`a.example`) && PathPrefix(`/.shpyrd`)", "a path that `paths` cannot have"),
        (HOST, "R.a.rule=Host(`a.example`) && Path(`/api`)", "the rule of the router a"),
    ] {
        let text = behind_traefik(ui, &format!("R.a.rule=Host(`a.example`) && PathPrefix(`/api/v1`);{api}"));
        let (file, notes) = import(&[("compose.yaml", &text)]);
        assert_eq!(file["processes"]["api"], json!({"image": "api"}), "{text}\n{notes}");
        has(&notes, &[doubt]);
        assert!(!is_whole(&[("compose.yaml", &text)]));
    }
}

#[test]
fn a_traefik_that_is_built_with_its_routes_is_replaced() {
    let proxy = "proxy: {build: {context: ., dockerfile: proxy/Dockerfile}, ports: ['80:80', '443:443', '5555:5555'], \
                 volumes: ['acme:/etc/traefik/acme']}";
    let compose = format!("services: {{{proxy}, {ALL}, tasks: {{image: tasks}}}}");
    let dockerfile = "FROM traefik:3\nRUN mkdir -p /etc/traefik/acme \\\n && touch /etc/traefik/acme/a.json\n\
                      COPY ./proxy/traefik.yml /etc/traefik\n";
    let router = |service: &str, entry: &str, more: &str| {
        let rule = format!("Host(`a.example`){more}");
        json!({"rule": rule, "entryPoints": [entry], "service": service, "middlewares": ["m"], "tls": {"certResolver": "a"}})
    };
    let server = |url: &str| json!({"loadBalancer": {"servers": [{"url": url}]}});
    let settings = |middleware: Value| {
        let plain = json!({"address": ":80", "http": {"redirections": {"entryPoint": {"to": "safe"}}}});
        let media = router("media", "safe", " && PathPrefix(`/Media`)");
        json!({
            "entryPoints": {"plain": plain, "safe": {"address": ":443"}, "tasks": {"address": ":5555"}},
            "providers": {"file": {"filename": "/etc/traefik/traefik.yml"}},
            "http": {
                "routers": {"a": router("tasks", "tasks", ""), "b": router("ui", "safe", ""), "c": media},
                "services": {"ui": server("http://ui:5000"), "media": server("http://api"), "tasks": server("http://tasks:5555")},
                "middlewares": {"m": middleware},
            },
        })
        .to_string()
    };
    let open = settings(json!({"headers": {"hostsProxyHeaders": ["X-A"]}}));
    let files = [("compose.yaml", compose.as_str()), ("proxy/Dockerfile", dockerfile), ("proxy/traefik.yml", &open)];
    let (file, notes) = import(&files);
    let want = json!({
        "web": {"image": "ui", "port": 5000, "hostNames": ["ui"]},
        "api": {"image": "api", "port": 80, "paths": [{"path": "/Media"}]},
        "tasks": {"image": "tasks", "sites": {"tasks": {"port": 5555}}},
    });
    assert_eq!((&file["processes"], is_whole(&files)), (&want, true), "{notes}");

    let closed = settings(json!({"basicAuth": {"users": ["s3cr3t"]}}));
    let (file, notes) = import(&[files[0], files[1], ("proxy/traefik.yml", &closed)]);
    assert_eq!(
        [&file["processes"]["api"], &file["processes"]["ui"]],
        [&json!({"image": "api"}), &json!({"image": "ui"})]
    );
    has(&notes, &["this proxy stays a process"]);
}

#[test]
fn a_caddy_that_only_routes_is_replaced() {
    let (plain, stripped) = (json!([{"path": "/api"}]), json!([{"path": "/api", "strip": true}]));
    for (handlers, want) in [
        ("reverse_proxy /api/* api:8000\nreverse_proxy ui:3000", &plain),
        (
            "@api path /api /api/*\nhandle @api {\nreverse_proxy http://api:8000\n}\nhandle {\nreverse_proxy ui:3000\n}",
            &plain,
        ),
        ("handle_path /api/* {\nreverse_proxy api:8000\n}\nreverse_proxy ui:3000", &stripped),
        ("handle /api* {\nuri strip_prefix /api\nreverse_proxy api:8000\n}\nreverse_proxy ui:3000", &stripped),
    ] {
        let text =
            format!("www.a.example {{\nredir https://a.example{{uri}}\n}}\n{{$HOST}} {{\nencode gzip\n{handlers}\n}}");
        let (file, notes, is_whole) = behind_caddy(&text);
        let web = json!({"image": "ui", "port": 3000, "hostNames": ["ui"]});
        let processes = json!({"web": web, "api": {"image": "api", "port": 8000, "paths": want}});
        assert_eq!((&file["processes"], is_whole), (&processes, true), "{text}\n{notes}");
        assert!(file["edge"]["compress"] == true && file["volumes"].is_null(), "{file}");
    }
    let (file, notes, is_whole) = behind_caddy("a.example\nheader X-Frame-Options DENY\nreverse_proxy ui:3000");
    assert!(file["processes"]["web"]["image"] == "ui" && !is_whole, "{file}");
    has(&notes, &["the headers that Caddy sets"]);
}

#[test]
fn a_caddy_that_does_more_stays_a_process() {
    for handlers in [
        "handle /static/* {\nfile_server\n}",
        "handle /admin/* {\n}",
        "basic_auth /api/* {\nann hash\n}",
        "reverse_proxy /graphql api:8000",
        "@staff header X-Staff 1\nreverse_proxy @staff api:8000",
        "route {\nreverse_proxy ui:3000\nreverse_proxy /api/* api:8000\n}",
        "reverse_proxy /api/* other.example:80",
        "header X-Frame-Options DENY",
    ] {
        let (file, notes, is_whole) = behind_caddy(&format!(":80 {{\n{handlers}\nreverse_proxy ui:3000\n}}"));
        assert!(file["processes"]["web"]["image"] == "caddy" && is_whole, "{handlers}\n{notes}");
        assert_eq!(file["processes"]["api"], json!({"image": "api"}));
    }
    let (_, notes, is_whole) = behind_caddy("{$HOST} {\nfile_server\n}\nb.example {\nreverse_proxy ui:3000\n}");
    assert!(notes.contains("the edge proxy handles TLS") && !is_whole, "{notes}");
}

#[test]
fn the_labels_of_caddy_have_paths_too() {
    let ui = json!({"image": "ui", "labels": {"caddy": "a.example", "caddy.reverse_proxy": "{{upstreams 3000}}"}});
    let labels = json!({"caddy": "a.example", "caddy.handle_path": "/API/*", "caddy.handle_path.0_reverse_proxy": "{{upstreams 8000}}"});
    let text = json!({"services": {"ui": ui, "api": {"image": "api", "labels": labels}}}).to_string();
    let (file, notes) = import(&[("compose.yaml", &text)]);
    assert_eq!(file["processes"]["api"]["paths"], json!([{"path": "/API", "strip": true}]), "{notes}");
}

#[test]
fn the_resolver_of_docker_is_reported_where_nginx_asks_it() {
    let compose = format!(
        "services: {{{ALL}, proxy: {{image: nginx, ports: ['80:80'], volumes: ['./a.conf:/etc/nginx/conf.d/a.conf']}}}}"
    );
    for (pass, works) in [
        ("set $to http://api:8000; proxy_pass $to/v1;", false),
        ("set $to http://gone:8000; proxy_pass $to;", false),
        ("set $to api; if ($arg_a) { set $to ui; } proxy_pass http://$to;", false),
        ("proxy_pass http://$host;", false),
        ("set $to http://api:8000; proxy_pass $to;", true),
        ("proxy_pass http://api:8000;", true),
    ] {
        let site = format!("server {{ resolver 127.0.0.11 valid=10s; location / {{ {pass} }} }}");
        let files = [("compose.yaml", compose.as_str()), ("a.conf", &site)];
        assert_eq!((is_whole(&files), import(&files).1.contains("Docker's resolver")), (works, !works));
    }
    let files = [("compose.yaml", "services: {a: {image: a, ports: [80], environment: {RESOLVER: 127.0.0.11}}}")];
    has(&import(&files).1, &["127.0.0.11 in RESOLVER"]);
}
